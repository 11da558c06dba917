/**
 * One node on a fake membership, which receives its own events. Every live member that a query is meant for acknowledges it, and those in
 * `answers` answer it.
 */
import { PROTOCOL } from '../../membership/protocol.ts'
import { onAbort } from '../../../../system/waiting.ts'
import type { DoctorReport, Examination, Finding } from '../examination/findings.ts'
import { fail } from '../../../../system/errors.ts'
import { matches } from '../../membership/selector.ts'
import type { HandlerOutcome } from '../events/handler-outcome.ts'
import type { QueryReply } from '../events/roll-call.ts'
import type { EventOptions, EventReport, MemberEvent, QueryOptions } from '../gossip.ts'
import { changedTags, tagsProblem, type Member, type TagsChange } from '../../membership/member.ts'
import type { Membership } from '../../membership/membership.ts'
import { FakeNodeGossip, MAX_BYTES, tooLong } from './fake-gossip-base.ts'
import type { GossipMember, KeyReport, MemberOutcome } from '../gossip-schemas.ts'

export class FakeGossip extends FakeNodeGossip {
  /** By member: its answer to any query. */
  readonly answers: Map<string, Uint8Array> = new Map()
  /** By member: its outcome for any query. Members in neither map only acknowledge. */
  readonly outcomes: Map<string, HandlerOutcome> = new Map()
  /** The options of each event that was sent. */
  readonly orders: EventOptions[] = []
  readonly forgotten: { name: string; isPrune: boolean }[] = []
  readonly responses: { id: number; payload: Uint8Array }[] = []
  readonly keyCalls: { operation: string; key: string | undefined }[] = []
  /** Members that an event does not reach. */
  missing: string[] = []
  /** Queries and the reports of events do not end until this settles. */
  queryEnd: Promise<void> = Promise.resolve()
  /** The findings for any target. */
  findings: Finding[] = []
  keyErrors: Record<string, string> = {}
  keyAbsent: string[] = []
  tags: Readonly<Record<string, string>> | undefined
  readonly #membership: Membership
  #time = 0

  constructor(membership: Membership) {
    super()
    this.#membership = membership
  }

  /** The number of listeners for members and state. */
  get followers(): number {
    return this.memberEvents.count + this.stateChanges.count
  }

  override get self(): Member {
    const { self } = this.#membership
    return this.tags === undefined ? self : { ...self, tags: this.tags }
  }

  override members(): Member[] {
    return this.#membership.members()
  }

  override onChange(listener: (member: Member) => void): () => void {
    return this.#membership.onChange(listener)
  }

  override join(addresses: readonly string[]): Promise<number> {
    if (addresses.includes('nobody:1')) return Promise.reject(fail('join-failed', { reason: 'nobody is there' }))
    this.joined.push(...addresses)
    return Promise.resolve(addresses.length)
  }

  override leave(): Promise<void> {
    return this.#membership.leave()
  }

  override start(): Promise<{ gossipPort: number }> {
    return this.#membership.start()
  }

  override close(): Promise<void> {
    return this.#membership.close()
  }

  override gossipMembers(): GossipMember[] {
    return this.members().map(({ name, address, gossipPort, tags, status, incarnation }) => ({
      name,
      address,
      port: gossipPort,
      tags,
      status: status === 'left' ? 'left' : status === 'dead' ? 'failed' : 'alive',
      isSuspect: status === 'suspect',
      incarnation,
      versions: [1, 5, 2, 2, 5, 4],
      isPolycast: true,
      protocol: PROTOCOL,
      changedAt: 1_700_000_000_000,
      lastRttMs: name === this.self.name ? undefined : 1.25,
    }))
  }

  tellMember(change: MemberEvent['change'], name: string): void {
    const member = this.gossipMembers().find((one) => one.name === name)
    if (member !== undefined) this.memberEvents.call({ change, member, verdict: this.verdicts.get(name) })
  }

  override async changeTags(change: TagsChange): Promise<Readonly<Record<string, string>>> {
    const tags = changedTags(this.self.tags, change)
    const reason = tagsProblem(tags)
    if (reason !== undefined) throw fail('bad-request', { reason })
    this.tags = tags
    return tags
  }

  override async forget(name: string, { isPrune }: { readonly isPrune: boolean }): Promise<void> {
    this.forgotten.push({ name, isPrune })
  }

  override async event(name: string, payload: Uint8Array, options: EventOptions = {}): Promise<EventReport | undefined> {
    if (payload.length > MAX_BYTES) throw tooLong('event', payload.length, MAX_BYTES)
    this.orders.push(options)
    const time = ++this.#time
    this.events.call({ name, payload, time, canCoalesce: options.canCoalesce === true })
    if (options.wantsReport !== true && options.to === undefined) return undefined
    await this.queryEnd
    const meant = this.members().filter((member) => options.to === undefined || matches(options.to, member))
    const members = meant.map(({ name: member, status }): MemberOutcome => {
      if (status === 'dead') return { name: member, outcome: 'dead' }
      if (this.missing.includes(member)) return { name: member, outcome: 'no-answer' }
      const { result = 'received', ...more } = this.outcomes.get(member) ?? {}
      return { name: member, outcome: result, ...more }
    })
    const of = meant.length
    return { reached: of - this.missing.length, of, missing: this.missing, time, members }
  }

  override async query(
    name: string,
    payload: Uint8Array,
    options: QueryOptions,
    onReply: (reply: QueryReply) => void,
    signal?: AbortSignal,
  ): Promise<{ acks: number; responses: number }> {
    if (payload.length > MAX_BYTES) throw tooLong('query', payload.length, MAX_BYTES)
    this.queries.push({ name, payload, options })
    const meant = this.members().filter((member) => member.status === 'alive' && isMeant(options, member))
    const answering = meant.filter((member) => this.answers.has(member.name))
    if (options.wantsAck === true) for (const member of meant) onReply({ type: 'ack', from: member.name })
    for (const member of answering)
      onReply({ type: 'response', from: member.name, payload: this.answers.get(member.name) ?? new Uint8Array() })
    if (options.wantsOutcome === true)
      for (const { name: from } of meant) {
        const outcome = this.outcomes.get(from)
        if (outcome !== undefined) onReply({ type: 'outcome', from, outcome })
      }
    await Promise.race([this.queryEnd, new Promise<void>((resolve) => onAbort(signal, resolve))])
    return { acks: options.wantsAck === true ? meant.length : 0, responses: answering.length }
  }

  override async respond(id: number, payload: Uint8Array): Promise<void> {
    this.responses.push({ id, payload })
  }

  override async keys(operation: 'install' | 'use' | 'remove' | 'list', key?: Uint8Array): Promise<KeyReport> {
    const text = key === undefined ? undefined : Buffer.from(key).toString('base64')
    this.keyCalls.push({ operation, key: text })
    const members = this.members().length
    const known = { [Buffer.alloc(32, 1).toString('base64')]: members }
    return {
      members,
      responses: members,
      errors: Object.keys(this.keyErrors).length,
      absent: this.keyAbsent,
      messages: this.keyErrors,
      keys: known,
      primaryKeys: known,
    }
  }

  override async doctor(target?: string): Promise<DoctorReport> {
    const { name, address, gossipPort } = this.self
    const examined: Examination[] = [{ name, address: `${address}:${gossipPort}`, status: 'self', findings: [] }]
    if (target !== undefined) examined.push({ name: target, address: target, status: 'unknown', findings: this.findings })
    return { node: name, examined, skipped: 0, multicast: undefined }
  }
}

function isMeant({ filters = [] }: QueryOptions, { name, tags }: Member): boolean {
  return filters.every((filter) => {
    if (filter.type === 'nodes') return filter.nodes.includes(name)
    return filter.type === 'tag' && new RegExp(filter.expression).test(tags[filter.tag] ?? '')
  })
}
