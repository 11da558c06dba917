/**
 * What URLs stand for now, as their sources say.
 *
 * The rule: an order gets what the source has after the order was given. So each order has its source asked, by one small request where
 * the source can tell that nothing has changed, and one answer serves all orders that were given before it was asked for: of a thousand
 * that come together the first asks, and those that come meanwhile share the next answer. Nothing is taken unasked because it is young
 * enough; that is what RFC 9111 allows a cache, and who delivers a new version can't wait for the old one to age.
 *
 * Who asks with other headers may be entitled to other bytes and is kept apart. Which content a URL stood for is remembered: in the
 * catalog where no headers were needed, else in memory only, under a key that can't be turned back into them.
 */
import { createHmac, randomBytes } from 'node:crypto'
import type { Clock } from '../clock.ts'
import { asPolycastError, fail, isPolycastError } from '../errors.ts'
import type { ServiceLog } from './calls.ts'
import type { KnownContents, KnownName } from './known-contents.ts'
import type { Publication, Publications, Sealed } from './publications.ts'
import { unsignedUrl } from './source-key.ts'
import { keyOf, loggable } from './source-name.ts'
import type { UrlSource } from './source-name.ts'
import type { SteadyTime } from './steady-time.ts'

/** How new a URL's content has to be. */
export interface Freshness {
  /** Read it whole, even where the source says that nothing has changed. */
  readonly isFresh: boolean
  /** Where the source can't be reached, the last content that it gave will do. */
  readonly mayBeStale: boolean
  /** When the order was given, by this node's steady time: what the source answers from then on serves it. */
  readonly since: number
}

/** A source that was asked. */
interface Reading {
  readonly url: string
  readonly isFresh: boolean
  readonly askedAt: number
  /** Resolves once the source has answered. */
  readonly publication: Promise<Publication>
  state: 'asked' | 'reading' | 'read'
  /** What it gave, once it was read to its end. */
  contentId?: string
}

/** URLs with headers whose content is remembered. */
const MAX_PRIVATE_NAMES = 4096
/** An answer is kept for orders that were given before it and come later: as long as starting a command and a call may take, ms. */
const KEEP_MS = 60_000

/** The sources that this node reads. */
export class UrlReadings {
  readonly #publications: Publications
  readonly #known: KnownContents
  readonly #clock: Clock
  readonly #time: SteadyTime
  readonly #log: ServiceLog
  readonly #readings = new Map<string, Reading>()
  readonly #privateNames = new Map<string, KnownName>()
  readonly #privateKey = randomBytes(32)

  /** Whoever has another URL for what was read shows at the source that it holds: in a secured cluster members don't answer for each other. */
  readonly #mustProve: boolean

  constructor(parts: {
    publications: Publications
    known: KnownContents
    clock: Clock
    time: SteadyTime
    log: ServiceLog
    mustProve?: boolean
  }) {
    this.#mustProve = parts.mustProve === true
    this.#publications = parts.publications
    this.#known = parts.known
    this.#clock = parts.clock
    this.#time = parts.time
    this.#log = parts.log
  }

  /** Publishes from here what a URL stands for. Errors: source-…. */
  async publish(source: UrlSource, freshness: Freshness): Promise<Publication> {
    try {
      return await this.#current(source, freshness)
    } catch (error) {
      if (!isPolycastError(error, 'source-failed')) throw error
      // Without the source nobody can tell whether another signature holds.
      const last = this.#mustProve && unsignedUrl(source.url) !== source.url ? undefined : await this.last(source)
      if (last === undefined) throw error
      const { url = '', reason = '' } = error.params
      if (!freshness.mayBeStale) {
        throw fail(
          'source-failed',
          { url, reason: `${reason}; the last content that it gave is still here: --stale-if-error takes it` },
          error,
        )
      }
      this.#log.warn(
        { source: loggable(source.url), reason, content: last.known?.contentId },
        'a source cannot be reached; giving its last content',
      )
      return last
    }
  }

  /** A member has opened a source that is not for everybody: from now on it may have the content by its id, too. False for other sources. */
  proved(source: UrlSource, { sealed }: Publication, member: string): boolean {
    if (!this.#mustProve || isOpen(source)) return false
    sealed.then(({ contentId }) => this.#known.record({ t: 'given', contentId, to: `name=${member}` })).catch(() => undefined) // Then it has it by the URL alone.
    return true
  }

  /** From now on only members that a delivery names, or that have shown access at the source, get this content by its id. */
  keepPrivate(contentId: string): Promise<void> {
    return this.#known.record({ t: 'given', contentId, to: '' })
  }

  /** The last content that a URL is known to have stood for, if it is complete here. */
  async last(source: UrlSource): Promise<Publication | undefined> {
    const contentId = this.lastId(source)
    const info = contentId === undefined ? undefined : await this.#publications.complete(contentId)
    return info === undefined ? undefined : this.#publications.ofContent(info)
  }

  /** Its id, wherever the content is. */
  lastId(source: UrlSource): string | undefined {
    return this.#nameOf(this.#key(source))?.contentId
  }

  /** Remembers what a URL stands for. */
  async name(source: UrlSource, contentId: string): Promise<void> {
    const key = this.#key(source)
    // Who read the source knows its version as well.
    if (this.#nameOf(key)?.contentId !== contentId) await this.#remember(key, { contentId })
  }

  async #current(source: UrlSource, freshness: Freshness): Promise<Publication> {
    const key = this.#key(source)
    const refused = new Set<Reading>()
    for (;;) {
      const last = this.#readings.get(key)
      if (last === undefined || refused.has(last)) return this.#read(source, key, freshness.isFresh)
      if (last.askedAt >= freshness.since && (last.isFresh || !freshness.isFresh)) {
        try {
          const shared = await this.#readThen(last)
          if (shared === undefined) return await this.#read(source, key, freshness.isFresh)
          return this.#mustProve && last.url !== source.url ? await this.#proven(source, key, shared) : shared
        } catch (error) {
          // Another URL of the same object may have another signature, which still holds.
          if (last.url === source.url || !isRefusal(error)) throw error
          refused.add(last)
        }
      } else if (last.state === 'asked') {
        // The next answer serves all that wait for it.
        await last.publication.catch(() => undefined)
      } else return this.#read(source, key, freshness.isFresh)
    }
  }

  /** Asks the source by another URL of the same object whether it still gives what was read: that is small where it names versions, else it is read again. */
  async #proven({ url, headers }: UrlSource, key: string, shared: Publication): Promise<Publication> {
    return (await this.#publications.url(url, headers, shared.version ?? this.#nameOf(key)?.version)) ?? shared
  }

  /** What a reading gave, or gives; undefined where the store has lost it since. */
  async #readThen({ contentId, publication }: Reading): Promise<Publication | undefined> {
    if (contentId === undefined) return publication
    const info = await this.#publications.complete(contentId)
    return info === undefined ? undefined : this.#publications.ofContent(info)
  }

  #read(source: UrlSource, key: string, isFresh: boolean): Promise<Publication> {
    const before = this.#readings.get(key)
    const publication = this.#ask(source, key, isFresh, before)
    const reading: Reading = { url: source.url, isFresh, askedAt: this.#time.now(), publication, state: 'asked' }
    this.#readings.set(key, reading)
    const forget = (): void => {
      reading.state = 'read'
      if (this.#readings.get(key) === reading) this.#readings.delete(key)
    }
    const remember = ({ contentId, version }: Sealed): void => {
      reading.state = 'read'
      reading.contentId = contentId
      this.#clock.schedule(KEEP_MS, forget)
      // One that was asked later knows better.
      if (this.#readings.get(key) !== reading) return
      this.#remember(key, { contentId, ...(version === undefined ? {} : { version }) }).catch((error: unknown) => {
        this.#log.warn({ source: loggable(source.url), reason: asPolycastError(error).message }, 'what a URL stands for is not remembered')
      })
    }
    if (this.#mustProve && !isOpen(source)) this.#keepFrom(publication)
    publication.then(({ sealed }) => {
      reading.state = 'reading'
      sealed.then(remember, forget)
    }, forget)
    return publication
  }

  /** Nobody gets it by its id who has not shown at the source that he may have it. */
  #keepFrom(publication: Promise<Publication>): void {
    publication
      .then(({ ticket, sealed }) =>
        Promise.all([this.keepPrivate(ticket.swarmId), sealed.then(({ contentId }) => this.keepPrivate(contentId))]),
      )
      .catch(() => undefined) // There is no content, or no disk that could give it.
  }

  async #ask(source: UrlSource, key: string, isFresh: boolean, before: Reading | undefined): Promise<Publication> {
    const running = before?.state === 'reading' ? await before.publication : undefined
    // A source that names no version can't say whether it has another one by now: whoever comes while it is read gets what is read.
    if (running !== undefined && running.version === undefined && !isFresh) return running
    const held = running ?? (await this.#held(key))
    const { url, headers } = source
    const changed = await this.#publications.url(url, headers, isFresh ? undefined : held?.version)
    if (changed === undefined) return held!
    this.#log.info({ source: loggable(url) }, 'fetching from the source')
    changed.sealed.catch((error: unknown) => {
      const { code, message } = asPolycastError(error)
      this.#log.warn({ source: loggable(url), code, reason: message }, 'the source was not fetched to its end')
    })
    return changed
  }

  /** What is complete here of a URL, with the version that the source is to be asked for. */
  async #held(key: string): Promise<Publication | undefined> {
    const name = this.#nameOf(key)
    const info = name?.version === undefined ? undefined : await this.#publications.complete(name.contentId)
    if (info === undefined) return undefined
    const version = name!.version!
    const publication = this.#publications.ofContent(info)
    return { ...publication, version, sealed: publication.sealed.then((sealed) => ({ ...sealed, version })) }
  }

  #nameOf(key: string): KnownName | undefined {
    return this.#privateNames.get(key) ?? this.#known.nameOf(key)
  }

  async #remember(key: string, name: KnownName): Promise<void> {
    const known = this.#nameOf(key)
    if (known?.contentId === name.contentId && known.version === name.version) return
    if (!key.startsWith(PRIVATE)) return this.#known.record({ t: 'name', url: key, ...name })
    this.#privateNames.delete(key)
    this.#privateNames.set(key, name)
    for (const oldest of this.#privateNames.keys()) {
      if (this.#privateNames.size <= MAX_PRIVATE_NAMES) return
      this.#privateNames.delete(oldest)
    }
  }

  #key(source: UrlSource): string {
    // A source that somebody else has chosen proves nothing, whatever it is said to stand for.
    const key = this.#mustProve && source.key !== undefined ? `${new URL(source.url).host} ${source.key}` : keyOf(source)
    const names = Object.keys(source.headers).toSorted()
    if (names.length === 0) return key
    const secret = createHmac('sha256', this.#privateKey).update(JSON.stringify(names.map((name) => [name, source.headers[name]])))
    return `${PRIVATE}${secret.digest('hex')} ${key}`
  }
}

/** Whether everybody may read a source who knows where it is. */
function isOpen({ url, headers }: UrlSource): boolean {
  return Object.keys(headers).length === 0 && unsignedUrl(url) === url
}

/** How the keys of sources with headers begin: no URL does, and no key that somebody gives may. */
const PRIVATE = '\0'

/** Whether the source refuses this URL, and not everybody. */
export function isRefusal(error: unknown): boolean {
  return isPolycastError(error, 'source-forbidden') || isPolycastError(error, 'source-not-found')
}
