/** `--priority` from the command line to the members, and the commands that report when a delivery yields. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import type { WhyReport } from '#src/agent/operations/why/why-report.js'
import { Cluster, MIB, sampleBytes, until, type Agent } from '../testing/cluster.ts'

test('while a high-priority delivery runs, a low-priority one reports that it yields', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, receiver] = (await cluster.startAll(['s', 'n1'], () => ({ flags: ['--upload-rate', '200kB'] }))) as [Agent, Agent]
  for (const [id, priority] of Object.entries({ fix: 'high', backup: ' LOW' })) {
    const file = await cluster.file(id, sampleBytes(id, 40 * MIB))
    const sent = await sender.cli('send', file, '--to', 'all', '--id', id, '--priority', priority, '--detach')
    assert.equal(sent.code, 0, sent.stderr)
  }
  await until('the low delivery yields', async () => (await sender.delivery('backup')).yielding?.[0]?.to === 'priority')
  const { transfers } = await receiver.api<DeliveryList>('GET', '/v1/deliveries')
  assert.deepEqual(Object.fromEntries(transfers.map(({ id, priority }) => [id, priority])), { fix: 'high', backup: 'low' })
  const shown = /running, low priority\nyielding to .*transfers with a higher priority at /
  await until('another member shows that', async () => shown.test((await receiver.cli('deliveries', 'show', 'backup')).stdout))
  await until('why names it', async () => (await receiver.api<WhyReport>('GET', '/v1/why?subject=backup')).cause === 'yielding')
  for (const id of ['fix', 'backup']) await sender.api('DELETE', `/v1/deliveries/${id}`)

  const refused = await sender.cli('get', 'name:a', '--priority', 'urgent')
  assert.equal(refused.code, 2)
  assert.match(refused.stderr, /'urgent' is invalid\. Give low, normal or high/)
})
