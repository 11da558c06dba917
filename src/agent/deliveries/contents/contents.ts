/** Connects the parts that bring contents to this node and give them to others. */
import { join } from 'node:path'
import type { Node } from '../../cluster/node/node.ts'
import { ContentFetcher } from './content-fetcher.ts'
import { BlobRegister } from './blobs/blob-register.ts'
import { BlobService } from './blobs/blob-service.ts'
import { ContentPins } from './content-pins.ts'
import { Listings } from './listings.ts'
import type { KnownContents } from './known-contents.ts'
import { ContentLocator, type MayHave, type MemberReads } from './content-locator.ts'
import { ContentPublisher } from './content-publisher.ts'
import type { S3Settings } from './s3/s3-settings.ts'
import { S3Sources } from './s3/s3-sources.ts'
import { SharedThreads } from './shared-threads.ts'
import type { UpdateOptions } from './updates/update-parts.ts'
import { Updates } from './updates/updates.ts'
import { SourceRecords } from './urls/source-records.ts'
import { Transfers } from './transfers.ts'
import { UrlParts } from './urls/url-parts.ts'
import { UrlResolver } from './urls/url-resolver.ts'

export interface ContentsOptions {
  readonly known: KnownContents
  /** In a secured cluster: decides which members may fetch a content. */
  readonly mayHave: MayHave | undefined
  /** In a secured cluster: decides which URLs a seed reads for members. */
  readonly memberReads?: MemberReads
  /** The agent's default S3 store and its connection settings. */
  readonly s3: S3Settings | undefined
  /** Without them, updates of files travel as chunks. */
  readonly updates?: UpdateOptions
}

export class Contents {
  readonly known: KnownContents
  readonly transfers: Transfers
  readonly s3: S3Sources
  readonly listings: Listings
  readonly publisher: ContentPublisher
  readonly urlResolver: UrlResolver
  readonly locator: ContentLocator
  readonly fetcher: ContentFetcher
  /** Blobs by digest, as container registries name them. */
  readonly blobs: BlobService
  readonly pins: ContentPins
  readonly updates: Updates | undefined
  readonly #threads: SharedThreads

  private constructor(node: Node, { known, mayHave, memberReads, s3: settings, updates }: ContentsOptions, register: BlobRegister) {
    this.known = known
    const transfers = (this.transfers = new Transfers(node.dataPlane))
    const s3 = (this.s3 = new S3Sources({ ...node, settings }))
    const listings = (this.listings = new Listings({ ...node, known, http: settings?.http ?? {}, s3: () => s3.lister() }))
    const publisher = (this.publisher = new ContentPublisher({ ...node, known, listings }))
    const sources = new SourceRecords(node)
    const urlParts = new UrlParts({ ...node, publisher, records: sources })
    const urlResolver = new UrlResolver({ ...node, publisher, listings, known, records: sources, urlParts, mustProve: node.isSecured })
    this.urlResolver = urlResolver
    const locator = (this.locator = new ContentLocator({
      ...node,
      known,
      publisher,
      listings,
      urlResolver,
      transfers,
      mayHave,
      memberReads,
    }))
    const fetcher = (this.fetcher = new ContentFetcher({ ...node, known, publisher, urlResolver, locator, listings, transfers }))
    const threads = (this.#threads = new SharedThreads(node.dataDirectory)).load
    this.blobs = new BlobService({ ...node, known, register, publisher, locator, transfers, threads })
    this.updates = updates && new Updates({ ...node, ...updates, known, publisher, transfers, threads })
    this.pins = new ContentPins({ ...node, publisher, locator, fetcher, mayHave })
  }

  /** Errors: data-dir-unusable, no-space. */
  static async open(node: Node, options: ContentsOptions): Promise<Contents> {
    const contents = new Contents(node, options, await BlobRegister.open(join(node.dataDirectory, 'blobs'), node.log))
    await contents.blobs.start()
    return contents
  }

  async close(): Promise<void> {
    await this.#threads.close()
    await this.blobs.close()
  }
}
