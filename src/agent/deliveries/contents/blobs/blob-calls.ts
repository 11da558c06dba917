/**
 * Calls about a blob, to its read coordinators and to the nodes that read it.
 *
 * Every agent can coordinate blobs, unless it is outbound. In a secured cluster no coordinator is believed about a blob without a digest,
 * because nothing could verify the bytes that it leads to. A node takes such a blob by a seed's own ticket, or reads it itself.
 */
import { asPolycastError, fail } from '../../../../system/errors.ts'
import type { Member } from '../../../cluster/membership/membership.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { isVersionName } from '../digest.ts'
import type { Provider } from '../provider-follower.ts'
import { Coordinators } from '../read-once/coordinators.ts'
import { firstAnswer } from '../read-once/member-search.ts'
import { callReader } from '../read-once/reader-watch.ts'
import type { BlobLocks } from './blob-locks.ts'
import { ASK_WAIT_MS, BLOB_ASK, BLOB_BEGIN, BLOB_DIFFERENCE, BLOB_STANDING, splitOlder, STATUS_WAIT_MS } from './blob-messages.ts'
import type {
  AskParams,
  AskResult,
  BeginParams,
  BlobLocation,
  BlobOffer,
  DifferenceParams,
  DifferenceResult,
  BlobStatus,
  StatusParams,
} from './blob-messages.ts'
import { canServeAll, isLimited } from '../../../cluster/membership/member.ts'

/** How many of a digest's coordinators are told which node reads it, so that one of them can replace another. */
const TOLD_COORDINATORS = 3
/** How many members may fail to answer before a node acts as if it were alone. */
const MAX_SILENT = 8
/** The time allowed for an answer, on top of the time that the callee may hold it back, ms. */
const ANSWER_MS = 8_000
/** The longest wait for a coordinator's answer before the registry is read, ms. */
const BEGIN_MS = 4_000
/** The longest wait for a difference to begin, ms. The provider may first have to read an older blob of gigabytes. */
const DIFFERENCE_MS = 60_000
/** After this time without progress, a provider is asked whether it still gives the blob, ms. */
const STILL_MS = 1_000

interface Parts extends Pick<Node, 'calls' | 'clock' | 'log' | 'isSecured'> {
  readonly locks: BlobLocks | undefined
}

/** Calls about blobs. */
export class BlobCalls {
  readonly coordinators: Coordinators
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
    this.coordinators = new Coordinators(() => this.members().filter(canServeAll), MAX_SILENT)
  }

  /**
   * Asks the read coordinator. This node reads the registry itself if none answers, or if it is limited and nobody has the blob.
   * Errors: cancelled.
   */
  async ask(params: AskParams, signal: AbortSignal): Promise<AskResult> {
    const { calls, log } = this.#parts
    if (this.#needsSeed(params.digest)) return this.#askSeeds(params, signal)
    const answer = await this.coordinators.ask(
      params.digest,
      (coordinator) => calls.call(coordinator, BLOB_ASK, params, { timeoutMs: ASK_WAIT_MS + ANSWER_MS, signal }),
      ({ name }, error) => {
        if (signal.aborted) throw error
        log.debug({ member: name, reason: asPolycastError(error).message }, 'the read coordinator of a blob does not answer')
      },
    )
    if (answer !== undefined && (answer.state !== 'none' || !isLimited(calls.self))) return answer
    return { state: params.mayRead ? 'read' : 'none' }
  }

  /** Tells the first coordinators that this node is about to read a blob. Returns another location of the blob, if one knows it. */
  async begin(params: BeginParams, signal: AbortSignal): Promise<BlobLocation | undefined> {
    const tell = ({ name }: Member): Promise<BlobLocation | undefined> =>
      this.#parts.calls.call({ name }, BLOB_BEGIN, params, { timeoutMs: BEGIN_MS, signal }).then(
        ({ instead }) => instead,
        () => undefined, // At worst, the blob is read twice.
      )
    const told = this.coordinators.of(params.digest).slice(0, TOLD_COORDINATORS)
    if (this.#needsSeed(params.digest)) {
      // Members of 0.6.0 find a seed's reading through the coordinators.
      if (this.#parts.calls.self.isSeed) await Promise.all(told.map(tell))
      return undefined
    }
    const answers = await Promise.all(told.map(tell))
    // Prefer a node that has the whole blob to one that still reads it.
    return answers.find((instead) => instead?.at === 'whole') ?? answers.find((instead) => instead !== undefined)
  }

  /** Asks a node for the difference between a blob and one of its older builds. Never rejects. */
  async difference(name: string, params: DifferenceParams, signal: AbortSignal): Promise<DifferenceResult> {
    const { calls, locks } = this.#parts
    try {
      const proven = locks === undefined ? params : { ...params, proofs: await locks.prove(name, params) }
      return await calls.call({ name }, BLOB_DIFFERENCE, splitOlder(proven), { timeoutMs: DIFFERENCE_MS, signal })
    } catch {
      return { state: 'none' } // without a difference the plain blob is fetched
    }
  }

  /** Asks a reader for its status of a blob. Undefined if the reader is lost. Never rejects. */
  status(name: string, params: StatusParams, signal: AbortSignal): Promise<BlobStatus | undefined> {
    return callReader(this.#parts, name, signal, () => this.#status(name, params, signal, params.waitMs + ANSWER_MS)).catch(() => undefined)
  }

  /** Wraps the member that an offer names as a `Provider`, so that a `ProviderFollower` can watch it. */
  providerOf(digest: string, { giver: name, contentId }: BlobOffer): Provider {
    const state = contentId === undefined ? 'reading' : 'whole'
    const ask: Provider['ask'] = async (signal) => {
      const status = await this.status(name, { digest, known: state, waitMs: STATUS_WAIT_MS }, signal)
      // A provider with the whole content may not know it by this digest, so any answer counts.
      if (status !== undefined && state === 'whole') return state
      return status?.state === 'reading' || status?.state === 'whole' ? status.state : 'lost'
    }
    return { name, state, stillMs: { reading: STILL_MS, whole: STILL_MS }, ask }
  }

  /** Asks any member once for its present status of a blob. Undefined if it does not answer. */
  peek(name: string, digest: string, signal: AbortSignal, timeoutMs: number = ANSWER_MS): Promise<BlobStatus | undefined> {
    return this.#status(name, { digest, known: 'none', waitMs: 0 }, signal, timeoutMs).catch(() => undefined)
  }

  /** The live agents, this node among them. */
  members(): Member[] {
    const { calls } = this.#parts
    return [calls.self, ...calls.live().filter(({ name }) => calls.isAgent(name))]
  }

  #needsSeed(digest: string): boolean {
    return this.#parts.isSecured && isVersionName(digest)
  }

  /** Looks for a seed that has the blob or reads it. An older seed does not count, because it may have taken its copy from any member. */
  async #askSeeds({ digest, mayRead }: AskParams, signal: AbortSignal): Promise<AskResult> {
    const { calls } = this.#parts
    const seeds = calls.live().filter(({ name, isSeed }) => isSeed && calls.supports(name, 'files-of-seeds'))
    const offer = await firstAnswer(seeds, signal, async ({ name }, asking): Promise<BlobOffer | undefined> => {
      // A member can call itself a seed in gossip, so the certificate is checked. A seed that fails counts as one without the blob.
      const ask = (known: BlobStatus['state'], waitMs: number): Promise<BlobStatus | undefined> =>
        this.#status(name, { digest, known, waitMs }, asking, waitMs + ANSWER_MS, true).catch(() => undefined)
      let status = await ask('none', 0)
      if (status?.state === 'chosen' || status?.state === 'opening') status = await ask(status.state, ASK_WAIT_MS)
      if ((status?.state !== 'reading' && status?.state !== 'whole') || status.ticket === undefined) return undefined
      return { ...status, state: 'come', ticket: status.ticket, giver: name }
    })
    if (signal.aborted) throw fail('cancelled', { reason: 'while the seeds were asked for a blob' })
    return offer ?? { state: mayRead ? 'read' : 'none' }
  }

  #status(name: string, params: StatusParams, signal: AbortSignal, timeoutMs: number, needsSeedRole = false): Promise<BlobStatus> {
    return this.#parts.calls.call({ name }, BLOB_STANDING, params, { timeoutMs, signal, needsSeedRole })
  }
}
