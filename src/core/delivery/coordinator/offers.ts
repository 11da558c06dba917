/** Calls the members of a running delivery. Each gets its offer until it accepts or refuses. docs/specs/03-deliveries.md §3. */
import { backoffMs } from '../../lib/backoff.ts'
import { isOutboundAddress } from '../../lib/outbound-address.ts'
import type { Failure, MemberReceipt } from '../receipt.ts'
import { CallWindow } from './call-window.ts'
import type { CoordinatorContext } from './coordinator-context.ts'
import type { Call, CallResult } from './coordinator-types.ts'
import { MemberDeadlines } from './member-deadlines.ts'
import type { Recipient } from './roster.ts'

/** The meaning of a call's result for the delivery. */
export type OfferOutcome = { readonly recipient: Recipient } & (
  | { readonly is: 'taken'; readonly tookOver: string | undefined }
  /** The member is still switching for another rollout. It gets the offer again. */
  | { readonly is: 'occupied'; readonly rival: string }
  /** The member had ended already. */
  | { readonly is: 'ended'; readonly attempt: number; readonly receipt: MemberReceipt }
  | { readonly is: 'refused'; readonly error: Failure }
  /** The member is alive, and its port has been silent for long. */
  | { readonly is: 'unreached'; readonly error: Failure }
  /** An unreachable member answers again, or a member that had the content has lost its disk. */
  | { readonly is: 'wanting' }
)

/** The calls to one member. `check`: does it still know the order? `probe`: does its port answer again? */
interface Contact {
  readonly recipient: Recipient
  readonly purpose: 'offer' | 'check' | 'probe'
  /** `outdated`: the offer under way has to be followed by another. */
  stage: 'queued' | 'calling' | 'outdated' | 'pausing'
  failures: number
  misunderstoodCount: number
  unreachedSince: number
  /** A call has failed although the member's machine had accepted the connection. */
  isPortOpen: boolean
}

const OFFER_BACKOFF = { firstMs: 200, maxMs: 5_000 }
/** After this many offers that a member does not understand, it counts as refusing. A node that has just started may not know the call. */
const MAX_MISUNDERSTOOD = 5
/** A member whose port does not answer for this long is reported as unreachable. A booting machine opens its port sooner. */
const UNREACHED_MS = 15_000
/** An open port may be silent for longer: its thread may be waiting for a disk, or hang for 30 s until it is replaced. */
const SILENT_AGENT_MS = 45_000
/** An outbound member that loses its line is listed as alive for up to 50 s. Only a longer silence shows that it is not simply dead. */
const SILENT_OUTBOUND_MS = 60_000
/** Where the other members answer slowly too, the machines are busy. A member then has this many times their recent answer time. */
const UNREACHED_ANSWER_TIMES = 12
/** How often an unreachable member is tried again. */
const PROBE_EVERY_MS = 15_000
/** Limits on concurrent offers. Offers to thousands of members add up to a megabyte, and each receiver then dials its tracker. */
const LIMITS = { first: 32, least: 16, most: 256, quickMs: 1000 }
/** After these errors the same offer may be taken a little later. */
const PASSING = new Set(['member-unreachable', 'shutting-down', 'overloaded', 'delivery-moved', 'thread-stuck'])
const MISUNDERSTOOD = new Set(['bad-request', 'member-outdated'])

export class Offers<Request> {
  readonly #context: CoordinatorContext<Request>
  readonly #contacts = new Map<string, Contact>()
  readonly #window = new CallWindow<Contact>(LIMITS)
  readonly #pauses = new MemberDeadlines()
  readonly #underWay = new Map<Call, { readonly contact: Contact; readonly calledAt: number; readonly attempt: number }>()
  /** The smoothed time that the answered calls took. */
  #answerMs = 0

  constructor(context: CoordinatorContext<Request>) {
    this.#context = context
  }

  get retryAt(): number {
    return this.#pauses.earliest()
  }

  /** Queues an offer, whether it is the first one, a retry, or a replacement for an outdated one. */
  offer(recipient: Recipient): void {
    const contact = this.#contacts.get(recipient.name)
    if (contact?.purpose !== 'offer') this.#enqueue(this.#contact(recipient, 'offer'))
    else if (contact.stage === 'calling') contact.stage = 'outdated'
    else if (contact.stage === 'pausing') this.#enqueue(contact)
  }

  /** Asks a member that has the content whether it still knows of that: it may be a new machine of the same name. */
  check(recipient: Recipient): void {
    if (this.#contacts.get(recipient.name)?.stage !== 'queued') this.#enqueue(this.#contact(recipient, 'check'))
  }

  /** Tries now and then whether an unreached member answers. */
  probe(recipient: Recipient): void {
    this.#pause(this.#contact(recipient, 'probe'), PROBE_EVERY_MS)
  }

  /** Stops calling a member. The result of a call under way is ignored. */
  drop({ name }: Recipient): void {
    this.#contacts.delete(name)
    this.#pauses.delete(name)
  }

  retry(): void {
    for (const name of this.#pauses.takeDue(this.#context.now)) {
      const contact = this.#contacts.get(name)!
      // A probe is likely to time out, and must not hold up offers meanwhile.
      if (contact.purpose === 'probe') this.#call(contact, 'ask')
      else this.#enqueue(contact)
    }
  }

  /** Makes the queued calls that the window has room for. */
  send(): void {
    const supply = this.#context.options.supply.state()
    if (supply === 'opening') return
    for (const contact of this.#window.begin((queued) => this.#isCurrent(queued)))
      this.#call(contact, contact.purpose === 'offer' && supply === 'open' ? 'offer' : 'ask')
  }

  /** Takes the result of a call. Returns undefined if it changes nothing for the delivery. */
  called(call: Call, result: CallResult): OfferOutcome | undefined {
    const sent = this.#underWay.get(call)
    if (sent === undefined) return undefined
    this.#underWay.delete(call)
    const { contact, calledAt, attempt } = sent
    const { recipient, purpose } = contact
    if (purpose !== 'probe') this.#window.end(this.#context.now - calledAt)
    if (result.state !== 'failed') this.#answerMs += (this.#context.now - calledAt - this.#answerMs) / 4
    if (!this.#isCurrent(contact)) return undefined
    const isUnreached = result.state === 'failed' && result.error.code === 'member-unreachable'
    recipient.unreachedFor = isUnreached ? String(result.error.params['reason'] ?? result.error.message) : undefined
    if (purpose === 'offer') {
      recipient.hungDisk = result.state === 'failed' ? result.error.params['hungDisk']?.toString() : undefined
      if (result.state === 'failed') return this.#failed(contact, result.error, calledAt)
      if (result.state === 'unknown') return this.#unknown(contact, call)
      if (contact.stage === 'outdated') this.#enqueue(contact)
      else this.drop(recipient)
      if (result.state === 'running') return { is: 'taken', recipient, tookOver: result.tookOver }
      return { is: 'ended', recipient, attempt, receipt: { ...result.receipt, member: recipient.name } }
    }
    // A check that fails is repeated when the member changes.
    this.drop(recipient)
    if (purpose === 'probe' ? result.state !== 'failed' : result.state === 'unknown') return { is: 'wanting', recipient }
    if (purpose === 'probe') this.probe(recipient)
    if (result.state !== 'ended' || result.receipt.status !== 'failed') return undefined
    return { is: 'ended', recipient, attempt, receipt: { ...result.receipt, member: recipient.name } }
  }

  /** A member that does not know the order can get it only if the content is here. */
  #unknown(contact: Contact, { method }: Call): OfferOutcome | undefined {
    const { supply, describe } = this.#context.options
    const reason = 'a member does not know the offer that it was just made'
    const error = method === 'offer' ? describe({ code: 'internal', params: { reason } }) : supply.state()
    if (typeof error !== 'string') return { is: 'refused', recipient: contact.recipient, error }
    this.#enqueue(contact)
    return undefined
  }

  #failed(contact: Contact, error: Failure, calledAt: number): OfferOutcome | undefined {
    const { now, options } = this.#context
    const { recipient } = contact
    if (error.code === 'delivery-moved') this.#context.emit({ type: 'doubt' })
    contact.unreachedSince = error.code === 'member-unreachable' ? Math.min(contact.unreachedSince, calledAt) : Infinity
    contact.isPortOpen ||= error.params['port'] === 'open'
    const patienceMs = Math.max(this.#allowedSilenceMs(contact), UNREACHED_ANSWER_TIMES * this.#answerMs)
    // One failed call is not enough, because this node may have been frozen during it.
    if (now - contact.unreachedSince >= patienceMs && contact.failures > 0 && recipient.isLive) return { is: 'unreached', recipient, error }
    const isEarly = MISUNDERSTOOD.has(error.code) && ++contact.misunderstoodCount < MAX_MISUNDERSTOOD
    if (!isEarly && !PASSING.has(error.code)) return { is: 'refused', recipient, error }
    if (contact.stage === 'outdated') this.#enqueue(contact)
    else this.#pause(contact, backoffMs(OFFER_BACKOFF, ++contact.failures, options.random))
    const { rival } = error.params
    return rival === undefined ? undefined : { is: 'occupied', recipient, rival: String(rival) }
  }

  #allowedSilenceMs({ recipient, isPortOpen }: Contact): number {
    if (isOutboundAddress(this.#context.options.members.get(recipient.name)?.address ?? '')) return SILENT_OUTBOUND_MS
    return isPortOpen ? SILENT_AGENT_MS : UNREACHED_MS
  }

  #contact(recipient: Recipient, purpose: Contact['purpose']): Contact {
    const contact: Contact = {
      recipient,
      purpose,
      stage: 'queued',
      failures: 0,
      misunderstoodCount: 0,
      unreachedSince: Infinity,
      isPortOpen: false,
    }
    this.#contacts.set(recipient.name, contact)
    return contact
  }

  #isCurrent(contact: Contact): boolean {
    return this.#contacts.get(contact.recipient.name) === contact
  }

  #enqueue(contact: Contact): void {
    contact.stage = 'queued'
    this.#pauses.delete(contact.recipient.name)
    this.#window.add(contact)
  }

  #pause(contact: Contact, delayMs: number): void {
    contact.stage = 'pausing'
    this.#pauses.set(contact.recipient.name, this.#context.now + delayMs)
  }

  #call(contact: Contact, method: 'offer' | 'ask'): void {
    const { now, options } = this.#context
    const { recipient } = contact
    const call: Call = { member: recipient.name, method, retryOf: recipient.retryOf }
    contact.stage = 'calling'
    // An offer to an unknown name goes nowhere.
    if (method === 'offer' && options.members.get(recipient.name) !== undefined) recipient.mayRun = true
    this.#underWay.set(call, { contact, calledAt: now, attempt: options.order.attempt })
    this.#context.emit({ type: 'call', call })
  }
}
