/** Transfers of two priorities on one uplink. Without a limit each would get half of it. */
import { missed, rounded, runnables, type Figures, type Outcome, type Runnable } from '../scenario.ts'
import { PriorityWorld } from './priority-world.ts'

const LINK_BYTES_PER_SEC = 10_000_000
const CHUNK_BYTES = 16 * 1024

interface Phase {
  readonly seconds: number
  /** The shares of the link that the transfers want. By default they take all that they can get. */
  readonly higher?: number
  readonly lower?: number
  /** Set if the higher transfer begins now, and announces this rate. */
  readonly expectedBytesPerSec?: number
}

interface PriorityScenario {
  readonly name: string
  readonly what: string
  readonly linkBytesPerSec?: number
  readonly chunkBytes?: number
  readonly phases: readonly Phase[]
  /** The least shares of the link in the last phase. */
  readonly gets: { readonly higher?: number; readonly lower?: number; readonly both?: number }
}

const LOWER_ALONE: Phase = { seconds: 10, higher: 0 }
const URGENT = { expectedBytesPerSec: Infinity }

const SCENARIOS: readonly PriorityScenario[] = [
  ...[2, 120].map((seconds) => ({
    name: `urgent-${seconds}-s`,
    what: `an urgent transfer overtakes a long one for ${seconds} s`,
    phases: [LOWER_ALONE, { ...URGENT, seconds }],
    gets: { higher: 0.9, lower: 0.049 },
  })),
  {
    name: 'urgent-thin',
    what: 'an urgent transfer overtakes a long one on a link of 4 Mbit/s',
    linkBytesPerSec: 500_000,
    phases: [LOWER_ALONE, { ...URGENT, seconds: 60 }],
    gets: { higher: 0.8, lower: 0.049 },
  },
  {
    name: 'urgent-bursty',
    what: 'an urgent transfer overtakes a long one on a link that carries only three chunks in a period',
    linkBytesPerSec: 500_000,
    chunkBytes: 64 * 1024,
    phases: [LOWER_ALONE, { ...URGENT, seconds: 60 }],
    gets: { higher: 0.65, lower: 0.049 },
  },
  ...[0, 0.01, 0.2, 0.5, 0.7].map((higher) => ({
    name: `slow-${Math.round(100 * higher)}`,
    what: `the higher transfer can use only ${higher} of the link`,
    phases: [LOWER_ALONE, { ...URGENT, seconds: 4, higher }, { seconds: 60, higher }],
    gets: { higher: 0.95 * higher, both: 0.7 },
  })),
  {
    name: 'lower-later',
    what: 'the lower transfer begins on a link that the higher one has never filled',
    phases: [
      { seconds: 10, higher: 0.1, lower: 0 },
      { seconds: 6, higher: 0.1 },
      { seconds: 2, higher: 0.1 },
    ],
    gets: { lower: 0.6 },
  },
  {
    name: 'resumed',
    what: 'the higher transfer resumes after a stall',
    phases: [LOWER_ALONE, { ...URGENT, seconds: 20, higher: 0 }, { seconds: 10 }],
    gets: { higher: 0.8 },
  },
  {
    name: 'small',
    what: 'the higher transfer is small',
    phases: [LOWER_ALONE, { expectedBytesPerSec: 50_000, seconds: 60, higher: 0.01 }],
    gets: { lower: 0.85 },
  },
]

export const PRIORITY_RUNNABLES: readonly Runnable[] = runnables('priorities', SCENARIOS, run, describe)

function run({ linkBytesPerSec = LINK_BYTES_PER_SEC, chunkBytes = CHUNK_BYTES, phases, gets }: PriorityScenario, seed: string): Outcome {
  const world = new PriorityWorld(seed, linkBytesPerSec, chunkBytes)
  let got = { higher: 0, lower: 0 }
  for (const { seconds, higher = Infinity, lower = Infinity, expectedBytesPerSec } of phases) {
    if (expectedBytesPerSec !== undefined) world.leftover.expect(expectedBytesPerSec)
    got = world.run(seconds, { higher, lower })
  }
  const violations = missed([
    ['the share of the higher transfer', got.higher, gets.higher],
    ['the share of the lower transfer', got.lower, gets.lower],
    ['the share of both', got.higher + got.lower, gets.both],
  ])
  return {
    figures: { higher: rounded(got.higher, 3), lower: rounded(got.lower, 3), trace: world.network.traceHash.toString(16) },
    violations,
  }
}

function describe({ higher, lower, trace }: Figures): string {
  return `the higher one got ${higher} of the link, the lower one ${lower}, trace ${trace}`
}
