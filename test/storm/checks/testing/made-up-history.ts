/** Small histories for the tests of the checks. They have the seeds s1 and s2, and the member m with a quota. Times are in seconds. */
import { emptyHistory, type Cut, type Fault, type History, type Order, type Sighting, type SourceFacts } from '../../history.ts'
import { violationsOf } from '../all-checks.ts'

export const PLACE = 'site'
export const QUOTA_BYTES = 1000

const MEMBERS = [
  { name: 's1', isSeed: true },
  { name: 's2', isSeed: true },
  { name: 'm', isSeed: false, quotaBytes: QUOTA_BYTES },
]

/** The same members, with m as an outbound member. */
export const OUTBOUND_MEMBERS: History['members'] = MEMBERS.map((member) => ({ ...member, isOutbound: !member.isSeed }))

/** The checks that fire on a history of these entries. */
export function fired(entries: Partial<History>): string[] {
  return violationsOf({ ...emptyHistory(MEMBERS), now: 1_000_000, ...entries }).map(({ check }) => check)
}

/** A source whose files have the name of its version as their hash. */
export function source(name: string, paths: readonly string[] = [''], kind: SourceFacts['kind'] = 'file'): SourceFacts {
  return { kind, bytes: 1, versions: [{ name, hashes: Object.fromEntries(paths.map((path) => [path, name])) }] }
}

/** A send at s1 that is accepted at once, and done on all members at its end. */
export function done(version: string, from: number, to: number, more: Partial<Order> = {}): Order {
  const receipts = Object.fromEntries(MEMBERS.map(({ name }) => [name, { at: 1000 * to }]))
  const times = { from: 1000 * from, acceptedAt: 1000 * from, to: 1000 * to, progress: [] }
  return { id: version, kind: 'send', place: PLACE, at: 's1', source: source(version), ...times, receipts, result: {}, ...more }
}

/** The same order, which has failed on m. */
export function failing(order: Order, code: string): Order {
  const receipts = { ...order.receipts, m: { at: order.to!, error: { code, message: code } } }
  return { ...order, receipts, result: { error: { code: 'delivery-partial', message: code } } }
}

export function fault(kind: Fault['kind'], at: string, from: number, to: number): Fault {
  return { kind, at, from: 1000 * from, to: 1000 * to }
}

export function partition(cut: Cut, from: number, to: number): Fault {
  return { kind: 'partition', cuts: [cut], from: 1000 * from, to: 1000 * to }
}

/** A sighting of the files on m. A string stands for a single file. */
export function seen(
  occasion: Sighting['occasion'],
  at: number,
  files: Sighting['files'] | string,
  more: Partial<Sighting> = {},
): Sighting {
  const hashes = typeof files === 'string' ? { '': files } : files
  return { at: 1000 * at, place: PLACE, member: 'm', occasion, isRelease: false, files: hashes, ...more }
}
