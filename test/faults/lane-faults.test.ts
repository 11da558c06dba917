/** Faults in the middle of a transfer that lanes carry, with real agents: kill -9 of either end, a cancel, and a disk that fills up. */
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { descriptors } from '#src/system/sockets/descriptors.js'
import { variation, variationIf } from '#src/core/lib/testing/sampling.js'
import { programWith } from '../testing/bundle.ts'
import { Cluster, hashOf, MIB, receiptOf, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { NO_DISK, smallDisk } from './testing/small-disk.ts'

const skip = descriptors() === undefined ? 'NOT RUN: without koffi no connection can be given to a lane' : false
const BYTES = sampleBytes('lanes', 160_000_000)
const HASH = sha256(BYTES)
const FLAGS = ['--threads', '2']
/** Quick enough for lanes, and slow enough to be caught in the middle. */
const QUICK = 28 * MIB
/** The rate once lanes are open, at which a busy machine has time to see them bring a part. */
const STEADY = 10 * MIB
/** Lanes that are open go on at this rate, and the transfer lasts for as long as a test needs. */
const CRAWLING = MIB

const WITH_QUICK_LINKS = await programWith('test/faults/testing/quick-links.js')

async function limit(sender: Agent, bytesPerSec: number): Promise<void> {
  await sender.api('PUT', '/v1/rates', { upload: String(bytesPerSec) })
}

async function haveBytes(agent: Agent): Promise<number> {
  return Math.max(0, ...(await agent.contents()).map((content) => content.haveBytes))
}

/** Begins a delivery, and slows it down once lanes carry it. Returns its id. */
async function beginInLanes(sender: Agent, receiver: Agent, file: string): Promise<string> {
  await limit(sender, QUICK)
  const { id } = await sender.begin(file, { selector: 'all', dest: 'large' })
  await until('the receiver has lanes', async () => (await receiver.metric('polycast_lanes')) > 0)
  await limit(sender, STEADY)
  const target = (await haveBytes(receiver)) + 24 * MIB
  await until('they have brought a part', async () => (await haveBytes(receiver)) > target)
  await limit(sender, CRAWLING)
  assert.ok((await haveBytes(receiver)) < BYTES.length, 'the transfer is under way')
  return id
}

/** Requires a delivery to end with the right bytes, of which the sender has not sent all since `sentBefore`. */
async function requireResumed(sender: Agent, copy: string, id: string, sentBefore: number): Promise<void> {
  const delivery = await sender.ended(id)
  assert.equal(delivery.state, 'done', JSON.stringify(delivery))
  assert.equal(await hashOf(copy), HASH)
  const sent = (await sentBytes(sender)) - sentBefore
  assert.ok(sent < BYTES.length - 8 * MIB, `${sent} bytes were sent afterwards`)
}

function sentBytes(sender: Agent): Promise<number> {
  return sender.metric('polycast_swarm_sent_bytes_total')
}

for (const victim of ['receiver', 'origin'] as const) {
  test(
    variationIf(victim === 'origin', `after kill -9 of the ${victim} and a restart, the delivery goes on from the bytes that have come`),
    { skip },
    async (t) => {
      const cluster = await Cluster.open(t, WITH_QUICK_LINKS)
      const [origin, receiver] = (await cluster.startAll(['s', 'n1'], () => ({ flags: FLAGS }))) as [Agent, Agent]
      const id = await beginInLanes(origin, receiver, await cluster.file('large', BYTES))
      const killed = { origin, receiver }[victim]
      await killed.end('SIGKILL')
      const sentBefore = killed === origin ? 0 : await sentBytes(origin)
      await killed.start()
      await limit(origin, 0)
      await requireResumed(origin, receiver.received('large'), id, sentBefore)
    },
  )
}

test(variation('a cancel ends the transfer on both sides, and a new order gets only the rest'), { skip }, async (t) => {
  const cluster = await Cluster.open(t, WITH_QUICK_LINKS)
  const [origin, receiver] = (await cluster.startAll(['s', 'n1'], () => ({ flags: FLAGS }))) as [Agent, Agent]
  const file = await cluster.file('large', BYTES)
  const id = await beginInLanes(origin, receiver, file)
  assert.equal((await origin.cli('delivery', 'cancel', id)).code, 0)
  await until('the receiver has left the swarm', async () => (await receiver.metric('polycast_swarms')) === 0)
  await until('the origin has no peer', async () => (await origin.metric('polycast_swarm_neighbours')) === 0)
  assert.deepEqual([(await origin.delivery(id)).state, (await receiver.contents())[0]?.state], ['cancelled', 'partial'])
  const sentBefore = await sentBytes(origin)
  await limit(origin, 0)
  const again = await origin.begin(file, { selector: 'all', dest: 'large' })
  await requireResumed(origin, receiver.received('large'), again.id, sentBefore)
  assert.deepEqual([...origin.logged('lanes-failed'), ...receiver.logged('lanes-failed')], [])
})

test(
  variation('a disk that fills up under the lanes gives no-space, and the agent takes the content once there is room'),
  { skip },
  async (t) => {
    const cluster = await Cluster.open(t, WITH_QUICK_LINKS)
    const disk = await smallDisk(t, 256 * MIB)
    if (disk === undefined) return t.skip(NO_DISK)
    const files = path.join(cluster.directory, 'files')
    const [origin, receiver] = (await cluster.startAll(['s', 'n1'], (name) =>
      name === 'n1' ? { dataDirectory: path.join(disk, 'data'), flags: [...FLAGS, '--dest-root', files] } : { flags: FLAGS },
    )) as [Agent, Agent]
    const file = await cluster.file('large', BYTES)
    const id = await beginInLanes(origin, receiver, file)
    const ballast = path.join(disk, 'ballast')
    await assert.rejects(writeFile(ballast, [BYTES, BYTES]), { code: 'ENOSPC' })
    await limit(origin, 0)
    assert.equal(receiptOf(await origin.ended(id), 'n1').error?.code, 'no-space')
    await rm(ballast)
    const again = await origin.send(file, { selector: 'all', dest: 'large' })
    assert.equal(again.state, 'done', JSON.stringify(again))
    assert.equal(await hashOf(path.join(files, 'large')), HASH)
  },
)
