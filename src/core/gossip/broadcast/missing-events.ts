/**
 * Tracks events that were announced but have not arrived, and decides when and from which neighbour to request them. These are Plumtree's
 * timers.
 *
 * The wait is adaptive. An id from a neighbour nearer to the origin often arrives before the payload from the tree. Each payload that
 * arrives unrequested after its announcement measures that lag, which is smoothed like a round trip (RFC 6298 §2). So a quiet network
 * causes hardly any needless requests, and under loss a node waits only as long as it must.
 */
import { MAX_IDS } from './broadcast-codec.ts'
import type { EventId } from './broadcast-messages.ts'
import type { BroadcastState } from './broadcast-state.ts'
import { eventKey } from './message-log.ts'

interface MissingEvent {
  readonly id: EventId
  /** The members that have announced it. The next one to be asked comes first. */
  readonly announcers: string[]
  /** The first announcer. The entry counts against its quota. */
  readonly first: string
  readonly announcedAt: number
  /** Whether an announcer says that multicast should have brought it. */
  isOverdue: boolean
  dueAt: number
  asked: number
  askedAt: number
}

/** The ids to request from one member. */
export interface Question {
  readonly to: string
  readonly ids: EventId[]
  /** Whether multicast should have brought all of them. In that case the tree is not at fault. */
  isOverdue: boolean
}

/** The most announcers that are remembered per event. */
const MAX_ANNOUNCERS = 8
/** The most requests for one event. After that only anti-entropy brings it up again. */
const MAX_ASKED = 24
/** After this many requests the pauses between them grow. */
const QUICK_QUESTIONS = 8

export class MissingEvents {
  readonly #state: BroadcastState
  readonly #missing: Map<string, MissingEvent> = new Map()
  readonly #owed: Map<string, number> = new Map()
  /** No event is due before this time. */
  #dueAt = Infinity
  #lagMs = 0
  #lagDeviationMs = 0

  constructor(state: BroadcastState) {
    this.#state = state
  }

  get size(): number {
    return this.#missing.size
  }

  nextDeadline(): number {
    return this.#dueAt
  }

  /** Notes that a member has an event that is missing here. An urgent or overdue event is requested at once. */
  announced(id: EventId, from: string, isUrgent: boolean, isOverdue: boolean, now: number): void {
    const key = eventKey(id)
    let missing = this.#missing.get(key)
    if (missing === undefined) {
      const { maxMissing, maxMissingPerMember } = this.#state.settings
      const owed = this.#owed.get(from) ?? 0
      if (this.#missing.size >= maxMissing || owed >= maxMissingPerMember) {
        this.#state.dropped.announcements++
        return
      }
      this.#owed.set(from, owed + 1)
      missing = {
        id,
        announcers: [from],
        first: from,
        announcedAt: now,
        isOverdue,
        dueAt: now + this.#patienceMs(),
        asked: 0,
        askedAt: now,
      }
      this.#missing.set(key, missing)
    } else if (!missing.announcers.includes(from) && missing.announcers.length < MAX_ANNOUNCERS) {
      // Members that were not asked yet come before those that were.
      missing.announcers.splice(Math.max(0, missing.announcers.length - missing.asked), 0, from)
    }
    missing.isOverdue ||= isOverdue
    // A member that repeats its announcement is alive and waiting. Ask it now, unless an earlier request may still be answered.
    if ((isUrgent || isOverdue) && (missing.asked === 0 || now - missing.askedAt >= this.#state.answerMs)) {
      missing.dueAt = now
      const at = missing.announcers.indexOf(from)
      if (at > 0) missing.announcers.unshift(...missing.announcers.splice(at, 1))
    }
    this.#dueAt = Math.min(this.#dueAt, missing.dueAt)
  }

  /**
   * Notes an arrival. Returns whether the event had been requested, and whether multicast should have brought it. A multicast event says
   * nothing about the tree's lag.
   */
  arrived(key: string, from: string, isMulticast: boolean, now: number): { readonly wasAsked: boolean; readonly isOverdue: boolean } {
    const missing = this.#missing.get(key)
    if (missing === undefined) {
      if (!isMulticast) this.#noticeLag(0)
      return { wasAsked: false, isOverdue: false }
    }
    this.#delete(key, missing)
    const wasAsked = missing.asked > 0
    if (missing.asked === 1 && missing.announcers.at(-1) === from) this.#state.noticeRoundTrip(now - missing.askedAt)
    // The payload came from a member that was not asked, so it measures the tree's lag, even if a request went out too early.
    if (!isMulticast && (!wasAsked || (missing.asked === 1 && missing.announcers.at(-1) !== from)))
      this.#noticeLag(now - missing.announcedAt)
    return { wasAsked, isOverdue: missing.isOverdue }
  }

  memberDown(node: string): void {
    for (const [key, missing] of this.#missing) {
      const at = missing.announcers.indexOf(node)
      if (at >= 0) missing.announcers.splice(at, 1)
      if (missing.announcers.length === 0) this.#delete(key, missing)
    }
  }

  /** The requests that are due now, grouped by the member to ask. */
  takeDue(now: number): Question[] {
    if (now < this.#dueAt) return []
    const questions: Question[] = []
    const open: Map<string, Question> = new Map()
    this.#dueAt = Infinity
    for (const [key, missing] of this.#missing) {
      if (now >= missing.dueAt) {
        const to = missing.announcers.shift()
        if (to === undefined || missing.asked >= MAX_ASKED) {
          this.#delete(key, missing)
          continue
        }
        missing.announcers.push(to)
        missing.asked++
        missing.askedAt = now
        missing.dueAt = now + this.#state.answerMs * 1.5 ** Math.max(0, missing.asked - QUICK_QUESTIONS)
        let question = open.get(to)
        if (question === undefined || question.ids.length >= MAX_IDS) {
          question = { to, ids: [], isOverdue: true }
          open.set(to, question)
          questions.push(question)
        }
        question.ids.push(missing.id)
        question.isOverdue &&= missing.isOverdue
      }
      this.#dueAt = Math.min(this.#dueAt, missing.dueAt)
    }
    return questions
  }

  #patienceMs(): number {
    return Math.max(this.#state.answerMs, Math.min(this.#lagMs + 4 * this.#lagDeviationMs, this.#state.settings.patienceMs))
  }

  #noticeLag(ms: number): void {
    const lagMs = Math.min(ms, this.#state.settings.patienceMs)
    this.#lagDeviationMs += (Math.abs(lagMs - this.#lagMs) - this.#lagDeviationMs) / 4
    this.#lagMs += (lagMs - this.#lagMs) / 8
  }

  #delete(key: string, { first }: MissingEvent): void {
    this.#missing.delete(key)
    const owed = (this.#owed.get(first) ?? 1) - 1
    if (owed > 0) this.#owed.set(first, owed)
    else this.#owed.delete(first)
  }
}
