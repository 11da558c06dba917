/**
 * Restricts private blobs in a secured cluster to holders of their key (blob-key.ts). This applies to other members and to the clients of
 * this node (docs/specs/14-access.md §6).
 *
 * A blob is private unless this node has noted that it is public. The note belongs to the content that carries the blob, and is made before
 * the first byte is given out. So neither a lost note nor the claim of another member opens a blob.
 */
import { createHmac } from 'node:crypto'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import { fail } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { isSameSecret } from '../../../credentials/keys/same-secret.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { keyOfBytes } from './blob-key.ts'
import type { ReadPiece } from '../pieces.ts'
import type { BlobTicket, DifferenceParams } from './blob-messages.ts'
import type { BlobRegister } from './blob-register.ts'
import type { BlobOrder } from './blob-supply.ts'
import { digestOfBytes, parseDigest } from '../digest.ts'
import { lockTicket, unlockTicket } from './locked-ticket.ts'
import type { Sealed } from '../content-publisher.ts'
import type { Transfers } from '../transfers.ts'

interface Parts extends Pick<Node, 'dataPlane' | 'calls' | 'closing'> {
  readonly register: BlobRegister
  readonly transfers: Transfers
  /** The content of a blob that is whole here, or that this node reads from its registry. */
  readonly contentOf: (digest: string) => Promise<string | undefined>
}

/** A ticket that this node may use. */
export interface Unlocked {
  readonly ticket: Ticket
  /** Undefined for a public blob. */
  readonly key: string | undefined
}

/** This node cannot use the ticket that it was given. The cause, if there is one, says why it got no key. */
export class LockedOut extends Error {
  constructor(cause?: unknown) {
    super('the ticket of the blob is of no use here', { cause })
  }
}

/** The lock of a public content. */
const NO_LOCK = ''
/** Keys that are cached in memory. Others are computed again from the bytes. */
const MAX_KEYS = 4_096

/** The error for a caller that has not proved its access to a blob. */
export function notShown(digest: string): PolycastError {
  return fail('content-not-found', { id: digest, where: 'for a caller without access to it at its registry' })
}

export class BlobLocks {
  readonly #parts: Parts
  /** The keys of this node's contents, by digest and content. */
  readonly #keys = new Map<string, string>()
  /** The key that opened the last ticket of a blob, by digest. */
  readonly #fitting = new Map<string, string>()
  /** The key of each order, cached so that an order is asked only once. */
  readonly #shown = new WeakMap<BlobOrder, string>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Resolves if an order may have the bytes of a content. Errors: content-not-found if it may not, source-…, cancelled. */
  async admit(order: BlobOrder, contentId: string, signal: AbortSignal): Promise<void> {
    const { register } = this.#parts
    if (await this.#isPublic(contentId)) return
    const key = await this.#keyOf(order, signal)
    const isRight =
      key !== undefined &&
      (lockOf(key) === register.lock(contentId) || isSameSecret(key, (await this.#ownKey(order.digest, contentId)) ?? ''))
    if (!isRight) throw notShown(order.digest)
    if (order.isPublic === true) register.noteLock(contentId, NO_LOCK)
  }

  // ---- reading a registry ----

  /** The key under which a blob is read for an order; undefined for a public blob. Errors: as `admit`. */
  async keyToRead(order: BlobOrder): Promise<string | undefined> {
    if (order.isPublic === true) return undefined
    const key = await this.#keyOf(order, this.#parts.closing)
    if (key === undefined) throw notShown(order.digest)
    return key
  }

  /** Whether bytes of a content may be reused in a content with this key. An undefined key means a public content. */
  mayReuse(contentId: string, key: string | undefined): boolean {
    const lock = this.#parts.register.lock(contentId)
    return lock === NO_LOCK || lock === lockOf(key)
  }

  /** Notes the lock of a content into which this node reads a blob. */
  reads(digest: string, swarmId: string, key: string | undefined): void {
    this.#parts.register.noteLock(swarmId, lockOf(key))
    if (key !== undefined) remember(this.#keys, `${digest} ${swarmId}`, key, MAX_KEYS)
  }

  /** Copies the lock to the final id of a content that has become whole. */
  sealed(swarmId: string, contentId: string): void {
    const { register } = this.#parts
    register.noteLock(contentId, register.lock(swarmId))
  }

  // ---- tickets ----

  /** Locks a ticket of this node for other members. Undefined if the bytes that make the key are damaged. */
  async lock(digest: string, ticket: Ticket): Promise<BlobTicket | undefined> {
    if (await this.#isPublic(ticket.swarmId)) return ticket
    const key = await this.#ownKey(digest, ticket.swarmId)
    return key === undefined ? undefined : lockTicket(ticket, key)
  }

  /** Opens a ticket by the key of one of the orders. Errors: LockedOut. */
  async unlock(told: BlobTicket, orders: Iterable<BlobOrder>, signal: AbortSignal): Promise<Unlocked> {
    if (told.lock === undefined) return { ticket: told, key: undefined }
    let failure: unknown
    for (const order of orders) {
      const key = await this.#keyOf(order, signal).catch((error: unknown) => void (failure = error))
      const ticket = key === undefined ? undefined : unlockTicket(told, key)
      if (key === undefined || ticket === undefined) continue
      remember(this.#fitting, order.digest, key, MAX_KEYS)
      return { ticket, key: order.isPublic === true ? undefined : key }
    }
    throw new LockedOut(failure)
  }

  /**
   * Notes the lock of the content that a ticket names, before it is fetched. Returns the content instead if it is whole here and has the
   * digest. A version has no digest to check, so its content must be one that the key opens already.
   * Errors: LockedOut, if this node holds that content for another purpose. Otherwise a member could get any content by calling it a public
   * blob.
   */
  async claim(digest: string, { ticket, key }: Unlocked, signal: AbortSignal, isVersion: boolean = false): Promise<Sealed | undefined> {
    const { dataPlane, register, transfers } = this.#parts
    const { swarmId } = ticket
    const info = await dataPlane.content(swarmId)
    if (info?.state === 'complete') {
      const read = (offset: number, length: number): Promise<Uint8Array> => dataPlane.read(info.id, offset, length, signal)
      const { algorithm, hex } = parseDigest(digest)
      const isRight = isVersion
        ? info.isForImages === true && this.mayReuse(info.id, key)
        : (await digestOfBytes(read, info.haveBytes, algorithm, signal)) === hex
      if (!isRight) throw new LockedOut()
      return { contentId: info.id, totalBytes: info.haveBytes }
    }
    const isHere = info !== undefined || transfers.ticketOf(swarmId) !== undefined
    const isOwn = (info?.isForImages === true || transfers.isForImages(swarmId)) && this.mayReuse(swarmId, key)
    // Without a pass in the ticket, the node would fetch the content with passes that it got from other members.
    if ((isHere && !isOwn) || ticket.pass === undefined) throw new LockedOut()
    register.noteLock(swarmId, lockOf(key))
    return undefined
  }

  // ---- differences ----

  /** Proves to a provider that this node has the keys of the blobs between which it wants a difference. */
  async prove(provider: string, { digest, older }: DifferenceParams): Promise<Record<string, string>> {
    const { calls, contentOf } = this.#parts
    const proofs: Record<string, string> = {}
    for (const one of [digest, ...older]) {
      const contentId = one === digest ? undefined : await contentOf(one)
      const key = contentId === undefined ? this.#fitting.get(one) : await this.#ownKey(one, contentId)
      if (key !== undefined) proofs[one] = proofOf(key, calls.selfName, provider)
    }
    return proofs
  }

  /** Removes the older blobs that a member may not have from its request. Removes all of them if it may not have the newer blob. */
  async permitted(params: DifferenceParams, member: string): Promise<DifferenceParams> {
    const { calls, contentOf } = this.#parts
    const mayHave = async (digest: string): Promise<boolean> => {
      const contentId = await contentOf(digest)
      if (contentId === undefined) return false
      if (await this.#isPublic(contentId)) return true
      const key = await this.#ownKey(digest, contentId)
      return key !== undefined && isSameSecret(params.proofs?.[digest] ?? '', proofOf(key, member, calls.selfName))
    }
    const [isNewerShown, ...areShown] = await Promise.all([params.digest, ...params.older].map(mayHave))
    return { ...params, older: params.older.filter((_, at) => isNewerShown === true && areShown[at] === true) }
  }

  /** The note alone is not enough. It may stem from a ticket that led nowhere, for a content that a delivery has brought since. */
  async #isPublic(contentId: string): Promise<boolean> {
    const { dataPlane, register } = this.#parts
    const info = await dataPlane.content(contentId)
    return register.lock(contentId) === NO_LOCK && (info === undefined || info.isForImages === true)
  }

  async #keyOf(order: BlobOrder, signal: AbortSignal): Promise<string | undefined> {
    const key = this.#shown.get(order) ?? (await order.key?.(signal))
    if (key !== undefined) this.#shown.set(order, key)
    return key
  }

  /** The key of a content that this node reads, or has whole. */
  async #ownKey(digest: string, contentId: string): Promise<string | undefined> {
    const name = `${digest} ${contentId}`
    const key = this.#keys.get(name) ?? (await this.#keyOfBytes(digest, contentId))
    if (key !== undefined) remember(this.#keys, name, key, MAX_KEYS)
    return key
  }

  async #keyOfBytes(digest: string, contentId: string): Promise<string | undefined> {
    const { dataPlane, closing } = this.#parts
    const info = await dataPlane.content(contentId)
    if (info?.state !== 'complete') return undefined
    const read: ReadPiece = (offset, length) => dataPlane.read(contentId, offset, length, closing)
    // After a failure the content is damaged there. It is repaired when the next client reads it.
    return keyOfBytes(read, digest, info.haveBytes).catch(() => undefined)
  }
}

/** Tells keys apart without giving them away. */
function lockOf(key: string | undefined): string {
  return key === undefined ? NO_LOCK : keyedHash(key, ['polycast blob note 1'])
}

function proofOf(key: string, from: string, to: string): string {
  return keyedHash(key, ['polycast blob proof 1', from, to])
}

function keyedHash(key: string, words: readonly string[]): string {
  return createHmac('sha256', key).update(JSON.stringify(words)).digest('hex').slice(0, 32)
}
