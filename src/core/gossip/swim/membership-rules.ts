/**
 * The rules for alive, suspect and dead messages: how each changes a member's state. docs/specs/04-gossip.md §7; SWIM §4.2.
 *
 * Only a member itself raises its incarnation. An alive message applies if its incarnation is higher than the known one. A suspect or dead
 * message applies if its incarnation is at least as high. So an accused member refutes with the next incarnation, and wins everywhere.
 * Every message that applies is passed on. A suspected member is declared dead when its timeout expires.
 *
 * Two rules go beyond memberlist. An accusation with the highest possible incarnation is ignored, since it could never be refuted. And a
 * member that sends its instance may move: at a new endpoint, the same instance is the same member, and any other is a name conflict.
 */
import { equalBytes } from '../../lib/bytes.ts'
import { isEndpoint, sameEndpoint } from './endpoint.ts'
import { aliveMessage, isGone, recordOf, type Member, newMember } from './member-table.ts'
import type { Alive, Dead, Endpoint, ProtocolVersions, Suspect } from '../codec/memberlist-messages.ts'
import { suspicionBounds, type Suspicion } from './suspicion.ts'
import type { SwimState } from './swim-state.ts'
import type { ProbeEvidence, Verdict, VerdictSource } from './verdict.ts'

const MAX_INCARNATION = 0xffffffff

export class MembershipRules {
  readonly #state: SwimState
  readonly #accused: (member: Member, now: number) => void

  /** `accused` is called when this node first hears that another node suspects a member. */
  constructor(state: SwimState, accused: (member: Member, now: number) => void) {
    this.#state = state
    this.#accused = accused
  }

  nextDeadline(): number {
    return this.#state.suspicions.nextDeadline()
  }

  /** Declares the members dead whose time to refute is over. */
  handleTimeout(now: number): void {
    const { suspicions, table, self } = this.#state
    for (const node of suspicions.due(now)) {
      const member = table.get(node)
      if (member?.state !== 'suspect') suspicions.end(node)
      else this.dead({ type: 'dead', incarnation: member.incarnation, node, from: self.node }, 'time-out', now)
    }
  }

  /** Spreads this member's alive message, at its start and after its metadata has changed. */
  announce(): void {
    const { broadcasts, self } = this.#state
    broadcasts.add(self.node, aliveMessage(self))
  }

  /** This member was stalled long enough to be suspected. It announces a new incarnation without waiting for an accusation. */
  reassert(now: number): void {
    const { self, isLeaving } = this.#state
    if (isLeaving) return
    this.#raise(self.incarnation, now)
    this.#spread(aliveMessage(self))
  }

  /** Changes this member's metadata. */
  update(meta: Uint8Array, now: number): void {
    const { self, isLeaving } = this.#state
    self.meta = meta
    if (isLeaving) return
    this.#raise(self.incarnation, now)
    this.announce()
  }

  /** Changes this member's endpoint, and announces that at once. */
  move(endpoint: Endpoint, now: number): void {
    const { self, isLeaving } = this.#state
    self.endpoint = endpoint
    this.#state.source = { ...this.#state.source, sourceAddress: endpoint.address, sourcePort: endpoint.port }
    if (isLeaving) return
    this.#raise(self.incarnation, now)
    this.#spread(aliveMessage(self))
  }

  /** Announces that this member leaves. */
  leave(now: number): void {
    const { broadcasts, self, table } = this.#state
    this.#state.isLeaving = true
    table.set(self, self.incarnation, 'left', now)
    broadcasts.add(self.node, { type: 'dead', incarnation: self.incarnation, node: self.node, from: self.node })
  }

  // ---- alive ----

  /** `isNews` is false where all other known members have the message already. It is then not passed on. */
  alive(message: Alive, now: number, isNews: boolean = true): void {
    const { self, table } = this.#state
    if (!this.#isPlausible(message)) return void this.#state.refusedMessages++
    const known = table.get(message.node)
    if (known === self) return this.#aliveSelf(message, now)
    const member = known ?? this.#take(message, now)
    if (member === undefined) return
    const endpoint = { address: message.address, port: message.port }
    const isMoved = !sameEndpoint(member.endpoint, endpoint)
    const isSame = message.instance !== undefined && message.instance === member.instance
    if (isMoved && !isSame && !this.#isFree(member, now)) return this.#conflict(member, message)
    if (message.incarnation <= member.incarnation && (isSame || !isMoved)) return
    const lastState = member.state
    const hasOtherMeta = !equalBytes(member.meta, message.meta)
    // An agent that is upgraded before anybody misses it differs in its versions only.
    const hasOtherVersions = !sameVersions(message.versions ?? member.versions, member.versions)
    this.#state.suspicions.end(member.node)
    // A refutation races against the suspicion, so gossip it urgently.
    if (lastState === 'suspect') this.#state.isUrgent = true
    table.set(member, message.incarnation, 'alive', now)
    member.endpoint = endpoint
    if (hasOtherMeta) member.meta = this.#state.metas.share(message.meta)
    member.versions = this.#sharedVersions(message.versions) ?? member.versions
    member.instance = message.instance
    member.verdict = undefined
    // Build the message anew, so that the queue shares the member's buffers and keeps no others alive.
    if (isNews) this.#state.broadcasts.add(member.node, aliveMessage(member))
    if (isNews && known === undefined) this.#state.wave.joined(table.size, now)
    if (lastState === 'dead' || lastState === 'left') return this.#state.emit({ type: 'joined', member: recordOf(member) })
    if (lastState === 'suspect') this.#state.emit({ type: 'cleared', member: recordOf(member) })
    if (hasOtherMeta || hasOtherVersions || isMoved) this.#state.emit({ type: 'updated', member: recordOf(member) })
  }

  /** Whether another node may take over this member's name. */
  #isFree({ state, changedAt }: Member, now: number): boolean {
    const { reclaimAfterMs } = this.#state.options
    return state === 'left' || (state === 'dead' && reclaimAfterMs !== undefined && now - changedAt >= reclaimAfterMs)
  }

  /** Handles an alive message with this member's name. It is this member's own, from an earlier run of it, or from another node. */
  #aliveSelf(message: Alive, now: number): void {
    const { self, isLeaving } = this.#state
    if (isLeaving) return
    const isOther = message.instance !== undefined && message.instance !== self.instance
    const isMoved = !sameEndpoint(self.endpoint, { address: message.address, port: message.port })
    if (isMoved && (isOther || message.instance === undefined)) return this.#conflict(self, message)
    if (message.incarnation < self.incarnation) return
    if (message.incarnation === self.incarnation && !isOther && !isMoved) {
      if (equalBytes(message.meta, self.meta) && sameVersions(message.versions, self.versions)) return
    }
    this.#refute('alive', message.incarnation, message.node, now)
  }

  #isPlausible({ node, incarnation, address, port, meta, versions }: Alive): boolean {
    const { maxNameLength, maxMetaBytes } = this.#state.limits
    if (node.length === 0 || node.length > maxNameLength || meta.length > maxMetaBytes) return false
    if (!isEndpoint({ address, port }) || incarnation < 1 || incarnation > MAX_INCARNATION) return false
    return versions === undefined || (versions[0] > 0 && versions[1] > 0 && versions[0] <= versions[1])
  }

  /** Adds an unknown member. It starts as dead, so that applying its alive message reports a join like any other. */
  #take(message: Alive, now: number): Member | undefined {
    const { table, limits, metas } = this.#state
    if (table.size >= limits.maxMembers) {
      this.#state.refusedMessages++
      return undefined
    }
    const { node, address, port, instance } = message
    const meta = metas.share(message.meta)
    const versions = this.#sharedVersions(message.versions)
    const member = newMember({ node, address, port, meta, versions, instance, incarnation: 0, state: 'dead' }, now)
    table.add(member)
    return member
  }

  /** Most members speak the same versions as this one, and share its array. */
  #sharedVersions(versions: ProtocolVersions | undefined): ProtocolVersions | undefined {
    const own = this.#state.self.versions
    return sameVersions(versions, own) ? own : versions
  }

  #conflict(member: Member, { node, address, port, meta, incarnation, versions }: Alive): void {
    const other = { node, address, port, meta, incarnation, state: 'alive', versions } as const
    this.#state.emit({ type: 'conflict', member: recordOf(member), other })
  }

  // ---- suspect ----

  suspect(message: Suspect, source: VerdictSource, now: number, probe?: ProbeEvidence): void {
    const { suspicions, self, table, profile } = this.#state
    const member = table.get(message.node)
    if (member === undefined || !canBeRefuted(message.incarnation) || message.incarnation < member.incarnation) return
    const suspicion = suspicions.get(message.node)
    if (suspicion !== undefined) {
      if (probe !== undefined) suspicions.noteProbe(message.node, probe, now)
      const isNew = suspicions.confirm(message.node, message.from, now)
      if (isNew) this.#spread(message)
      if (isNew || probe !== undefined) member.verdict = verdictOf(message, 'suspect', source, suspicion, now)
      return
    }
    if (member.state !== 'alive') return
    if (member === self) return this.#refute('suspect', message.incarnation, message.from, now)
    this.#spread(message)
    table.set(member, message.incarnation, 'suspect', now)
    const started = suspicions.start(message.node, message.from, suspicionBounds(profile, table.size), now)
    if (probe !== undefined) suspicions.noteProbe(message.node, probe, now)
    const verdict = verdictOf(message, 'suspect', source, started, now)
    member.verdict = verdict
    this.#state.emit({ type: 'suspected', member: recordOf(member), verdict })
    if (probe === undefined) this.#accused(member, now)
    // The member may have little time to refute. Tell it directly instead of waiting for gossip to reach it.
    else if (profile.refusedSuspicionMs < Infinity) this.#state.send(member.endpoint, member.node, [message])
  }

  // ---- dead ----

  dead(message: Dead, source: VerdictSource, now: number): void {
    const { suspicions, self, table } = this.#state
    const member = table.get(message.node)
    if (member === undefined || !canBeRefuted(message.incarnation) || message.incarnation < member.incarnation) return
    if (isGone(member)) return
    if (member === self) return this.#refute('dead', message.incarnation, message.from, now)
    const suspicion = suspicions.get(message.node)
    suspicions.end(message.node)
    this.#spread(message)
    const state = message.from === message.node ? 'left' : 'dead'
    table.set(member, message.incarnation, state, now)
    const verdict = verdictOf(message, state, source, suspicion, now)
    member.verdict = verdict
    this.#state.emit({ type: state === 'left' ? 'left' : 'failed', member: recordOf(member), verdict })
  }

  /** Queues a message for urgent gossip. */
  #spread(message: Alive | Suspect | Dead): void {
    this.#state.broadcasts.add(message.node, message)
    this.#state.isUrgent = true
  }

  /** Raises this member's incarnation above the given one. */
  #raise(incarnation: number, now: number): void {
    const { self, table } = this.#state
    table.set(self, Math.min(incarnation + 1, MAX_INCARNATION), self.state, now)
  }

  // ---- refuting ----

  /** Refutes an accusation with a higher incarnation, and counts it as a sign that this member is slow. */
  #refute(accusation: 'suspect' | 'dead' | 'alive', incarnation: number, by: string, now: number): void {
    const { self, awareness } = this.#state
    this.#raise(Math.max(self.incarnation, incarnation), now)
    awareness.apply(1)
    this.#spread(aliveMessage(self))
    this.#state.emit({ type: 'refuted', accusation, by, incarnation: self.incarnation })
  }
}

function canBeRefuted(incarnation: number): boolean {
  return incarnation < MAX_INCARNATION
}

function sameVersions(a: ProtocolVersions | undefined, b: ProtocolVersions | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return a.every((version, index) => version === b[index])
}

function verdictOf(
  { node, incarnation, from }: Suspect | Dead,
  state: Verdict['state'],
  source: VerdictSource,
  suspicion: Suspicion | undefined,
  now: number,
): Verdict {
  return {
    about: node,
    state,
    incarnation,
    from,
    source,
    at: now,
    accusers: suspicion?.accusers ?? [],
    grounds: suspicion?.grounds,
    timeoutMs: suspicion?.timeoutMs,
    probe: suspicion?.probe,
  }
}
