/**
 * Finds the member from which to fetch a content. This module has both sides of `content.open` and `content.sealed`.
 *
 * The read coordinator of a URL is a seed, called its owner (read-once/). It reads the source itself, for all nodes. Without a seed that
 * answers, this node reads the source. A limited member always does.
 *
 * For a content id all members are asked in parallel, seeds first, and the first that has it is taken. An owner that lacks the current
 * content of a URL searches in the same way, and answers with the ticket of the member that holds it.
 */
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { isLoopback } from '../../../system/network/addresses.ts'
import { beyondLimits } from '../../credentials/rights/member-limits.ts'
import { within } from '../../../system/waiting.ts'
import { isConnectionRefused } from '../../../system/errno.ts'
import type { Caller, Ticket } from '../../transfer/data-plane/data-plane.ts'
import { asPolycastError, fail, isPolycastError } from '../../../system/errors.ts'
import type { Callee } from '../../cluster/calls/member-calls.ts'
import { isLimited, type Member } from '../../cluster/membership/member.ts'
import type { Node } from '../../cluster/node/node.ts'
import { leadsToLoopback } from '../../transfer/sources/address-filter.ts'
import { bareHost } from '../../transfer/sources/location.ts'
import { findKind, kindOf, SCHEMES } from '../../transfer/sources/kinds/source-kinds.ts'
import { CONTENT_OPEN, CONTENT_SEALED, MAX_AVOIDED } from './content-messages.ts'
import type { OpenParams, OpenResult, SealedResult } from './content-messages.ts'
import type { Publication, ContentPublisher, Sealed } from './content-publisher.ts'
import { Coordinators, isNodeFault } from './read-once/coordinators.ts'
import { firstAnswer, SharedSearches } from './read-once/member-search.ts'
import { callReader } from './read-once/reader-watch.ts'
import type { Provider } from './provider-follower.ts'
import type { Listings } from './listings.ts'
import { keyOf, loggable } from './source-name.ts'
import type { UrlSource } from './source-name.ts'
import type { Transfers } from './transfers.ts'
import { staleWarning, withLastContent } from './urls/url-resolver.ts'
import type { FindHolder, Freshness, Holder, UrlContent, UrlResolver } from './urls/url-resolver.ts'
import type { LeftOut } from './known-contents.ts'
import type { KnownRights, SourceRights } from './source-rights.ts'

/** A content that can be fetched, and the member that provides it. */
export interface Opened extends LeftOut {
  readonly ticket: Ticket
  readonly known: Sealed | undefined
  /** Undefined if this node itself publishes the content. */
  readonly provider: Callee | undefined
  /** This node's publication, if it is the provider. */
  readonly publication: Publication | undefined
  /** The content is not for every member. */
  readonly isPrivate?: boolean
  /** The rights at its source, if the content was found by its id and is not public. */
  readonly rights?: SourceRights
}

interface IdOptions {
  readonly avoid: ReadonlySet<string>
  /** Accept only a member that has the whole content. */
  readonly isWhole?: boolean
  /** This node asks as the owner of a URL or as a standby, and hands the ticket on. */
  readonly isForSource?: boolean
  /** As `ProviderOptions.forMember`. */
  readonly forMember?: string
  /** The members to ask. Default: all live members, seeds first. */
  readonly among?: readonly Member[]
  readonly signal: AbortSignal
}

/**
 * An owner answers once the source has sent its headers. It retries a failing source several times, and waits as long as the source asks,
 * which may be 10 min each time. The membership, not this timeout, detects an owner that dies meanwhile.
 */
const OPEN_URL_TIMEOUT_MS = 3_600_000
const OPEN_ID_TIMEOUT_MS = 5_000
/** After so many members have failed to give a URL's content to one order, the source is read again. */
const MAX_FAILED_HOLDERS = 4
/** How often a provider is probed. Gossip takes about two seconds to declare a member dead, and a probe notices it sooner. */
const PROBE_EVERY_MS = 250
const PROBE_TIMEOUT_MS = 5_000
/** `content.sealed` answers after this time at the latest. */
const SEALED_WAIT_MS = 12_000
const SEALED_TIMEOUT_MS = 40_000

/** Whether a member may have the content found for an id or an id prefix: not at all, as one of a chosen few, or like any member. */
export type MayHave = (
  found: OpenResult,
  asked: string,
  member: string,
  fixedTags?: Caller['fixedTags'] | 'unknown',
) => 'no' | 'private' | 'open'

/** The URLs that a seed of a secured cluster reads for members, beside public addresses. */
export interface MemberReads {
  /** The hosts that any member may name (host-matching.ts). */
  sources(): string
  /** Whether a token has signed that this member asks for this URL. Such a URL may name any host. */
  isOfToken(url: string, member: string, signed: unknown): boolean
}

/** Signs the request for a URL with the token of an order. */
export type SignUrl = (url: string) => object

interface Parts extends Pick<Node, 'calls' | 'clock' | 'time' | 'log' | 'isSecured' | 'closing'> {
  readonly known: KnownRights
  readonly publisher: ContentPublisher
  readonly listings: Listings
  readonly urlResolver: UrlResolver
  readonly transfers: Transfers
  readonly mayHave?: MayHave
  readonly memberReads?: MemberReads
}

type UrlOptions = Freshness & { readonly avoid: Set<string>; readonly signal: AbortSignal; readonly signUrl?: SignUrl }

/** Finds the provider of a content, and answers the members that look for one. */
export class ContentLocator {
  readonly #parts: Parts
  readonly #owners: Coordinators
  readonly #searches: SharedSearches<Holder>

  constructor(parts: Parts) {
    const { calls, clock } = parts
    this.#parts = parts
    this.#owners = new Coordinators(() => (isLimited(calls.self) ? [] : calls.seeds()), Infinity)
    this.#searches = new SharedSearches(clock)
    calls.handle(CONTENT_OPEN, (params, from) => this.#serveOpen(params, from))
    calls.handle(CONTENT_SEALED, ({ swarmId }) => this.#serveSealed(swarmId))
  }

  /**
   * Opens a URL at its owner, which asks the source. Owners that fail are added to `avoid` and not asked again.
   * Errors: the owner's source-…, cancelled.
   */
  async url(source: UrlSource, options: UrlOptions): Promise<Opened> {
    const { calls, urlResolver, log } = this.#parts
    const { avoid } = options
    let isDeclined = false
    const ask = async (owner: Member): Promise<Opened | 'here' | undefined> => {
      if (avoid.has(owner.name)) return undefined
      if (owner.name === calls.selfName) return 'here'
      const answer = await this.#askOwner(owner, source, options)
      isDeclined ||= answer === null && owner.isSenderOnly !== true && !namesLoopback(source.url)
      const opened = answer === null ? undefined : await this.#openAt(owner, answer)
      if (opened === undefined) avoid.add(owner.name)
      return opened
    }
    const kind = findKind(source.url)
    const ownerKey = kind?.ownerKeyOf?.(source.url) ?? keyOf(source)
    try {
      const opened = await this.#owners.ask(ownerKey, ask, ({ name }, error) => {
        if (!isNodeFault(error) && !isPolycastError(error, 'not-a-seed')) throw error
        avoid.add(name)
        log.warn(
          { logCode: 'source-owner-silent', member: name, source: loggable(source.url), reason: asPolycastError(error).message },
          'the owner of the source does not answer; asking the next',
        )
      })
      if (opened !== undefined && opened !== 'here') return opened
      const content = await urlResolver.publish(source, options, this.#holderBeside(avoid))
      if (content.holder === undefined) return openedHere(content)
      const { holder, warnings, rules } = content
      return { ...openedAt({ name: holder }, answerOf(content)), isPrivate: urlResolver.isPrivate(source), warnings, rules }
    } catch (error) {
      return this.#lastOf(source, options, isDeclined ? withDeclined(error) : error)
    }
  }

  /**
   * Finds a member that has a content (all of it, with `isWhole`). Undefined if no answering member does. Errors: cancelled,
   * content-ambiguous.
   */
  async id(id: string, options: IdOptions): Promise<Opened | undefined> {
    const { calls, log } = this.#parts
    const members = (options.among ?? calls.live()).filter((member) => !options.avoid.has(member.name))
    const params: OpenParams = options.isForSource === true ? { id, isForSource: true } : { id }
    const asked = options.forMember === undefined ? params : { ...params, forMember: options.forMember }
    let ambiguous: unknown
    const found = await firstAnswer(members, options.signal, async (member, signal) => {
      try {
        const answer = await calls.call(member, CONTENT_OPEN, asked, { timeoutMs: OPEN_ID_TIMEOUT_MS, signal })
        if (answer === null || !answer.ticket.swarmId.startsWith(id)) return undefined
        // Only the ticket's id verifies the bytes. A content id beside it is the member's claim.
        if ((answer.contentId ?? answer.ticket.swarmId) !== answer.ticket.swarmId) return undefined
        if (options.isWhole === true && answer.contentId === undefined) return undefined
        // Receivers verify a content by its ticket alone, so a ticket that is handed on must name exactly the requested content.
        return options.isForSource === true && answer.ticket.swarmId !== id ? undefined : openedAt(member, answer)
      } catch (error) {
        if (isPolycastError(error, 'content-ambiguous')) ambiguous = error
        else if (!signal.aborted)
          log.debug({ member: member.name, reason: asPolycastError(error).message }, 'a member did not say whether it has a content')
        return undefined
      }
    })
    if (found !== undefined) return found
    if (options.signal.aborted) throw fail('cancelled', { reason: 'while the members were asked for it' })
    if (ambiguous !== undefined) throw ambiguous
    return undefined
  }

  /** Adds this node's own note of a content's rights, which outranks its provider's. */
  withRights<T extends Opened>(opened: T): T {
    const rights = this.#parts.known.rightsOf(opened.known?.contentId ?? opened.ticket.swarmId)
    return rights === undefined ? opened : { ...opened, rights }
  }

  /** Whether this node gives one of its contents to an order that has only the rights of `member`. */
  mayGiveFor(member: string | undefined, { ticket, known }: Publication): boolean {
    return member === undefined || this.#accessOf(member, { ticket, ...known }) !== 'no'
  }

  /** Another node asks for the member, so the tags in the member's certificate are unknown. */
  #accessOf(member: string, found: OpenResult): ReturnType<MayHave> | undefined {
    return member === this.#parts.calls.selfName ? 'private' : this.#parts.mayHave?.(found, found.ticket.swarmId, member, 'unknown')
  }

  /** Finds a member that has a whole content: first among the likely ones, then among all. Never rejects. */
  async holderOf(id: string, likely: readonly Member[], options: Partial<IdOptions> = {}): Promise<Holder | undefined> {
    const all = { avoid: new Set<string>(), isWhole: true, signal: this.#parts.closing, ...defined(options) }
    try {
      const found = (await this.id(id, { ...all, among: likely })) ?? (await this.id(id, all))
      return found?.provider && { name: found.provider.name, ticket: found.ticket }
    } catch {
      return undefined // This node shuts down, or a member calls a full id ambiguous. The source can still be read.
    }
  }

  /**
   * Asks the provider how the publication of an opened content ends. Rejects with the publication's error. Undefined if the provider has
   * forgotten it or is lost; only the transfer can tell then.
   */
  async sealed({ known, publication, provider, ticket }: Opened, signal: AbortSignal): Promise<Sealed | undefined> {
    if (provider === undefined || known !== undefined) return publication?.sealed ?? known
    const poll = (): Promise<SealedResult> =>
      this.#parts.calls.call(provider, CONTENT_SEALED, { swarmId: ticket.swarmId }, { timeoutMs: SEALED_TIMEOUT_MS, signal })
    for (;;) {
      const answer = await callReader(this.#parts, provider.name, signal, poll)
      if (answer?.state === 'sealed') return { contentId: answer.contentId, totalBytes: answer.totalBytes }
      if (answer?.state !== 'running') return undefined
    }
  }

  /**
   * Wraps the provider of an opened content for a follower. Returns undefined if the provider is this node. While it reads the source, it
   * counts as lost if it cannot tell how the reading ends (`sealed` is the result of the method of that name). Afterwards it is probed
   * while `isProbed` holds, and counts as lost if its port refuses the connection.
   */
  providerOf(opened: Opened, sealed: Promise<Sealed | undefined>, isProbed = (): boolean => false): Provider | undefined {
    const { provider, ticket, known } = opened
    if (provider === undefined) return undefined
    let isReading = known === undefined
    const ask: Provider['ask'] = async (signal) => {
      if (isReading) {
        isReading = false
        // If the source fails, the transfer ends with that error.
        return sealed.then((end) => (end === undefined ? 'lost' : 'whole')).catch(() => undefined)
      }
      if (!isProbed()) return undefined
      const probe = this.#parts.calls.call(provider, CONTENT_SEALED, { swarmId: ticket.swarmId }, { timeoutMs: PROBE_TIMEOUT_MS, signal })
      return (await probe.then(() => false, isConnectionRefused)) ? 'lost' : 'whole'
    }
    return { name: provider.name, state: isReading ? 'reading' : 'whole', stillMs: { reading: 0, whole: PROBE_EVERY_MS }, ask }
  }

  /** The content that another node has opened for a URL. */
  async #openAt(owner: Member, answer: OpenResult): Promise<Opened> {
    const { calls, publisher } = this.#parts
    const { holder = owner.name, contentId = '', ticket, rules, warnings } = answer
    const info = holder === calls.selfName ? await publisher.complete(contentId) : undefined
    if (info !== undefined) return openedHere({ ...publisher.ofContent({ ...info, name: ticket.name }), warnings, rules })
    return { ...openedAt({ name: holder }, answer), warnings, rules }
  }

  /**
   * Returns a search for a holder that is not in `avoid`. The holder that the last search found is asked first, so that not every order
   * asks all members.
   */
  #holderBeside(avoid: ReadonlySet<string>): FindHolder {
    const { calls } = this.#parts
    return async (id) => {
      if ([...avoid].filter((name) => calls.isLive(name)).length >= MAX_FAILED_HOLDERS) return undefined
      return this.#searches.find(
        id,
        (found, ageMs) => ageMs === undefined && !avoid.has(found?.name ?? ''),
        (last) => this.holderOf(id, last && calls.isLive(last.name) ? [calls.member(last.name)!] : [], { avoid, isForSource: true }),
      )
    }
  }

  async #askOwner(owner: Callee, source: UrlSource, options: UrlOptions): Promise<OpenResult | null> {
    const { url, headers, key } = source
    this.#parts.calls.expect([owner.name])
    // Wait for the data plane's thread before computing the order's age. If the age left out the thread's start, the owner would ask the
    // source once more.
    await this.#parts.publisher.awake()
    const params: OpenParams = {
      url,
      headers: Object.keys(headers).length > 0 ? headers : undefined,
      key,
      signed: options.signUrl && options.signUrl(url),
      fresh: options.isFresh ? true : undefined,
      staleIfError: options.mayBeStale ? true : undefined,
      isForDelivery: options.isForDelivery || undefined,
      ageMs: Math.max(0, this.#parts.time.now() - options.since),
      takesRules: kindOf(url).lister && true,
      avoid: options.avoid.size === 0 ? undefined : [...options.avoid].slice(-MAX_AVOIDED),
    }
    // The owner chooses the bytes, and a member can call itself a seed in gossip. So its certificate is checked.
    const { calls, isSecured: needsSeedRole } = this.#parts
    return calls.call(owner, CONTENT_OPEN, params, { timeoutMs: OPEN_URL_TIMEOUT_MS, signal: options.signal, needsSeedRole })
  }

  /** The last known content of a source that the owner cannot reach, if the order accepts it and some node still has it. */
  async #lastOf(source: UrlSource, options: Freshness & { signal: AbortSignal }, error: unknown): Promise<Opened> {
    if (!isPolycastError(error, 'source-failed')) throw error
    const last = this.#parts.urlResolver.lastKnown(source)
    if (last === undefined) throw error
    const { contentId: id, rules } = last
    const warnings = [staleWarning(error)]
    const info = await this.#parts.publisher.complete(id)
    if (!options.mayBeStale) throw info === undefined ? error : withLastContent(error, this.#parts.calls.selfName)
    if (info !== undefined) return openedHere({ ...this.#parts.publisher.ofContent(info), warnings, rules })
    const opened = await this.id(id, { avoid: new Set(), signal: options.signal })
    if (opened === undefined) throw error
    return { ...opened, warnings, rules }
  }

  async #serveOpen(params: OpenParams, { name: caller, hasSeedRole, fixedTags, limits }: Caller): Promise<OpenResult | null> {
    if (params.url !== undefined && limits !== undefined) throw beyondLimits(caller, 'have another member read a URL')
    if (params.url !== undefined) return this.#serveUrl(params.url, params, { name: caller, hasSeedRole })
    if (params.id === undefined) throw fail('bad-request', { reason: 'content.open needs a url or an id' })
    const found = await this.#held(params.id)
    const forMember = hasSeedRole === true ? params.forMember : undefined
    const own =
      found && (forMember === undefined ? this.#parts.mayHave?.(found, params.id, caller, fixedTags) : this.#accessOf(forMember, found))
    // The seed hands the ticket on, to a member for which it asked the source or to the receivers of an order that it inherited.
    const access = own === 'no' && params.isForSource === true && hasSeedRole === true && forMember === undefined ? 'private' : own
    // A member without access gets the same answer as for a content that is not here.
    if (found === null || access === 'no') return null
    if (access === 'open' && limits !== undefined) return null
    if (access === 'open' && (await this.#isForImages(found.ticket.swarmId))) return null
    const rights = this.#parts.known.rightsOf(found.contentId ?? found.ticket.swarmId)
    return { ...found, ...(access === 'private' && { isPrivate: true }), ...(rights && { rights }) }
  }

  /** Answers null for a URL that this node does not read for the caller. The caller then asks the next owner, or reads the URL itself. */
  async #serveUrl(url: string, params: OpenParams, from: { name: string; hasSeedRole: boolean | undefined }): Promise<OpenResult | null> {
    const { calls, memberReads } = this.#parts
    if (calls.self.isSenderOnly === true) return null
    if (memberReads === undefined || from.hasSeedRole === true) return this.#readFor(from.name, url, params)
    if (!calls.self.isSeed) return null
    // If this node is bound to loopback, every caller comes from this machine.
    if (isLoopback(calls.self.address)) return this.#readFor(from.name, url, params)
    if (namesLoopback(url)) return null
    const memberSources = memberReads.isOfToken(url, from.name, params.signed) ? '*' : memberReads.sources()
    return this.#readFor(from.name, url, params, memberSources).catch((error: unknown) => {
      if (isPolycastError(error, 'source-refused')) return null
      throw error
    })
  }

  async #readFor(caller: string, url: string, params: OpenParams, memberSources?: string): Promise<OpenResult> {
    const { urlResolver, time } = this.#parts
    const unsupported = (reason: string): Error => fail('source-unsupported', { url: loggable(url), reason })
    // Other nodes must not read this machine's files.
    if (findKind(url) === undefined)
      throw unsupported(`a seed fetches ${SCHEMES.slice(0, -1).join(':, ')}: and ${SCHEMES.at(-1)}: for others`)
    const { headers = {}, key, fresh: isFresh = false, staleIfError: mayBeStale = false, ageMs = 0, avoid, takesRules = false } = params
    const filter = memberSources !== undefined && { memberSources }
    const source: UrlSource = { kind: 'url', url, headers, key: kindOf(url).isProvedByListing ? undefined : key, ...filter }
    const content = await urlResolver.publish(
      source,
      { isFresh, mayBeStale, isForDelivery: params.isForDelivery === true, since: time.now() - ageMs },
      this.#holderBeside(new Set(avoid)),
    )
    const { holder, warnings = [], rules = [] } = content
    return {
      ...answerOf(content),
      // An agent of 0.6.0 asks once more without this.
      isCurrent: true,
      ...(urlResolver.proved(source, content, caller) && { isPrivate: true }),
      ...(holder !== undefined && { holder }),
      ...(warnings.length > 0 && { warnings }),
      ...(takesRules && { rules }),
    }
  }

  /** Blobs and their differences are given only by the calls about blobs, which know which of them are private. */
  async #isForImages(swarmId: string): Promise<boolean> {
    return this.#parts.transfers.isForImages(swarmId) || this.#parts.publisher.isForImages(swarmId)
  }

  async #held(id: string): Promise<OpenResult | null> {
    const publication = await this.#parts.publisher.held(id)
    if (publication !== undefined) return answerOf(publication)
    const ticket = this.#parts.transfers.ticketOf(id)
    return ticket === undefined ? null : { ticket }
  }

  async #serveSealed(swarmId: string): Promise<SealedResult> {
    const { publisher, clock, closing } = this.#parts
    const running = publisher.running(swarmId)
    const end =
      running === undefined
        ? publisher.endOf(swarmId)
        : await within(clock, SEALED_WAIT_MS, running.sealed, closing).finally(publisher.want(swarmId))
    if (end instanceof Error) throw end
    if (end !== undefined) return { state: 'sealed', contentId: end.contentId, totalBytes: end.totalBytes }
    if (running !== undefined && closing.aborted) throw fail('shutting-down', {})
    return { state: running === undefined ? 'unknown' : 'running' }
  }
}

/** Adds to the error of a source why this node had to read it itself. */
function withDeclined(error: unknown): unknown {
  if (!isPolycastError(error, 'source-failed')) return error
  const { url = '', reason = '' } = error.params
  const why = 'No seed reads it for this machine: its address is internal, and their option member-sources does not list it'
  return fail('source-failed', { ...error.params, url, reason: `${reason}. ${why}` }, error)
}

function namesLoopback(url: string): boolean {
  const host = URL.canParse(url) && kindOf(url).lister === undefined ? bareHost(new URL(url).hostname) : ''
  return leadsToLoopback(host) || /(^|\.)localhost\.?$/.test(host)
}

function openedAt(provider: Callee, answer: OpenResult): Opened {
  const { ticket, contentId, totalBytes } = answer
  const known = contentId === undefined || totalBytes === undefined ? undefined : { contentId, totalBytes }
  return { ticket, known, provider, publication: undefined, isPrivate: answer.isPrivate === true, rights: answer.rights }
}

/** A content that this node provides. */
export function openedHere(publication: UrlContent): Opened {
  const { ticket, known, warnings, rules } = publication
  return { ticket, known, provider: undefined, publication, warnings, rules }
}

/** The same content under the name that its order gives it. */
export function renamed<T extends Opened>(opened: T, name: string): T {
  const ticket = { ...opened.ticket, name }
  return { ...opened, ticket, publication: opened.publication && { ...opened.publication, ticket } }
}

function answerOf({ ticket, known }: Publication): OpenResult {
  return known === undefined ? { ticket } : { ticket, contentId: known.contentId, totalBytes: known.totalBytes }
}
