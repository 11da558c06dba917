import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionRates } from './connection-rates.ts'

const MB = 1_000_000

/** By sender: the megabytes that it has sent to each peer, and the seconds for which its kernel was busy with them. */
type Sent = Record<string, Record<string, [megabytes: number, seconds: number]>>

/** The least rate of the network, as `leaf` finds it. Its tracker is `seed`. */
function leastRateIn(sent: Sent): Promise<number> {
  const handlers = new Map<string, (params: object, from: object) => unknown>()
  const memberOf = (self: string): ConnectionRates => {
    const outgoing = Object.entries(sent[self] ?? {}).map(([peer, [megabytes, seconds]]) => ({
      ...{ peer, receivedBytes: 0, sentBytes: megabytes * MB },
      tcp: { busyMs: 1000 * seconds },
    }))
    const incoming = Object.entries(sent).map(([peer, to]) => ({ peer, receivedBytes: (to[self]?.[0] ?? 0) * MB, sentBytes: 0 }))
    const calls = {
      isAgent: () => true,
      handle: (_call: unknown, handler: never) => handlers.set(self, handler),
      call: async ({ name }: { name: string }, _call: unknown, params: object) => handlers.get(name)!(params, { name: self }),
    }
    const dataPlane = { transferFacts: async () => [{ swarmId: 'ab', links: [...outgoing, ...incoming] }] }
    return new ConnectionRates({ calls, dataPlane, clock: { now: () => 0 } } as never)
  }
  for (const name of ['seed', 'relay']) memberOf(name)
  return memberOf('leaf').leastOf('ab', 'seed')
}

test('when all connections on the way were mostly idle, the network is as quick as the slower one', async () => {
  assert.equal(await leastRateIn({ seed: { relay: [10, 0.2] }, relay: { leaf: [10, 0.1] } }), 50 * MB)
  assert.equal(await leastRateIn({ seed: { leaf: [10, 0.1], relay: [10, 5] } }), 100 * MB)
})

test("a quick provider does not hide the tracker's slow link, nor a quick tracker the receiver's", async () => {
  assert.equal(await leastRateIn({ seed: { relay: [10, 5] }, relay: { leaf: [10, 0.1] } }), 2 * MB)
  assert.equal(await leastRateIn({ seed: { relay: [10, 0.1] }, relay: { leaf: [10, 5] } }), 0)
})

test('a burst of few bytes, or a provider that has gone, tells nothing', async () => {
  assert.equal(await leastRateIn({ seed: { leaf: [0.1, 0.001] } }), 0)
  assert.equal(await leastRateIn({ gone: { leaf: [10, 0.1] } }), 0)
})
