/**
 * Follows one provider at a time until a content is here, and alone decides that a provider is lost: for gets, blobs and deliveries
 * (docs/specs/03-deliveries.md §9). Its caller says how a provider is found and asked, and what a failure means for the next search.
 * Only the source's own retries lie below this loop.
 *
 * The transfer alone is a poor judge: it waits long for a lost provider, and stalls too early when a provider's source pauses. So the
 * provider itself is asked.
 */
import { damageIn, fail, isPolycastError, withDamage } from '../../../system/errors.ts'
import { retryDelayMs } from '../../../system/retry.ts'
import { pause } from '../../../system/waiting.ts'
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { Member } from '../../cluster/membership/member.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { ProgressListener, Ticket } from '../../transfer/data-plane/data-plane.ts'
import { untilDead } from './read-once/reader-watch.ts'
import type { TransferHold, TransferResult } from './transfers.ts'

/** Whether a provider still reads its source, or has all of the content. */
export type Providing = 'reading' | 'whole'

/** A member that gives a content. */
export interface Provider {
  readonly name: string
  /** Its state when it was found. */
  readonly state: Providing
  /** In each state, it is asked after this time without progress, ms. */
  readonly stillMs: Readonly<Record<Providing, number>>
  /**
   * Asks the provider for its state. It may hold the answer back until that changes. Undefined if there is no more to learn by asking.
   * Never rejects.
   */
  ask(signal: AbortSignal): Promise<Providing | 'lost' | undefined>
  /** Whether bytes are expected from the provider now that its reading has ended. If so, it counts as lost after `STUCK_MS` without any. */
  isExpected?(): boolean
}

/** The steps of one attempt. */
export interface Attempt<Way, Result> {
  /** Finds a provider. An error here is final. */
  find(): Promise<Way>
  /** Takes the content from it. The signal aborts when this attempt is over. */
  take(way: Way, signal: AbortSignal): Promise<Result>
  /** Notes a failure of `take` for the next search. Throws if no other attempt can help. */
  noteFailure(error: unknown, way: Way): void
}

type Parts = Pick<Node, 'calls' | 'clock'>

/** Attempts that may fail in a row without bringing a byte. */
const MAX_IN_VAIN = 12
const BACKOFF = { firstMs: 100, maxMs: 5_000 }
const STUCK_MS = 5_000

export class ProviderFollower {
  readonly #parts: Parts
  /** The last transfer waits for this node's disk or memory, so another provider would not help. */
  #isHeldUpHere = false
  /** Rises whenever bytes arrive. */
  #progress = 0
  /** The state that the watched provider last reported. */
  #state: Providing | 'lost' | undefined
  /** The member that was last found at a tracker's address. */
  #tracker = ''
  /** Names the disk of a provider whose copy has turned out damaged. */
  #damage: string | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Whether the provider still reads its source. A stall then means that the source pauses, which no other provider would change. */
  get isProviderReading(): boolean {
    return this.#state === 'reading'
  }

  /** Repeats the attempt until it succeeds. Errors: those of `find` and `noteFailure`, the last one of `take`, cancelled. */
  follow<Way, Result>(signal: AbortSignal, attempt: Attempt<Way, Result>): Promise<Result> {
    return this.#repeat(signal, attempt).catch((error: unknown) => Promise.reject(withDamage(error, this.#damage)))
  }

  async #repeat<Way, Result>(signal: AbortSignal, attempt: Attempt<Way, Result>): Promise<Result> {
    for (let inVain = 0; !signal.aborted;) {
      const way = await attempt.find()
      const [before, over] = [this.#progress, new AbortController()]
      this.#state = undefined
      try {
        return await attempt.take(way, AbortSignal.any([signal, over.signal])).finally(() => over.abort())
      } catch (error) {
        if (signal.aborted) break
        this.#damage ??= damageIn(error)
        attempt.noteFailure(error, way)
        inVain = this.#progress > before ? 0 : inVain + 1
        if (inVain > MAX_IN_VAIN) throw error
      }
      // The first retry has no pause, because a client may be waiting for the bytes.
      if (inVain > 1) await pause(this.#parts.clock, retryDelayMs(BACKOFF, inVain - 1), signal)
    }
    throw fail('cancelled', { reason: 'the caller cancelled it' })
  }

  /**
   * Holds a transfer, which `join` begins, and notes its progress. A transfer that stalls while the provider still reads is begun again,
   * until the signal aborts. The source's own retries limit its pauses.
   */
  hold(join: (onProgress: ProgressListener) => TransferHold, signal: AbortSignal, onProgress?: ProgressListener): TransferHold {
    let held = join(this.#listener(onProgress))
    let isReleased = false
    const resume = async (error: unknown): Promise<TransferResult> => {
      if (!isPolycastError(error, 'transfer-stalled') || !this.isProviderReading) throw error
      await pause(this.#parts.clock, BACKOFF.firstMs, signal)
      if (isReleased || signal.aborted) throw error
      held.release()
      held = join(this.#listener(onProgress))
      return held.done.catch(resume)
    }
    const release = (): void => {
      isReleased = true
      held.release()
    }
    return { done: held.done.catch(resume), release }
  }

  /** Resolves when gossip declares the provider dead, or asking shows that it is lost. Never settles once the signal has aborted. */
  async untilLost(provider: Provider, signal: AbortSignal): Promise<void> {
    const over = new AbortController()
    const watching = AbortSignal.any([signal, over.signal])
    this.#state = provider.state
    await Promise.race([untilDead(this.#parts.calls, provider.name, watching), this.#untilSilent(provider, watching)])
    over.abort()
    this.#state = 'lost'
  }

  /** Whether the provider is lost, or no live member is at the ticket's tracker. It is cheap while the tracker stays. */
  isLost({ trackers }: Ticket): boolean {
    const { calls } = this.#parts
    const isAt = (member: Member | undefined): boolean => member !== undefined && isLive(member) && calls.addressOf(member) === trackers[0]
    if (!isAt(calls.member(this.#tracker))) this.#tracker = calls.others().find(isAt)?.name ?? ''
    return this.#state === 'lost' || this.#tracker === ''
  }

  /** Bytes that were here before the transfer do not count as progress. */
  #listener(onProgress: ProgressListener | undefined): ProgressListener {
    let have = Infinity
    this.#isHeldUpHere = false
    return (progress, isHeldUpHere) => {
      this.#isHeldUpHere = isHeldUpHere
      if (progress.haveBytes > have) this.#progress++
      have = progress.haveBytes
      onProgress?.(progress, isHeldUpHere)
    }
  }

  async #untilSilent(provider: Provider, signal: AbortSignal): Promise<void> {
    const isExpected = (): boolean => provider.isExpected?.() === true && !this.#isHeldUpHere
    for (let state = provider.state; !signal.aborted;) {
      // While bytes arrive, there is no need to ask.
      const stillMs = provider.stillMs[state]
      if (stillMs > 0 && !(await this.#isStillFor(stillMs, signal))) continue
      const answer = await provider.ask(signal)
      if (signal.aborted) break
      this.#state = answer
      if (answer === undefined) break
      if (answer === 'lost') return
      state = answer
      if (state === 'whole' && isExpected() && (await this.#isStillFor(STUCK_MS, signal)) && isExpected()) return
    }
    return new Promise(() => undefined)
  }

  /** Waits, and tells whether no byte has arrived meanwhile. False once the signal has aborted. */
  async #isStillFor(ms: number, signal: AbortSignal): Promise<boolean> {
    const before = this.#progress
    await pause(this.#parts.clock, ms, signal)
    return this.#progress === before && !signal.aborted
  }
}
