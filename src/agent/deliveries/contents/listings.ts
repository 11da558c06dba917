/** Lists the sources that have many objects, by the lister of their kind. It remembers what each listing has left out. */
import { fail } from '../../../system/errors.ts'
import { Queues } from '../../../system/queues.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { UrlInput } from '../../transfer/data-plane/data-plane.ts'
import type { Lister, ListerHost } from '../../transfer/sources/kinds/listed-source.ts'
import { kindOf, type SourceKind } from '../../transfer/sources/kinds/source-kinds.ts'
import { AS_STORED } from '../../transfer/sources/location.ts'
import type { ListedBlobsParts } from './blobs/listed-blobs.ts'
import type { LeftOut } from './known-contents.ts'
import { unsignedUrl } from './source-key.ts'
import { keyOf, type UrlSource } from './source-name.ts'

/** Sources whose left-out objects are remembered. */
const MAX_LEFT_OUT = 256
const MAX_SHOWN_REASONS = 3

export class Listings {
  readonly #host: ListerHost & ListedBlobsParts
  readonly #listers = new Map<SourceKind, Promise<Lister> | undefined>()
  /** Listings of one source take turns, since each is kept in memory. */
  readonly #turns = new Queues()
  readonly #leftOut = new Map<string, LeftOut>()

  constructor(host: ListerHost & ListedBlobsParts) {
    this.#host = host
  }

  /** Undefined if the URL's kind has single files. */
  listerOf(url: string): Promise<Lister> | undefined {
    const kind = kindOf(url)
    if (!this.#listers.has(kind)) this.#listers.set(kind, kind.lister?.(this.#host))
    return this.#listers.get(kind)
  }

  /** The data plane's input for any URL. Undefined if a listing shows that the source still has the version `held`. */
  async inputOf(source: UrlSource, held: string | undefined, isFresh: boolean): Promise<UrlInput | undefined> {
    const { url, headers } = source
    const lister = await this.listerOf(url)
    // Under any other key, the last reading may have had a URL of its own that worked only once. The signatures of S3 last for a time.
    const isReusable = keyOf(source) === url || url.endsWith(AS_STORED)
    if (lister === undefined) return { url, isReusable, headers: Object.keys(headers).length > 0 ? headers : undefined }
    const key = unsignedUrl(url)
    const { input, warnings, rules } = await this.#turns.run(key, () => lister.list(source, held, isFresh))
    if (warnings.length + rules.length === 0) this.#leftOut.delete(key)
    else remember(this.#leftOut, key, { warnings, rules }, MAX_LEFT_OUT)
    if (input?.listing.hasDigests !== true || isFresh) return input
    const { listedBlobs } = await import('./blobs/listed-blobs.ts')
    return { ...input, listing: { ...input.listing, blobs: await listedBlobs(this.#host, input, input.listing) } }
  }

  /** The objects that the last listing of a URL left out, and why. */
  leftOutOf(url: string): LeftOut {
    return kindOf(url).lister === undefined ? {} : (this.#leftOut.get(unsignedUrl(url)) ?? { warnings: [], rules: [] })
  }
}

/**
 * Refuses a source whose listing lacks objects that the order has not excluded. One listing serves orders with different allowances, and
 * its owner may be an older agent. So the node that has the order decides, by the owner's warnings. Errors: source-incomplete.
 */
export function refuseIncomplete(warnings: readonly string[], isForDelivery: boolean): void {
  const missing = warnings.filter((warning) => warning.includes(' was left out: '))
  const more = missing.length > MAX_SHOWN_REASONS ? ['There are more.'] : []
  if (missing.length > 0)
    throw fail('source-incomplete', { reasons: withoutStop([...missing.slice(0, MAX_SHOWN_REASONS), ...more].join(' ')) })
  // Members would keep the files that the source has dropped. A get removes no files anyway.
  const unnamed = isForDelivery ? warnings.find((warning) => warning.includes(' files are left out, too many')) : undefined
  if (unnamed !== undefined) throw fail('source-incomplete', { reasons: withoutStop(unnamed), variant: 'unnamed' })
}

/** The error's message adds the last full stop. */
function withoutStop(sentences: string): string {
  return sentences.replace(/\.$/, '')
}
