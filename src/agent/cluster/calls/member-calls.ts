/**
 * Calls to members by name. This module finds the address, aborts when the membership declares the member dead, and validates the answer.
 */
import type { z } from 'zod'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { onAbort } from '../../../system/waiting.ts'
import type { Caller, CallOptions, DataPlane, Ticket } from '../../transfer/data-plane/data-plane.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { isLimited, swarmAddressOf, type Member } from '../membership/member.ts'
import type { MemberView } from '../membership/membership.ts'
import { hasFeature, OLDEST_PROTOCOL, type Feature } from '../membership/protocol.ts'
import { checked, UNCOMPILED } from './call-fields.ts'
import type { NodeCall } from './node-call.ts'
import { assert } from '../../../core/lib/assert.ts'

/** The log of the delivery service and its parts. */
export type ServiceLog = CodedLog

/** The target of a call. The address is used only if the membership does not know the name. */
export interface Callee {
  readonly name: string
  readonly address?: string
}

type CallHandler<Params, Result> = (params: Params, from: Caller) => Promise<Result>

/** The members as the delivery service needs them, and calls to them. */
export class Calls {
  readonly #dataPlane: DataPlane
  readonly #membership: MemberView
  readonly #members = new Map<string, Member>()
  /** The last records of members that were pruned or have timed out. Running deliveries still ask for them by name. */
  readonly #forgotten = new Map<string, Member>()
  /** The steady time at which each member was seen to die. Members that were dead before this node started are missing. */
  readonly #diedAt = new Map<string, number>()
  readonly #now: () => number
  readonly #closing: AbortSignal | undefined
  /** Callbacks that abort the pending calls to a member, by its name. One listener at the membership serves all calls. */
  readonly #pending = new Map<string, Set<() => void>>()
  /** The handlers of `handleOnceLoaded` by the name of the call; undefined until their part is loaded. */
  readonly #lateHandlers = new Map<string, CallHandler<unknown, unknown> | undefined>()
  readonly #unwatch: () => void
  #selfAddress: string
  /** This node's former swarm addresses. The empty string stands for the time when it had none. */
  readonly #formerAddresses = new Set([''])
  #answer: () => void = () => undefined
  /** After a restart, incoming calls wait here until interrupted work is resumed. Otherwise they would see incomplete state. */
  readonly #answering: Promise<void> = new Promise((resolve) => {
    this.#answer = resolve
  })

  /** `closing` aborts when the node's services stop. */
  constructor(dataPlane: DataPlane, membership: MemberView, now: () => number, closing?: AbortSignal) {
    this.#closing = closing
    this.#now = now
    this.#dataPlane = dataPlane
    this.#membership = membership
    for (const member of membership.members()) this.#members.set(member.name, member)
    this.#selfAddress = this.selfAddress
    this.#unwatch = membership.onChange((member) => {
      if (member.name === this.selfName) this.#noteAddress()
      const isListed = membership.isListed?.(member.name) !== false
      const [from, to] = isListed ? [this.#forgotten, this.#members] : [this.#members, this.#forgotten]
      from.delete(member.name)
      to.set(member.name, member)
      if (isLive(member)) this.#diedAt.delete(member.name)
      else if (!this.#diedAt.has(member.name)) this.#diedAt.set(member.name, this.#now() - (membership.goneForMs?.(member.name) ?? 0))
      if (!isLive(member)) for (const end of this.#pending.get(member.name) ?? []) end()
    })
  }

  /** How long a member has been gone, ms; Infinity if this node has never seen it alive. */
  goneForMs(name: string): number {
    return this.#now() - (this.#diedAt.get(name) ?? -Infinity)
  }

  /** Lets incoming calls reach their handlers, the waiting ones first. */
  answer(): void {
    this.#answer()
  }

  close(): void {
    this.#unwatch()
  }

  /** This node. */
  get self(): Member {
    return this.#membership.self
  }

  get selfName(): string {
    return this.#membership.self.name
  }

  /** This node's swarm address. */
  get selfAddress(): string {
    return swarmAddressOf({ ...this.#membership.self, swarmPort: this.#dataPlane.swarmPort })
  }

  #noteAddress(): void {
    const { selfAddress } = this
    if (selfAddress === this.#selfAddress) return
    this.#formerAddresses.add(this.#selfAddress)
    this.#formerAddresses.delete(selfAddress)
    this.#selfAddress = selfAddress
  }

  /** Replaces former addresses of this node in the ticket of a message by its current address. */
  #withAddressOfNow(told: unknown): unknown {
    if (typeof told !== 'object' || told === null || !('ticket' in told) || told.ticket === undefined) return told
    const ticket = told.ticket as Ticket
    if (!ticket.trackers.some((address) => this.#formerAddresses.has(address))) return told
    const trackers = ticket.trackers.map((address) => (this.#formerAddresses.has(address) ? this.selfAddress : address))
    return { ...told, ticket: { ...ticket, trackers } }
  }

  /** Every member that is still listed, except this node. */
  others(): Member[] {
    return [...this.#members.values()].filter((member) => member.name !== this.selfName)
  }

  /** All live members except this node. */
  live(): Member[] {
    return this.others().filter(isLive)
  }

  /** Live seeds, this node among them if it is one. */
  seeds(): Member[] {
    const seeds = this.live().filter((member) => member.isSeed)
    return this.#membership.self.isSeed ? [...seeds, this.#membership.self] : seeds
  }

  /** The member of a name, this node included. */
  member(name: string): Member | undefined {
    return name === this.selfName ? this.#membership.self : (this.#members.get(name) ?? this.#forgotten.get(name) ?? this.#unseen(name))
  }

  /**
   * A limited member is not told of the outbound members of other sites, but one of them may send it a delivery. So it takes an unknown
   * name for such a member. Its seed refuses the calls if that is wrong.
   */
  #unseen(name: string): Member | undefined {
    const { self } = this.#membership
    if (!isLimited(self) || name === '') return undefined
    return { ...self, name, address: '', tags: {}, outbound: { seed: '', site: '', seenAddress: '' } }
  }

  /** Whether a member was pruned, or has timed out. */
  isForgotten(name: string): boolean {
    return this.#forgotten.has(name)
  }

  /** Whether a member of this name is known, and live. */
  isLive(name: string): boolean {
    const member = this.member(name)
    return member !== undefined && isLive(member)
  }

  /** Whether a member is an agent that this one works with. A Serf agent is none, nor is a member that this node does not know. */
  isAgent(name: string): boolean {
    return (this.member(name)?.protocol ?? 0) >= OLDEST_PROTOCOL
  }

  /** Refuses a running agent before 0.6.0, as the target of a call and as its caller. Errors: member-outdated. */
  #refuseOutdated(name: string): void {
    const member = this.member(name)
    if (member !== undefined && isLive(member) && member.swarmPort > 0 && member.protocol < OLDEST_PROTOCOL)
      throw fail('member-outdated', { name, variant: 'unsupported' })
  }

  /** Whether a member has an ability, by its protocol number. A member that this node does not know has none. */
  supports(name: string, feature: Feature): boolean {
    return hasFeature(this.member(name)?.protocol ?? 0, feature)
  }

  /** The version of Polycast that a member announces. Gossip brings it later than the member itself. */
  agentVersion(name: string): string | undefined {
    return this.#membership.agentVersion?.(name)
  }

  /** The swarm address of a member, `host:port`. */
  addressOf(member: Member): string {
    return swarmAddressOf(member)
  }

  /** Subscribes to changes of the membership. The returned function unsubscribes. */
  onChange(listener: (member: Member) => void): () => void {
    return this.#membership.onChange(listener)
  }

  /**
   * Calls a member. Errors: member-unreachable (also if it dies meanwhile or its answer is invalid), member-outdated, cancelled, or the
   * member's own error.
   */
  async call<P, R>(callee: Callee, call: NodeCall<P, R>, params: NoInfer<P>, options: Omit<CallOptions, 'member'>): Promise<R> {
    const { name: method, result } = call
    this.#refuseOutdated(callee.name)
    const member = this.member(callee.name)
    const address = member === undefined ? callee.address : swarmAddressOf(member)
    if (address === undefined) throw fail('member-unreachable', { address: callee.name, reason: 'this node does not know its address' })
    const abort = new AbortController()
    let hasDied = false
    const end = (): void => {
      hasDied = true
      abort.abort()
    }
    const pending = this.#pending.get(callee.name) ?? new Set()
    this.#pending.set(callee.name, pending.add(end))
    const unlisten = onAbort(options.signal, () => abort.abort())
    try {
      if (options.signal?.aborted === true) throw fail('cancelled', { reason: `before ${method}` })
      const answer = await this.#dataPlane.call(address, method, this.#withAddressOfNow(params), {
        ...options,
        signal: abort.signal,
        member: callee.name,
      })
      const parsed = result.safeParse(answer, UNCOMPILED)
      if (parsed.success) return parsed.data
      throw fail('member-unreachable', { address, reason: `its answer to ${method} cannot be understood` })
    } catch (error) {
      if (options.signal?.aborted === true) throw fail('cancelled', { reason: `while ${method} was under way` }, error)
      if (hasDied) throw fail('member-unreachable', { address, reason: 'it died meanwhile' }, error)
      throw error
    } finally {
      pending.delete(end)
      if (pending.size === 0) this.#pending.delete(callee.name)
      unlisten()
    }
  }

  /** A hint that these members will be called soon. See `DataPlane.expectCalls`. */
  expect(names: Iterable<string>): void {
    const members = [...names].flatMap((name) => (name === this.selfName ? [] : (this.member(name) ?? [])))
    this.#dataPlane.expectCalls(members.filter(isLive).map((member) => ({ name: member.name, address: swarmAddressOf(member) })))
  }

  /** Answers a call. Its params are validated first, and the handler does not run before `answer` was called. */
  handle<P, R>({ name, params }: NodeCall<P, R>, handler: CallHandler<P, NoInfer<R>>): void {
    const serve: CallHandler<unknown, unknown> = (raw, from) => this.#serve(params, handler, raw, from)
    if (this.#lateHandlers.has(name)) this.#lateHandlers.set(name, serve)
    else this.#dataPlane.onCall(name, serve)
  }

  /**
   * Registers calls that many agents never receive. Their schemas take memory, so `load` runs only when the first call arrives. It must
   * call `handle` for each of the names.
   */
  handleOnceLoaded(names: readonly string[], load: () => Promise<unknown>): void {
    for (const name of names) {
      this.#lateHandlers.set(name, undefined)
      this.#dataPlane.onCall(name, async (raw, from) => {
        if (this.#lateHandlers.get(name) === undefined) await load()
        const serve = this.#lateHandlers.get(name)
        assert(serve !== undefined, 'the loaded part answers the call that came')
        return serve(raw, from)
      })
    }
  }

  async #serve<P>(params: z.ZodType<P>, handler: CallHandler<P, unknown>, raw: unknown, from: Caller): Promise<unknown> {
    this.#refuseOutdated(from.name)
    const given = checked(params, raw)
    await this.#answering
    try {
      return this.#withAddressOfNow(await handler(given, from))
    } catch (error) {
      // When this node shuts down, its handlers are cancelled although the caller cancelled nothing. The caller gets `shutting-down`
      // instead, so that it retries or asks another node.
      throw this.#closing?.aborted === true && isPolycastError(error, 'cancelled') ? fail('shutting-down', {}, error) : error
    }
  }
}

/** Alive, or not yet known to be dead. */
export function isLive(member: Member): boolean {
  return member.status === 'alive' || member.status === 'suspect'
}
