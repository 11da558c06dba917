/**
 * The events of one `send --ssh`, whichever ways its hosts take. They are those of an agent's delivery, with the field `sshWay` in the
 * delivery and in each receipt. Their times count from the command's start.
 */
import { basename } from 'node:path'
import { fail, serialiseError, type ErrorBody, type PolycastError } from '../../../agent/base/errors.ts'
import type { DeliveryEvent, DeliveryInfo, DeliveryMember, Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { partialError, stateOf } from '../../../agent/deliveries/orders/receivers.ts'
import type { DirectOutcome } from '../direct/direct-delivery.ts'

export type SshWay = 'direct' | 'relay'

/** A delivery over ssh. It has no way if no host was reached. */
export type SshDelivery = DeliveryInfo & { readonly sshWay?: SshWay | 'both' }

type SourceFacts = Pick<DeliveryInfo, 'totalBytes' | 'contentId' | 'warnings'>
type News = Pick<Extract<DeliveryEvent, { event: 'progress' }>, 'notice' | 'yielding' | 'output'>

const STARTED_AT = Math.round(performance.timeOrigin)
const TWO_VERSIONS = 'The source has changed during the delivery, so the hosts have different versions of it. Send it again.'

/** An event of a delivery that all hosts get by the relayed way. */
export function asRelayed(event: DeliveryEvent): DeliveryEvent {
  if (event.event === 'receipt') return { ...event, receipt: withWay(event.receipt, 'relay') }
  if (event.event === 'progress') return event
  const members = event.delivery.members.map((one) =>
    one.receipt === undefined ? one : { ...one, receipt: withWay(one.receipt, 'relay') },
  )
  const delivery: SshDelivery = { ...event.delivery, members, createdAt: STARTED_AT, sshWay: 'relay' }
  return { ...event, delivery }
}

export class SendReport {
  readonly #order: SendOrder & { readonly id: string }
  readonly #origin: string
  readonly #show: (event: DeliveryEvent) => void
  readonly #members: Map<string, DeliveryMember>
  readonly #ways = new Set<SshWay>()
  readonly #warnings = new Set<string>()
  #source: Omit<SourceFacts, 'warnings'> = {}
  /** The bytes that have left this machine directly, and by the relayed way. */
  readonly #sent = { direct: 0, earlierRounds: 0, round: 0 }
  #error: ErrorBody | undefined

  /** `origin` is the name of this machine. */
  constructor(order: SendOrder & { readonly id: string }, origin: string, hosts: readonly string[], show: (event: DeliveryEvent) => void) {
    this.#order = order
    this.#origin = origin
    this.#show = show
    this.#members = new Map(hosts.map((name) => [name, { name, state: 'waiting', haveBytes: 0 }]))
  }

  begin(): void {
    this.#show({ event: 'started', delivery: this.#delivery() })
  }

  learn({ warnings = [], totalBytes, contentId }: SourceFacts): void {
    this.#source = { ...this.#source, ...(totalBytes !== undefined && { totalBytes }), ...(contentId !== undefined && { contentId }) }
    for (const warning of warnings) this.#warnings.add(warning)
  }

  /** A host of the direct way lacks `leftBytes`, after `sentBytes` more have reached it. */
  progress(name: string, leftBytes: number, sentBytes: number): void {
    this.#sent.direct += sentBytes
    this.#progress([{ name, state: 'receiving', haveBytes: (this.#source.totalBytes ?? leftBytes) - leftBytes }])
  }

  /** Tells a person why the delivery makes no progress. */
  notice(text: string): void {
    this.#progress([], { notice: text })
  }

  output(member: string, lines: string[]): void {
    this.#progress([], { output: { member, lines } })
  }

  /** `way` is undefined for a host that was not reached. `since` is the start of its part, by `performance.now`. */
  endHost(member: string, outcome: DirectOutcome, way: SshWay | undefined, since: number): void {
    const times = { durationMs: Math.round(performance.now() - since), at: Date.now() }
    this.#take({ member, ...outcome, totalBytes: this.#source.totalBytes ?? 0, ...times }, way)
  }

  /** The error of a host that has not got all bytes in time. */
  timeoutOf(name: string): PolycastError {
    const { timeoutMs = 0 } = this.#order
    return fail('delivery-timeout', { timeoutMs, have: this.#members.get(name)!.haveBytes, total: this.#source.totalBytes ?? 'unknown' })
  }

  /** The source has failed, which fails the whole delivery. */
  failWith(error: ErrorBody): void {
    this.#error ??= error
  }

  /** Takes an event of a round of the relayed way, as far as it concerns the hosts that are `theirs`. */
  hear(event: DeliveryEvent, isTheirs: (host: string) => boolean): void {
    if (event.event === 'receipt') return isTheirs(event.receipt.member) ? this.#take(event.receipt, 'relay') : undefined
    const facts = event.event === 'progress' ? event : event.delivery
    if (event.event === 'started') this.#sent.earlierRounds += this.#sent.round
    this.#sent.round = facts.sentBytes
    // The content of a relayed dry run is the list of fingerprints.
    if (this.#order.dryRun !== true || this.#source.totalBytes === undefined) this.learn(facts)
    if (event.event === 'progress')
      return this.#progress(
        event.members.filter(({ name }) => isTheirs(name)),
        event,
      )
    if (event.event === 'error' && event.error.code !== 'delivery-partial') this.failWith(event.error)
    for (const { name, receipt } of event.delivery.members) if (receipt !== undefined && isTheirs(name)) this.#take(receipt, 'relay')
  }

  /** Shows the last event, and returns it. `cancel` is set if the operator has interrupted the command. */
  end(cancel: ErrorBody | undefined): Extract<DeliveryEvent, { event: 'done' | 'error' }> {
    const members = Object.fromEntries([...this.#members].map(([name, { receipt }]) => [name, receipt ?? null]))
    if (new Set(Object.values(members).flatMap((one) => (one?.status === 'done' && one.contentId) || [])).size > 1)
      this.#warnings.add(TWO_VERSIONS)
    const endedAt = Date.now()
    const order = { members, createdAt: STARTED_AT, ended: { at: endedAt, isCancelled: false, sentBytes: this.#sentBytes } }
    const partial = partialError(order)
    const error = partial && (cancel ?? this.#error ?? serialiseError(partial))
    const state = error !== undefined && error === cancel ? 'cancelled' : stateOf(order)
    const delivery = { ...this.#delivery(), state, endedAt, ...(error && { error }) }
    const event = error === undefined ? ({ event: 'done', delivery } as const) : ({ event: 'error', error, delivery } as const)
    this.#show(event)
    return event
  }

  #take(given: Receipt, way: SshWay | undefined): void {
    const { member: name, status, totalBytes, contentId } = given
    const member = this.#members.get(name)!
    const receipt = way === undefined ? given : withWay(given, way)
    this.#members.set(name, { name, state: 'ended', haveBytes: status === 'done' ? totalBytes : member.haveBytes, receipt })
    if (way !== undefined) this.#ways.add(way)
    if (contentId !== undefined && this.#order.dryRun !== true) this.learn({ contentId })
    if (member.receipt === undefined) this.#show({ event: 'receipt', id: this.#order.id, receipt })
  }

  #progress(members: readonly DeliveryMember[], { notice, yielding, output }: News = {}): void {
    for (const member of members) this.#members.set(member.name, { ...this.#members.get(member.name), ...member })
    const { totalBytes } = this.#source
    const news = { ...(totalBytes !== undefined && { totalBytes }), ...(notice !== undefined && { notice }), ...(yielding && { yielding }) }
    this.#show({
      event: 'progress',
      id: this.#order.id,
      ...news,
      sentBytes: this.#sentBytes,
      members: [...members],
      ...(output && { output }),
    })
  }

  get #sentBytes(): number {
    return this.#sent.direct + this.#sent.earlierRounds + this.#sent.round
  }

  #delivery(): SshDelivery {
    const { id, source, selector, name = basename(source), dest = '', timeoutMs = 0, rateBytesPerSec = 0, dryRun, hook } = this.#order
    const [way] = this.#ways
    return {
      ...{ id, state: 'running', origin: this.#origin, source, name, ...this.#source, selector, dest, sentBytes: this.#sentBytes },
      ...{ createdAt: STARTED_AT, timeoutMs, requiresAll: true, members: [...this.#members.values()] },
      ...(dryRun === true && { isDryRun: true }),
      ...(hook !== undefined && { hook }),
      ...(rateBytesPerSec > 0 && { rateBytesPerSec }),
      ...(this.#warnings.size > 0 && { warnings: [...this.#warnings] }),
      ...(way !== undefined && { sshWay: this.#ways.size > 1 ? 'both' : way }),
    }
  }
}

function withWay(receipt: Receipt, sshWay: SshWay): Receipt {
  return Object.assign({ sshWay }, receipt)
}
