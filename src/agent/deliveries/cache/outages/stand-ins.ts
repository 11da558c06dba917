/**
 * Decides which answers of upstreams are kept, and which of them may stand in for an upstream that is down (docs/specs/20-cache.md §5).
 *
 * It departs from RFC 9111 in three ways. An answer's `no-cache` and `must-revalidate` do not count, because most indexes have one of them
 * and the operator has chosen `stale-tags`. For package managers, `s-maxage` and the request's `no-cache` do not count either: mirrors of
 * packages send the first by habit, and Maven the second. And the hub's description of a large file is kept despite `no-store`, which is
 * meant for its signed redirect.
 */
import { hash } from 'node:crypto'
import { parseRange } from '../../../../system/serving/range-header.ts'
import { readHead, writeHead, type WrittenHead } from '../written-head.ts'
import {
  credentialsOf,
  forbidsStoring,
  forSeeds,
  isCredential,
  isOfInstaller,
  mayBeStored,
  namesIn,
  secondsOf,
  variantOf,
  without,
  type RequestHeaders,
} from '../cache-headers.ts'
import { pathFor } from '../cache-target.ts'
import { mayHaveSecret } from '../client-credentials.ts'
import type { Reading } from '../exchange.ts'
import type { FileNaming, NamedFile } from '../file-naming.ts'
import { atCommit } from '../hub.ts'
import { isIndex } from '../indexes.ts'
import type { LargeFile } from '../large-files.ts'
import { relayed } from '../seeds/via-seeds-calls.ts'
import { headersAt, withAnswer, type UpstreamAnswer } from '../upstream-client.ts'
import { hasToken } from '../upstream.ts'
import type { AnswerReplicas } from './answer-replicas.ts'
import { MAX_BODY_BYTES, type AgedAnswer, type AnswerFacts } from './answer-store.ts'

/** A last answer, in the form in which the upstream would give it to this request. */
export interface StandIn {
  readonly got: UpstreamAnswer
  /** For a large file, the blob that holds the body. */
  readonly file: NamedFile | undefined
  readonly ageMs: number
  /** The answer's own `Age`: the time that it had spent in other caches. */
  readonly earlierMs: number
}

/** The place of a request's last answer. */
interface Slot {
  readonly key: string
  readonly isPrivate: boolean
  readonly reading: Reading
}

type Found = AgedAnswer & Slot
/** Runs before a key that is not private is looked up on this node, and may bring its answer from other members. */
type Bring = (key: string) => Promise<void>

/**
 * The statuses of the answers that are kept. Refusals are among them, because a refusal invalidates the answer before it, and makes clients
 * go on to another URL or to a login.
 */
const KEPT_STATUSES = [200, 401, 403, 404, 410, 451]
/** The most media types of a request that are looked up one by one. Each lookup costs a call to the replicas. */
const MAX_TYPES = 8

export class StandIns {
  readonly #replicas: AnswerReplicas
  readonly #naming: FileNaming
  readonly #staleMs: number

  constructor(replicas: AnswerReplicas, naming: FileNaming, staleMs: number) {
    this.#replicas = replicas
    this.#naming = naming
    this.#staleMs = staleMs
  }

  /** Returns the same answer, which is kept once its body has been read to the end. */
  async keeping(exchange: Reading, got: UpstreamAnswer): Promise<UpstreamAnswer> {
    const { answer, next } = got
    const isKept = KEPT_STATUSES.includes(answer.status) || next !== undefined
    if (!this.#applies(exchange) || !(isKept || answer.status === 304)) return got
    const slot = await this.#slotOf(exchange, exchange.request.method!)
    const isTooLong = exchange.request.method === 'GET' && Number(answer.headers['content-length']) > MAX_BODY_BYTES
    // A redirect would bring its secret to the disk.
    if (!mayBeStored(answer.headers) || isTooLong || (next !== undefined && mayHaveSecret(next))) await this.#keep(slot, {})
    else if (answer.status === 304) await this.#renew(exchange, slot)
    else if (next !== undefined) await this.#keep(slot, factsOf(exchange, got))
    else {
      const facts = { ...factsOf(exchange, got), isIndex: isIndex(exchange, answer) }
      return withAnswer(got, { body: (overlong) => this.#keepingBody(slot, facts, answer.body(overlong)) })
    }
    return got
  }

  /** Keeps the name of the blob that an answer stands for. It serves both `GET` and `HEAD`. */
  async keepFile(exchange: Reading, got: UpstreamAnswer, { digest, version, totalBytes, headers }: LargeFile): Promise<void> {
    if (!this.#applies(exchange)) return
    const { url } = exchange.target
    const facts = factsOf(exchange, got)
    if (version !== undefined) return this.#keep(await this.#slotOf(exchange, 'GET'), { ...facts, file: { digest, version, totalBytes } })
    const ofHub = { head: { ...facts.head, status: 200, headers }, variant: variantHash(exchange, headers), file: { digest, totalBytes } }
    // The hub's client next requests the file at its commit. That request does not reach the upstream, so the answer is kept for both URLs.
    for (const at of [url, atCommit(url, headers)]) if (at !== undefined) await this.#keep(await this.#slotOf(exchange, 'GET', at), ofHub)
  }

  /** The last answer to a request, from this node or its replicas. */
  async find(exchange: Reading): Promise<StandIn | undefined> {
    if (!this.#applies(exchange)) return undefined
    const hasOwn = (await this.#find(exchange, () => Promise.resolve())) !== undefined
    return this.#find(exchange, (key) => this.#replicas.fetch(key, hasOwn))
  }

  async #find(exchange: Reading, bring: Bring): Promise<StandIn | undefined> {
    const own = await this.#newest(exchange, bring)
    if (own !== undefined || ownerOf(exchange) === '') return own && this.#replay(exchange, own)
    // A client with credentials may be given an answer that anonymous clients got. An anonymous refusal is not used, because this client
    // might have been let in.
    const forAll = await this.#newest({ ...exchange, headers: withoutCredentials(exchange.headers) }, bring)
    const { status = 404, headers = {} } = forAll?.head ?? {}
    return status >= 400 || namesIn(headers['vary']).some(isCredential) ? undefined : this.#replay(exchange, forAll!)
  }

  #applies({ request, headers }: Reading): boolean {
    return this.#staleMs > 0 && request.method !== 'POST' && !forbidsStoring(headers)
  }

  async #slotOf(exchange: Reading, method: string, url: URL = exchange.target.url): Promise<Slot> {
    const owner = await this.#naming.hashOf(ownerOf(exchange), url.origin)
    const key = hash('sha256', JSON.stringify(['polycast answer 1', method, url.href, typesOf(exchange), owner]))
    // A secret under an unknown name still opens the answer to nobody else, because the query is part of the key.
    return { key, isPrivate: owner !== '' || mayHaveSecret(url) || hasToken(exchange.target.upstream), reading: exchange }
  }

  async #keep(slot: Slot, facts: Omit<AnswerFacts, 'isPrivate'>): Promise<void> {
    await this.#replicas.store.keep(slot.key, { ...facts, isPrivate: slot.isPrivate }, [], 0, slot.reading.onlyVersion)
    this.#tell(slot)
  }

  async *#keepingBody(
    slot: Slot,
    facts: Omit<AnswerFacts, 'isPrivate'>,
    body: AsyncIterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array, void> {
    yield* this.#replicas.store.keeping(slot.key, { ...facts, isPrivate: slot.isPrivate }, body, 0, slot.reading.onlyVersion)
    this.#tell(slot)
  }

  /** Renews the kept answer after a 304, by which the upstream has confirmed that the client's version is current. */
  async #renew({ headers }: Reading, slot: Slot): Promise<void> {
    const { store } = this.#replicas
    const kept = await store.find(slot.key)
    if (kept?.head === undefined || !hasVersion(headers, kept.head)) return
    await store.renew(slot.key, kept.version)
    this.#tell(slot)
  }

  #tell({ key, isPrivate, reading: { target, headers, request } }: Slot): void {
    if (!isPrivate) this.#replicas.tell(key, { ...relayed(target, forSeeds(headers)), method: request.method === 'HEAD' ? 'HEAD' : 'GET' })
  }

  /**
   * Finds the newest answer to the same request. If there is none, an answer for one of the request's media types will do. That way `npm
   * ci` gets the index that `npm install` fetched.
   */
  async #newest(exchange: Reading, bring: Bring): Promise<Found | undefined> {
    const same = await this.#newestOf(exchange, bring)
    const types = typesOf(exchange)
    if (same !== undefined || types.length === 1 || types.length > MAX_TYPES) return same
    const found = await Promise.all(types.map((accept) => this.#newestOf({ ...exchange, headers: { ...exchange.headers, accept } }, bring)))
    return found.find((one) => one !== undefined)
  }

  async #newestOf(exchange: Reading, bring: Bring): Promise<Found | undefined> {
    const find = async (method: string): Promise<Found[]> => {
      const slot = await this.#slotOf(exchange, method)
      if (!slot.isPrivate) await bring(slot.key)
      const kept = await this.#replicas.store.find(slot.key)
      return kept !== undefined && kept.ageMs <= this.#staleMs ? [{ ...kept, ...slot }] : []
    }
    const found = await Promise.all([...new Set([exchange.request.method!, 'GET'])].map(find))
    return found.flat().toSorted((a, b) => a.ageMs - b.ageMs)[0]
  }

  #replay(exchange: Reading, found: Found): StandIn | undefined {
    const { key, head, file, variant, bodyBytes, ageMs } = found
    const { request, target, headers: asked } = exchange
    if (head === undefined || variant !== variantHash(exchange, head.headers)) return undefined
    if (head.next !== undefined && pathFor(target, new URL(head.next)) === undefined) return undefined
    const earlierMs = 1000 * (/^\d{1,10}$/.test(String(head.headers['age'])) ? Number(head.headers['age']) : 0)
    if (isTooStale(asked, head, earlierMs + ageMs) || !meetsPreconditions(asked, head)) return undefined
    const { store } = this.#replicas
    const headers = without(head.headers, ['age', 'warning'])
    const standIn = (changed: Partial<WrittenHead>, body: () => AsyncGenerator<Uint8Array, void> = noBody): StandIn => ({
      got: readHead({ ...head, headers, ...changed }, body),
      file: changed.status === 304 ? undefined : file,
      ageMs,
      earlierMs,
    })
    if ((head.status === 200 || file !== undefined) && (hasVersion(asked, head) || hasLaterVersion(asked, head)))
      return standIn({ status: 304, headers: without(headers, ['content-length', 'content-range']) })
    if (file !== undefined || request.method === 'HEAD') return standIn({})
    const whole = standIn({}, () => store.readWhole(key, found))
    if (head.status !== 200 || isIndex(exchange, whole.got.answer)) return whole
    const coding = namesIn(headers['content-encoding'])
    if (!coding.every((name) => name === 'identity' || namesIn(asked['accept-encoding']).includes(name))) return undefined
    const isSame = [undefined, headers['etag'], headers['last-modified']].includes(asked['if-range'])
    const range = parseRange(isSame ? asked['range'] : undefined, bodyBytes)
    if (range.kind !== 'part') return whole
    const { first, last } = range
    const ofRange = { 'content-range': `bytes ${first}-${last}/${bodyBytes}`, 'content-length': String(last - first + 1) }
    return standIn({ status: 206, headers: { ...headers, ...ofRange } }, () => store.readRange(key, found, first, last + 1))
  }
}

async function* noBody(): AsyncGenerator<Uint8Array, void> {}

/** The media types that a request accepts. Their weights are dropped, because pip and uv accept the same types with different weights. */
function typesOf({ headers }: Reading): string[] {
  return (headers['accept'] ?? '*/*').split(',').map((type) => type.split(';')[0]!.trim().toLowerCase())
}

function ownerOf({ target, headers }: Reading): string {
  return credentialsOf(headersAt(target.url, target, headers))
}

function withoutCredentials(headers: RequestHeaders): RequestHeaders {
  return without(headers, Object.keys(headers).filter(isCredential))
}

function factsOf(exchange: Reading, got: UpstreamAnswer): { head: WrittenHead; variant: string } {
  const head = writeHead(got)
  return { head, variant: variantHash(exchange, head.headers) }
}

/**
 * Hashes the request headers that an answer varies by. It omits `Accept`, which is part of the key, and `Accept-Encoding`, which is checked
 * separately.
 */
function variantHash({ headers }: Reading, { vary }: WrittenHead['headers']): string {
  return hash('sha256', JSON.stringify(variantOf(without(headers, ['accept', 'accept-encoding']), vary)))
}

/**
 * Whether the request or the answer forbids an answer of this age. `stale-if-error` says how stale it may be (RFC 5861 §4). Without that,
 * `s-maxage` allows no staleness, and a request with `no-cache` takes only what the upstream confirms (RFC 9111 §5.2.2.10 and §5.2.1.4).
 */
function isTooStale(asked: RequestHeaders, { headers: { 'cache-control': control } }: WrittenHead, ageMs: number): boolean {
  const isStrict = !isOfInstaller(asked)
  const [wanted, sharedAge] = [secondsOf(asked['cache-control'], 'stale-if-error'), secondsOf(control, 's-maxage')]
  if (isStrict && wanted === undefined && namesIn(asked['cache-control']).includes('no-cache')) return true
  const allowed = wanted ?? secondsOf(control, 'stale-if-error') ?? (isStrict && sharedAge !== undefined ? 0 : Infinity)
  return ageMs > 1000 * (allowed + (sharedAge ?? secondsOf(control, 'max-age') ?? 0))
}

/**
 * Whether an answer is of the version that `If-Match` or `If-Unmodified-Since` demands (RFC 9110 §13.1.1 and §13.1.4). A client that
 * resumes a file would otherwise mix two versions. Only the upstream can say 412, so the client gets the outage's error instead.
 */
function meetsPreconditions({ 'if-match': tags, 'if-unmodified-since': date = '' }: RequestHeaders, { headers }: WrittenHead): boolean {
  const isOwnTag = (tag: string): boolean => tag === '*' || (tag === headers['etag'] && !tag.startsWith('W/'))
  if (tags !== undefined) return tags.split(',').some((tag) => isOwnTag(tag.trim()))
  return Number.isNaN(Date.parse(date)) || Date.parse(String(headers['last-modified'])) <= Date.parse(date)
}

/** Whether the client's conditions name the version of an answer (RFC 9110 §13.1.2 and §13.1.3). */
function hasVersion({ 'if-none-match': tags, 'if-modified-since': date }: RequestHeaders, { headers }: WrittenHead): boolean {
  const opaque = (tag: unknown): string => String(tag).trim().replace(/^W\//, '')
  if (tags !== undefined) return headers['etag'] !== undefined && tags.split(',').map(opaque).includes(opaque(headers['etag']))
  return Date.parse(date ?? '') === Date.parse(String(headers['last-modified']))
}

/** Whether the client already has a later version than the kept answer. It must not be given the older one then. */
function hasLaterVersion({ 'if-modified-since': date = '' }: RequestHeaders, { headers }: WrittenHead): boolean {
  return Date.parse(date) > Date.parse(String(headers['last-modified']))
}
