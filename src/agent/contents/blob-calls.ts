/**
 * Calls about blobs: to the keepers of one, and to those who read it.
 *
 * The keepers of a digest are the first live members in rendezvous order: all nodes that see the same members ask the same one first, and that one
 * decides who reads the registry. Agents of version 0.1 don't know the calls, and say nothing of their version; all others pass them over.
 */
import type { Clock } from '../clock.ts'
import { asPolycastError, isPolycastError } from '../errors.ts'
import type { Member } from '../membership/membership.ts'
import type { BlobLocks } from './blob-locks.ts'
import { ASK_WAIT_MS, askResult, beginResult, differenceResult, standingResult } from './blob-messages.ts'
import type {
  AskParams,
  AskResult,
  BeginParams,
  BlobWhereabouts,
  DifferenceParams,
  DifferenceResult,
  Standing,
  StandingParams,
} from './blob-messages.ts'
import { isLive, isUnknownCall } from './calls.ts'
import type { Calls, ServiceLog } from './calls.ts'
import { rendezvousOrder } from './rendezvous.ts'

/** Keepers of a digest. */
const KEEPERS = 3
/** Members that may fail to answer before a node acts as if it were alone. */
const MAX_SILENT = 8
/** How long an answer may take beyond the time for which it may be held back, ms. */
const ANSWER_MS = 8_000
/** A keeper that does not answer within this time is not waited for before a registry is read, ms. */
const BEGIN_MS = 4_000
/** Calls to one that the membership has as alive: its link may have closed by chance, or its machine may be slow. */
const MAX_TRIES = 3
/** How long it may take until a difference has begun, ms: an older blob of gigabytes is read first. */
const DIFFERENCE_MS = 60_000
/** Where nobody listens any more, a call fails within this time, ms: twice is enough. */
const AT_ONCE_MS = 500
/** So long after its start a node may not have heard yet what others say of themselves, ms. */
const LEARNING_MS = 30_000

/** Calls about blobs. */
export class BlobCalls {
  readonly #calls: Calls
  readonly #clock: Clock
  readonly #log: ServiceLog
  readonly #locks: BlobLocks | undefined
  /** Names of members that don't know the calls, until something about them changes. */
  readonly #unknowing = new Set<string>()
  readonly #unwatch: () => void
  readonly #startedAt: number

  constructor(parts: { calls: Calls; clock: Clock; log: ServiceLog; locks: BlobLocks | undefined }) {
    this.#startedAt = parts.clock.now()
    this.#calls = parts.calls
    this.#clock = parts.clock
    this.#log = parts.log
    this.#locks = parts.locks
    this.#unwatch = parts.calls.onChange(({ name }) => this.#unknowing.delete(name))
  }

  close(): void {
    this.#unwatch()
  }

  /** Asks the first keeper that answers. Where nobody does, this node reads by itself. Errors: cancelled. */
  async ask(params: AskParams, signal: AbortSignal): Promise<AskResult> {
    let silent = 0
    for (const keeper of this.#inOrder(params.digest)) {
      if (silent === MAX_SILENT) break
      try {
        return await this.#calls.call(keeper, 'blob.ask', params, askResult, { timeoutMs: ASK_WAIT_MS + ANSWER_MS, signal })
      } catch (error) {
        if (signal.aborted) throw error
        if (!this.#isUnknowing(keeper, 'blob.ask', error)) silent++
      }
    }
    return params.mayRead ? { state: 'read' } : { state: 'none' }
  }

  /** Tells the keepers that this node is about to read a blob; gives what one of them knows better. */
  async begin(params: BeginParams, signal: AbortSignal): Promise<BlobWhereabouts | undefined> {
    const keepers = this.#inOrder(params.digest).values()
    const tellNext = async (): Promise<BlobWhereabouts | undefined> => {
      for (const keeper of keepers) {
        try {
          return (await this.#calls.call(keeper, 'blob.begin', params, beginResult, { timeoutMs: BEGIN_MS, signal })).instead
        } catch (error) {
          if (signal.aborted || !this.#isUnknowing(keeper, 'blob.begin', error)) break
        }
      }
      return undefined
    }
    const answers = await Promise.all(Array.from({ length: KEEPERS }, tellNext))
    // A node that has it whole is better than one that reads it.
    return answers.find((instead) => instead?.at === 'whole') ?? answers.find((instead) => instead !== undefined)
  }

  /** What a node can tell of a blob to one that has older builds of it. Never rejects. */
  async difference(name: string, params: DifferenceParams, signal: AbortSignal): Promise<DifferenceResult> {
    try {
      const proven = this.#locks === undefined ? params : { ...params, proofs: await this.#locks.prove(name, params) }
      return await this.#calls.call({ name }, 'blob.difference', proven, differenceResult, { timeoutMs: DIFFERENCE_MS, signal })
    } catch {
      return { state: 'none' } // the blob comes as it is
    }
  }

  /** How a node stands with a blob; undefined where it can't be reached, or doesn't know the call. */
  async standing(name: string, params: StandingParams, signal: AbortSignal, maxTries: number = MAX_TRIES): Promise<Standing | undefined> {
    for (let tries = 1; ; tries++) {
      const calledAt = this.#clock.now()
      try {
        const timeoutMs = params.waitMs + ANSWER_MS
        return await this.#calls.call({ name }, 'blob.standing', params, standingResult, { timeoutMs, signal })
      } catch (error) {
        if (isUnknownCall(error, 'blob.standing')) this.#unknowing.add(name)
        const member = this.#calls.member(name)
        if (signal.aborted || !isPolycastError(error, 'member-unreachable') || member === undefined || !isLive(member)) return undefined
        const isRefused = this.#clock.now() - calledAt < AT_ONCE_MS
        if (tries >= Math.min(maxTries, isRefused ? 2 : MAX_TRIES)) return undefined
      }
    }
  }

  /** Whether a member is known not to know the calls. */
  isUnknowing(name: string): boolean {
    return this.#unknowing.has(name)
  }

  /** Live members that may know the calls, this node among them. */
  members(): Member[] {
    const isLearning = this.#clock.now() - this.#startedAt < LEARNING_MS
    const isKnowing = (name: string): boolean => !this.#unknowing.has(name) && (isLearning || this.#calls.agentVersion(name) !== undefined)
    return [this.#calls.self, ...this.#calls.live().filter(({ name, swarmPort }) => swarmPort > 0 && isKnowing(name))]
  }

  #inOrder(digest: string): Member[] {
    return rendezvousOrder(this.members(), digest)
  }

  #isUnknowing({ name }: Member, method: string, error: unknown): boolean {
    if (isUnknownCall(error, method)) {
      this.#unknowing.add(name)
      return true
    }
    this.#log.debug({ member: name, call: method, reason: asPolycastError(error).message }, 'a keeper of a blob does not answer')
    return false
  }
}
