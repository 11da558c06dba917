/**
 * The owner's side of an `hf://` source: it lists one commit with the caller's token. The data plane then reads the files as it reads a
 * prefix of S3 (data-plane/publishing/prefix-source.ts), and checks each against its hash.
 *
 * The version is a hash of the listing, so a commit that changes none of the chosen files costs only the listing. All versions of one
 * repository are a family (former-prefixes.ts), whose files are read from the hub only once.
 */
import { createHash } from 'node:crypto'
import { Queues } from '../../../base/queues.ts'
import { remember } from '../../../base/remember.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { UrlInput } from '../../../transfer/data-plane/data-plane.ts'
import { FAMILY_DIGITS } from '../../../transfer/data-plane/publishing/former-prefixes.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import { HubApi } from '../../../transfer/sources/hub/hub-api.ts'
import { listHub, type HubListing } from '../../../transfer/sources/hub/hub-listing.ts'
import { hubNameOf, parseHubUrl, showHubLocation, type HubSource } from '../../../transfer/sources/hub/hub-url.ts'
import { markOf } from '../../../transfer/sources/s3/prefix-tree.ts'
import type { LeftOut } from '../known-contents.ts'

interface Parts extends Pick<Node, 'log' | 'closing'> {
  readonly http: HttpSourceOptions | undefined
}

/** Sources whose left-out files are remembered. */
const MAX_LEFT_OUT = 256

export class HubRepositories {
  readonly #parts: Parts
  /** One queue for each URL, since each listing is kept in memory. */
  readonly #listings = new Queues()
  readonly #leftOut = new Map<string, LeftOut>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Undefined if the source still has the version `held`, and these headers give access to it. With `isFresh` no file comes from the store.
   * Errors: hub-…, source-…, usage.
   */
  async list(url: string, headers: Record<string, string>, held: string | undefined, isFresh: boolean): Promise<UrlInput | undefined> {
    const source = parseHubUrl(url)
    const api = new HubApi(source, { ...this.#parts.http, headers }, this.#parts.closing)
    const listing = await this.#listings.run(url, () => listHub(api, source)).finally(() => api.close())
    const { commit, tree, files, warnings, rules } = listing
    if (rules.length === 0) this.#leftOut.delete(url)
    else remember(this.#leftOut, url, { warnings, rules }, MAX_LEFT_OUT)
    const version = versionOf(source, listing)
    if (version === held) return undefined
    const location = showHubLocation(source)
    this.#parts.log.info({ source: location, commit, files: files.length }, 'listed a commit of the hub')
    const hub = { location: showHubLocation({ ...source, revision: commit, path: '' }), isFresh }
    const prefix = { name: hubNameOf(source), at: api.filesUrl(commit), tree, files, version, query: {}, signatures: [], hub }
    return { url: location, headers, prefix: { ...prefix, bucket: source.repository } }
  }

  /** The files that the last listing of a source left out. */
  leftOut(url: string): LeftOut {
    return this.#leftOut.get(url) ?? { warnings: [], rules: [] }
  }
}

/** The endpoint is part of the family. Otherwise a caller's own hub could name a gated file's hash, and get it from the store. */
function versionOf({ endpoint, kind, repository }: HubSource, { tree, files }: HubListing): string {
  const family = createHash('sha256').update(`${endpoint} ${kind} ${repository}`).digest('hex')
  const listing = createHash('sha256').update(tree)
  for (const file of files) listing.update(markOf(file))
  return family.slice(0, FAMILY_DIGITS) + listing.digest('hex').slice(FAMILY_DIGITS)
}
