/** The number of connections on long paths that are lossy, clean or congested. The figures are the averages of many lines. */
import { Random } from '../../core/lib/random.ts'
import { MAX_CONNECTIONS } from '../../core/paths/connection-count.ts'
import { exceeded, missed, rounded, runnables, type Figures, type Outcome, type Runnable } from '../scenario.ts'
import { LongLine, type Conditions } from './long-line.ts'

const LINES = 40
const PHASE_SECONDS = 20
const MEASURED_SECONDS = 60

const CLEAN = { packets: 400, buffer: 400 }
const LOSSY = { ...CLEAN, loss: 0.003 }
/** A line whose buffer holds 2 ms, which is less than the jitter. */
const SHALLOW = { packets: 400, buffer: 8 }
const ONE_CONNECTION = { max: 1.01 }

interface Bounds {
  readonly min?: number
  readonly max?: number
}

interface PathScenario {
  readonly name: string
  readonly what: string
  /** These follow each other. The last one then goes on, and is measured. */
  readonly phases: readonly Conditions[]
  /** Our share of the line, and the number of our connections. */
  readonly share?: Bounds
  readonly connections?: Bounds
}

const SCENARIOS: readonly PathScenario[] = [
  { name: 'lossy', what: 'random loss', phases: [LOSSY], share: { min: 0.85 }, connections: { max: 25 } },
  {
    name: 'lossy-wide',
    what: 'random loss on a path that is too wide to fill',
    phases: [{ ...LOSSY, packets: 40_000 }],
    connections: { min: 0.9 * MAX_CONNECTIONS, max: MAX_CONNECTIONS },
  },
  {
    name: 'lossy-rationed',
    what: 'random loss; other paths need connections too',
    phases: [LOSSY, { ...LOSSY, allowed: 6 }],
    connections: { max: 6.01 },
  },
  {
    name: 'lossy-slow-sender',
    what: 'random loss; something else limits the sender',
    phases: [{ ...LOSSY, limitedShare: 0 }],
    connections: ONE_CONNECTION,
  },
  { name: 'clean', what: 'only the queue loses packets', phases: [CLEAN], connections: ONE_CONNECTION },
  { name: 'congested', what: 'four other connections fill the queue', phases: [{ ...CLEAN, others: 4 }], connections: ONE_CONNECTION },
  {
    name: 'congested-later',
    what: 'random loss; then other traffic builds a queue',
    phases: [LOSSY, { ...LOSSY, others: 30 }],
    connections: ONE_CONNECTION,
  },
  ...[4, 10, 30].map((others) => ({
    name: `shallow-${others}`,
    what: `${others} other connections congest a shallow buffer`,
    phases: [{ ...SHALLOW, others }],
    share: { max: 1 - (0.85 * others) / (others + 1) },
  })),
  {
    name: 'shallow-later',
    what: 'random loss; then other traffic congests a shallow buffer',
    phases: [LOSSY, { ...SHALLOW, others: 10 }],
    connections: { max: 5 },
  },
]

export const PATH_RUNNABLES: readonly Runnable[] = runnables('paths', SCENARIOS, run, describe)

function run(scenario: PathScenario, seed: string): Outcome {
  const results = Array.from({ length: LINES }, (_, index) => {
    const line = new LongLine(new Random(seed).fork(`line ${index}`))
    for (const conditions of scenario.phases) line.run(conditions, PHASE_SECONDS)
    return line.run(scenario.phases.at(-1)!, MEASURED_SECONDS)
  })
  const mean = (key: 'share' | 'connections'): number => rounded(results.reduce((sum, result) => sum + result[key], 0) / LINES, 3)
  const figures = { share: mean('share'), connections: mean('connections') }
  const violations = (['share', 'connections'] as const).flatMap((key) => [
    ...missed([[key, figures[key], scenario[key]?.min]]),
    ...exceeded([[key, figures[key], scenario[key]?.max]]),
  ])
  return { figures, violations }
}

function describe({ share, connections }: Figures): string {
  return `${share} of the line with ${connections} connections`
}
