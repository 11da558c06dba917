/**
 * Joins the hosts of one `send --ssh` into one delivery, whichever ways they take. It keeps an order as a coordinator does, so the agent's
 * own functions make its events.
 */
import { basename } from 'node:path'
import { fail, serialiseError, type ErrorBody, type PolycastError } from '../../../system/errors.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import type { DeliveryEvent, DeliveryInfo, Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import type { ShownOrder } from '../../../agent/deliveries/orders/ledger/ledger-records.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { infoOf, lastEventOf, partialError, progressOf } from '../../../agent/deliveries/orders/receivers.ts'
import type { MemberProgress } from '../../../core/delivery/coordinator/coordinator-types.ts'
import type { DirectOutcome } from '../direct/direct-delivery.ts'
import type { SourceIds } from '../direct/direct-source.ts'
import { overSsh, type LastEvent, type SshCommand, type SshWay } from './ssh-events.ts'

type SourceFacts = Pick<DeliveryInfo, 'totalBytes' | 'contentId' | 'warnings'>
type News = Pick<Extract<DeliveryEvent, { event: 'progress' }>, 'notice' | 'yielding' | 'output'>

export class SendReport {
  readonly #order: ShownOrder
  readonly #path: string
  readonly #command: SshCommand
  readonly #show: (event: DeliveryEvent) => void
  readonly #live = new Map<string, MemberProgress>()
  readonly #ways = new Map<string, SshWay>()
  /** The bytes that have left this machine directly, and by the relayed way. */
  readonly #sent = { direct: 0, earlierRounds: 0, round: 0 }
  /** The delivery at its beginning, and the events that wait behind its `started`. */
  #held: { readonly order: ShownOrder; readonly events: DeliveryEvent[] } | undefined
  #beginning = Promise.resolve()
  #error: ErrorBody | undefined

  /** `origin` is the name of this machine. */
  constructor(order: SendOrder & { readonly id: string }, origin: string, hosts: readonly string[], show: (event: DeliveryEvent) => void) {
    const {
      id,
      source: path,
      selector,
      name = basename(path),
      dest = '',
      timeoutMs = 0,
      rateBytesPerSec = 0,
      priority,
      dryRun,
      hook,
    } = order
    this.#order = {
      ...{ id, source: { kind: 'path', path }, name, selector, dest, timeoutMs, createdAt: Date.now(), createDirectories: false },
      ...{ requiresAll: true, members: Object.fromEntries(hosts.map((host) => [host, null])) },
      placing: dryRun === true ? { dryRun } : undefined,
      steps: hook === undefined ? undefined : { hook },
      rateBytesPerSec: rateBytesPerSec > 0 ? rateBytesPerSec : undefined,
      priority,
    }
    this.#command = { origin, timeoutMs, wayOf: (host) => this.#ways.get(host) }
    this.#path = path
    this.#show = show
  }

  /**
   * Shows `started`. As an agent's, it has the content id only if the source is small. The hosts need not wait for that id, because their
   * events are held back meanwhile. Without a source, all hosts take the relayed way.
   */
  begin(source?: { readonly ids: Promise<Pick<SourceIds, 'contentId'>>; readonly isHeld: boolean }): void {
    this.#held = { order: { ...this.#order, members: { ...this.#order.members } }, events: [] }
    // The hosts that need the ids report their failure.
    const learning = source?.ids.then(
      ({ contentId }) => this.learn({ contentId }),
      () => undefined,
    )
    if (source?.isHeld === true) this.#beginning = learning!.then(() => this.#release())
    else this.#release()
  }

  /** Resolves once `started` has been shown, or the signal has aborted. Until then the source must be read on. */
  async begun(signal: AbortSignal): Promise<void> {
    await unlessAborted(this.#beginning, signal).catch(() => undefined)
  }

  learn({ warnings = [], totalBytes, contentId }: SourceFacts): void {
    if (totalBytes !== undefined) this.#order.totalBytes = totalBytes
    if (contentId !== undefined) this.#order.contentId = contentId
    if (warnings.length > 0) this.#order.warnings = [...new Set([...(this.#order.warnings ?? []), ...warnings])]
  }

  /** A host of the direct way lacks `leftBytes`, after `sentBytes` more have reached it. */
  progress(name: string, leftBytes: number, sentBytes: number): void {
    this.#sent.direct += sentBytes
    this.#progress([{ name, state: 'receiving', haveBytes: (this.#order.totalBytes ?? leftBytes) - leftBytes }])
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
    this.#take({ member, ...outcome, totalBytes: this.#order.totalBytes ?? 0, ...times }, way)
  }

  /** The error of a host that has not got all bytes in time. */
  timeoutOf(name: string, hint?: string): PolycastError {
    const { timeoutMs, totalBytes: total = 'unknown' } = this.#order
    return fail('delivery-timeout', { timeoutMs, have: this.#live.get(name)?.haveBytes ?? 0, total, hint })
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
    if (this.#order.placing?.dryRun !== true || this.#order.totalBytes === undefined) this.learn(facts)
    if (event.event === 'progress')
      return this.#progress(
        event.members.filter(({ name }) => isTheirs(name)),
        event,
      )
    if (event.event === 'error' && event.error.code !== 'delivery-partial') this.failWith(event.error)
    for (const { name, receipt } of event.delivery.members) if (receipt !== undefined && isTheirs(name)) this.#take(receipt, 'relay')
  }

  /** The receipts of the hosts that have got the files so far. */
  get delivered(): Receipt[] {
    return Object.values(this.#order.members).flatMap((one) => (one?.status === 'done' && this.#order.placing?.dryRun !== true ? one : []))
  }

  /** A host that was done does not have the source after all. */
  revoke(member: string, error: ErrorBody): void {
    this.#take({ ...this.#order.members[member]!, status: 'failed', error }, undefined)
  }

  /** Shows the last event, and returns it. `cancel` is set if the operator has interrupted the command. */
  end(cancel: ErrorBody | undefined): LastEvent {
    const order = this.#order
    this.#release()
    const cause = ', so the hosts have different versions of it'
    const changed = { ...serialiseError(fail('path-changed', { path: this.#path, cause })), advice: 'Send it again.' }
    for (const { member, contentId = order.contentId } of this.delivered) if (contentId !== order.contentId) this.revoke(member, changed)
    const error = partialError(order) && (cancel ?? this.#error)
    order.ended = {
      at: Date.now(),
      isCancelled: error !== undefined && error === cancel,
      sentBytes: this.#sentBytes,
      error,
    }
    const event = overSsh(lastEventOf(infoOf(order, (name) => this.#live.get(name))) as LastEvent, this.#command)
    this.#show(event)
    return event
  }

  #take(receipt: Receipt, way: SshWay | undefined): void {
    const { member, contentId } = receipt
    const { id, members } = this.#order
    const isNew = members[member] === null
    members[member] = receipt
    if (way !== undefined) this.#ways.set(member, way)
    if (contentId !== undefined) this.learn({ contentId })
    if (isNew) this.#tell({ event: 'receipt', id, receipt })
  }

  #progress(members: readonly MemberProgress[], { notice, yielding, output }: News = {}): void {
    for (const member of members) this.#live.set(member.name, member)
    const { id, totalBytes } = this.#order
    const news = { totalBytes, notice, yielding }
    this.#tell({ ...progressOf({ id, sentBytes: this.#sentBytes, ...news }, members), ...(output && { output }) })
  }

  #tell(event: DeliveryEvent): void {
    if (this.#held === undefined) this.#show(overSsh(event, this.#command))
    else this.#held.events.push(event)
  }

  #release(): void {
    if (this.#held === undefined) return
    const { order, events } = this.#held
    const { contentId } = this.#order
    this.#held = undefined
    const delivery = infoOf({ ...order, ...(contentId !== undefined && { contentId }) })
    this.#show(overSsh({ event: 'started', delivery }, { ...this.#command, wayOf: () => undefined }))
    for (const event of events) this.#tell(event)
  }

  get #sentBytes(): number {
    return this.#sent.direct + this.#sent.earlierRounds + this.#sent.round
  }
}
