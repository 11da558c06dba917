/**
 * Lets one node ask a registry for all (docs/specs/12-images.md §3). This module has both sides of `images.ask` and `images.tell`.
 * Manifests stay cached at their read coordinator.
 *
 * Only answers to requests without a credential are shared. Manifests from other nodes are verified by their digest. No query contains a
 * credential. Members of a cluster trust each other about the target of a tag.
 */
import { z } from 'zod'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { Coordinators } from '../../../deliveries/contents/read-once/coordinators.ts'
import { lastAnswersOf, queryCandidates } from '../../../deliveries/contents/read-once/last-answers.ts'
import { registryResponse, type RegistryResponse } from '../registry/registry-response.ts'
import { QueryCoordinator, type Turn } from './query-coordinator.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Inferred } from '../../../base/inferred.ts'

/** The cache of a read coordinator, which contributes to the answers. */
export interface QueryCache {
  /** The answer, if it is known without asking a registry. */
  recall(key: string): RegistryResponse | undefined
  /** Stores an answer, and returns it together with anything that the cache can add. */
  remember(key: string, response: RegistryResponse): RegistryResponse
}

/** A call to a coordinator may take long, because the holder of the lease may be slow or gone. */
const CALL_OPTIONS = { timeoutMs: 25_000 }
/** Coordinators that may fail to answer before a node asks the registry itself. */
const MAX_SILENT = 2
/** The reason in the answer that a coordinator gives when a lease expires. */
const LEASE_EXPIRED = 'it has not answered another node for 10 s'

const askParams = z.object({ key: z.string().min(1).max(1024) })
const askResult: z.ZodType<Turn<RegistryResponse>> = z.union([z.object({ answer: registryResponse }), z.object({ errand: z.int() })])

type TellParams = Inferred<typeof tellParams>
const tellParams = askParams.extend({ errand: z.int(), answer: z.exactOptional(registryResponse) })

/** Asks the coordinator of a question. */
export const IMAGES_ASK = nodeCall('images.ask', askParams, askResult)
/** Reports a registry's answer to the coordinator. */
export const IMAGES_TELL = nodeCall('images.tell', tellParams, registryResponse.nullable())

export class SharedQueries {
  readonly #calls: Calls
  readonly #clock: Node['clock']
  readonly #cache: QueryCache
  readonly #coordinators: Coordinators
  readonly #coordinator: QueryCoordinator<RegistryResponse>
  #isClosed = false

  constructor({ calls, clock }: Pick<Node, 'calls' | 'clock'>, cache: QueryCache) {
    this.#calls = calls
    this.#clock = clock
    this.#cache = cache
    this.#coordinators = new Coordinators(calls, () => queryCandidates(calls), MAX_SILENT)
    const fallback = (key: string): RegistryResponse | undefined => {
      const response = cache.remember(key, { status: 0, reason: LEASE_EXPIRED })
      return response.last === undefined ? undefined : response
    }
    this.#coordinator = new QueryCoordinator({ calls, clock, lasting: (key) => cache.recall(key), fallback })
  }

  /**
   * Answers a query, either with another node's answer or by calling `askRegistry` and sharing the result. A result that `isShared`
   * rejects is not shared, so the next node asks the registry itself.
   */
  async ask(
    key: string,
    askRegistry: () => Promise<RegistryResponse>,
    isShared: (response: RegistryResponse) => boolean = () => true,
  ): Promise<RegistryResponse> {
    const calls = this.#calls
    const turn = await this.#coordinators.ask(key, IMAGES_ASK, async ({ name }) => {
      const taken = name === calls.selfName ? this.asked(key, name) : calls.call({ name }, IMAGES_ASK, { key }, CALL_OPTIONS)
      return { name, ...(await taken) }
    })
    if (turn === undefined) return askRegistry()
    // An expired lease may only mean that the registry is slow. So this node asks the registry itself, and does not use the last answer.
    if ('answer' in turn) return turn.answer.reason === LEASE_EXPIRED ? askRegistry() : turn.answer
    const lease = { key, errand: turn.errand }
    const answer = await askRegistry().catch((error: unknown) => {
      void this.#tell(turn.name, lease)
      throw error
    })
    const isTold = answer.isOwnFault !== true && !this.#isClosed && isShared(answer)
    const told = this.#tell(turn.name, isTold ? { ...lease, answer } : lease)
    // If the registry failed, the coordinator may add its last known answer.
    return answer.status === 200 || !isTold ? answer : ((await told) ?? answer)
  }

  /** Shares no more answers. An agent that stops closes its connections, and the others must not take that for an outage. */
  close(): void {
    this.#isClosed = true
  }

  /**
   * The newest last answer to a query that its first coordinators know. To get it, this node reports a silent registry to them without
   * holding a lease. `hasOwn` is as for `lastAnswersOf`.
   */
  async last(key: string, hasOwn: boolean = false): Promise<RegistryResponse['last']> {
    const ask = async (name: string) => (await this.#tell(name, { key, errand: 0, answer: { status: 0 } }))?.last
    return (await lastAnswersOf(this.#clock, this.#coordinators.of(key), ask, hasOwn))[0]
  }

  /** Answers `images.ask`. Errors: overloaded. */
  async asked(key: string, from: string): Promise<Turn<RegistryResponse>> {
    return this.#coordinator.take(key, from)
  }

  async #tell(name: string, params: TellParams): Promise<RegistryResponse | null> {
    if (name === this.#calls.selfName) return this.told(params)
    // If the call fails, the lease expires.
    return this.#calls.call({ name }, IMAGES_TELL, params, CALL_OPTIONS).catch(() => null)
  }

  /** Answers `images.tell`. */
  told({ key, errand, answer }: TellParams): RegistryResponse | null {
    const full = answer && this.#cache.remember(key, answer)
    this.#coordinator.tell(key, errand, full)
    return full ?? null
  }
}
