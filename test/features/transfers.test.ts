/** The output of `polycast delivery ls` on each machine while something is delivered. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import { Cluster, until, type Agent } from '../testing/cluster.ts'

async function transfers(agent: Agent): Promise<DeliveryList['transfers']> {
  return (await agent.api<DeliveryList>('GET', '/v1/deliveries')).transfers
}

test('sender and receiver report the rate and the time left; afterwards no transfer is listed', async (t) => {
  const cluster = await Cluster.open(t)
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2', { join: [n1] })
  await cluster.joined(n1, n2)
  const file = await cluster.file('release', randomBytes(40 * 2 ** 20))
  const ordered = await n1.cli('send', file, '--to', 'all', '--no-here', '--dest', 'release', '--rate', '1MB', '--detach', '--json')
  assert.equal(ordered.code, 0, ordered.stderr)
  for (const [agent, kind, from] of [
    [n1, 'send', undefined],
    [n2, 'receive', 'n1'],
  ] as const) {
    await until(`${agent.name} tells the rate`, async () => {
      const [one, ...more] = await transfers(agent)
      if (one?.leftMs === undefined) return false
      const rate = kind === 'send' ? one.sentBytesPerSec : one.receivedBytesPerSec
      assert.deepEqual([one.kind, one.from, one.name, one.totalBytes, more], [kind, from, 'release', 40 * 2 ** 20, []])
      assert.ok(rate > 0 && one.leftMs > 0, JSON.stringify(one))
      return true
    })
    assert.match((await agent.cli('delivery', 'ls')).stdout, /^Being transferred now:\n/m)
  }
  const [{ id = '' } = {}] = (JSON.parse((await n1.cli('delivery', 'ls', '--json')).stdout) as DeliveryList).transfers
  assert.equal((await n1.cli('delivery', 'cancel', id)).code, 0)
  for (const agent of [n1, n2]) await until(`${agent.name} is done`, async () => (await transfers(agent)).length === 0)
})
