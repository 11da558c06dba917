import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { Duplex, PassThrough } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { FRAME, frameHead } from './channel-frames.ts'
import { Channels, WINDOW_BYTES } from './channels.ts'

/** A socket that collects what is written to it, unless it is corked. */
function socket() {
  const written: Buffer[] = []
  const write = (bytes: Buffer, _encoding: unknown, done: () => void): void => {
    written.push(bytes)
    done()
  }
  return Object.assign(new Duplex({ read: () => undefined, write }), { written })
}

function pair(t: TestContext, ...accepted: Duplex[]) {
  const [up, down] = [new PassThrough(), new PassThrough()]
  const heard: unknown[] = []
  const owner = {
    onMessage: (one: unknown) => heard.push(one),
    connect: () => accepted.shift(),
    onBroken: (why: string) => heard.push(why),
  }
  const [host, operator] = [new Channels({ input: down, output: up }, owner), new Channels({ input: up, output: down }, owner)]
  t.after(() => [host, operator].forEach((end) => end.close()))
  return { host, up, heard }
}

test('a reader that pauses gets one window, holds up nothing else, and later gets the rest in order', async (t) => {
  const [bulk, stalled, call, answering] = [socket(), socket(), socket(), socket()]
  const { host, heard } = pair(t, stalled, answering)
  const pieces = Array.from({ length: 100 }, () => randomBytes(65_536))
  stalled.cork()
  for (const one of [bulk, call]) host.carry(one)
  for (const piece of pieces) bulk.push(piece)
  await turn()
  call.push('call')
  host.tell({ id: 1 })
  await turn()
  assert.deepEqual([stalled.writableLength, answering.written.join(), heard], [WINDOW_BYTES, 'call', [{ id: 1 }]])
  bulk.once('end', () => bulk.destroy()).push(null)
  stalled.uncork()
  await once(stalled, 'close')
  assert.ok(Buffer.concat(stalled.written).equals(Buffer.concat(pieces)))
})

test('a refused connection is closed', async (t) => {
  const refused = socket()
  pair(t).host.carry(refused)
  await turn()
  assert.equal(refused.destroyed, true)
})

test('when the other end sends more than its window allows, the session is ended', async (t) => {
  const stalled = socket()
  const { host, up, heard } = pair(t, stalled)
  stalled.cork()
  host.carry(socket())
  const payload = Buffer.alloc(WINDOW_BYTES)
  for (let times = 0; times < 3; times++) up.write(Buffer.concat([frameHead({ type: FRAME.data, channel: 1, payload }), payload]))
  await turn()
  assert.deepEqual([heard, stalled.destroyed], [['it has sent more than its window allows'], true])
})

test('pings keep an idle session open, and silence ends it', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] })
  const { host, heard } = pair(t)
  const waitAMinute = async (): Promise<void> => {
    for (let seconds = 0; seconds < 60; seconds++) await turn(t.mock.timers.tick(1000))
  }
  await waitAMinute()
  assert.deepEqual(heard, [])
  host.close()
  await waitAMinute()
  assert.deepEqual(heard, ['it has been silent for 40 s'])
})
