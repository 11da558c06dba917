/** A network that falls apart in the middle of a delivery and comes together again. */
import { test } from 'node:test'
import { Cluster, MIB, until } from '../testing/cluster.ts'
import { agentsOn } from './testing/host-agents.ts'
import { partialBytes } from './testing/host-api.ts'
import { Lan } from './testing/lan.ts'
import { Sending } from './testing/sending.ts'

const PARTITION_MS = 10_000

test('half of the nodes cut off for ten seconds get the file all the same', async (t) => {
  const lan = Lan.up({ prefix: 'partition', hosts: 7, rate: '5mbit' })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const [sender, ...receivers] = await agentsOn(cluster, lan, [0, 1, 2, 3, 4, 5, 6])
  // One copy takes 13 s at this rate, so the sender is still at work when the partition ends.
  const sending = await Sending.begin(cluster, sender!, 'app.bin', 8 * MIB)
  await until('a part is on its way', async () => (await partialBytes(receivers.at(-1)!)) > MIB / 4)
  lan.testbed('partition', 'h0,h1,h2,h3', 'h4,h5,h6')
  await new Promise((resolve) => setTimeout(resolve, PARTITION_MS))
  lan.testbed('heal')
  await sending.receipts(receivers)
})
