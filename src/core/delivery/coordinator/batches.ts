/**
 * The arithmetic of a rolling delivery: its next batch, and when it pauses. docs/specs/18-releases.md §2.
 *
 * Members take their turns by name. A cursor moves along the sorted names, and the members before it that are still fetching or ready are
 * the candidates for the next batch. So a member's change costs a comparison, and each batch costs its own size.
 */
import { amountOf } from '../../lib/amount.ts'
import type { Rollout } from '../order.ts'
import type { Roster } from './roster.ts'

export interface BatchRules {
  /** Absent members do not count as failed. An undo always has this, since the release may be the reason that they are down. */
  readonly skipsAbsent?: boolean
  /** A batch does not wait for members that are still fetching, and may be smaller than its size. */
  readonly takesReadyFirst?: boolean
  /** Until one member is done, members take their turns alone, and none of them may fail. */
  readonly needsFirst?: boolean
  /** Absent members pause the rollout only once another member is ready, since they may be back before the window opens. */
  readonly hasWindow?: boolean
  /** Members with a rank above 0 take their turns after all others, one at a time, and the highest rank last. */
  readonly lastRankOf?: (name: string) => number
}

export class Batches {
  readonly #roster: Roster
  readonly #rules: BatchRules
  /** So that web2 has its turn before web10. It is made here, because the first collator would slow down the start of every agent. */
  readonly #collator = new Intl.Collator('en', { numeric: true })
  readonly #names: string[]
  #cursor = 0
  readonly #candidates = new Set<string>()
  /** The candidates that do not have the content yet. */
  readonly #fetching = new Set<string>()
  #turn: readonly string[] = []
  #turnNames: ReadonlySet<string> = new Set()
  /** The members of the last batch that are still at work. */
  #busy = new Set<string>()

  /** The members of `BatchRules.lastRankOf` that are live and have no receipt. */
  readonly #last = new Set<string>()

  constructor(roster: Roster, rules: BatchRules = {}) {
    this.#roster = roster
    this.#rules = rules
    this.#names = roster.all().map(({ name }) => name)
    this.#names.sort((a, b) => this.#compare(a, b))
    for (const name of this.#names) this.#noteLast(name)
    roster.onStatus((name) => this.#statusChanged(name))
  }

  get isFirstDue(): boolean {
    return this.#rules.needsFirst === true && this.#roster.counts.done === 0
  }

  /** The rollout after its next step; undefined where it has to wait. */
  nextStep(rollout: Rollout): Rollout | undefined {
    const { counts, size } = this.#roster
    this.#watchTurn(rollout.turn)
    if (rollout.pausedBy !== undefined || this.#busy.size > 0 || this.#openCount === 0) return undefined
    const allowed = allowedFailures(rollout, size, this.isFirstDue)
    const isAbsenceFailure = this.#rules.skipsAbsent !== true && (this.#rules.hasWindow !== true || counts.ready > 0)
    if (counts.failed + (isAbsenceFailure ? counts.absent : 0) > allowed) return { ...rollout, pausedBy: 'failures' }
    // A silent member comes back, or gets a receipt that counts as a failure.
    if (this.#failures > allowed) return undefined
    // A member takes the offer only when no older rollout switches there, and gives that one up. So their batches never add up.
    if (rollout.begun === 0 && !this.#roster.haveAllAnswered) return undefined
    const turn = this.#last.size === this.#openCount ? this.#lastTurn(rollout) : this.#turnOf(this.#nextSize(rollout))
    return turn.length === 0 ? undefined : { ...rollout, begun: rollout.begun + 1, turn }
  }

  /**
   * Whether only absent members could go on, and too few members have tried the content. The rollout must not end then: a standing order
   * would give an untried content to all the others at once.
   */
  lacksTrials({ batches, skipsAbsent }: Rollout): boolean {
    const { counts, size } = this.#roster
    if (skipsAbsent !== true || this.#last.size < this.#openCount) return false
    const wanted = batches.slice(0, Math.max(1, batches.length - 1)).reduce((sum, batch) => sum + sizeOf(batch, size), 0)
    return counts.done + counts.failed < Math.min(wanted, counts.absent)
  }

  /** The rollout after a person has said that it goes on. One that its failures have paused pauses again at the next failure. */
  resumed({ pausedBy, ...rollout }: Rollout): Rollout {
    return pausedBy === 'failures' ? { ...rollout, accepted: this.#failures } : rollout
  }

  get #failures(): number {
    const { failed, absent, silent } = this.#roster.counts
    return this.#rules.skipsAbsent === true ? failed : failed + absent + silent
  }

  get #openCount(): number {
    const { fetching, deferred, ready } = this.#roster.counts
    return fetching + deferred + ready
  }

  /** A member that was off has tried nothing, so its batch does not lead to the next size. */
  #nextSize({ batches, begun }: Rollout): number {
    const { counts, size } = this.#roster
    if (this.isFirstDue) return 1
    let tried = counts.done + counts.failed
    if (this.#rules.takesReadyFirst !== true) return sizeOf(batches[tried === 0 ? 0 : Math.min(begun, batches.length - 1)]!, size)
    for (const batch of batches.slice(0, -1)) {
      if (tried < sizeOf(batch, size)) return sizeOf(batch, size) - tried
      tried -= sizeOf(batch, size)
    }
    return sizeOf(batches.at(-1)!, size)
  }

  #turnOf(size: number): string[] {
    this.#chooseCandidates(size)
    return this.#fetching.size > 0 ? [] : [...this.#candidates].toSorted((a, b) => this.#compare(a, b))
  }

  #lastTurn(rollout: Rollout): string[] {
    const rankOf = this.#rules.lastRankOf!
    const [next] = [...this.#last].toSorted((a, b) => rankOf(a) - rankOf(b) || this.#compare(a, b))
    return this.#roster.statusOf(next!) === 'ready' && !this.lacksTrials(rollout) ? [next!] : []
  }

  #noteLast(name: string): void {
    const isOpen = this.#isAtWork(name) || this.#roster.statusOf(name) === 'deferred'
    toggle(this.#last, name, isOpen && (this.#rules.lastRankOf?.(name) ?? 0) > 0)
  }

  #watchTurn(turn: readonly string[]): void {
    if (turn === this.#turn) return
    this.#turn = turn
    this.#turnNames = new Set(turn)
    this.#busy = new Set(turn.filter((name) => this.#isAtWork(name)))
  }

  #chooseCandidates(count: number): void {
    while (this.#candidates.size > count) this.#classify(this.#names[--this.#cursor]!, false)
    while (this.#candidates.size < count && this.#cursor < this.#names.length) this.#classify(this.#names[this.#cursor++]!, true)
  }

  #statusChanged(name: string): void {
    const index = this.#indexOf(name)
    const isBeforeCursor = index < this.#cursor
    if (this.#roster.get(name) === undefined) {
      this.#names.splice(index, 1)
      if (isBeforeCursor) this.#cursor--
    } else if (this.#names[index] !== name) {
      this.#names.splice(index, 0, name)
      if (isBeforeCursor) this.#cursor++
    }
    this.#noteLast(name)
    this.#classify(name, isBeforeCursor)
    toggle(this.#busy, name, this.#turnNames.has(name) && this.#isAtWork(name))
  }

  #classify(name: string, isBeforeCursor: boolean): void {
    const status = isBeforeCursor && !this.#last.has(name) ? this.#roster.statusOf(name) : undefined
    const isAwaited = status === 'fetching' && this.#rules.takesReadyFirst !== true
    toggle(this.#candidates, name, isAwaited || status === 'ready')
    toggle(this.#fetching, name, isAwaited)
  }

  #isAtWork(name: string): boolean {
    const status = this.#roster.statusOf(name)
    return status === 'fetching' || status === 'ready'
  }

  /** The position of a name, or the one at which it would be inserted. */
  #indexOf(name: string): number {
    let [low, high] = [0, this.#names.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#compare(this.#names[middle]!, name) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  /** The collator takes web1 and web01 for equal. */
  #compare(a: string, b: string): number {
    return this.#collator.compare(a, b) || Number(a > b) - Number(a < b)
  }
}

/** With `isFirstDue`, a turn that has left no member done stops the rollout, whatever its limit. */
export function allowedFailures({ maxFailed, accepted, begun }: Rollout, members: number, isFirstDue: boolean = false): number {
  return Math.max(isFirstDue && begun > 0 ? 0 : amountOf(maxFailed, members), accepted)
}

function sizeOf(batch: string, members: number): number {
  return Math.max(1, amountOf(batch, members))
}

function toggle(set: Set<string>, name: string, isIn: boolean): void {
  if (isIn) set.add(name)
  else set.delete(name)
}
