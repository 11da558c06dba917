/**
 * The replicas: the members on which records lie. docs/specs/17-records.md §3.
 *
 * The pool of replicas is the live seeds. Where there are fewer than three, other members stand in, chosen by rendezvous hashing. The pool
 * is always small, so a node can ask all of it. Each bucket of subjects lies on the first three of its own rendezvous order, seeds before
 * stand-ins. A secured cluster has no stand-ins: records hold tickets and the hashes of tokens, and a member may be captured.
 */
import { isLive, type Calls } from '../calls/member-calls.ts'
import { rendezvousOrder } from '../membership/rendezvous.ts'
import type { Member } from '../membership/member.ts'
import { isExpected } from '../membership/selector.ts'
import { bucketOf } from './record-store.ts'

export const COPIES = 3

interface Pool {
  readonly members: readonly Member[]
  readonly byBucket: Map<number, readonly Member[]>
}

export class Replicas {
  readonly #calls: Calls
  readonly #hasStandIns: boolean
  /** Members that keep no records, because they call themselves seeds without the certificate of one. */
  readonly #unable = new Set<string>()
  #pool: Pool | undefined

  constructor(calls: Calls, hasStandIns: boolean) {
    this.#calls = calls
    this.#hasStandIns = hasStandIns
  }

  /** All replicas. This node may be one. */
  all(): readonly Member[] {
    return this.#current().members
  }

  /** The replicas of a subject, in their order. */
  of(subject: string): readonly Member[] {
    return this.ofBucket(bucketOf(subject))
  }

  isReplica(name: string, subject: string): boolean {
    return this.of(subject).some((replica) => replica.name === name)
  }

  /** Whether these members are more than half of a subject's replicas. */
  areMost(names: readonly string[], subject: string): boolean {
    const replicas = this.of(subject)
    return 2 * replicas.filter(({ name }) => names.includes(name)).length > replicas.length
  }

  /** Whether a node may drop its copy of a subject that these members have: they are all its replicas, and two at least. */
  areAll(names: ReadonlySet<string>, subject: string): boolean {
    const replicas = this.of(subject)
    return replicas.length >= 2 && replicas.every(({ name }) => names.has(name))
  }

  ofBucket(bucket: number): readonly Member[] {
    const { members, byBucket } = this.#current()
    let replicas = byBucket.get(bucket)
    if (replicas === undefined) {
      const ordered = rendezvousOrder(members, `records ${bucket}`)
      replicas = [...ordered.filter(({ isSeed }) => isSeed), ...ordered.filter(({ isSeed }) => !isSeed)].slice(0, COPIES)
      byBucket.set(bucket, replicas)
    }
    return replicas
  }

  /** The machines that are down and would be replicas otherwise, if they are enough to have all copies of a subject. */
  lost(): string[] {
    const calls = this.#calls
    const expected = [calls.self, ...calls.others()].filter((member) => isExpected(member) && member.swarmPort > 0)
    const down = this.#poolOf(expected).flatMap((member) => (isLive(member) ? [] : member.name))
    return down.length < COPIES ? [] : down
  }

  /** A member has changed. It may have got a seed's certificate, too. */
  changed(name: string): void {
    this.#unable.delete(name)
    this.#pool = undefined
  }

  /** A member has shown that it keeps no records. It may be this node. */
  passOver(name: string): void {
    if (this.#unable.has(name)) return
    this.#unable.add(name)
    this.#pool = undefined
  }

  #current(): Pool {
    if (this.#pool !== undefined) return this.#pool
    const calls = this.#calls
    const able = [calls.self, ...calls.live().filter(({ name }) => calls.isAgent(name))].filter(({ name }) => !this.#unable.has(name))
    this.#pool = { members: this.#poolOf(able), byBucket: new Map() }
    return this.#pool
  }

  #poolOf(able: readonly Member[]): Member[] {
    const members = able.filter(({ isSeed }) => isSeed)
    if (this.#hasStandIns && members.length < COPIES) {
      const others = able.filter(({ isSeed }) => !isSeed)
      members.push(...rendezvousOrder(others, 'records').slice(0, COPIES - members.length))
    }
    return members
  }
}
