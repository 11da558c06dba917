import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { Channels } from '../shared/channels.ts'
import { startSession, type HostSession } from './host-session.ts'
import type { RemoteShell } from '../shared/remote-shell.ts'

const PLACE = { addresses: ['10.0.0.1'], port: 4000, secret: 'ab'.repeat(16) }

/** Asks a host that answers with `result` to open its port. Returns the outcome, and whether the connection has ended. */
async function openPortWith(result: unknown): Promise<[outcome: unknown, isEnded: boolean]> {
  const [up, down, end] = [new PassThrough(), new PassThrough(), new AbortController()]
  const answer = (call: unknown): void => host.tell({ id: (call as { id: number }).id, result })
  const host = new Channels({ input: down, output: up }, { onMessage: answer, connect: () => undefined, onBroken: () => undefined })
  const shell = {
    ...{ target: { name: 'web1' }, ended: end.signal, abort: (error: Error) => end.abort(error) },
    ...{ handOver: async () => ({ input: up, output: down }), close: async () => undefined },
  }
  const session = (await startSession(shell as unknown as RemoteShell, 'polycast', '1')) as HostSession
  const outcome = await session.call('port.open', { port: 0 }).catch((error: Error) => error.message)
  const isEnded = end.signal.aborted
  host.close()
  await session.close()
  return [outcome, isEnded]
}

test("a malformed answer ends the host's connection, and is not passed on", async () => {
  assert.deepEqual(await openPortWith(PLACE), [PLACE, false])
  for (const result of [null, { ...PLACE, secret: 'admin/stop?' }, { ...PLACE, addresses: ['intranet'] }, { ...PLACE, port: '80' }])
    assert.deepEqual(await openPortWith(result), ['The connection to web1 has ended: its answer to port.open is malformed.', true])
})
