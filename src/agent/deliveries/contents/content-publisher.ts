/**
 * This node's publications: contents that it reads from a source while other nodes already fetch them. url-resolver.ts decides when a URL
 * is read.
 */
import { basename } from 'node:path'
import { allows, type Allowing } from '../../../core/lib/hazards/hazard-table.ts'
import type { Priority } from '../../../core/lib/priority.ts'
import type { PublishInput, PublishOptions, PublishedContent, Ticket, UrlInput } from '../../transfer/data-plane/data-plane.ts'
import type { ContentInfo } from '../../transfer/store/content-info.ts'
import type { Placing } from '../../transfer/data-plane/output-request.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { KnownContents, LeftOut } from './known-contents.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { SourceChoice } from '../../../outputs/source-choice.ts'
import type { Node } from '../../cluster/node/node.ts'
import { isWritten } from '../../transfer/sources/open-sources.ts'
import { STEADY_MS } from '../../transfer/sources/source-file.ts'
import { isReliable, stampOf } from './path-stamp.ts'
import type { Unfinished } from './urls/source-records.ts'
import type { Listings } from './listings.ts'
import type { UrlSource } from './source-name.ts'

/** The result of a publication. */
export interface Sealed {
  contentId: string
  totalBytes: number
  /** The source's version, if it names one. */
  version?: string
}

/** A content that others may fetch from here. */
export interface Publication extends LeftOut {
  readonly ticket: Ticket
  /** Set if the content was already complete here. */
  readonly known?: Sealed
  /** The version that a URL's source has begun to give. */
  readonly version?: string
  /** Resolves if the reading continues with a version other than `version`. */
  readonly otherVersion?: Promise<void>
  readonly sealed: Promise<Sealed>
}

/** How a file or directory is published. */
export interface PathOptions extends Allowing {
  /** The content's name; by default its base name. */
  readonly name?: string
  /** How the receivers will place the content. Some placings need more information about a directory. */
  readonly placing?: Placing
  readonly choice?: SourceChoice
  /** Set if the source may disappear once it has been read, so that the store needs its own copy. */
  readonly isKept?: boolean
  readonly isFresh?: boolean
  /** Set if the store may drop the content once a later version of the path was sent. */
  readonly isReplaceable?: boolean
  /** Set where the path may have changed since it was ordered. */
  readonly again?: ReadingAgain
  /** See `PublishOptions`. */
  readonly priority?: Priority
  /** Ends a wait for memory. */
  readonly signal?: AbortSignal
}

export interface ReadingAgain {
  /** See `PublishInput`. */
  readonly orderedAt: number
  /** The steady time by which the reading must have begun or failed. */
  readonly deadline: number
}

type PathInput = Extract<PublishInput, { path: string }>

interface Parts extends Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'time' | 'log'> {
  readonly known: KnownContents
  readonly listings: Listings
}

/** How long an order waits for a changed source to be finished. Each attempt to read it takes `STEADY_MS`. */
const PATIENCE_MS = 10_000
const MAX_READINGS = PATIENCE_MS / STEADY_MS
/** Results of publications that are remembered for nodes that ask a little later. */
const MAX_ENDS = 1024

/** Starts and tracks the publications of a node. */
export class ContentPublisher {
  readonly #parts: Parts
  /** For each uploaded content that is waiting for its order, by id: the function that releases it. */
  readonly #awaiting = new Map<string, () => void>()
  readonly #bySwarm = new Map<string, Publication>()
  readonly #ends = new Map<string, Sealed | PolycastError>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** See `DataPlane.awake`. */
  awake(): Promise<void> {
    return this.#parts.dataPlane.awake()
  }

  /**
   * Publishes the current content of a URL. Undefined if the source still has the version `held`. With `isFresh` no file of a hub comes
   * from an earlier version. Errors: source-…, hub-….
   */
  async url(source: UrlSource, held?: string, unfinished?: Unfinished, isFresh = false): Promise<Publication | undefined> {
    const listed = await this.#parts.listings.inputOf(source, held, isFresh)
    if (listed === undefined) return undefined
    const whole = source.memberSources === undefined ? listed : { ...listed, memberSources: source.memberSources }
    const input = unfinished === undefined ? whole : { ...whole, parts: unfinished.parts, partsVersion: unfinished.version }
    return this.#publishIfChanged(input, held, {})
  }

  /** Publishes the content of a URL, which must match the input's digest or version. Errors: source-…, digest-mismatch. */
  blob(input: UrlInput, priority: Priority): Promise<Publication> {
    return this.#publish(input, { isForImages: true, priority })
  }

  /** Publishes bytes while this node produces them. */
  made(pieces: AsyncIterable<Uint8Array>, options: PublishOptions): Promise<PublishedContent> {
    return this.#parts.dataPlane.publishMade(pieces, this.#withReceivers(options))
  }

  /**
   * Publishes a file or directory of this machine. A path that is known to be unchanged is not read again, except with `isFresh` or
   * `isKept`: the known content may have its bytes in that very file. Errors: path-….
   */
  async path(path: string, options: PathOptions = {}): Promise<Publication> {
    const { name = basename(path), placing, choice, allow, isKept = false, isFresh = false, again } = options
    const before = await stampOf(path)
    // Another order may have sent a changed file while it was half-written.
    const isChanged = again !== undefined && before !== undefined && !isReliable(before, before, again.orderedAt)
    const isRead = isKept || isFresh || isChanged
    const knownId = before === undefined || isRead ? undefined : this.#parts.known.contentOfPath(path, before.text)
    const known = knownId === undefined ? undefined : await this.complete(knownId)
    if (known !== undefined) return this.ofContent({ ...known, name })
    const directory = before === undefined && !isRead ? this.#parts.known.knownPath(path) : undefined
    const input = { path, hasTimes: placing?.times === true, choice, allow, isKept: isKept || undefined, isFresh: isFresh || undefined }
    // A write through mmap can keep the stamp, so that of a file with a writer is not recorded.
    const isOpen = before !== undefined && allows(options, 'source-open') && (await isWritten(path))
    const changed = await this.#publishSteady(input, name, directory?.stamp, options)
    // `complete` checks every file of the last version, so it is called only if the directory is unchanged.
    const last = changed === undefined ? await this.complete(directory!.contentId) : undefined
    if (last !== undefined) return this.ofContent({ ...last, name })
    const publication = changed ?? (await this.#publishSteady(input, name, undefined, options))!
    publication.sealed
      .then(async ({ contentId, version }) => {
        const after = before === undefined ? undefined : await stampOf(path)
        const isSame = !isOpen && before !== undefined && after !== undefined && isReliable(before, after, Date.now())
        const stamp = isSame ? after.text : before === undefined ? version : undefined
        if (stamp !== undefined) await this.#parts.known.record({ t: 'path', path, stamp, contentId })
      })
      .catch((error: unknown) => {
        this.#parts.log.debug({ path, reason: asPolycastError(error).message }, 'the content of a path could not be recorded')
      })
    return publication
  }

  /** Publishes a temporary file. The content is copied into the store, and the path is not remembered. Errors: path-…. */
  passing(path: string, name: string, isForImages = false): Promise<Publication> {
    return this.#publish({ path, isKept: true }, { name, isForImages: isForImages || undefined })
  }

  /**
   * Marks a publication as wanted until the returned function is called. The store keeps its content meanwhile.
   * A publication that no one wants is not read further.
   */
  want(swarmId: string): () => void {
    return this.#parts.dataPlane.watchSwarm(swarmId, () => undefined)
  }

  /** Keeps an uploaded content until `ordered` is called for it, or for `ms` if its client has gone. */
  keepForOrder(contentId: string, ms: number): void {
    const ends = [this.want(contentId), this.#parts.clock.schedule(ms, () => this.ordered(contentId))]
    this.ordered(contentId)
    this.#awaiting.set(contentId, () => ends.forEach((end) => end()))
  }

  /** Releases an uploaded content once its order has arrived. From now on the order keeps the content, unless it was refused. */
  ordered(contentId: string): void {
    this.#awaiting.get(contentId)?.()
    this.#awaiting.delete(contentId)
  }

  /** A complete content of this node as a publication. */
  ofContent(info: ContentInfo): Publication {
    const known: Sealed = { contentId: info.id, totalBytes: info.totalBytes ?? info.haveBytes }
    return { ticket: this.ticket({ swarmId: info.id, name: info.name }), known, sealed: Promise.resolve(known) }
  }

  /** The ticket by which others fetch a swarm from this node. */
  ticket(swarm: Omit<Ticket, 'trackers'>): Ticket {
    return this.#parts.dataPlane.withPass({ ...swarm, trackers: [this.#parts.calls.selfAddress] })
  }

  /** A content that is complete here. */
  async complete(id: string): Promise<ContentInfo | undefined> {
    const info = await this.#parts.dataPlane.content(id)
    return info?.state === 'complete' ? info : undefined
  }

  /** See `ContentInfo.damage`. Never rejects, because it only adds to another error. */
  async damageOf(id: string): Promise<string | undefined> {
    return (await this.#parts.dataPlane.content(id).catch(() => undefined))?.damage
  }

  /** A content that is complete here, or that this node is reading from its source. */
  async held(id: string): Promise<Publication | undefined> {
    const info = await this.complete(id)
    return info === undefined ? this.running(id) : this.ofContent(info)
  }

  /** Whether a content of this node came for a container image. */
  async isForImages(id: string): Promise<boolean> {
    return (await this.#parts.dataPlane.content(id))?.isForImages === true
  }

  /** The running publication whose swarm id has this prefix. */
  running(idPrefix: string): Publication | undefined {
    for (const [swarmId, publication] of this.#bySwarm) if (swarmId.startsWith(idPrefix)) return publication
    return undefined
  }

  /** The result or error of a publication. Undefined while it runs, or if this process did not start it. */
  endOf(swarmId: string): Sealed | PolycastError | undefined {
    return this.#ends.get(swarmId)
  }

  async #publish(input: PublishInput, options: PublishOptions, signal?: AbortSignal): Promise<Publication> {
    return this.#begun(await this.#parts.dataPlane.publish(input, this.#withReceivers(options), signal))
  }

  /** Undefined if the source still has the version `held`. */
  async #publishIfChanged(
    input: PublishInput,
    held: string | undefined,
    options: PublishOptions,
    signal?: AbortSignal,
  ): Promise<Publication | undefined> {
    if (held === undefined) return this.#publish(input, options, signal)
    const changed = await this.#parts.dataPlane.publishIfChanged(input, held, this.#withReceivers(options), signal)
    return changed && this.#begun(changed)
  }

  /** Every live member counts as a possible receiver. */
  #withReceivers(options: PublishOptions): PublishOptions {
    return { receivers: this.#parts.calls.live().length, ...options }
  }

  /**
   * Publishes a path, and tries again while it is changing. A small source is read before any node hears of it, so its first reading may
   * fail here too.
   */
  async #publishSteady(
    input: PathInput,
    name: string,
    held: string | undefined,
    { again, priority, isReplaceable, signal }: PathOptions,
  ): Promise<Publication | undefined> {
    const { time } = this.#parts
    const { orderedAt = Date.now(), deadline = Infinity } = again ?? {}
    // The last attempt ends before the order does, so that the order's error names the cause.
    const lastAt = Math.min(time.now() + PATIENCE_MS, deadline - 2 * STEADY_MS)
    for (let reading = 1; ; reading++) {
      try {
        return await this.#publishIfChanged(
          reading === 1 && again === undefined ? input : { ...input, orderedAt },
          held,
          { name, priority, sentFrom: isReplaceable === true ? input.path : undefined },
          signal,
        )
      } catch (error) {
        const { code, params } = asPolycastError(error)
        if (code !== 'path-changed' || 'isFinal' in params || reading === MAX_READINGS || time.now() >= lastAt) throw error
      }
    }
  }

  #begun(publication: PublishedContent): Publication {
    const { swarmId } = publication.ticket
    this.#bySwarm.set(swarmId, publication)
    const end = (how: Sealed | PolycastError): void => {
      this.#bySwarm.delete(swarmId)
      remember(this.#ends, swarmId, how, MAX_ENDS)
    }
    publication.sealed.then(end, (error: unknown) => end(asPolycastError(error)))
    return publication
  }
}
