/**
 * Copies last answers between members (docs/specs/20-cache.md §5). A member that has got an answer tells its *replicas*, the first two
 * coordinators of its key, and they fetch it unless they have it. So it outlives that member, and others know whom to ask in an outage.
 * The replicas are seeds if there are any. If only seeds reach an upstream, their loss is the outage, so two other members keep each answer
 * too: the *standbys*.
 *
 * No private answer is told or given. The members of an unsecured cluster trust each other about the rest. In a secured one they believe
 * only seeds (answer-trust.ts).
 */
import { hash } from 'node:crypto'
import { z } from 'zod'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import type { Inferred } from '../../../schemas/inferred.ts'
import { Queues } from '../../../../system/queues.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { rendezvousOrder } from '../../../cluster/membership/rendezvous.ts'
import { bytes, hex, time } from '../../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import { canServeAll, type Member } from '../../../cluster/membership/member.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { readUpTo } from '../../../transfer/sources/read-up-to.ts'
import { checked } from '../../contents/blobs/passing-blob.ts'
import { lastAnswersOf, queryCandidates } from '../../contents/read-once/last-answers.ts'
import { piece, PIECE_BYTES } from '../written-head.ts'
import { AnswerStore, isBulky, keptAnswer, type AgedAnswer, type AnswerStoreParts } from './answer-store.ts'
import { AnswerTrust, toldRequest, voucher, type ToldRequest, type TrustParts } from './answer-trust.ts'
import { standbysAmong } from './standbys.ts'

export interface ReplicasParts extends AnswerStoreParts, Pick<Node, 'calls'> {
  /** Set in a secured cluster. */
  readonly trust?: TrustParts
  /** Replaces `MAX_TELLING_MEMBERS`, for tests. */
  readonly maxTellingMembers?: number
}

const REPLICAS = 2
/**
 * In a cluster of up to this many live members, each tells the standbys itself, so an answer is safe even if its seed stops at once. In a
 * larger one the seeds pass the answers on, because a standby may be too small a machine for connections from all members.
 */
const MAX_TELLING_MEMBERS = 100
const MAX_TOLD_AT_ONCE = 64
/** How many requests of one member a seed repeats side by side. */
const MAX_READ_AT_ONCE = 8
/** When more keys than this are waiting to be announced to one replica, the oldest are dropped. */
const MAX_UNTOLD = 4096
/** The timeout is long because a replica replies only after it has fetched the announced answers. */
const TELL_OPTIONS = { timeoutMs: 120_000 }
const FETCH_OPTIONS = { timeoutMs: 20_000 }

const versioned = z.object({ key: hex, version: hex })
type Told = Inferred<typeof told>
const told = versioned.extend({ ageMs: time, request: toldRequest.optional(), voucher: voucher.optional() })
const CACHE_TELL = nodeCall('cache.tell', z.object({ answers: z.array(told).max(MAX_TOLD_AT_ONCE) }), z.null())
const CACHE_LAST = nodeCall(
  'cache.last',
  z.object({ key: hex }),
  keptAnswer.extend({ ageMs: time, voucher: voucher.optional() }).nullable(),
)
const CACHE_BODY = nodeCall('cache.body', versioned.extend({ offset: bytes }), z.object({ base64: piece.min(1) }))

/** The keys that a replica has yet to hear of. Those for a seed that will read the answer itself have their request. */
type Untold = Map<string, ToldRequest | undefined>

/** An answer that another member has. With `isVouched` the member is not believed, so it must give exactly this version. */
interface Offer {
  readonly name: string
  readonly version: string
  readonly givenAt: number
  readonly isVouched?: boolean
}

export class AnswerReplicas {
  readonly store: AnswerStore
  readonly #parts: ReplicasParts
  /** The keys that are waiting to be announced, by the replica's name. A replica has an entry while a call to it runs. */
  readonly #untold = new Map<string, Untold>()
  readonly #copies = new Queues()
  readonly #trust: AnswerTrust | undefined

  /** Registers the handlers of the calls. */
  constructor(parts: ReplicasParts) {
    const { calls, staleMs } = parts
    this.#parts = parts
    this.store = new AnswerStore(parts)
    this.#trust = parts.trust && new AnswerTrust(parts.trust, this.store, staleMs)
    calls.handle(CACHE_LAST, async ({ key }) => {
      const answer = await this.store.find(key)
      return answer?.isPrivate === false ? { ...forOthers(answer), voucher: this.#trust?.voucherOf(key) } : null
    })
    calls.handle(CACHE_BODY, async ({ key, version, offset }) => {
      if ((await this.store.stampOf(key))?.isPrivate !== false)
        throw fail('content-not-found', { id: key, where: 'among the last answers of upstreams' })
      return { base64: (await readUpTo(this.store.read(key, version, offset, offset + PIECE_BYTES))).toString('base64') }
    })
    calls.handle(CACHE_TELL, async ({ answers }, { name, hasSeedRole }) => {
      if (staleMs === 0) return null
      if (this.#trust === undefined || hasSeedRole === true) await this.#copyAll(name, answers)
      else if (calls.self.isSeed) await this.#confirmAll(this.#trust, name, answers)
      return null
    })
  }

  /** Whether a replica has yet to hear of an answer. */
  get isTelling(): boolean {
    return this.#untold.size > 0
  }

  /** Tells the key's replicas and the standbys, in the background, that this node has an answer for it. */
  tell(key: string, request: ToldRequest): void {
    const { calls } = this.#parts
    const replicas = this.#coordinatorsOf(key).slice(0, REPLICAS)
    // One seed reads the answer, and tells the others.
    if (this.#trust !== undefined && !calls.self.isSeed) return this.#tellEach(replicas.slice(0, 1), key, request)
    this.#tellEach(replicas, key)
    if (calls.self.isSeed || (calls.seeds().length > 0 && !this.#isClusterLarge())) this.#tellEach(this.#standbys(), key)
  }

  /** Brings the replicas' newest answer to this node, unless it is too old. `hasOwn` is as for `lastAnswersOf`. Never rejects. */
  async fetch(key: string, hasOwn: boolean): Promise<void> {
    const { calls, clock, staleMs } = this.#parts
    const isOther = ({ name }: Member): boolean => name !== calls.selfName
    const [coordinators, standbys] = [this.#coordinatorsOf(key).filter(isOther), this.#standbys().filter(isOther)]
    let hasFailed = false
    const ask = async (name: string): Promise<(Offer & { readonly ageMs: number }) | undefined> => {
      const isVouched = this.#trust !== undefined && standbys.some((standby) => standby.name === name)
      const last = await this.#lastAt(name, key, isVouched).catch((error: unknown) => {
        hasFailed = true
        return this.#note(name, error)
      })
      if (last === undefined) return undefined
      // A mark that stands for this node's own bulky answer renews that answer, and must not replace it.
      const version = last.withheld ?? last.version
      const givenAt = isVouched ? await this.#trust.provenTime(key, version, last.voucher) : clock.now() - last.ageMs
      return givenAt === undefined ? undefined : { name, version, givenAt, isVouched, ageMs: clock.now() - givenAt }
    }
    const hasSeeds = calls.seeds().length > 0
    let found = await lastAnswersOf(clock, coordinators, ask, hasOwn, hasSeeds ? [] : standbys)
    // A seed that has crashed counts as alive for some seconds.
    if (hasSeeds && hasFailed && found.length === 0) found = await lastAnswersOf(clock, standbys, ask, hasOwn)
    for (const offer of found) if (offer.ageMs <= staleMs) await this.#copy(key, offer)
  }

  #tellEach(members: readonly Member[], key: string, request?: ToldRequest): void {
    for (const { name } of members) {
      if (name === this.#parts.calls.selfName) continue
      const untold: Untold = this.#untold.get(name) ?? new Map()
      remember(untold, key, request, MAX_UNTOLD)
      if (!this.#untold.has(name)) void this.#tellAll(name, untold)
    }
  }

  async #tellAll(name: string, untold: Untold): Promise<void> {
    const { calls, clock } = this.#parts
    this.#untold.set(name, untold)
    while (untold.size > 0) {
      const answers: Told[] = []
      for (const [key, request] of untold.entries().take(MAX_TOLD_AT_ONCE).toArray()) {
        untold.delete(key)
        const stamp = await this.store.stampOf(key)
        // A seed would read a bulky answer in vain, because it passes none on.
        if (stamp?.isPrivate !== false || (stamp.isBulky && request !== undefined)) continue
        const proof = request === undefined && calls.member(name)?.isSeed === false ? this.#trust?.vouch(key, stamp) : undefined
        answers.push({ key, version: stamp.version, ageMs: Math.max(0, clock.now() - stamp.givenAt), request, voucher: proof })
      }
      const options = { ...TELL_OPTIONS, needsSeedRole: answers.some(({ request }) => request !== undefined) }
      await calls.call({ name }, CACHE_TELL, { answers }, options).catch((error: unknown) => this.#note(name, error))
    }
    this.#untold.delete(name)
  }

  async #copyAll(name: string, answers: readonly Told[]): Promise<void> {
    const { calls, clock } = this.#parts
    const now = clock.now()
    const standbys = calls.self.isSeed && this.#isClusterLarge() ? this.#standbys() : []
    for (const { key, version, ageMs, voucher: given } of answers) {
      await this.#copy(key, { name, version, givenAt: now - ageMs })
      if (given !== undefined) await this.#trust?.hold(key, version, given)
      this.#tellEach(standbys, key)
    }
  }

  async #confirmAll(trust: AnswerTrust, name: string, answers: readonly Told[]): Promise<void> {
    const [now, waiting] = [this.#parts.clock.now(), answers.values()]
    const confirmNext = async (): Promise<void> => {
      for (const { key, version, ageMs, request } of waiting)
        if (request !== undefined)
          await trust.confirm(key, version, now - ageMs, request).catch((error: unknown) => this.#note(name, error))
    }
    await Promise.all(Array.from({ length: MAX_READ_AT_ONCE }, confirmNext))
  }

  /** Fetches a member's answer, unless this node has that version or a newer one. Never rejects. */
  async #copy(key: string, { name, version, givenAt, isVouched = false }: Offer): Promise<void> {
    const copy = async (): Promise<void> => {
      const last = (await this.store.renew(key, version, givenAt)) ? undefined : await this.#lastAt(name, key, isVouched)
      if (last === undefined) return
      const { head, file, variant, isIndex, withheld, bodyHash, bodyBytes } = last
      const pieces = checked(this.#bodyAt(name, key, last), 'a last answer', `sha256:${bodyHash}`, bodyBytes)
      const facts = { head, file, variant, isIndex, withheld, isPrivate: false }
      if (isVouched) await this.store.keep(key, facts, pieces, Math.max(0, this.#parts.clock.now() - givenAt), version)
      else await this.store.keep(key, facts, pieces, last.ageMs)
    }
    await this.#copies.run(key, copy).catch((error: unknown) => this.#note(name, error))
  }

  /** Gossip says who is a seed, and a member can forge gossip. So in a secured cluster the callee's certificate is checked. */
  async #lastAt(name: string, key: string, isVouched: boolean): Promise<(AgedAnswer & Pick<Told, 'voucher'>) | undefined> {
    const options = { ...FETCH_OPTIONS, needsSeedRole: this.#trust !== undefined && !isVouched }
    return (await this.#parts.calls.call({ name }, CACHE_LAST, { key }, options)) ?? undefined
  }

  async *#bodyAt(name: string, key: string, { version, bodyBytes }: AgedAnswer): AsyncGenerator<Uint8Array, void> {
    for (let offset = 0; offset < bodyBytes;) {
      const { base64 } = await this.#parts.calls.call({ name }, CACHE_BODY, { key, version, offset }, FETCH_OPTIONS)
      const part = Buffer.from(base64, 'base64')
      offset += part.length
      yield part
    }
  }

  #coordinatorsOf(key: string): Member[] {
    const { calls } = this.#parts
    return rendezvousOrder(this.#ableAmong(this.#trust === undefined ? queryCandidates(calls) : calls.seeds()), key)
  }

  #standbys(): Member[] {
    const { calls } = this.#parts
    return standbysAmong(this.#ableAmong([calls.self, ...calls.live()]))
  }

  #ableAmong(members: readonly Member[]): Member[] {
    return members.filter((member) => canServeAll(member) && this.#parts.calls.isAgent(member.name))
  }

  #isClusterLarge(): boolean {
    const { calls, maxTellingMembers = MAX_TELLING_MEMBERS } = this.#parts
    return calls.live().length >= maxTellingMembers
  }

  /** A failed call is only logged, because the other replica or the next request makes up for it. */
  #note(member: string, error: unknown): undefined {
    this.#parts.log.debug({ member, reason: asPolycastError(error).message }, 'a last answer could not be copied')
  }
}

/** In place of a bulky answer other members get a mark without head or body, which hides their older answers. */
function forOthers(answer: AgedAnswer): AgedAnswer {
  const { version, ageMs } = answer
  return isBulky(answer) ? { withheld: version, isPrivate: false, bodyBytes: 0, bodyHash: hash('sha256', ''), version, ageMs } : answer
}
