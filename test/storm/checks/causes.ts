/**
 * Relates faults to the work that they can disturb, and measures time without them.
 *
 * The storm sets no limit on how long anything takes, because the machine may be busy. It limits only the calm time without progress:
 * the time in which no fault lasted that could have held that work up.
 */
import { ROUTER, UPSTREAM, type Fault, type History, type Order, type Span } from '../history.ts'

/** A fault has effects for this long after its end, or for as long as it lasted: retries double their pauses. */
export const RECOVERY_MS = 10_000

/** How much calm time a transfer may go without progress. It is less than the minute after which an agent abandons a stalled transfer. */
export const MAX_STANDSTILL_MS = 40_000

/** How much calm time is allowed for work that reports no progress until it is done. */
export const MAX_WAIT_MS = 90_000

/** When two nodes give orders less than this far apart, either order may rank higher. */
const SKEW_MS = 500

/** The files that hold a member's contents, and its ledger. */
export const STORE_FILES: RegExp = /^(contents\/|journal$)/
export const LEDGER: RegExp = /^catalog$/
/** The lists of the files that deliveries have written. */
export const LISTS: RegExp = /^placed\//

const DOWN: readonly Fault['kind'][] = ['kill', 'restart', 'freeze', 'crash', 'absent', 'power-cut']

/** Whether the member's agent does not run, or cannot use its data directory. */
export function isDown(fault: Fault): boolean {
  return DOWN.includes(fault.kind) || (isBadDisk(fault) && fault.isOfDestinations !== true)
}

export function isBadDisk({ kind }: Fault): boolean {
  return kind === 'hung-disk' || kind === 'broken-disk'
}

/** Whether a member's disk has damaged a file with such a path within a span. */
export function isDamaged({ damages }: History, member: string, paths: RegExp, span: Span): boolean {
  return damages.some((one) => one.member === member && paths.test(one.path) && overlaps({ from: one.at, to: one.at }, span))
}

/** Whether a list of delivered files has vanished. The next delivery there cannot be told from a first one over the machine's own files. */
export function hasLostList({ damages }: History, member: string, at: number): boolean {
  return damages.some((one) => one.member === member && one.isLoss === true && LISTS.test(one.path) && one.at <= at)
}

/** The faults at any of these parties, and the partitions between any two of them. */
export function faultsAmong({ faults }: History, parties: readonly string[]): Fault[] {
  return faults.filter(({ at, cuts }) => cuts?.some((cut) => cut.every((end) => parties.includes(end))) ?? parties.includes(at!))
}

/** The faults among these parties and on the ways between them. An outbound member is reached through its router and any seed. */
export function faultsBetween(history: History, parties: readonly string[]): Fault[] {
  const hasOutbound = history.members.some(({ name, isOutbound }) => isOutbound === true && parties.includes(name))
  return faultsAmong(history, hasOutbound ? [...parties, ROUTER, ...seedsOf(history)] : parties)
}

export function overlaps(a: Span, b: Span): boolean {
  return a.from <= (b.to ?? Infinity) && b.from <= (a.to ?? Infinity)
}

/** The time of a fault and of the recovery from it. */
export function effectOf({ kind, from, to }: Fault): Span {
  if (to === undefined) return { from }
  return { from, to: to + Math.max(RECOVERY_MS, kind === 'absent' ? 0 : to - from) }
}

/** The part of the time between `from` and `to` in which none of these faults had an effect. */
export function calmMs(from: number, to: number, faults: readonly Fault[]): number {
  let [calm, reached] = [0, from]
  for (const effect of faults.map(effectOf).toSorted((a, b) => a.from - b.from)) {
    calm += Math.max(0, Math.min(effect.from, to) - reached)
    reached = Math.max(reached, effect.to ?? Infinity)
  }
  return calm + Math.max(0, to - reached)
}

/** The nodes that may have driven an order: its origin, and the other seeds if a fault may have made them take over. */
export function coordinatorsOf(history: History, order: Order): string[] {
  if (order.kind === 'get') return [order.at]
  const seeds = seedsOf(history)
  const isLost = (fault: Fault): boolean => (fault.at === order.at ? isDown(fault) : fault.cuts?.flat().includes(order.at) === true)
  return history.faults.some((fault) => isLost(fault) && overlaps(effectOf(fault), order)) ? [order.at, ...seeds] : [order.at]
}

/** The parties that an order needs in order to reach these members. A relay is not among them, since any other node can replace it. */
export function partiesOf(history: History, order: Order, members: readonly string[]): string[] {
  const needsAll = order.isRolling === true || order.kind === 'undo' || order.source.kind === 'id'
  if (needsAll) return namesOf(history)
  return [...members, ...coordinatorsOf(history, order), ...(order.source.kind === 'url' ? [UPSTREAM, ...seedsOf(history)] : [])]
}

export function namesOf({ members }: History): string[] {
  return members.map(({ name }) => name)
}

export function seedsOf({ members }: History): string[] {
  return members.filter(({ isSeed }) => isSeed).map(({ name }) => name)
}

/** Whether `a` came so clearly before `b` that every member must rank it as the older order. */
export function isBefore(a: Order, b: Order): boolean {
  return (a.acceptedAt ?? Infinity) + (a.at === b.at ? 0 : SKEW_MS) < b.from
}
