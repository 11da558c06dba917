/** Finds a member that holds a whole content, and has replicas fetch and pin it: `content.pin` and `content.unpin`, both sides. */
import { z } from 'zod'
import type { ContentFetcher } from './content-fetcher.ts'
import { bytes, hex, nodeName, nothing, ticket } from '../../cluster/calls/call-fields.ts'
import type { MayHave, Opened, ContentLocator } from './content-locator.ts'
import type { ContentPublisher, Sealed } from './content-publisher.ts'
import { rendezvousOrder } from '../../cluster/membership/rendezvous.ts'
import type { Caller } from '../../transfer/data-plane/data-plane.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { nodeCall, type NodeCall } from '../../cluster/calls/node-call.ts'
import type { Node } from '../../cluster/node/node.ts'
import { sourceRights } from './source-rights.ts'

export interface Copies {
  contentId: string
  /** The replicas that have pinned it, or that have let it go. */
  members: string[]
}

interface Parts extends Pick<Node, 'dataPlane' | 'calls' | 'records' | 'closing' | 'log' | 'joined'> {
  readonly publisher: ContentPublisher
  readonly locator: ContentLocator
  readonly fetcher: ContentFetcher
  /** Of a node in a secured cluster. */
  readonly mayHave: MayHave | undefined
}

/** A replica answers when it has the content. A stalled transfer or a dead replica ends the call long before this. */
const PIN_TIMEOUT_MS = 24 * 3_600_000
const UNPIN_TIMEOUT_MS = 10_000
/** Contents that one replica fetches for pins at the same time. */
const MAX_PINNING = 64

const pinParams = z.object({
  ticket,
  contentId: hex,
  totalBytes: bytes,
  giver: nodeName,
  isPrivate: z.boolean(),
  rights: z.optional(sourceRights),
})
const CONTENT_PIN = nodeCall('content.pin', pinParams, nothing)
const CONTENT_UNPIN = nodeCall('content.unpin', z.object({ contentId: hex }), nothing)

export class ContentPins {
  readonly #parts: Parts
  readonly #healing = new Set<string>()
  #pinning = 0

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(CONTENT_PIN, (params, from) => this.#asReplica(from, () => this.#pinHere(params)))
    parts.calls.handle(CONTENT_UNPIN, ({ contentId }, from) => this.#asReplica(from, () => this.#unpinHere(contentId)))
    parts.dataPlane.damaged?.add((id) => void this.#heal(id))
  }

  /** A content by its id or the beginning of that, here or on a member. Errors: content-not-found, content-ambiguous, cancelled. */
  async findWhole(id: string, signal: AbortSignal): Promise<Opened & { readonly known: Sealed }> {
    const { calls, publisher, locator, mayHave } = this.#parts
    const here = await publisher.complete(id)
    if (here !== undefined) {
      const { ticket, sealed } = publisher.ofContent(here)
      const isOpen =
        mayHave === undefined || (here.isForImages !== true && mayHave({ ticket, contentId: here.id }, id, calls.selfName) === 'open')
      return { ticket, known: await sealed, provider: undefined, publication: undefined, isPrivate: !isOpen }
    }
    const opened = await locator.id(id, { avoid: new Set(), isWhole: true, signal })
    if (opened?.known === undefined) throw fail('content-not-found', { id, where: 'on any live member' })
    return { ...opened, known: opened.known }
  }

  /** Has so many replicas pin a content. A replica that fails is replaced by the next one. Errors: as `findWhole`, too-few-copies. */
  async pin(id: string, copies: number, signal: AbortSignal): Promise<Copies> {
    const { calls, records, locator } = this.#parts
    const { ticket, known, provider, isPrivate = false, rights } = locator.withRights(await this.findWhole(id, signal))
    const params = { ticket, ...known, giver: provider?.name ?? calls.selfName, isPrivate, rights }
    const candidates = rendezvousOrder(records.replicas.all(), known.contentId).toSorted((a, b) => Number(b.isSeed) - Number(a.isSeed))
    const members: string[] = []
    const reasons = candidates.length < copies ? [`the cluster has ${candidates.length} live replicas`] : []
    const pinOnce = async (): Promise<void> => {
      for (let next = candidates.shift(); next !== undefined; next = candidates.shift()) {
        try {
          await (next.name === calls.selfName ? this.#pinHere(params) : this.#call(next.name, CONTENT_PIN, params, PIN_TIMEOUT_MS, signal))
          members.push(next.name)
          return
        } catch (error) {
          if (signal.aborted) throw error
          reasons.push(reasonOf(next.name, error))
        }
      }
    }
    await Promise.all(Array.from({ length: Math.min(copies, candidates.length) }, pinOnce))
    if (members.length >= copies) return { contentId: known.contentId, members: members.toSorted() }
    throw fail('too-few-copies', { id: known.contentId, pinned: members.length, copies, reason: reasons.join('; ') })
  }

  /** Lets every live replica evict a content again. Errors: as `findWhole`, replicas-unreachable. */
  async unpin(id: string, signal: AbortSignal): Promise<Copies> {
    const { calls, records } = this.#parts
    const { contentId } = (await this.findWhole(id, signal)).known
    const members = records.replicas.all().map(({ name }) => name)
    const reasons: string[] = []
    const unpinAt = (name: string): Promise<void> =>
      name === calls.selfName ? this.#unpinHere(contentId) : this.#call(name, CONTENT_UNPIN, { contentId }, UNPIN_TIMEOUT_MS, signal)
    await Promise.all(members.map((name) => unpinAt(name).catch((error: unknown) => reasons.push(reasonOf(name, error)))))
    if (reasons.length > 0) throw fail('keepers-unreachable', { reason: reasons.join('; ') })
    return { contentId, members: members.toSorted() }
  }

  async #call<P>(name: string, call: NodeCall<P, unknown>, params: NoInfer<P>, timeoutMs: number, signal: AbortSignal): Promise<void> {
    const { calls, mayHave } = this.#parts
    await calls.call({ name }, call, params, { timeoutMs, signal, needsSeedRole: mayHave !== undefined })
  }

  async #asReplica(from: Caller, work: () => Promise<void>): Promise<object> {
    if (this.#parts.mayHave !== undefined && from.hasSeedRole !== true) throw fail('seed-needed', { name: from.name, doing: 'pin copies' })
    await work()
    return {}
  }

  async #pinHere({ ticket, giver, isPrivate, rights, ...known }: z.infer<typeof pinParams>): Promise<void> {
    const { dataPlane, fetcher, closing: signal } = this.#parts
    if (this.#pinning >= MAX_PINNING) throw fail('overloaded', { reason: `it fetches ${MAX_PINNING} contents for pins already` })
    this.#pinning++
    try {
      const opened = { ticket, known, provider: { name: giver }, publication: undefined, isPrivate, rights }
      await fetcher.opened(opened, { isFresh: false, signal, onProgress: () => undefined })
      await dataPlane.pin(known.contentId)
    } finally {
      this.#pinning--
    }
  }

  /** Fetches the damaged chunks of a pinned content from the members. Other contents wait until they are needed. Never rejects. */
  async #heal(id: string): Promise<void> {
    const { dataPlane, fetcher, log, joined, closing: signal } = this.#parts
    if (this.#healing.has(id) || this.#healing.size >= MAX_PINNING) return
    this.#healing.add(id)
    try {
      await joined
      if ((await dataPlane.content(id))?.pinned !== true) return
      await fetcher.acquire({ kind: 'id', id }, { isFresh: false, signal, onProgress: () => undefined })
    } catch (error) {
      // The damage is logged already, and the next order tries the source too.
      log.info({ content: id, reason: asPolycastError(error).message }, 'no member has given the damaged chunks of a pinned content')
    } finally {
      this.#healing.delete(id)
    }
  }

  async #unpinHere(contentId: string): Promise<void> {
    const { dataPlane } = this.#parts
    if ((await dataPlane.content(contentId)) !== undefined) await dataPlane.unpin(contentId)
  }
}

function reasonOf(member: string, error: unknown): string {
  return `${member}: ${asPolycastError(error).message.replace(/\.$/, '')}`
}
