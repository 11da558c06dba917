/**
 * Takes the orders that are given to this node: it checks each, opens its source, and makes its record.
 * sent-deliveries.ts runs it from there.
 */
import type { Priority } from '../../../../core/lib/priority.ts'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { identityIn } from '../../../security/access/signed-order.ts'
import { holderOf, isLimited, maySteer } from '../../../security/access/token-limits.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'
import { refuseSecretSources } from '../../../credentials/keys/own-secrets.ts'
import { onAbort, within } from '../../../../system/waiting.ts'
import { fail, serialiseError } from '../../../../system/errors.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { orCancelled } from '../../contents/content-fetcher.ts'
import type { ContentPublisher } from '../../contents/content-publisher.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import { idTaken } from '../failover/cluster-deliveries.ts'
import { sourceText } from '../getting/get-run.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { CHECKS_A_FILE } from '../rolling/steps.ts'
import { isRelease } from '../destinations/archived-release.ts'
import type { Destinations, NewRelease } from '../destinations/destinations.ts'
import { inherit } from '../destinations/order-inheritance.ts'
import { orderedDest } from '../destinations/release-dest.ts'
import { prepareUndo } from '../destinations/undo.ts'
import { untilFileClosed } from '../../../transfer/sources/open-sources.ts'
import { sentMode } from '../../../transfer/sources/sent-mode.ts'
import { sentTimeMs } from '../../../transfer/sources/sent-time.ts'
import { untilSourceAnswers } from '../receiving/disk-waits.ts'
import type { UndoOrder, SendOrder } from '../order-requests.ts'
import type { Ranks } from '../ranks.ts'
import { withAllowed } from '../allowed-hazards.ts'
import { newId } from '../ids.ts'
import type { SentDelivery, SentDeliveryParts } from './sent-delivery.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import { parseSendSource, withoutHeaders } from '../../contents/source-name.ts'
import type { SourceName } from '../../contents/source-name.ts'
import { checkMaxDelete, checkPlacing } from './placing-checks.ts'
import { attributesFor, choiceOf, sparing } from './order-choice.ts'
import { placingWithSource } from './source-terms.ts'
import { expectedName } from './order-opening.ts'
import { packImages } from './image-orders.ts'
import { resolvePriority, resolveTerms, type OrderDefaults } from './order-defaults.ts'
import { NO_SUPPLY, type Supply } from './ticket-supplier.ts'
import type { SentDeliveries } from './sent-deliveries.ts'
import { giveNotice } from './receiver-calls.ts'
import type { Delivery } from './sent-deliveries.ts'
import { NO_TICKET } from '../delivery-messages.ts'
import { checkEarlierResult } from './earlier-result.ts'
import { courseOf } from './order-course.ts'
import { chooseReceivers, receiversOf, type Receivers, type ReceiverWishes, type SendingParts } from './order-receivers.ts'
import { findRepeated, isSameTarget, sameOrder } from './repeated-orders.ts'
import { pinnedName } from '../image-kind.ts'
import type { Inventory } from '../../../cluster/inventory/inventory.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { modesOfSource } from '../../../../outputs/private-source.ts'

interface Parts
  extends
    OrderDefaults,
    Pick<SendingParts, 'timeoutMs' | 'missingSetup'>,
    Pick<SentDeliveryParts, 'ledger' | 'calls' | 'clock' | 'time' | 'guard' | 'dataPlane' | 'ticketSupplier' | 'closing' | 'images'> {
  readonly publisher: Pick<ContentPublisher, 'ordered' | 'want'>
  readonly ranks: Ranks
  readonly sent: SentDeliveries
  readonly destinations: Destinations
  readonly inventory: Inventory
  readonly dataDirectory: string
}

/** How an order is given; `abort` ends with the delivery. */
interface Giving {
  readonly abort: AbortController
  readonly isKept: boolean
  readonly ageMs: number
  readonly signer: OrderSigner | undefined
}

/** An order that is not recorded yet. */
interface Opening extends Pick<Giving, 'abort' | 'signer'> {
  readonly delivery: Promise<Delivery>
  readonly order: SendOrder
  readonly createdAt: number
}

/**
 * An order is recorded without its content if its source takes longer than this to open. A source that fails sooner gives a plain error,
 * and leaves no delivery behind. Listing a large directory or asking all members for a content takes some seconds, and always ends.
 */
const OPENING_MS = { url: 1_500, path: 10_000, id: 10_000 }

export class Orders {
  readonly #parts: Parts
  readonly #sent: SentDeliveries
  /** The orders that are not recorded yet, by id. A repeated order with the same id joins the first one. */
  readonly #opening = new Map<string, Opening>()
  #lastGivenAt: number

  constructor(parts: Parts) {
    this.#parts = parts
    this.#sent = parts.sent
    this.#lastGivenAt = Math.max(0, ...[...parts.ledger.orders.values()].map(({ givenAt }) => givenAt))
  }

  /**
   * Orders a delivery. Resolves when the order is durable, long before the delivery ends.
   *
   * With `isKept` the source may be deleted once it was read. `ageMs` is the order's age: any answer of a URL's source since then is fresh
   * enough. `signer` is a client with its own token, in whose name the order is signed.
   *
   * Errors: selector-invalid, selector-empty, usage, path-…, source-…, rules-unusable, link-not-copied, content-not-found,
   * order-refused, bad-request (the id is another delivery's), delivery-moved (another node took the same order meanwhile), overloaded.
   */
  send(given: SendOrder, isKept = false, ageMs = 0, signer?: OrderSigner): Promise<Delivery> {
    const order = withAllowed(given)
    const { id = newId('send', this.#parts.clock.now()) } = order
    const known = this.#sent.find(id) ?? this.#opening.get(id)?.delivery
    if (known !== undefined) return sameOrder(this.#parts, known, order, id)
    const abort = new AbortController()
    const unlisten = onAbort(this.#parts.closing, () => abort.abort())
    const delivery = this.#send({ ...order, id }, { abort, isKept, ageMs, signer }).finally(() => {
      unlisten()
      this.#opening.delete(id)
      this.#parts.publisher.ordered(order.source)
    })
    // If the order is refused, stop reading its source.
    delivery.catch(() => abort.abort())
    this.#opening.set(id, { delivery, order, createdAt: this.#parts.clock.now(), abort, signer })
    return delivery
  }

  /**
   * Finds the same order if it runs at another node, or has ended anywhere; a warning then says that nothing was sent. Returns undefined if
   * `send` is to take the order. Ids from `newId` are always new, so they need no lookup. Errors: bad-request.
   */
  async findSame(order: SendOrder, signer?: OrderSigner): Promise<DeliveryInfo | undefined> {
    const { id } = order
    if (id === undefined) return undefined
    const opening = this.#opening.get(id)
    const isOthers = opening !== undefined && signer !== undefined && !maySteer(signer.identity, opening.signer?.identity)
    if ((isOthers && isLimited(signer.identity)) || this.#sent.cluster.isHiddenHere(id, signer)) throw idTaken(id)
    return opening === undefined ? findRepeated(this.#parts, withAllowed(order), id, signer) : undefined
  }

  /** Whether `send` would join an order of this node, which may still be opening its source. */
  has(id: string): boolean {
    return this.#opening.has(id) || this.#sent.find(id) !== undefined
  }

  /** Refuses a repeated order to which the delivery with its id is no true answer. Errors: those of `checkEarlierResult`. */
  checkRepeated(order: SendOrder, earlier: DeliveryInfo, signer: OrderSigner | undefined, signal: AbortSignal): Promise<void> {
    return checkEarlierResult(this.#parts, withAllowed(order), earlier, { signer, signal })
  }

  /** Refuses an order as `send` would, before its content is here. Errors: usage, and those of its selector and its signer. */
  async check(order: SendOrder, isTree: boolean, signer: OrderSigner | undefined): Promise<void> {
    await receiversOf(this.#parts, order, signer)
    checkPlacing(order.placing, isTree)
    checkMaxDelete(order)
  }

  /** The machines that an order about images is meant for. Errors: those of `chooseReceivers`. */
  receivers(wishes: ReceiverWishes): Promise<Receivers> {
    return chooseReceivers(this.#parts, wishes)
  }

  /** Takes a release back. `text` and the errors are those of `prepareUndo`; also overloaded. */
  async undo(text: string, order: UndoOrder, signer?: OrderSigner): Promise<Delivery> {
    const { clock } = this.#parts
    const { cluster } = this.#sent
    this.#sent.mustHaveRoom()
    const abort = new AbortController()
    const { record: planned, supply } = await prepareUndo({ ...this.#parts, cluster }, text, order, { signer, signal: this.#parts.closing })
    const createdAt = clock.now()
    const timeoutMs = order.timeoutMs ?? (planned.standing === undefined ? this.#parts.timeoutMs : 0)
    const record: OrderRecord = { id: newId('undo', createdAt), createdAt, givenAt: this.#nextGivenAt(), timeoutMs, ...planned }
    if (this.#parts.isUncompressed) record.isUncompressed = true
    const names = Object.keys(record.members)
    Object.assign(record, { priority: resolvePriority(this.#parts) }, await this.#rank(record, names, signer))
    if (record.standing !== undefined) record.replaces = await cluster.standingLike(record, signer)
    return this.#sent.begin(record, { source: planned.source, supply, abort, signer })
  }

  /** Orders an image pull whose image is resolved. Errors: order-refused, shutting-down, overloaded, delivery-moved. */
  async pull(
    order: Required<Pick<OrderRecord, 'id' | 'name' | 'selector' | 'timeoutMs' | 'image'>>,
    { fields }: Receivers,
    { signer, priority }: { readonly signer?: OrderSigner; readonly priority?: Priority },
  ): Promise<SentDelivery> {
    this.#sent.mustHaveRoom(priority)
    const source = { kind: 'id', id: pinnedName(order.image) } as const
    const record: OrderRecord = {
      ...order,
      ...{ source, dest: '', createDirectories: false, ticket: NO_TICKET, isTracker: false, attempt: 0 },
      ...fields,
      priority: resolvePriority(this.#parts, priority),
      createdAt: this.#parts.clock.now(),
      givenAt: this.#nextGivenAt(),
    }
    const isSame = ({ isImage }: DeliveryInfo): boolean => isImage === true
    return this.#sent.begin(record, { source, supply: NO_SUPPLY, abort: new AbortController(), signer, isSame })
  }

  /** Gives up an order that is not recorded yet, which no other node has heard of. Returns undefined if there is no such order. */
  giveUp(id: string): DeliveryInfo | undefined {
    const opening = this.#opening.get(id)
    if (opening === undefined || this.#sent.find(id) !== undefined) return undefined
    const { order, createdAt, abort } = opening
    abort.abort()
    const source = sourceText({ source: withoutHeaders(parseSendSource(order.source)) })
    const { name = '', selector, dest = '', timeoutMs = this.#parts.timeoutMs } = order
    const error = serialiseError(fail('cancelled', { reason: 'while its source was being opened' }))
    const ended = { sentBytes: 0, createdAt, endedAt: this.#parts.clock.now(), timeoutMs, error, members: [] }
    return { id, state: 'cancelled', source, name, selector, dest, ...ended }
  }

  /**
   * Refuses a token that may not cancel a delivery of this node. It also covers an order that is not recorded yet, which no coordinator
   * guards. Errors: role-too-small.
   */
  checkCancel(id: string, { identity }: OrderSigner): void {
    const opening = this.#opening.get(id)
    const order = this.#parts.ledger.orders.get(id)
    if (opening === undefined && order === undefined) return
    if (maySteer(identity, opening === undefined ? identityIn(order?.signed) : opening.signer?.identity)) return
    throw fail('role-too-small', { name: identity.name, role: identity.role, needed: 'admin', variant: 'other-holder' })
  }

  /** The contents that a token's holder has had this node read from paths and URLs, as far as the ledger remembers. */
  contentsSentBy(identity: OrderSigner['identity']): string[] {
    const { ledger, calls } = this.#parts
    return [...ledger.orders.values()].flatMap((order) => {
      // Inherited orders do not count, because their content id is only another node's claim.
      if (order.orderedBy !== identity.name || order.source.kind === 'id' || !isOwn(order, calls.selfName)) return []
      const signer = identityIn(order.signed)
      return signer !== undefined && holderOf(signer) === holderOf(identity) ? (order.contentId ?? []) : []
    })
  }

  /** Resolves when every order is recorded or refused. */
  async opened(): Promise<void> {
    await Promise.allSettled([...this.#opening.values()].map(({ delivery }) => delivery))
  }

  async #send(wished: SendOrder & { id: string }, { abort, isKept, ageMs, signer }: Giving): Promise<Delivery> {
    const { id } = wished
    const { guard, calls, clock, time, dataDirectory } = this.#parts
    this.#sent.mustHaveRoom(wished.priority)
    const [createdAt, givenAt] = [clock.now(), this.#nextGivenAt()]
    const ordered = parseSendSource(wished.source, wished.headers, wished.sourceKey, wished.s3, wished.hub)
    const name = wished.name ?? expectedName(ordered)
    const { order, inheritedFrom, standingOf } = await inherit({ ...this.#parts, cluster: this.#sent.cluster, signer }, wished, name)
    const isDryRun = order.dryRun === true
    const { isStanding, ...steps } = courseOf(order)
    const { names, fields, timeoutMs } = await receiversOf(this.#parts, order, signer, inheritedFrom)
    calls.expect(names)
    const target = { name, selector: order.selector, dest: orderedDest(order) }
    // The order is ranked now, so that its rank does not depend on how long the source takes to unpack or to open.
    const ranked = isDryRun ? undefined : this.#rank({ ...target, ...steps }, names, signer)
    if (ordered.kind === 'path') await untilSourceAnswers(ordered.path, timeoutMs, abort.signal)
    // The wait comes before the file's time and mode are taken, and before an archive of images is unpacked.
    if (ordered.kind === 'path' && order.checkedAt === undefined)
      await untilFileClosed(ordered.path, { allow: order.allow, signal: abort.signal })
    if (guard !== undefined && ordered.kind === 'path')
      await refuseSecretSources(dataDirectory, ordered.path, order.asImage ? { sources: order.sources } : order)
    const packed = order.asImage && (await orCancelled(packImages(this.#parts, ordered, order, abort.signal), abort.signal))
    if (packed !== undefined) steps.steps = { ...steps.steps, images: packed.images }
    const source = packed?.source ?? ordered
    const shape = await this.#shapeOf(source, order.placing?.times === true)
    if (source.kind === 'id' && order.uploaded !== undefined && packed === undefined) shape.attributes = order.uploaded
    if (shape.attributes !== undefined) shape.attributes = attributesFor(order, shape.attributes)
    checkPlacing(order.placing, shape.isTree)
    checkMaxDelete(order)
    if (order.check !== undefined && shape.isTree === true) throw fail('usage', { reason: CHECKS_A_FILE })
    const choice = await choiceOf(order, source, shape.isTree, guard === undefined ? undefined : dataDirectory)
    const { fresh: isFresh = false, staleIfError: mayBeStale = false } = order
    const placing = isDryRun ? { ...placingWithSource(order), dryRun: true as const } : placingWithSource(order)
    if (isDryRun) delete shape.namedContent
    const record: OrderRecord = {
      id,
      source: withoutHeaders(source),
      ...target,
      ...resolveTerms(this.#parts, order),
      ...shape,
      ...packed?.fields,
      placing,
      hasCredentials: placing?.mode !== undefined && modesOfSource(order).isPrivate ? true : undefined,
      choice,
      timeoutMs,
      createdAt,
      givenAt,
      opening: { isFresh, mayBeStale, isNamed: (packed ?? order.name) !== undefined },
      ticket: NO_TICKET,
      isTracker: false,
      ...steps,
      standing: isStanding ? 'beginning' : undefined,
      ...fields,
      attempt: 0,
    }
    Object.assign(record, sparing(record))
    const { fields: inherited, ending } = standingOf(record)
    Object.assign(record, inherited)
    const given = { source, isKept, since: time.now() - ageMs, checkedAt: order.checkedAt, signer }
    const opening = orCancelled(this.#sent.openSource(record, abort.signal, given), abort.signal)
    giveNotice(this.#parts, record, abort.signal)
    const supply = await within(clock, Math.min(OPENING_MS[source.kind], timeoutMs || Infinity), opening)
    if (supply !== undefined) {
      Object.assign(record, supply.terms, { ticket: supply.ticket, isTracker: supply.isTracker, warnings: supply.warnings ?? [] })
      delete record.opening
    }
    const isSame = (other: DeliveryInfo): boolean => isSameTarget(other, order)
    return this.#wanting(opening, async () => {
      Object.assign(record, await ranked)
      if (record.standing !== undefined) record.replaces = await this.#sent.cluster.standingLike(record, signer)
      for (const older of ending) await this.#sent.cluster.leadership.command(older, 'cancel', signer)
      return this.#sent.begin(record, { source, supply: supply ?? opening, abort, signer, isSame })
    })
  }

  /**
   * Keeps the content wanted while the order is being recorded. Silent replicas can delay the recording so long that this node would
   * otherwise stop reading the source.
   */
  async #wanting(opening: Promise<Supply>, record: () => Promise<Delivery>): Promise<Delivery> {
    const wanted = opening.then(
      ({ isTracker, ticket }) => (isTracker ? this.#parts.dataPlane.watchSwarm(ticket.swarmId, () => undefined) : undefined),
      () => undefined, // The delivery reports that failure.
    )
    return record().finally(() => void wanted.then((letGo) => letGo?.()))
  }

  /** The rank of a new order. A release also ranks above the history of its destination. Never rejects. */
  async #rank(
    order: NewRelease,
    receivers: Iterable<string>,
    signer: OrderSigner | undefined,
  ): Promise<Pick<OrderRecord, 'rank' | 'isRanked'>> {
    const { ranks, destinations } = this.#parts
    const least = isRelease(order) ? destinations.leastRank(order, signer) : undefined
    return { rank: await ranks.give(receivers, least), isRanked: true }
  }

  /** The shape of a source, as far as it can be told before it is read. The reading reports its faults. */
  async #shapeOf(
    source: SourceName,
    hasTimes: boolean,
  ): Promise<Pick<OrderRecord, 'isTree' | 'attributes' | 'expectedBytes' | 'namedContent'>> {
    if (source.kind === 'url') {
      const isTree = kindOf(source.url).isTree(source.url)
      return isTree === undefined ? {} : { isTree }
    }
    if (source.kind === 'id') {
      const info = await this.#parts.dataPlane.content(source.id).catch(() => undefined) // an ambiguous id is refused when it is opened
      if (info === undefined) return {}
      return { isTree: info.mediaType === TREE_MEDIA_TYPE, namedContent: info.state === 'complete' ? info.id : undefined }
    }
    const found = await pooled.stat(nativePath(source.path)).catch(() => undefined)
    if (found === undefined) return {}
    const mode = sentMode(source.path, found.isDirectory() ? 'directory' : 'file', found.mode)
    const attributes = { mode, modifiedAtMs: sentTimeMs(found.mtimeMs, hasTimes) }
    return { isTree: found.isDirectory(), attributes, expectedBytes: found.isFile() ? found.size : undefined }
  }

  /** The steady time, made unique. It identifies and orders this node's orders, also across restarts. */
  #nextGivenAt(): number {
    this.#lastGivenAt = Math.max(this.#lastGivenAt + 1, Math.floor(this.#parts.time.now()))
    return this.#lastGivenAt
  }
}
