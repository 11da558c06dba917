/** Finds the provider of a source's content, for gets and deliveries alike. To get the next one, a caller names those that have failed. */
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { allows } from '../../../core/lib/hazards/hazard-table.ts'
import { fail, withDamage } from '../../../system/errors.ts'
import { refuseOpenFile } from '../../transfer/sources/open-sources.ts'
import type { Node } from '../../cluster/node/node.ts'
import { openedHere, renamed, type Opened, type ContentLocator, type SignUrl } from './content-locator.ts'
import type { PathOptions, ContentPublisher } from './content-publisher.ts'
import { refuseIncomplete, type Listings } from './listings.ts'
import type { SourceName, UrlSource } from './source-name.ts'
import type { Freshness } from './urls/url-resolver.ts'

export interface ProviderParts extends Pick<Node, 'time'> {
  readonly publisher: ContentPublisher
  readonly locator: ContentLocator
  readonly listings: Listings
}

export interface ProviderOptions extends Omit<PathOptions, 'isFresh'> {
  /** How new the content has to be; by default as new as now. */
  readonly freshness?: Partial<Freshness>
  /** Members that are not asked. Read coordinators that fail are added. */
  readonly avoid?: Set<string>
  /** Only a member that has the whole content will do, and none that is still fetching. */
  readonly isWhole?: boolean
  /** This node hands the ticket on, and need not be among those who may have the content. Holders accept that only from seeds. */
  readonly isForSource?: boolean
  /** A content that is named by its id is taken only from a node that would give it to this member. */
  readonly forMember?: string
  /** Given if the order has a token. */
  readonly signUrl?: SignUrl
  readonly signal: AbortSignal
}

/**
 * Finds a provider of the source's content. For a URL, the result's `source` is the URL as its reader knows it.
 * Errors: path-…, source-…, object-…, hub-…, content-not-found, cancelled.
 */
export async function findProvider(
  { time, publisher, locator, listings }: ProviderParts,
  source: SourceName,
  options: ProviderOptions,
): Promise<Opened & { readonly source?: UrlSource }> {
  const { avoid = new Set<string>(), signal, choice, placing, signUrl } = options
  const freshness = { isFresh: false, mayBeStale: false, since: time.now(), ...defined(options.freshness) }
  if (source.kind === 'path') {
    const publication = await publisher.path(source.path, { ...options, isFresh: freshness.isFresh })
    // The order has waited for a writer, but one may have come since. The reading cannot tell, because it skips a file that is known.
    await refuseOpenFile(source.path, options)
    return openedHere(publication)
  }
  if (source.kind === 'url') {
    const open = async (source: UrlSource) => ({ ...(await locator.url(source, { ...freshness, avoid, signal, signUrl })), source })
    const lister = await listings.listerOf(source.url)
    if (lister === undefined) return open(source)
    const opened = await lister.open<Opened>(source, {
      choice,
      hasTimes: placing?.times === true,
      signal,
      openAtOwner: async (source, name) => renamed(await open(source), name),
      ended: (opened) => locator.sealed(opened, signal),
    })
    if (!allows(options, 'source-incomplete')) refuseIncomplete(opened.warnings ?? [], freshness.isForDelivery === true)
    return opened
  }
  const here = await publisher.held(source.id)
  const opened =
    here !== undefined && locator.mayGiveFor(options.forMember, here)
      ? openedHere(here)
      : await locator.id(source.id, { ...options, avoid })
  if (opened !== undefined) return locator.withRights(opened)
  throw withDamage(fail('content-not-found', { id: source.id, where: 'on any live member' }), await publisher.damageOf(source.id))
}
