/**
 * Lets one node ask a registry for all (docs/specs/12-images.md §3). This module has both sides of `images.ask` and `images.tell`.
 * Manifests stay cached at their read coordinator.
 *
 * Only answers to requests without a credential are shared. Manifests from other nodes are verified by their digest. No query contains a
 * credential.
 *
 * Nothing verifies any other answer, and a false one chooses the image behind a tag or the server that gets a client's password. So in a
 * secured cluster only seeds coordinate, and they believe only each other. A seed asks the registry in a member's place. If it cannot,
 * each member asks for itself.
 */
import { z } from 'zod'
import { remember } from '../../../../core/lib/remember.ts'
import { within } from '../../../../system/waiting.ts'
import type { Caller } from '../../../transfer/data-plane/data-plane.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { Coordinators } from '../../../deliveries/contents/read-once/coordinators.ts'
import { lastAnswersOf, queryCandidates } from '../../../deliveries/contents/read-once/last-answers.ts'
import { isPassing } from '../registry/registry-queries.ts'
import { registryResponse, type RegistryResponse } from '../registry/registry-response.ts'
import { QueryCoordinator, type Turn } from './query-coordinator.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** The cache of a read coordinator, which contributes to the answers. */
export interface QueryCache {
  /** The answer, if it is known without asking a registry. */
  recall(key: string): RegistryResponse | undefined
  /** Stores an answer, and returns it together with anything that the cache can add. */
  remember(key: string, response: RegistryResponse): RegistryResponse
  /** The request by which this node can answer a member's question. */
  askerOf(key: string): Promise<(() => Promise<RegistryResponse>) | undefined>
}

/** The beginning of a question for the bytes of a manifest. */
export const MANIFEST = 'manifest '

/** A call to a coordinator may take long, because the holder of the lease may be slow or gone, ms. */
const CALL_TIMEOUT_MS = 25_000
/** Coordinators that may fail to answer before a node asks the registry itself. */
const MAX_SILENT = 2
/** The reason in the answer that a coordinator gives when a lease expires. */
const LEASE_EXPIRED = 'it has not answered another node for 10 s'
/** Makes the nodes that wait for a lease ask the registry themselves. */
const NO_ANSWER: RegistryResponse = { status: 0, reason: LEASE_EXPIRED }
/** A member waits this long for a seed's request to the registry, ms. */
const ON_BEHALF_MS = 3000
/** After a seed's request has failed, members ask for that repository themselves for this long, ms. */
const DECLINE_MS = 30_000
const MAX_DECLINED = 1024
/** The statuses that a member would get too. Any other may concern only the seed's address. */
const COMMON_STATUSES = [200, 401, 404]

const askParams = z.object({ key: z.string().min(1).max(1024) })
const askResult: z.ZodType<Turn<RegistryResponse>> = z.union([z.object({ answer: registryResponse }), z.object({ errand: z.int() })])

type TellParams = Inferred<typeof tellParams>
const tellParams = askParams.extend({ errand: z.int(), answer: z.optional(registryResponse) })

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
  readonly #isSecured: boolean
  /** When this seed last failed to answer for a member, by repository. */
  readonly #declinedAt: Map<string, number> = new Map()
  #isClosed = false

  constructor({ calls, clock, isSecured }: Pick<Node, 'calls' | 'clock' | 'isSecured'>, cache: QueryCache) {
    this.#isSecured = isSecured
    this.#calls = calls
    this.#clock = clock
    this.#cache = cache
    this.#coordinators = new Coordinators(() => (isSecured ? calls.seeds() : queryCandidates(calls)), MAX_SILENT)
    const fallback = (key: string): RegistryResponse | undefined => {
      const response = cache.remember(key, NO_ANSWER)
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
    const turn = await this.#coordinators.ask(key, async ({ name }) => {
      const taken =
        name === calls.selfName ? this.#coordinator.take(key, name) : calls.call({ name }, IMAGES_ASK, { key }, this.#callOptions)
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
  async asked(key: string, from: Omit<Caller, 'address'>): Promise<Turn<RegistryResponse>> {
    if (this.#isBelieved(from) || key.startsWith(MANIFEST)) return this.#coordinator.take(key, from.name)
    const repository = key.split(' ')[1] ?? ''
    const mayAsk = this.#calls.self.isSeed && this.#clock.now() - (this.#declinedAt.get(repository) ?? -Infinity) > DECLINE_MS
    if (!mayAsk) return { errand: 0 }
    // The member learns of any failure by its own request.
    const asking = this.#askOnBehalf(key).catch(() => undefined)
    const answer = await within(this.#clock, ON_BEHALF_MS, asking)
    if (answer !== undefined && COMMON_STATUSES.includes(answer.status)) return { answer }
    remember(this.#declinedAt, repository, this.#clock.now(), MAX_DECLINED)
    return { errand: 0 }
  }

  async #askOnBehalf(key: string): Promise<RegistryResponse | undefined> {
    const ask = await this.#cache.askerOf(key)
    if (ask === undefined) return undefined
    const turn = await this.#coordinator.take(key, this.#calls.selfName)
    if ('answer' in turn) return turn.answer
    const answer = await ask().catch(() => NO_ANSWER)
    return this.#end({ key, errand: turn.errand, answer: COMMON_STATUSES.includes(answer.status) ? answer : NO_ANSWER }) ?? undefined
  }

  /** Gossip says who is a seed, and a member can forge gossip. */
  get #callOptions(): { readonly timeoutMs: number; readonly needsSeedRole: boolean } {
    return { timeoutMs: CALL_TIMEOUT_MS, needsSeedRole: this.#isSecured }
  }

  #isBelieved({ hasSeedRole }: Pick<Caller, 'hasSeedRole'>): boolean {
    return !this.#isSecured || hasSeedRole === true
  }

  async #tell(name: string, params: TellParams): Promise<RegistryResponse | null> {
    if (name === this.#calls.selfName) return this.#end(params)
    // If the call fails, the lease expires.
    return this.#calls.call({ name }, IMAGES_TELL, params, this.#callOptions).catch(() => null)
  }

  /** Answers `images.tell`. */
  told(params: TellParams, from: Pick<Caller, 'hasSeedRole'>): RegistryResponse | null {
    if (this.#isBelieved(from)) return this.#end(params)
    const { key, errand, answer } = params
    if (!key.startsWith(MANIFEST)) {
      const last = answer && isPassing(answer) ? this.#cache.remember(key, NO_ANSWER).last : undefined
      return last === undefined ? null : { ...answer!, last }
    }
    // The cache takes a manifest only if it has the digest.
    if (answer !== undefined) this.#cache.remember(key, answer)
    this.#coordinator.tell(key, errand, answer && (this.#cache.recall(key) ?? NO_ANSWER))
    return null
  }

  #end({ key, errand, answer }: TellParams): RegistryResponse | null {
    const full = answer && this.#cache.remember(key, answer)
    this.#coordinator.tell(key, errand, full)
    return full ?? null
  }
}
