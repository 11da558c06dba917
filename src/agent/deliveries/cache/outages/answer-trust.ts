/**
 * Decides which last answers of other members count in a secured cluster (docs/specs/20-cache.md §5). Upstreams sign nothing, and an index
 * chooses the code that its clients install. So a node takes only answers that a seed has read at the upstream itself.
 *
 * A member tells a seed its request, and the seed repeats that. The seed keeps the answer only if it has the member's version, so nobody
 * reads through a seed what it cannot read itself. Standbys get a *voucher* with each answer, which counts when no seed is left.
 */
import { z } from 'zod'
import type { Inferred } from '../../../schemas/inferred.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { Queues } from '../../../../system/queues.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { time } from '../../../cluster/calls/call-fields.ts'
import { relayedRequest } from '../seeds/via-seeds-calls.ts'
import type { AnswerStore, Stamp } from './answer-store.ts'

export type ToldRequest = Inferred<typeof toldRequest>
export const toldRequest = relayedRequest.extend({ method: z.enum(['GET', 'HEAD']) })

/** A seed's signature over the key and the version of an answer, and the time at which the upstream gave it. */
export type Voucher = Inferred<typeof voucher>
export const voucher = z.object({ givenAt: time, proof: z.base64().max(64 * 1024) })

/** Sends a member's request to the upstream, if that is one of this node's, and keeps the answer if it has this version. */
export type ReadAgain = (request: ToldRequest, version: string) => Promise<void>

/** The parts that only a node of a secured cluster has. */
export interface TrustParts {
  readonly sign: (text: string) => Uint8Array
  readonly isSignedBySeed: (text: string, proof: Uint8Array) => Promise<boolean>
  readonly readAgain: ReadAgain
}

/** A seed reads an unchanged answer again after this share of `stale-tags`, so its own is never much older than a member's. */
const FRESH_SHARE = 1 / 24
/** A standby keeps vouchers only in memory. Beyond this many the oldest is dropped, and its answer serves only the standby's clients. */
const MAX_VOUCHERS = affordable(10_000)

export class AnswerTrust {
  readonly #parts: TrustParts
  readonly #store: AnswerStore
  readonly #freshMs: number
  readonly #readings = new Queues()
  readonly #vouchers = new Map<string, Voucher>()

  constructor(parts: TrustParts, store: AnswerStore, staleMs: number) {
    this.#parts = parts
    this.#store = store
    this.#freshMs = staleMs * FRESH_SHARE
  }

  /** At a seed: reads the answer that a member has got at `givenAt`, unless it has a newer one or a fresh copy. Errors: cache-refused. */
  confirm(key: string, version: string, givenAt: number, request: ToldRequest): Promise<void> {
    return this.#readings.run(key, async () => {
      const own = await this.#store.stampOf(key)
      const isCurrent = own !== undefined && own.givenAt > givenAt - (own.version === version ? this.#freshMs : 0)
      if (!isCurrent) await this.#parts.readAgain(request, version)
    })
  }

  /** At a seed: signs one of its answers. */
  vouch(key: string, stamp: Stamp): Voucher {
    const givenAt = Math.floor(stamp.givenAt)
    return { givenAt, proof: Buffer.from(this.#parts.sign(textOf(key, stamp.version, givenAt))).toString('base64') }
  }

  /** At a standby: keeps a seed's voucher, if the answer here is the one that it is for. */
  async hold(key: string, version: string, given: Voucher): Promise<void> {
    if ((await this.#store.stampOf(key))?.version === version) remember(this.#vouchers, key, given, MAX_VOUCHERS)
  }

  voucherOf(key: string): Voucher | undefined {
    return this.#vouchers.get(key)
  }

  /** The time at which a seed has got this version from the upstream. Undefined if the voucher does not prove that. */
  async provenTime(key: string, version: string, given: Voucher | undefined): Promise<number | undefined> {
    if (given === undefined) return undefined
    const isProven = await this.#parts.isSignedBySeed(textOf(key, version, given.givenAt), Buffer.from(given.proof, 'base64'))
    return isProven ? given.givenAt : undefined
  }
}

function textOf(key: string, version: string, givenAt: number): string {
  return JSON.stringify(['polycast last answer 1', key, version, givenAt])
}
