/**
 * The holders of a destination's lock (destination-lock.ts): the names of their entries, and the rule by which a waiting writer takes one
 * for dead. Agents and the direct way of `--ssh` share it, so each waits for the other.
 */
import { STICKY } from '../disk/permissions.ts'
import type { LockOwner } from '../placing.ts'

export interface LockTimes {
  readonly beatMs: number
  /** A holder counts as dead after this long without a beat. */
  readonly deadMs: number
  /** How long a member waits for a holder that gives way, and for a lock without an entry. */
  readonly graceMs: number
}

export const LOCK_TIMES: LockTimes = { beatMs: 2000, deadMs: 20_000, graceMs: 3000 }

const PAUSE_MS = { first: 10, max: 1000 }
const MAX_NAME_BYTES = 64
/** The beats of a holder that gives way begin with `early`. */
const HOLDER = /^(?<id>[0-9a-f]{16})\.(?<early>early)?\d+\.(?<name>[\w-]*)$/

/** Completes the sentence "It waits for …". */
export function sharingWriter(holder: string): string {
  return `${holder}, which shares the destination and is writing to it`
}

export function holderEntry({ id, name, shownName = name }: LockOwner, beat: string): string {
  return `${id}.${beat}.${Buffer.from(shownName).subarray(0, MAX_NAME_BYTES).toString('base64url')}`
}

/** The mode of a lock in a directory with this mode. Each user who may replace the destination must be able to remove a dead holder. */
export function lockModeIn(mode: number): number {
  return (mode & ((mode & STICKY) === 0 ? 0o777 : 0o755)) | 0o700
}

/** Follows the entries of a lock for one waiting writer. It compares no clocks, and counts only how long it has seen an entry itself. */
export class LockWatch {
  /** The last other writer that was seen to hold the lock. */
  holder: string | undefined
  readonly #ownId: string
  readonly #times: LockTimes
  /** The time at which each entry, and each holder that gives way, was first seen. */
  #seen = new Map<string, number>()
  #stuckSince: number | undefined
  #pauseMs = PAUSE_MS.first

  constructor(ownId: string, times: LockTimes) {
    this.#ownId = ownId
    this.#times = times
  }

  /** Takes a look at the entries. The caller removes the `dead` ones, and with `isFree` the lock itself. */
  judge(entries: readonly string[]): { dead: string[]; isFree: boolean } {
    const { deadMs, graceMs } = this.#times
    const now = performance.now()
    const before = this.#seen
    this.#seen = new Map()
    const isSeenFor = (key: string, ms: number): boolean => now - this.#seen.set(key, before.get(key) ?? now).get(key)! >= ms
    const dead = entries.filter((entry) => {
      const { id = entry, early, name } = HOLDER.exec(entry)?.groups ?? {}
      if (id === this.#ownId) return true
      if (name !== undefined) this.holder = Buffer.from(name, 'base64url').toString()
      return early === undefined ? isSeenFor(entry, deadMs) : isSeenFor(id, graceMs)
    })
    const isFree = dead.length === entries.length && (entries.length > 0 || isSeenFor('', graceMs))
    if (dead.length === 0 && !isFree) this.#stuckSince = undefined
    return { dead, isFree }
  }

  /** Notes that the lock could not be read or cleared. Returns true once that has lasted so long that the writer goes on without it. */
  isStuck(): boolean {
    return performance.now() - (this.#stuckSince ??= performance.now()) >= this.#times.deadMs
  }

  /** The pause before the next look. */
  nextPauseMs(): number {
    const pauseMs = this.#pauseMs
    this.#pauseMs = Math.min(2 * pauseMs, PAUSE_MS.max, this.#times.beatMs)
    return pauseMs * (0.5 + Math.random() / 2)
  }
}
