/** The receivers of a session, as its sender knows them. */
import { ReplayWindow } from '../packets/replay-window.ts'
import type { GoneReason } from '../packets/session-machine-types.ts'

export interface Member {
  readonly senderId: number
  readonly receiver: number
  readonly name: string
  readonly replay: ReplayWindow
  readonly joinedAt: number
  readonly firstBlock: number
  heardAt: number
  /** How often it repeated its join, because it had not received or not yet read its welcome. */
  joinsAgain: number
  /** When it last heard the group, by its own account. A switch port may pass its packets out while letting none in. */
  hearsAt: number
  /** When it was asked for a report that it has not answered yet; −Infinity before the first time. */
  polledAt: number
  /** It has shown that it hears the group. */
  isReached: boolean
  /** Blocks before this are there, or given up. */
  firstMissing: number
  isComplete: boolean
  /** How long the session has waited for it with a full window, ms. The value fades over time. */
  heldUpMs: number
  rttMs: number | undefined
  /** Set when it is no member any more. */
  gone: GoneReason | undefined
  /** When it was last told that it is out. */
  toldAt: number
}

export class MemberTable {
  readonly #maxMembers: number
  readonly #byId: Map<number, Member> = new Map()
  readonly #byName: Map<string, Member> = new Map()
  readonly #members: Map<number, Member> = new Map()
  #nextIndex = 0
  #reached = 0

  constructor(maxMembers: number) {
    this.#maxMembers = maxMembers
  }

  /** The current members. */
  get active(): ReadonlyMap<number, Member> {
    return this.#members
  }

  get count(): number {
    return this.#members.size
  }

  /** Members that have shown that they hear the group. */
  get reachedCount(): number {
    return this.#reached
  }

  /** The current or former member with this sender id. */
  ofId(senderId: number): Member | undefined {
    return this.#byId.get(senderId)
  }

  /** The member of that name. */
  named(name: string): Member | undefined {
    return this.#byName.get(name)
  }

  /** Adds a member; undefined if the table is full. */
  add(senderId: number, name: string, firstBlock: number, now: number): Member | undefined {
    if (this.#members.size >= this.#maxMembers) return undefined
    // Former members stay until their places are needed, so that they can be told again that they are out.
    if (this.#byId.size >= 2 * this.#maxMembers) this.#forgetDeparted()
    const member: Member = {
      senderId,
      receiver: this.#nextIndex++,
      name,
      replay: new ReplayWindow(),
      joinedAt: now,
      firstBlock,
      heardAt: now,
      joinsAgain: 0,
      hearsAt: now,
      polledAt: -Infinity,
      isReached: false,
      firstMissing: firstBlock,
      isComplete: false,
      heldUpMs: 0,
      rttMs: undefined,
      gone: undefined,
      toldAt: -Infinity,
    }
    this.#byId.set(senderId, member)
    this.#byName.set(name, member)
    this.#members.set(member.receiver, member)
    return member
  }

  /** Marks a member as reached. Returns true the first time. */
  reach(member: Member): boolean {
    if (member.isReached) return false
    member.isReached = true
    this.#reached++
    return true
  }

  remove(member: Member, reason: GoneReason): void {
    member.gone = reason
    if (member.isReached) this.#reached--
    this.#members.delete(member.receiver)
    if (this.#byName.get(member.name) === member) this.#byName.delete(member.name)
  }

  #forgetDeparted(): void {
    for (const [senderId, member] of this.#byId) if (member.gone !== undefined) this.#byId.delete(senderId)
  }
}
