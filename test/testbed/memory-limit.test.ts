/** Agents under the smallest memory limit that the manual allows. The kernel kills one that takes more. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { mkdirSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { Cluster, hashOf, MIB, sampleBytes, sha256 } from '../testing/cluster.ts'
import { askMirror } from '../testing/mirror-client.ts'
import { MemoryLimit, whyNoThrottle } from './testing/throttles.ts'

const LIMIT_BYTES = 192 * MIB
const TMPFS_MAGIC = 0x01021994
const skip =
  whyNoThrottle('memory') ||
  (statfsSync(tmpdir()).type === TMPFS_MAGIC && 'NOT RUN: temporary files are in memory, and count against the limit')

test('agents limited to 192 MiB pull a larger image and exchange a larger file at the same time', { skip }, async (t) => {
  const registry = await MockRegistry.start(t)
  const cluster = await Cluster.open(t)
  const limits = new Map(['a', 'b'].map((name) => [name, new MemoryLimit(name, LIMIT_BYTES)]))
  t.after(() => limits.forEach((limit) => limit.remove()))
  const agents = await cluster.startAll([...limits.keys()], (name) => ({
    launcher: limits.get(name)!.launcher,
    flags: ['--mirror-registry', registry.host],
  }))
  const layers = [8, 16, 24, 40, 56, 72].map((mib) => sampleBytes(`layer ${mib}`, mib * MIB))
  registry.push('shop/till', '1', layers)
  const bytes = sampleBytes('large', 200 * MIB)
  const sending = agents[0]!.send(await cluster.file('large', bytes), { selector: 'name=b', dest: 'large' })

  const digests = layers.map((layer) => sha256(layer))
  const pulls = agents.flatMap((agent) =>
    digests.map(async (digest) => {
      const hash = createHash('sha256')
      for await (const part of (await askMirror(agent, `/v2/shop/till/blobs/sha256:${digest}`)).body!) hash.update(part as Uint8Array)
      return hash.digest('hex')
    }),
  )
  const [delivery, ...pulled] = await Promise.all([sending, ...pulls])
  assert.deepEqual(pulled, [...digests, ...digests])
  assert.equal(delivery.state, 'done', JSON.stringify(delivery))
  assert.equal(await hashOf(agents[1]!.received('large')), sha256(bytes))
})

test('agents with 192 MiB send each other twelve directories at once', { skip }, async (t) => {
  const cluster = await Cluster.open(t)
  const limits = new Map(['a', 'b'].map((name) => [name, new MemoryLimit(`many-${name}`, LIMIT_BYTES)]))
  t.after(() => limits.forEach((limit) => limit.remove()))
  const agents = await cluster.startAll([...limits.keys()], (name) => ({ launcher: limits.get(name)!.launcher }))
  const sources = Array.from({ length: 12 }, (_, index) => join(cluster.directory, `service-${index}`))
  for (const source of sources) {
    mkdirSync(source)
    writeFileSync(join(source, 'app.jar'), randomBytes(8 * MIB))
    for (let file = 0; file < 100; file++) writeFileSync(join(source, `${file}`), randomBytes(60_000))
  }
  const deliveries = await Promise.all(sources.map((source, index) => agents[index % 2]!.send(source, { selector: 'all' })))
  for (const [index, source] of sources.entries()) {
    assert.equal(deliveries[index]!.state, 'done', JSON.stringify(deliveries[index]))
    execFileSync('diff', ['-r', source, agents[1 - (index % 2)]!.received(basename(source))])
  }
})
