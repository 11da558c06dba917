/** Answers to joins, gathered so that one packet welcomes many: a storm of joins costs the group few packets. */
import type { Member } from './receiver-table.ts'
import type { SenderLimits } from '../packets/session-machine-types.ts'
import { MAX_WELCOMED, REFUSED, type Welcomed } from '../packets/session-packets.ts'

/** UDP payload of one entry, and of the rest of a welcome. */
const ENTRY_BYTES = 14
const OTHER_BYTES = 48

export class WelcomeDesk {
  readonly #limits: SenderLimits
  readonly #maxEntries: number
  #entries: Map<number, Welcomed> = new Map()
  #dueAt = Infinity

  /** `freeBytes` is the room in a datagram after the overhead of sealing. */
  constructor(limits: SenderLimits, freeBytes: number) {
    this.#limits = limits
    this.#maxEntries = Math.max(1, Math.min(MAX_WELCOMED, Math.floor((freeBytes - OTHER_BYTES) / ENTRY_BYTES)))
  }

  /** When the gathered welcomes are to be sent; Infinity without any. */
  get dueAt(): number {
    return this.#dueAt
  }

  welcome({ senderId, receiver, firstBlock }: Member, now: number): void {
    this.#add({ senderId, receiver, firstBlock }, now)
  }

  refuse(senderId: number, now: number): void {
    this.#add({ senderId, receiver: REFUSED, firstBlock: 0 }, now)
  }

  /** Welcomes get lost too. In a group that is tracked exactly, members not yet known to hear it are welcomed again unasked. */
  remind(members: Iterable<Member>, now: number): void {
    for (const member of members) if (!member.isReached && now - member.joinedAt > this.#limits.statusMs / 2) this.welcome(member, now)
  }

  /** Takes as many pending entries as fit in one welcome. */
  take(now: number): readonly Welcomed[] {
    const entries = [...this.#entries.values()].slice(0, this.#maxEntries)
    for (const { senderId } of entries) this.#entries.delete(senderId)
    this.#dueAt = this.#entries.size > 0 ? now : Infinity
    return entries
  }

  #add(entry: Welcomed, now: number): void {
    this.#entries.set(entry.senderId, entry)
    this.#dueAt = Math.min(this.#dueAt, this.#entries.size >= this.#maxEntries ? now : now + this.#limits.welcomeMs)
  }
}
