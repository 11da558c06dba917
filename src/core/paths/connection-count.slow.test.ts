/**
 * The tests model a line with a drop-tail buffer, and connections whose windows move as CUBIC's do while they are small. A step is a round
 * trip.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../lib/random.ts'
import { ConnectionCount, MAX_CONNECTIONS } from './connection-count.ts'

const DELAY_MS = 100
const SEEDS = 40

interface Conditions {
  /** The packets that the line carries in a round trip, and that its buffer holds. */
  readonly packets: number
  readonly buffer: number
  /** The share of packets that are lost at random. */
  readonly loss?: number
  /** Connections of other programs. */
  readonly others?: number
  readonly limitedShare?: number
  readonly allowed?: number
}

class Line {
  readonly count: ConnectionCount = new ConnectionCount()
  readonly #random: Random
  #ours: number[] = []
  #theirs: number[] = []
  #now = 0

  constructor(seed: number) {
    this.#random = new Random(`line ${seed}`)
  }

  /** Returns our share of the line, and the average number of our connections. */
  run(
    { packets, buffer, loss = 0, others = 0, limitedShare = 1, allowed }: Conditions,
    seconds: number,
  ): { share: number; connections: number } {
    const steps = (1000 * seconds) / DELAY_MS
    const result = { share: 0, connections: 0 }
    for (let step = 0; step < steps; step++) {
      const ours = Array.from({ length: this.count.wanted }, (_, at) => this.#ours[at] ?? 10)
      const theirs = Array.from({ length: others }, (_, at) => this.#theirs[at] ?? packets / others)
      const load = sum(ours) + sum(theirs)
      const lost = loss + Math.max(0, load - packets - buffer) / load
      const next = (window: number): number => (this.#random.float() < (1 - lost) ** window ? window + 0.53 : 0.7 * window)
      this.#ours = ours.map(next)
      this.#theirs = theirs.map(next)
      const losses = ours.filter((window, at) => this.#ours[at]! < window).length
      const queueMs = (DELAY_MS * Math.max(0, Math.min(buffer, load - packets))) / packets + 3 * this.#random.float()
      this.count.sampled({ packets: sum(ours), losses, limitedShare, delayMs: DELAY_MS, queueMs }, (this.#now += DELAY_MS), allowed)
      result.share += sum(ours) / Math.max(load, packets) / steps
      result.connections += ours.length / steps
    }
    return result
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0)
}

/** The averages of all seeds over a minute with the last conditions. Each of the conditions first lasts for 20 s. */
function settled(...phases: Conditions[]): { share: number; connections: number } {
  const results = Array.from({ length: SEEDS }, (_, seed) => {
    const line = new Line(seed)
    for (const conditions of phases) line.run(conditions, 20)
    return line.run(phases.at(-1)!, 60)
  })
  return { share: sum(results.map(({ share }) => share)) / SEEDS, connections: sum(results.map((one) => one.connections)) / SEEDS }
}

const LOSSY = { packets: 400, buffer: 400, loss: 0.003 }
/** A line whose buffer holds 2 ms, which is less than the jitter. */
const SHALLOW = { packets: 400, buffer: 8 }

test('a path with random loss gets enough connections to fill it, and no more', () => {
  const { share, connections } = settled(LOSSY)
  assert.ok(share > 0.85 && connections < 25, `${share} of the line with ${connections} connections`)
})

test('a lossy path that is too wide to fill gets the maximum number of connections', () => {
  const { connections } = settled({ ...LOSSY, packets: 40_000 })
  assert.ok(connections > 0.9 * MAX_CONNECTIONS && connections <= MAX_CONNECTIONS, `${connections}`)
})

test('when other paths need connections too, a path keeps only its share', () => {
  assert.ok(settled(LOSSY, { ...LOSSY, allowed: 6 }).connections < 6.01)
})

test('a path keeps one connection if only its queue loses packets, or if something else limits the sender', () => {
  for (const other of [{ loss: 0 }, { loss: 0, others: 4 }, { limitedShare: 0 }])
    assert.ok(settled({ ...LOSSY, ...other }).connections < 1.01, JSON.stringify(other))
})

test('when other traffic builds a queue, the parallel connections are given up', () => {
  assert.ok(settled(LOSSY, { ...LOSSY, others: 30 }).connections < 1.01)
})

test('on a congested line with a shallow buffer, the other connections keep most of their share', () => {
  for (const others of [4, 10, 30]) {
    const { share } = settled({ ...SHALLOW, others })
    assert.ok(1 - share > (0.85 * others) / (others + 1), `${share} of the line beside ${others}`)
  }
})

test('when a shallow buffer becomes congested later, most connections are given up', () => {
  assert.ok(settled(LOSSY, { ...SHALLOW, others: 10 }).connections < 5)
})

test('after several refusals at once, connections are wanted again after one pause', () => {
  const line = new Line(0)
  for (let refusal = 0; refusal < 8; refusal++) line.count.refused(0, 0)
  assert.ok(line.run(LOSSY, 3).connections < 1.01)
  assert.ok(line.run(LOSSY, 10).connections > 2)
})
