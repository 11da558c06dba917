import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { MAX_VISITORS, Visitors } from './visitors.ts'

const from = (remoteAddress: string): Socket => Object.assign(new PassThrough(), { remoteAddress }) as unknown as Socket

test('only an address that was refused queues for its handshakes, and only until it has been quiet', async () => {
  const clock = new ManualClock()
  const visitors = new Visitors(clock)
  /** How many of twenty visitors get their handshake before the queue's first rest is over. */
  const promptFrom = async (address: string): Promise<number> => {
    let count = 0
    const visits = Promise.all(Array.from({ length: 20 }, () => visitors.receive(from(address), async () => count++)))
    await nextTurn()
    const prompt = count
    for (; visitors.size > 0; await nextTurn()) clock.advance(1)
    await visits
    assert.equal(count, 20)
    return prompt
  }
  assert.equal(await promptFrom('192.0.2.1'), 20)
  visitors.slowDown('192.0.2.1')
  assert.equal(await promptFrom('192.0.2.2'), 20)
  assert.ok((await promptFrom('192.0.2.1')) < 20)
  clock.advance(6000)
  assert.equal(await promptFrom('192.0.2.1'), 20)
})

test('when all places are taken, the address with the most visitors loses its oldest', async () => {
  const visitors = new Visitors()
  const sockets = ['192.0.2.2', ...Array<string>(MAX_VISITORS + 1).fill('192.0.2.1')].map(from)
  const visits = sockets.map((socket) => visitors.receive(socket, () => new Promise((resolve) => socket.once('close', resolve))))
  const lost = sockets.flatMap(({ destroyed }, number) => (destroyed ? number : []))
  visitors.close()
  await Promise.all(visits)
  assert.deepEqual([lost, visitors.size], [[1, 2], 0])
})
