import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bitfield } from '../lib/bitfield.ts'
import { Random } from '../lib/random.ts'
import type { ContentView } from './content-view.ts'
import { MeshFetching } from './mesh/mesh-fetching.ts'
import { MeshReporting } from './mesh/mesh-reporting.ts'
import { Neighbour } from './neighbour.ts'
import { PeerState } from './peer-state.ts'
import { Suppliers } from './suppliers.ts'

/** A neighbour's rate in runs per second, and its round trip in ms. */
type Supply = readonly [runsPerSec: number, tripMs: number]

const RUN_BYTES = 64 * 1024

/** Requests runs for `ms` from neighbours that have them all. Returns how many runs each supplied, and the latency of the last answer. */
function download(supplies: readonly Supply[], ms: number, downRunsPerSec = Infinity): { runs: number[]; latencyMs: number } {
  const content = { knownChunks: 1e6, runChunks: 1, rangeBytes: (_: number, count: number) => count * RUN_BYTES } as ContentView
  const options = { id: 'me', address: '', zone: '', content, isOrigin: false, canReuse: false, random: new Random(1) }
  const state = new PeerState(options, new Bitfield(0))
  const suppliers = new Suppliers(state, 0)
  const fetching = new MeshFetching(state, suppliers)
  state.strategy = { fetching, reporting: new MeshReporting(state, fetching.siteLink) }
  const ends = supplies.map(([runsPerSec, tripMs], index) => {
    const neighbour = Object.assign(new Neighbour(`p${index}`, undefined, 0), { tripMs })
    neighbour.beginMesh()
    state.neighbours.set(neighbour.id, neighbour)
    return { neighbour, runMs: 1000 / runsPerSec, tripMs, freeAt: 0, runs: 0, dueAt: [] as number[] }
  })
  let [nextRun, downFreeAt, latencyMs] = [0, 0, 0]
  for (let now = 0; now < ms; now++) {
    for (const end of ends.toSorted((a, b) => (a.dueAt[0] ?? Infinity) - (b.dueAt[0] ?? Infinity))) {
      const { neighbour, dueAt } = end
      while ((dueAt[0] ?? Infinity) <= now && downFreeAt <= now) {
        const [[run, askedAt] = [0, 0]] = neighbour.outstanding
        dueAt.shift()
        downFreeAt = now + 1000 / downRunsPerSec
        latencyMs = now - askedAt
        suppliers.rate.add(RUN_BYTES, now)
        neighbour.received(now)
        suppliers.answered(neighbour, latencyMs, RUN_BYTES, now)
        neighbour.outstanding.delete(run)
        neighbour.outstandingBytes -= RUN_BYTES
        end.runs++
      }
    }
    while (suppliers.hasRoom(now)) {
      const best = suppliers.best(() => true, now)
      const end = ends.find(({ neighbour }) => neighbour === best)
      if (end === undefined) break
      end.neighbour.outstanding.set(nextRun++, now)
      end.neighbour.outstandingBytes += RUN_BYTES
      end.freeAt = Math.max(end.freeAt, now) + end.runMs
      end.dueAt.push(end.freeAt + end.tripMs)
    }
  }
  return { runs: ends.map(({ runs }) => runs), latencyMs }
}

test('each neighbour supplies nearly as much as it can, however much their rates differ', () => {
  const rates = [100, 40, 10, 5]
  const { runs } = download(
    rates.map((rate) => [rate, 1]),
    20_000,
  )
  rates.forEach((rate, index) => assert.ok(runs[index]! > 0.9 * 20 * rate, `${runs[index]} runs at ${rate} a second`))
})

test('the windows fill a long path, and do not grow with its queue', () => {
  const { runs, latencyMs } = download([[2000, 200]], 20_000)
  assert.ok(runs[0]! > 0.85 * 20 * 2000, `${runs[0]} runs`)
  assert.ok(latencyMs < 600, `${latencyMs} ms`)
})

test('a slow downlink is kept full with a short queue, however many neighbours there are', () => {
  const { runs, latencyMs } = download(
    Array.from({ length: 20 }, () => [100, 1]),
    20_000,
    20,
  )
  assert.ok(runs.reduce((sum, count) => sum + count) > 0.95 * 20 * 20)
  assert.ok(latencyMs < 400, `${latencyMs} ms`)
})

test('neighbours that never answer do not hold up a quick one', () => {
  const { runs } = download([[100, 1], ...Array.from({ length: 10 }, (): Supply => [0.001, 1])], 10_000)
  assert.ok(runs[0]! > 0.8 * 10 * 100, `${runs[0]} runs`)
})
