/** Finds the provider of a source's content, for gets and deliveries alike. To get the next one, a caller names those that have failed. */
import { fail } from '../../base/errors.ts'
import type { Node } from '../../cluster/node/node.ts'
import { openedHere, type Opened, type ContentLocator } from './content-locator.ts'
import type { PathOptions, ContentPublisher } from './content-publisher.ts'
import type { S3Sources } from './s3/s3-sources.ts'
import { isHub, type SourceName, type UrlSource } from './source-name.ts'
import type { Freshness } from './urls/url-resolver.ts'

export interface ProviderParts extends Pick<Node, 'time'> {
  readonly publisher: ContentPublisher
  readonly locator: ContentLocator
  readonly s3: S3Sources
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
  readonly signal: AbortSignal
}

/** `source` of the result is a URL as its reader knows it. Errors: path-…, source-…, object-…, hub-…, content-not-found, cancelled. */
export async function findProvider(
  { time, publisher, locator, s3 }: ProviderParts,
  source: SourceName,
  options: ProviderOptions,
): Promise<Opened & { readonly source?: UrlSource }> {
  const { avoid = new Set<string>(), signal, choice, placing } = options
  const freshness = { isFresh: false, mayBeStale: false, since: time.now(), ...options.freshness }
  if (source.kind === 'path') return openedHere(await publisher.path(source.path, { ...options, isFresh: freshness.isFresh }))
  if (source.kind === 'url' && isHub(source.url))
    return (await import('./hub/hub-opening.ts')).openHub(source, locator, { ...freshness, avoid, signal, choice })
  if (source.kind === 'url') return s3.open(source, locator, { ...freshness, avoid, signal, choice, hasTimes: placing?.times === true })
  const here = await publisher.held(source.id)
  const opened = here === undefined ? await locator.id(source.id, { ...options, avoid }) : openedHere(here)
  if (opened === undefined) throw fail('content-not-found', { id: source.id, where: 'on any live member' })
  return opened
}
