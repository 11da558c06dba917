import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../core/lib/random.ts'
import { forceMesh } from '../core/swarm/planning/testing/tracked-swarm.ts'
import { RIGHT_BYTES, WRONG_BYTES } from './bytes-only-content.ts'
import { SwarmWorld } from './swarm-world.ts'
import type { SwarmWorldOptions } from './swarm-host.ts'

const RATE = 12_500_000
const LINK = { upBytesPerSec: RATE, downBytesPerSec: RATE }
const MIB = 1024 * 1024

function world(options: Partial<SwarmWorldOptions> = {}): SwarmWorld {
  return new SwarmWorld({
    seed: 1,
    latencyMs: 0.2,
    contentBytes: 4 * MIB,
    chunkBytes: 16 * 1024,
    origin: LINK,
    peers: Array.from({ length: 12 }, () => LINK),
    ...options,
  })
}

test('a swarm runs to its end, and runs the same way from the same seed', () => {
  const traceOf = (seed: number): number => {
    const swarm = world({ seed })
    swarm.run(5000)
    assert.deepEqual(swarm.checks.violations, [])
    assert.equal(swarm.times().length, 12)
    return swarm.network.traceHash
  }
  assert.equal(traceOf(1), traceOf(1))
  assert.notEqual(traceOf(1), traceOf(2))
})

test('the checks report a peer that lacks chunks which others hold, and list those chunks', () => {
  const swarm = world()
  swarm.run(50)
  assert.match(swarm.checks.violations.join('\n'), /at \d+ ms: n12 never got \d+ of 256 chunks: \d+, .*…, which others hold/)
})

test('when the origin crashes early, the peers share all the chunks that they have, and then go quiet', () => {
  const swarm = world({ contentBytes: 32 * MIB })
  swarm.network.at(1000, () => swarm.crash(0))
  swarm.run(20_000)
  assert.deepEqual(swarm.checks.violations, [])
  assert.equal(swarm.times().length, 0)
  const counts = new Set(swarm.hosts.slice(1).map((host) => host.disk.count))
  assert.equal(counts.size, 1)
  assert.ok(Math.max(...counts) > 256)
})

test('a restarted peer resumes with the chunks that it had', () => {
  const swarm = world({ contentBytes: 16 * MIB })
  let held = 0
  swarm.network.at(800, () => {
    held = swarm.hosts[3]!.disk.count
    swarm.outage(3, true, 700)
  })
  swarm.network.at(1500, () => assert.ok(swarm.hosts[3]!.peer.have.count >= held))
  swarm.run(10_000)
  assert.ok(held > 0)
  assert.deepEqual(swarm.checks.violations, [])
  assert.ok(swarm.hosts[3]!.doneAt < Infinity)
})

test('receivers of a growing content have it soon after its source has ended', () => {
  const swarm = world({ sourceBytesPerSec: RATE / 4 })
  const sourceMs = ((4 * MIB) / (RATE / 4)) * 1000
  swarm.run(2 * sourceMs)
  assert.deepEqual(swarm.checks.violations, [])
  const last = Math.max(...swarm.hosts.map(({ doneAt }) => doneAt))
  assert.ok(last >= sourceMs && last < 1.2 * sourceMs, `the last one had it at ${last} of ${sourceMs} ms`)
})

test('a machine that breaks an invariant is detected', () => {
  const swarm = world()
  const host = swarm.hosts[1]!
  const noticed = (step: () => void): string => {
    const before = swarm.checks.violations.length
    step()
    return swarm.checks.violations.slice(before).join('\n')
  }
  const write = (firstChunk: number, payload: Uint8Array) => ({ type: 'write' as const, from: 'n0', firstChunk, count: 2, payload })
  assert.equal(
    noticed(() => swarm.checks.wrote(host, write(4, RIGHT_BYTES))),
    '',
  )
  assert.match(
    noticed(() => swarm.checks.wrote(host, write(4, WRONG_BYTES.subarray(0)))),
    /n1 wrote chunk 4, which fails its hash/,
  )
  assert.match(
    noticed(() => swarm.checks.wrote(host, write(255, RIGHT_BYTES))),
    /n1 wrote chunk 256 of 256/,
  )
  assert.match(
    noticed(() => swarm.checks.completed(host)),
    /n1 is complete and lacks 256 of 256 chunks/,
  )
  assert.match(
    noticed(() => swarm.checks.uploaded(host, 2, { firstChunk: 9, count: 1 })),
    /n1 sent chunks from 9 on, which it lacks/,
  )
  host.disk.set(5)
  assert.match(
    noticed(() => swarm.checks.wrote(host, write(4, RIGHT_BYTES))),
    /n1 wrote chunk 5 twice/,
  )
  host.joinedAt = 0
  assert.match(
    noticed(() => swarm.checks.sample()),
    /n1 counts 0 chunks and has 1/,
  )
  swarm.network.lostBytes++
  assert.match(
    noticed(() => swarm.checks.sample()),
    /bytes sent/,
  )
})

test('a small content reaches peers that join one after the other without a pause, and the origin sends it once', () => {
  for (let seed = 0; seed < 12; seed++) {
    const random = new Random(`small ${seed}`)
    const joins = Array.from({ length: 3 + random.below(14) }, (_, peer) => (peer === 0 ? 0 : 20 + random.float() * 100))
    const swarm = world({
      seed,
      latencyMs: 2,
      contentBytes: 2 * MIB,
      peers: joins.map(() => LINK),
      joinAt: (peer) => joins[peer]!,
      segmentChunks: 3,
      ...(seed % 3 === 0 ? {} : { sourceBytesPerSec: seed % 3 === 1 ? RATE / 2 : 4 * RATE }),
      ...(seed % 2 === 0 ? {} : { searchMs: (peer: number) => 5 * (peer % 4) }),
    })
    // The slow source takes 335 ms. A run that is requested only when it is late takes 1.5 s more.
    swarm.run(700)
    assert.deepEqual(swarm.checks.violations, [], `seed ${seed}`)
    const copies = swarm.network.hosts[0]!.sentBytes / (2 * MIB)
    assert.ok(copies <= 1.02, `seed ${seed}: ${copies} copies`)
  }
})

test('a mesh follows a source whose segments end inside runs, and the origin sends it about once', () => {
  const swarm = world({ contentBytes: 4 * MIB, chunkBytes: 8 * 1024, segmentChunks: 3, sourceBytesPerSec: RATE / 2 })
  swarm.network.at(10, (now) => forceMesh(swarm.hosts[0]!.tracker!, now, 'n11', 'n12'))
  // The source takes 670 ms. A run that no single peer has would be repeated by the origin a second later.
  swarm.run(1000)
  assert.ok(swarm.hosts[0]!.tracker!.isMesh)
  assert.deepEqual(swarm.checks.violations, [])
  assert.ok(swarm.network.hosts[0]!.sentBytes < 1.15 * 4 * MIB)
})
