/**
 * The policy of `readOnce` for blobs, at their read coordinator (docs/specs/03-deliveries.md §10). A caller is sent to a holder of the
 * blob, or else to its reader. If there is neither, the caller gets the lease and reads the registry with its own credential.
 */
import { deserialiseError, fail, serialiseError, type PolycastError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { within } from '../../../../system/waiting.ts'
import { isLimited } from '../../../cluster/membership/member.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { Reads, type Lease, type ReadPolicy } from '../read-once/read-once.ts'
import { isFault } from '../../../../core/delivery/fault.ts'
import type { BlobCalls } from './blob-calls.ts'
import type { BlobHolders } from './blob-holders.ts'
import { ASK_WAIT_MS, BLOB_ASK, BLOB_BEGIN, STATUS_WAIT_MS, UNTOLD_BYTES } from './blob-messages.ts'
import type { AskParams, AskResult, BeginParams, BeginResult, BlobLocation, BlobOffer, BlobStatus } from './blob-messages.ts'
import type { BlobRegister } from './blob-register.ts'

/** A blob that was asked for lately. */
interface Asked {
  /** The last lease whose reader has not shown yet that it knows of it. */
  unconfirmed?: Lease<BlobOffer>
  /** The check, after a restart of this node, whether the recorded reader is still reading. */
  resumed?: Promise<void>
  /** The number of waiting callers that could read the registry. */
  mayRead: number
  /** The members whose reads failed in a row, with the time and the error of the last failure. */
  failures?: { readonly names: Set<string>; readonly at: number; readonly error: PolycastError }
  /** A content that had the bytes, and that nobody has any more. */
  gone?: string
}

interface Parts extends Pick<Node, 'calls' | 'clock' | 'log' | 'closing'> {
  readonly blobCalls: BlobCalls
  readonly register: BlobRegister
  readonly holders: BlobHolders
}

/** A node that has lost its reader is sent to it again after this time, if the reader is still there, ms. */
const DOUBT_MS = 2_000
/** A chosen node must have learned within this time that it is the reader, ms. */
const CHOSEN_MS = 4_000
/** Members that may fail in a row to read a registry before the other callers get the error. */
const MAX_FAILED = 3
/** Callers get that error for this time, ms. Then the next one tries the registry. */
const FAILED_MS = 5_000
/** Blobs whose state is kept. The one that was not asked for longest is dropped first. */
const MAX_ASKED = 10_000

/** Answers for the blobs that this node coordinates. */
export class BlobCoordinator {
  readonly #parts: Parts
  readonly #reads = new Reads<BlobOffer>()
  readonly #asked = new Map<string, Asked>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Registers the handlers of the coordinator's calls. */
  serve(): void {
    const { calls } = this.#parts
    calls.handle(BLOB_ASK, (params, { name, limits }) =>
      // A limited member learns who has a blob. It never reads for others, and its word about the blob does not count.
      this.#ask(limits === undefined ? params : { digest: params.digest, mayRead: false }, name),
    )
    calls.handle(BLOB_BEGIN, (params, from) => this.#begin(params, from.name))
  }

  async #ask(params: AskParams, from: string): Promise<AskResult> {
    const { digest, mayRead, failed, instead } = params
    const { clock, closing } = this.#parts
    const asked = this.#of(digest)
    if (failed !== undefined) this.#noteFailure(digest, from, deserialiseError(failed))
    // A reader that asks again has stopped reading.
    if (this.#reads.leaseOf(digest)?.reader === from) this.#revoke(digest)
    if (instead !== undefined) this.#learn(digest, instead)
    const ended = new AbortController()
    if (mayRead) asked.mayRead++
    try {
      const answer = await within(clock, ASK_WAIT_MS, this.#answer(params, from, ended.signal), closing)
      if (closing.aborted) throw fail('shutting-down', {})
      // A caller that may have a private blob knows its length already, because the key is made of it.
      if (answer?.state === 'come' && answer.ticket.lock !== undefined) return { ...answer, totalBytes: undefined }
      return answer ?? { state: 'wait' }
    } finally {
      ended.abort()
      if (mayRead) asked.mayRead--
    }
  }

  async #answer({ digest, mayRead, lost }: AskParams, from: string, signal: AbortSignal): Promise<AskResult> {
    const { register, holders, clock } = this.#parts
    const policy: ReadPolicy<BlobOffer, AskResult> = {
      known: async () => {
        const whole = register.whole(digest)
        const offer = whole && (await holders.find(digest, whole, lost?.giver))
        if (offer !== undefined && !isLimited(this.#parts.calls.member(from))) register.noteHolder(digest, offer, from)
        if (offer === undefined && whole !== undefined) this.#of(digest).gone = whole.contentId
        if (offer === undefined) await this.#resume(digest)
        return offer
      },
      share: async (offer, lease) => {
        if (lost?.swarmId === offer.ticket.swarmId) await within(clock, DOUBT_MS, lease.changed(signal))
        return lease.isOver ? undefined : lease.answer
      },
      read: () => this.#choose(digest, mayRead ? from : undefined),
    }
    const answer = await this.#reads.readOnce(digest, policy, signal)
    if (answer.state !== 'none') return answer
    const found = await holders.search(digest)
    if (found !== undefined) this.#learn(digest, found)
    return this.#reads.readOnce(digest, policy, signal)
  }

  /** Makes a caller the reader, unless it has no registry or the registry has failed too often. */
  #choose(digest: string, candidate: string | undefined): AskResult {
    const asked = this.#of(digest)
    if (this.#parts.clock.now() - (asked.failures?.at ?? 0) >= FAILED_MS) asked.failures = undefined
    const { failures, gone } = asked
    if (failures !== undefined && (failures.names.size >= MAX_FAILED || failures.error.code === 'digest-mismatch'))
      return { state: 'none', error: serialiseError(failures.error) }
    if (candidate !== undefined) {
      asked.unconfirmed = this.#grant(digest, candidate, 'wanted')
      return { state: 'read', gone }
    }
    // Another waiting caller is about to become the reader.
    return asked.mayRead > 0 ? { state: 'wait' } : { state: 'none', error: failures && serialiseError(failures.error) }
  }

  /** Handles `blob.begin`: a node that another coordinator has chosen is about to read. */
  async #begin({ digest, gone }: BeginParams, from: string): Promise<BeginResult> {
    const { register, holders, blobCalls, closing } = this.#parts
    const whole = register.whole(digest)
    const found = whole === undefined || whole.contentId === gone ? undefined : await holders.find(digest, whole)
    if (found !== undefined) {
      const totalBytes = found.ticket.lock === undefined ? found.totalBytes : UNTOLD_BYTES
      return { instead: { at: 'whole', contentId: found.contentId, totalBytes, holder: found.giver } }
    }
    if (whole?.contentId === gone) register.noteGone(digest)
    await this.#resume(digest)
    const other = this.#reads.leaseOf(digest)
    if (other !== undefined && other.reader !== from) {
      const status = await blobCalls.status(other.reader, { digest, known: 'none', waitMs: 0 }, closing)
      // Coordinators that do not see each other may choose two readers at once. All of them then prefer the smaller name.
      const isChosen = status?.state === 'chosen' || (status?.state === 'wanted' && other === this.#of(digest).unconfirmed)
      if (isChosen ? other.reader < from : isReading(status)) return { instead: { at: 'reader', reader: other.reader } }
    }
    if (this.#reads.leaseOf(digest)?.reader !== from) this.#grant(digest, from)
    return {}
  }

  #of(digest: string): Asked {
    const asked = this.#asked.get(digest) ?? { mayRead: 0 }
    remember(this.#asked, digest, asked, MAX_ASKED)
    return asked
  }

  /** After a restart of this node, follows the recorded reader again if it is still reading. */
  #resume(digest: string): Promise<void> {
    const { register, blobCalls, closing } = this.#parts
    return (this.#of(digest).resumed ??= (async () => {
      const reader = register.reader(digest)
      if (reader === undefined || this.#reads.leaseOf(digest) !== undefined) return
      const status = await blobCalls.status(reader, { digest, known: 'none', waitMs: 0 }, closing)
      if (this.#reads.leaseOf(digest) !== undefined) return
      if (isReading(status)) this.#grant(digest, reader)
      else register.noteReader(digest, undefined)
    })())
  }

  #learn(digest: string, location: BlobLocation): void {
    if (location.at === 'whole') this.#parts.register.replaceHolders(digest, location, location.holder)
    else if (this.#reads.leaseOf(digest) === undefined) this.#grant(digest, location.reader)
  }

  /** Records a new reader and starts to follow it. */
  #grant(digest: string, reader: string, state: 'wanted' | 'chosen' = 'chosen'): Lease<BlobOffer> {
    const lease = this.#reads.grant(digest, reader)
    this.#parts.register.noteReader(digest, reader)
    this.#follow(digest, lease, state).catch((error: unknown) => {
      this.#parts.log.error({ logCode: 'blob-reader-lost', err: error, digest }, 'the reader of a blob is not followed any more')
      if (!lease.isOver) this.#revoke(digest)
    })
    return lease
  }

  /** Follows a reader until it has the blob, fails or is lost. */
  async #follow(digest: string, lease: Lease<BlobOffer>, known: BlobStatus['state']): Promise<void> {
    const { blobCalls, closing, register, log } = this.#parts
    const { reader } = lease
    // A node that stays in the state `wanted` never learned that it is the reader.
    const status = await blobCalls.status(reader, { digest, known, waitMs: known === 'wanted' ? CHOSEN_MS : STATUS_WAIT_MS }, closing)
    if (lease.isOver || closing.aborted) return
    const asked = this.#of(digest)
    asked.unconfirmed = undefined
    if (status?.state === 'reading') lease.publish({ ...status, state: 'come', giver: reader })
    if (status?.state === 'chosen' || status?.state === 'opening' || status?.state === 'reading')
      return this.#follow(digest, lease, status.state)
    if (status?.state === 'whole') {
      asked.failures = undefined
      register.noteHolder(digest, status, reader)
    } else log.debug({ member: reader, digest, state: status?.state ?? 'silent' }, 'a blob has lost its reader')
    if (status?.state === 'failed') this.#noteFailure(digest, reader, deserialiseError(status.error))
    this.#revoke(digest)
  }

  #revoke(digest: string): void {
    this.#parts.register.noteReader(digest, undefined)
    this.#reads.leaseOf(digest)?.end()
  }

  /** Counts a failed read against the registry. A refusal concerns only that caller and a full disk only its machine, so neither counts. */
  #noteFailure(digest: string, name: string, error: PolycastError): void {
    if (error.code !== 'digest-mismatch' && (!error.code.startsWith('source-') || isFault(error, 'refusal'))) return
    const asked = this.#of(digest)
    asked.failures = { names: new Set(asked.failures?.names).add(name), at: this.#parts.clock.now(), error }
  }
}

/** Whether a node reads a blob, or has it. */
function isReading(status: BlobStatus | undefined): boolean {
  return status?.state === 'opening' || status?.state === 'reading' || status?.state === 'whole'
}
