/** Agents that are killed in the middle of a transfer, as a power cut or the kernel's memory killer would, and come back. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { readHave } from '#src/agent/transfer/store/disk/have-file.js'
import { averageChunkBytes, Chunker } from '#src/core/content/index.js'
import type { Bitfield } from '#src/core/lib/bitfield.js'
import { Random } from '#src/core/lib/random.js'
import { casesOf, variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, KIB, MIB, receiptOf, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

/**
 * Kills of the receiver whose bytes are counted. Each costs the start of an agent. The many kills of a store at work are in
 * src/agent/transfer/store/kill.slow.test.ts.
 */
const COUNTED_KILLS = casesOf(12, 5)

const RATE = 2 * MIB
const WINDOW = 128 * KIB
/** The receiver has recorded at least this much at its last kill. A store that forgot it would be sent all of it again. */
const MIN_RECORDED_BYTES = 8 * MIB
/** A run counts as received even if some of its chunks were here already. */
const MAX_DUPLICATE_BYTES = MIB

/** The chunks that a node's side file claims of its only content. */
async function claimed(agent: Agent, contentDirectory: string, chunkCount: number): Promise<Bitfield> {
  return readHave(path.join(agent.dataDirectory, 'contents', contentDirectory, 'have'), chunkCount).claims
}

/** The content that a delivery brings: where it lies in a store, and its chunks. */
async function contentAt(sender: Agent): Promise<{ directory: string; chunkCount: number }> {
  await until('the content is sealed', async () => (await sender.contents())[0]?.state === 'complete')
  const [content] = await sender.contents()
  return { directory: path.basename(path.dirname(content!.path)), chunkCount: content!.chunkCount }
}

async function haveBytes(agent: Agent): Promise<number> {
  return (await agent.contents())[0]?.haveBytes ?? 0
}

/** Kills and restarts an agent; now and then it is killed a second time before it is ready. */
async function killAndRestart(agent: Agent, random: Random): Promise<void> {
  await agent.end('SIGKILL')
  if (random.below(5) === 0) {
    // On a busy machine the kill may come after the start has ended.
    const starting = agent.start().catch((error: unknown) => assert.match(String(error), /ended with SIGKILL/))
    await new Promise((resolve) => setTimeout(resolve, random.below(250)))
    await agent.end('SIGKILL')
    await starting
  }
  await agent.start()
}

test(variation('a receiver that is killed again and again goes on from where it was'), async (t) => {
  const random = new Random('kill a receiver')
  const cluster = await Cluster.open(t)
  const flags = ['--upload-rate', String(RATE), '--swarm-upload-window', String(WINDOW)]
  const [sender, receiver] = await cluster.startAll(['s', 'n1'], () => ({ flags }))
  // Bytes also flow while the test looks, and on a busy machine that takes long. They must last for all kills.
  const bytes = sampleBytes('killed', 32 * MIB)
  const { id } = await sender!.begin(await cluster.file('app.bin', bytes), { selector: 'all', dest: 'app.bin' })
  const { directory, chunkCount } = await contentAt(sender!)
  const chunker = new Chunker(averageChunkBytes(bytes.length))
  const lengths = [...chunker.push(bytes), ...chunker.finish()]
  assert.equal(lengths.length, chunkCount)
  const recordedBytes = async (): Promise<number> => {
    const claims = await claimed(receiver!, directory, chunkCount)
    return lengths.reduce((sum, length, chunk) => sum + (claims.has(chunk) ? length : 0), 0)
  }
  let keptBytes = 0
  for (let kill = 1; kill < COUNTED_KILLS; kill++) {
    const target = (await haveBytes(receiver!)) + 64 * KIB + random.below(512 * KIB)
    await until(`it has ${target} bytes`, async () => (await haveBytes(receiver!)) >= target)
    await killAndRestart(receiver!, random)
    assert.equal((await sender!.delivery(id)).state, 'running', `after kill ${kill}`)
    const recorded = await recordedBytes()
    assert.ok(recorded >= keptBytes, 'a kill loses nothing that an earlier kill has left')
    keptBytes = recorded
  }
  await until('it has recorded enough', async () => (await recordedBytes()) >= MIN_RECORDED_BYTES)
  await receiver!.end('SIGKILL')
  const missingBytes = bytes.length - (await recordedBytes())
  await receiver!.start()
  await sender!.api('PUT', '/v1/rates', { upload: '0' })
  const delivery = await sender!.ended(id)
  assert.equal(delivery.state, 'done', JSON.stringify(delivery.members))
  assert.equal(receiptOf(delivery, 'n1').status, 'done')
  assert.equal(await hashOf(receiver!.received('app.bin')), sha256(bytes))
  const received = await receiver!.metric('polycast_swarm_received_bytes_total')
  assert.ok(received <= missingBytes + MAX_DUPLICATE_BYTES, `${received} bytes came after the last kill, and ${missingBytes} were missing`)
  // A kill costs the bytes in flight and those not yet recorded. Their amount depends on the load of the machine.
  const repeated = (await sender!.metric('polycast_swarm_sent_bytes_total')) - bytes.length
  t.diagnostic(`${Math.round(repeated / COUNTED_KILLS / KIB)} KiB were sent again per kill`)
  assert.deepEqual((await receiver!.cli('content', 'verify')).code, 0)
})

test(
  variation('a sender killed when its content is spread: the others finish among themselves, and it tells so when it is back'),
  async (t) => {
    const cluster = await Cluster.open(t)
    const [sender, ...receivers] = await cluster.startAll(['s', 'n1', 'n2', 'n3'], (name) => ({
      flags: ['--upload-rate', name === 's' ? '8MiB' : '1MiB', '--swarm-upload-window', '64KiB'],
    }))
    const bytes = sampleBytes('spread', 12 * MIB)
    const { id } = await sender!.begin(await cluster.file('app.bin', bytes), { selector: 'all', dest: 'app.bin' })
    const { directory, chunkCount } = await contentAt(sender!)
    await until('the receivers together hold all chunks', async () => {
      const all = new Set<number>()
      for (const receiver of receivers) {
        if (!existsSync(path.join(receiver.dataDirectory, 'contents', directory, 'have'))) continue
        for (const [first, count] of (await claimed(receiver, directory, chunkCount)).ranges()) {
          for (let chunk = first; chunk < first + count; chunk++) all.add(chunk)
        }
      }
      return all.size === chunkCount
    })
    await sender!.end('SIGKILL')
    const atKill = await Promise.all(receivers.map(haveBytes))
    assert.ok(
      atKill.some((have) => have < bytes.length),
      'it was killed before all had everything',
    )
    for (const receiver of receivers) {
      await until(`${receiver.name} has it at its place`, () => existsSync(receiver.received('app.bin')))
      assert.equal(await hashOf(receiver.received('app.bin')), sha256(bytes))
    }
    await sender!.start()
    const delivery = await sender!.ended(id)
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.members))
    for (const receiver of receivers) assert.equal(receiptOf(delivery, receiver.name).totalBytes, bytes.length)
    assert.equal(await sender!.metric('polycast_swarm_sent_bytes_total'), 0, 'nothing was left for it to send')
  },
)

test('a sender killed before its content is spread goes on when it is back', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, ...receivers] = await cluster.startAll(['s', 'n1', 'n2'], (name) => ({
    flags: ['--upload-rate', name === 's' ? '512KiB' : '2MiB'],
  }))
  const bytes = sampleBytes('not spread', 8 * MIB)
  const { id } = await sender!.begin(await cluster.file('app.bin', bytes), { selector: 'all', dest: 'app.bin' })
  await until('a receiver has a part', async () => (await haveBytes(receivers[0]!)) > MIB)
  await sender!.end('SIGKILL')
  assert.ok((await haveBytes(receivers[0]!)) < bytes.length)
  await sender!.start()
  await sender!.api('PUT', '/v1/rates', { upload: '0' })
  const delivery = await sender!.ended(id)
  assert.equal(delivery.state, 'done', JSON.stringify(delivery.members))
  for (const receiver of receivers) {
    assert.equal(receiptOf(delivery, receiver.name).status, 'done')
    assert.equal(await hashOf(receiver.received('app.bin')), sha256(bytes))
  }
})
