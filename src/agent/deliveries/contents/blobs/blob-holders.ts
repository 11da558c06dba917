/** Finds a member that has a whole blob: first among the recorded holders, then among all members. Concurrent callers share one search. */
import { canServeAll, type Member } from '../../../cluster/membership/member.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { ContentLocator } from '../content-locator.ts'
import type { ContentPublisher, Sealed } from '../content-publisher.ts'
import { firstAnswer, SharedSearches } from '../read-once/member-search.ts'
import type { BlobCalls } from './blob-calls.ts'
import type { BlobLocation, BlobOffer } from './blob-messages.ts'
import type { BlobRegister, WholeBlob } from './blob-register.ts'

interface Parts extends Pick<Node, 'calls' | 'clock' | 'isSecured' | 'closing'> {
  readonly blobCalls: BlobCalls
  readonly register: BlobRegister
  readonly publisher: ContentPublisher
  readonly locator: ContentLocator
}

type WholeOffer = BlobOffer & Sealed

/** The result of a search is reused for this time, ms. */
const FOUND_MS = 5_000
/** If a caller has lost the holder that was found, the search is repeated no sooner than this, ms. */
const DOUBTED_MS = 500
/** How long a recorded holder may take to say whether it has the blob, ms. */
const HOLDER_MS = 2_000

export class BlobHolders {
  readonly #parts: Parts
  readonly #finds: SharedSearches<WholeOffer>
  readonly #searches: SharedSearches<BlobLocation>

  constructor(parts: Parts) {
    this.#parts = parts
    this.#finds = new SharedSearches(parts.clock)
    this.#searches = new SharedSearches(parts.clock)
  }

  /**
   * Finds a holder of the blob's recorded content, or notes that there is none any more. `lost` names a member that has failed to give the
   * blob to the caller.
   */
  find(digest: string, known: WholeBlob, lost?: string): Promise<WholeOffer | undefined> {
    const { calls, register, isSecured } = this.#parts
    // A miss is not reused, because a node may get the blob at any moment.
    const accepts = (found: WholeOffer | undefined, ageMs: number | undefined): boolean =>
      ageMs === undefined || (found !== undefined && ageMs < (found.giver === lost ? DOUBTED_MS : FOUND_MS))
    return this.#finds.find(digest, accepts, async () => {
      const holders = known.holders.flatMap((name) => (name !== calls.selfName && calls.isLive(name) ? [calls.member(name)!] : []))
      const found = await (isSecured ? this.#findByDigest(digest, holders) : this.#findById(known, holders))
      if (found === undefined) register.noteGone(digest)
      else if (!known.holders.includes(found.giver)) register.replaceHolders(digest, found, found.giver)
      return found
    })
  }

  /** Asks the well-connected members for a blob of which nothing is known. A holder is preferred to a reader. */
  search(digest: string): Promise<BlobLocation | undefined> {
    const { blobCalls, closing } = this.#parts
    let reader: BlobLocation | undefined
    const ask = async ({ name }: Member, signal: AbortSignal): Promise<BlobLocation | undefined> => {
      const status = await blobCalls.peek(name, digest, signal)
      if (status?.state === 'reading') reader ??= { at: 'reader', reader: name }
      if (status?.state !== 'whole') return undefined
      return { at: 'whole', contentId: status.contentId, totalBytes: status.totalBytes, holder: name }
    }
    const asked = (): Member[] => blobCalls.members().filter(canServeAll)
    const search = async (): Promise<BlobLocation | undefined> => (await firstAnswer(asked(), closing, ask)) ?? reader
    return this.#searches.find(digest, (_found, ageMs = 0) => ageMs < FOUND_MS, search)
  }

  /**
   * In a secured cluster, holders are asked by digest, because the recorded content id is only some member's claim. If this node used its
   * own rights to get a ticket for that id, the ticket could open any content.
   */
  async #findByDigest(digest: string, holders: readonly Member[]): Promise<WholeOffer | undefined> {
    const { calls, blobCalls, closing } = this.#parts
    const among = (members: readonly Member[], timeoutMs?: number): Promise<WholeOffer | undefined> =>
      firstAnswer(members, closing, async ({ name }, signal) => {
        const status = await blobCalls.peek(name, digest, signal, timeoutMs)
        if (status?.state !== 'whole' || status.ticket === undefined) return undefined
        return { state: 'come', ticket: status.ticket, giver: name, contentId: status.contentId, totalBytes: status.totalBytes }
      })
    return (await among([calls.self], HOLDER_MS)) ?? (await among(holders, HOLDER_MS)) ?? among(blobCalls.members())
  }

  async #findById({ contentId, totalBytes }: WholeBlob, likely: readonly Member[]): Promise<WholeOffer | undefined> {
    const { calls, publisher, locator } = this.#parts
    const own = await publisher.complete(contentId)
    const holder =
      own === undefined ? await locator.holderOf(contentId, likely) : { name: calls.selfName, ticket: publisher.ofContent(own).ticket }
    return holder && { state: 'come', ticket: holder.ticket, giver: holder.name, contentId, totalBytes }
  }
}
