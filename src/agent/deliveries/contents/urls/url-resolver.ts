/**
 * The policy of `readOnce` for URLs: finds the current content of a URL by asking its source.
 *
 * An order gets the content that the source has after the order was given. So the source is asked for each order, with a small conditional
 * request if it names versions. One answer serves all orders that were given before the request: of a thousand orders that come together,
 * the first asks, and those that come meanwhile share the next answer. A content is never reused just because it is young. RFC 9111 allows
 * that to a cache, but a user who delivers a new version cannot wait for the old one to expire.
 *
 * An order with other headers may be entitled to other bytes, so it is kept apart. The content of a URL is remembered in two places: on
 * this node (in the ledger, or only in memory if there are headers or a query), and as a record on the replicas (source-records.ts).
 * With that record, a node that never had the content only asks the source whether it has changed, and then names a member that holds it.
 * A reading that has broken off is continued (url-parts.ts).
 *
 * A hub names the hash of each file, and its listing proves a token's access. So orders with different tokens share one reading and one
 * record, and each token is proved at the hub. Only the names on this node stay apart, because they are used while the hub is down.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { isSameData } from '../../../../core/lib/json/optional-fields.ts'
import { isFault } from '../../../../core/delivery/fault.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { asPolycastError, fail, isPolycastError, withDamage } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import type { KnownContents, KnownName } from '../known-contents.ts'
import type { Publication, ContentPublisher, Sealed } from '../content-publisher.ts'
import { Reads } from '../read-once/read-once.ts'
import { unsignedUrl } from '../source-key.ts'
import type { Listings } from '../listings.ts'
import { withDateBelieved } from '../../../transfer/sources/fixed-dates.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import { hasQuery, keyOf, loggable } from '../source-name.ts'
import type { UrlSource } from '../source-name.ts'
import type { UrlParts } from './url-parts.ts'
import type { RecordedSource, SourceIdentity, SourceRecord, SourceRecords, Unfinished } from './source-records.ts'
import { noteRights, WITH_CREDENTIALS } from '../source-rights.ts'
import { modesOfSource } from '../../../../outputs/private-source.ts'

/** How new a URL's content has to be. */
export interface Freshness {
  /** Read the whole source, even if it says that nothing has changed. */
  readonly isFresh: boolean
  /** Accept the last known content if the source cannot be reached. */
  readonly mayBeStale: boolean
  /**
   * The order is a delivery's. It joins a reading that began before it only if the source proves that it still has that version. Gets
   * join without that proof, because a thousand of them would otherwise read the source a thousand times.
   */
  readonly isForDelivery?: boolean
  /** The time of the order, by this node's steady time. Any request to the source from then on serves it. */
  readonly since: number
}

/** The content of a URL: published from here, or by the member that holds it. */
export interface UrlContent extends Publication {
  readonly holder?: string
}

/** A member that has all of a content, and its ticket. */
export interface Holder {
  readonly name: string
  readonly ticket: Ticket
}

/** Looks for a member that has all of a content. Never rejects. */
export type FindHolder = (contentId: string) => Promise<Holder | undefined>

/** One order's question to a source. */
interface Question {
  readonly source: UrlSource
  readonly key: string
  readonly isFresh: boolean
  readonly isForDelivery: boolean
  readonly findHolder: FindHolder
}

/** A source that has answered, or has failed to. */
interface Reading {
  readonly source: UrlSource
  readonly isFresh: boolean
  /** It may be answered with an earlier reading, without proof that the source still has that version. */
  readonly mayJoin: boolean
  readonly askedAt: number
  readonly publication: Promise<UrlContent>
  /** The resulting content, once the source was read to its end. */
  contentId?: string
}

/** URLs with headers whose content is remembered. */
const MAX_PRIVATE_NAMES = 4096
/** An answer is kept this long for orders that were given before it but arrive later, ms. That covers starting a command and one call. */
const KEEP_MS = 60_000

interface Parts extends Pick<Node, 'calls' | 'clock' | 'time' | 'log'> {
  readonly publisher: ContentPublisher
  readonly listings: Listings
  readonly known: KnownContents
  readonly records?: SourceRecords
  readonly urlParts?: UrlParts
  /** In a secured cluster, an order with another URL of the same object must prove at the source that its own URL is valid. */
  readonly mustProve: boolean
}

/** The sources that this node reads. */
export class UrlResolver {
  readonly #parts: Parts
  readonly #reads = new Reads<Reading>()
  readonly #privateNames = new Map<string, KnownName>()
  readonly #privateKey = randomBytes(32)

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The content that a URL stands for, from here or from a member that holds it. Errors: source-…. */
  async publish(source: UrlSource, freshness: Freshness, findHolder: FindHolder): Promise<UrlContent> {
    // Orders that come while the thread starts are served by the request that follows.
    await this.#parts.publisher.awake()
    const question = {
      source,
      key: this.#key(source),
      isFresh: freshness.isFresh,
      isForDelivery: freshness.isForDelivery === true,
      findHolder,
    }
    try {
      return await this.#current(question, freshness.since)
    } catch (raw) {
      const known = this.#nameOf(question.key)
      const error = withDamage(raw, known && (await this.#parts.publisher.damageOf(known.contentId)))
      if (!isPolycastError(error, 'source-failed')) throw error
      const last = await this.#lastForAll(question)
      if (last === undefined) throw error
      const { reason = '' } = error.params
      if (!freshness.mayBeStale) throw withLastContent(error, last.holder ?? this.#parts.calls.selfName)
      this.#parts.log.warn(
        { logCode: 'source-stale', source: loggable(source.url), reason, content: last.known?.contentId },
        'a source cannot be reached; giving its last content',
      )
      return { ...last, warnings: [staleWarning(error)] }
    }
  }

  /** Notes that a member has opened a private source, so that it may also have the content by its id. Returns false for public sources. */
  proved(source: UrlSource, { sealed }: Publication, member: string): boolean {
    if (!this.isPrivate(source)) return false
    // The member can still get it by the URL.
    sealed.then(({ contentId }) => this.#parts.known.record({ t: 'given', contentId, to: `name=${member}` })).catch(() => undefined)
    return true
  }

  /** Whether the content of a source is kept from members that have not shown access to it. */
  isPrivate(source: UrlSource): boolean {
    return this.#parts.mustProve && (!isOpen(source) || hasQuery(source.url))
  }

  /** From now on only members that a delivery names, or that have shown access at the source, get this content by its id. */
  keepPrivate(contentId: string): Promise<void> {
    return this.#parts.known.record({ t: 'given', contentId, to: '' })
  }

  /** The last content that this node knows for a URL. Undefined for a source that must authorize each asker. */
  lastKnown(source: UrlSource): KnownName | undefined {
    return isOpen(source) ? this.#nameOf(this.#key(source)) : undefined
  }

  /** Remembers the content of a URL. */
  async name(source: UrlSource, contentId: string, rules: readonly string[] = []): Promise<void> {
    const key = this.#key(source)
    const known = this.#nameOf(key)
    // Keep a record of the same content: if this node read the source, that record has the version too.
    if (known?.contentId !== contentId || !isDeepStrictEqual(known.rules ?? [], rules)) await this.#remember(key, { contentId }, rules)
  }

  /** The last content of an unreachable source. Orders with headers or a signature get none, because only the source can check those. */
  async #lastForAll({ source, key, findHolder }: Question): Promise<UrlContent | undefined> {
    if (!isOpen(source)) return undefined
    const record = (await this.#parts.records?.find(this.#identity(source)))?.last
    if (record !== undefined) {
      // A signed URL has the same key as the bare one, which the source may refuse.
      const last =
        wasOpen(record) && (!isConfined(source) || record.isForMembers === true) ? await this.#wherever(record, findHolder) : undefined
      return last && { ...last, rules: record.openWith }
    }
    const known = this.#parts.mustProve ? undefined : this.#nameOf(key)
    const here = known && (await this.#here(known.contentId))
    return here && { ...here, rules: known?.rules }
  }

  #current(question: Question, since: number): Promise<UrlContent> {
    const { source, key, isFresh } = question
    return this.#reads.readOnce(readKeyOf(question), {
      share: async (last) => {
        if (last.askedAt < since || (isFresh && !last.isFresh) || (question.isForDelivery && last.mayJoin)) return undefined
        // Only a request under the same filter of addresses says whether the source is allowed.
        if (source.memberSources !== last.source.memberSources) return undefined
        const isSameAsker = last.source.url === source.url && isDeepStrictEqual(last.source.headers, source.headers)
        const mustProve = !isSameAsker && (this.#parts.mustProve || isProvedByListing(source))
        try {
          const shared = await (last.contentId === undefined ? last.publication : this.#again(last, question))
          return shared && mustProve ? await this.#proven(source, key, shared) : shared
        } catch (error) {
          // Another URL of the same object may have another signature or token, which is still valid.
          if (isSameAsker || !isFault(error, 'refusal')) throw error
          return undefined
        }
      },
      read: () => this.#read(question),
    })
  }

  /** Proves another URL of the same object at the source. The request is small if the source names versions; otherwise it is read again. */
  async #proven(source: UrlSource, key: string, shared: UrlContent): Promise<UrlContent> {
    const version = shared.version ?? this.#nameOf(key)?.version
    const changed = await this.#parts.publisher.url(source, version && withDateBelieved(version))
    return this.#withLeftOut(changed ?? shared, source.url)
  }

  #withLeftOut(content: UrlContent, url: string): UrlContent {
    return { ...content, ...this.#parts.listings.leftOutOf(url) }
  }

  /** The content of a finished reading; undefined if no member has it any more. */
  async #again({ publication }: Reading, { findHolder }: Question): Promise<UrlContent | undefined> {
    const { sealed, ticket, warnings, rules } = await publication
    const content = await this.#wherever({ ...(await sealed), name: ticket.name }, findHolder)
    return content && { ...content, warnings, rules }
  }

  #read(question: Question): Promise<UrlContent> {
    const { source, key, isFresh } = question
    const before = this.#reads.leaseOf(readKeyOf(question))?.answer
    const lease = this.#reads.grant(readKeyOf(question))
    const recorded = this.#parts.records?.find(this.#identity(source), true) ?? Promise.resolve<RecordedSource>({})
    const running = before?.contentId === undefined ? before?.publication : undefined
    const isOtherFilter = source.memberSources !== undefined && source.memberSources !== before?.source.memberSources
    // A reading without a version cannot be checked at the source, so it serves only orders that may read the same addresses.
    const joined = isOtherFilter ? running?.then((one) => (one.version === undefined ? undefined : one)) : running
    joined?.catch(() => undefined) // It is awaited once the record is there.
    const publication = recorded.then(async (record) => this.#withLeftOut(await this.#ask(question, await joined, record), source.url))
    const reading: Reading = {
      source,
      isFresh,
      mayJoin: running !== undefined && !question.isForDelivery,
      askedAt: this.#parts.time.now(),
      publication,
    }
    const end = (): void => lease.end()
    const keep = ({ contentId, totalBytes, version }: Sealed, name: string, rules: readonly string[]): void => {
      reading.contentId = contentId
      if (hasCredentials(source)) noteRights(this.#parts.known, contentId, WITH_CREDENTIALS)
      // A later reading has the newer result.
      if (lease.isOver) return
      this.#parts.clock.schedule(KEEP_MS, end)
      const known = { contentId, version }
      const shared = recorded.then(({ last }) => this.#share(source, { ...known, totalBytes, name }, rules, last))
      Promise.all([this.#remember(key, known, rules), shared]).catch((error: unknown) => {
        this.#parts.log.warn(
          { logCode: 'source-not-remembered', source: loggable(source.url), reason: asPolycastError(error).message },
          'the content of a URL could not be recorded',
        )
      })
    }
    if (this.isPrivate(source)) this.#keepFrom(publication)
    publication.then(
      ({ sealed, ticket, rules = [] }) => {
        lease.publish(reading)
        sealed.then((whole) => keep(whole, ticket.name, rules), end)
      },
      () => {
        // The callers that wait now share the error. Later ones ask the source again.
        lease.publish(reading)
        end()
      },
    )
    return publication
  }

  /** Tells the replicas the content of a source, unless they know it already. */
  async #share(
    source: UrlSource,
    gave: Omit<SourceRecord, 'isOpen'>,
    rules: readonly string[],
    before: SourceRecord | undefined,
  ): Promise<void> {
    const isForAll = isOpen(source) || (before?.contentId === gave.contentId && wasOpen(before))
    const openness = isForAll && rules.length > 0 ? { isOpen: false, openWith: rules } : { isOpen: isForAll }
    const record = { ...gave, ...openness, ...((isConfined(source) || before?.isForMembers === true) && { isForMembers: true }) }
    if (!isSameData(record, before)) await this.#parts.records?.keep(this.#identity(source), record)
  }

  /** Restricts the content, by its ids, to members that have proved their access at the source. */
  #keepFrom(publication: Promise<Publication>): void {
    publication
      .then(({ ticket, sealed }) =>
        Promise.all([this.keepPrivate(ticket.swarmId), sealed.then(({ contentId }) => this.keepPrivate(contentId))]),
      )
      .catch(() => undefined) // The reading failed, or the disk cannot be written: there is no content to protect.
  }

  async #ask(question: Question, running: UrlContent | undefined, recorded: RecordedSource): Promise<UrlContent> {
    const { source, key, isFresh, findHolder } = question
    const { url } = source
    const { last: record } = recorded
    const mayJoin = running !== undefined && !isFresh && !question.isForDelivery
    if (mayJoin && running.version === undefined) return running
    const held = running ?? (record === undefined ? await this.#held(key) : undefined)
    const version = isFresh ? undefined : mayJoin ? withDateBelieved(running.version!) : (held ?? record)?.version
    // The record of a running reading is that reading's own.
    const unfinished = running === undefined ? recorded.unfinished : undefined
    const continued = isFresh || this.#parts.urlParts?.hasWrong(unfinished) === true ? undefined : unfinished
    // The parts of a hub's repository may have been read with another order's token.
    const isGuarded = this.isPrivate(source) || (this.#parts.mustProve && isProvedByListing(source))
    const protect = async (id: string): Promise<void> => (isGuarded ? this.keepPrivate(id) : undefined)
    if (continued !== undefined) await this.#parts.urlParts?.gather(continued, protect)
    let changed = await this.#open(question, version, continued)
    const same = changed === undefined ? (held ?? (await this.#wherever(record!, findHolder))) : undefined
    if (same === undefined) changed ??= await this.#open(question, undefined, continued)
    void this.#parts.urlParts?.follow(this.#identity(source), unfinished, changed)
    if (changed === undefined) return same!
    this.#parts.log.info({ source: loggable(url) }, 'fetching from the source')
    changed.sealed.catch((error: unknown) => {
      const { code, message } = asPolycastError(error)
      this.#parts.log.warn(
        { logCode: 'source-read-failed', source: loggable(url), code, reason: message },
        'the source was not fetched to its end',
      )
    })
    return changed
  }

  /** Asks the source. The parts of an unfinished reading give way if there is no room for both them and the content. */
  async #open(
    { source, isFresh }: Question,
    held: string | undefined,
    unfinished: Unfinished | undefined,
  ): Promise<Publication | undefined> {
    const isOutOfRoom = (error: unknown): boolean =>
      unfinished !== undefined && (isPolycastError(error, 'no-space') || isPolycastError(error, 'quota-exceeded'))
    try {
      const publication = await this.#parts.publisher.url(source, held, unfinished, isFresh)
      void publication?.sealed.catch((error: unknown) => (isOutOfRoom(error) ? this.#parts.urlParts?.discard(unfinished) : undefined))
      return publication
    } catch (error) {
      if (!isOutOfRoom(error)) throw error
      await this.#parts.urlParts?.discard(unfinished)
      return this.#parts.publisher.url(source, held)
    }
  }

  /** The complete content of a URL on this node, with the version for the conditional request. */
  async #held(key: string): Promise<Publication | undefined> {
    const { contentId = '', version } = this.#nameOf(key) ?? {}
    const here = version === undefined ? undefined : await this.#here(contentId)
    return here === undefined ? undefined : versioned(here, version)
  }

  async #here(contentId: string): Promise<Publication | undefined> {
    const info = await this.#parts.publisher.complete(contentId)
    return info && this.#parts.publisher.ofContent(info)
  }

  /** Finds a content here, or else at a member. It keeps the source's name, because the holder may know it by another one. */
  async #wherever(content: Sealed & { readonly name: string }, findHolder: FindHolder): Promise<UrlContent | undefined> {
    const { contentId, totalBytes, version, name } = content
    const here = await this.#here(contentId)
    if (here !== undefined) return versioned({ ...here, ticket: { ...here.ticket, name } }, version)
    const holder = await findHolder(contentId)
    if (holder === undefined) return undefined
    const known = { contentId, totalBytes }
    return { ...versioned({ ticket: { ...holder.ticket, name }, known, sealed: Promise.resolve(known) }, version), holder: holder.name }
  }

  #nameOf(key: string): KnownName | undefined {
    return this.#privateNames.get(key) ?? this.#parts.known.nameOf(key)
  }

  async #remember(key: string, content: KnownName, rules: readonly string[]): Promise<void> {
    const name = rules.length === 0 ? content : { ...content, rules }
    if (isSameData(this.#nameOf(key), name)) return
    if (!key.startsWith(PRIVATE)) return this.#parts.known.record({ t: 'name', url: key, ...name })
    remember(this.#privateNames, key, name, MAX_PRIVATE_NAMES)
  }

  #key(source: UrlSource): string {
    const { key } = this.#identity(source)
    const secrets = secretsOf(source)
    return secrets === '' ? key : `${PRIVATE}${createHmac('sha256', this.#privateKey).update(secrets).digest('hex')} ${key}`
  }

  #identity(source: UrlSource): SourceIdentity {
    // A key given by the user counts only together with the host. Otherwise a member could prove access at a server of its own.
    const key = this.#parts.mustProve && source.key !== undefined ? `${new URL(source.url).host} ${source.key}` : keyOf(source)
    return { key, headers: isProvedByListing(source) ? '' : secretsOf(source) }
  }
}

/** The parts of a source's identity that may be credentials, as text: its headers, and the query of its key. */
function secretsOf(source: UrlSource): string {
  const key = keyOf(source)
  return textOf(source.headers) + (hasQuery(key) ? key : '')
}

/** Empty if there are no headers. */
function textOf(headers: UrlSource['headers']): string {
  const names = Object.keys(headers).toSorted()
  return names.length === 0 ? '' : JSON.stringify(names.map((name) => [name, headers[name]]))
}

/** The URL of a prefix names a signer unless its order is anonymous (s3/prefix-url.ts). */
function hasCredentials({ url, headers }: UrlSource): boolean {
  return modesOfSource({ source: url, headers, s3: { anonymous: !/[?&]polycast-signer=/.test(url) } }).isPrivate === true
}

function isProvedByListing({ url }: UrlSource): boolean {
  return kindOf(url).isProvedByListing === true
}

/** Orders with the same key share a reading. */
function readKeyOf({ source, key }: Question): string {
  return isProvedByListing(source) ? source.url : key
}

/** Adds to the error of a source that its last content could be had: from the member `holder`. */
export function withLastContent(error: PolycastError, holder: string): PolycastError {
  const { url = '', reason = '' } = error.params
  return fail('source-failed', { url, reason, variant: 'has-last', where: `on ${holder}` }, error)
}

/** The warning for a user whose order gets a content that may be out of date. */
export function staleWarning({ params: { url = '', reason = '' } }: PolycastError): string {
  return `This is the last known content of ${url}, because the source could not be fetched: ${reason}.`
}

function versioned(publication: Publication, version: string | undefined): Publication {
  if (version === undefined) return publication
  return { ...publication, version, sealed: publication.sealed.then((sealed) => ({ ...sealed, version })) }
}

/** Whether a source needs neither headers nor a signature, nor a query that its key lacks. */
function isOpen({ url, headers, key }: UrlSource): boolean {
  return Object.keys(headers).length === 0 && unsignedUrl(url) === url && (key === undefined || !hasQuery(url))
}

/** Whether a member without a token has named the source, and so may not get what only the seed reaches. */
function isConfined({ memberSources = '*' }: UrlSource): boolean {
  return memberSources !== '*'
}

function wasOpen(record: SourceRecord): boolean {
  return record.isOpen || record.openWith !== undefined
}

/** The prefix of the keys of sources with headers or a query. No URL begins with it, and a key given by a user must not. */
const PRIVATE = '\0'
