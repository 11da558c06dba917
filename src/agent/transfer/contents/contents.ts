/** Connects the parts that bring contents to this node and give them to others. */
import { join } from 'node:path'
import type { Node } from '../../cluster/node/node.ts'
import { Acquisitions } from './acquisitions.ts'
import { BlobRegister } from './blobs/blob-register.ts'
import { BlobService } from './blobs/blob-service.ts'
import { Holdings } from './holdings.ts'
import type { HubRepositories } from './hub/hub-repositories.ts'
import type { KnownContents } from './known-contents.ts'
import { Openings, type MayHave } from './openings.ts'
import { Publications } from './publications.ts'
import type { S3Settings } from './s3/s3-settings.ts'
import { S3Sources } from './s3/s3-sources.ts'
import { SourceRecords } from './urls/source-records.ts'
import { Transfers } from './transfers.ts'
import { UrlParts } from './urls/url-parts.ts'
import { UrlReadings } from './urls/url-readings.ts'

export interface ContentsOptions {
  readonly known: KnownContents
  /** In a secured cluster: decides which members may fetch a content. */
  readonly mayHave: MayHave | undefined
  /** The agent's default S3 store and its connection settings. */
  readonly s3: S3Settings | undefined
}

export class Contents {
  readonly transfers: Transfers
  readonly s3: S3Sources
  readonly publications: Publications
  readonly readings: UrlReadings
  readonly openings: Openings
  readonly acquisitions: Acquisitions
  /** Blobs by digest, as container registries name them. */
  readonly blobs: BlobService
  readonly holdings: Holdings

  private constructor(node: Node, { known, mayHave, s3: settings }: ContentsOptions, register: BlobRegister) {
    const transfers = (this.transfers = new Transfers(node.dataPlane))
    const s3 = (this.s3 = new S3Sources({ ...node, settings }))
    let loaded: Promise<HubRepositories> | undefined
    const hubs = (): Promise<HubRepositories> =>
      (loaded ??= import('./hub/hub-repositories.ts').then(({ HubRepositories }) => new HubRepositories({ ...node, http: settings?.http })))
    const publications = (this.publications = new Publications({ ...node, known, hubs, prefixes: () => s3.prefixes() }))
    const sources = new SourceRecords(node)
    const urlParts = new UrlParts({ ...node, publications, records: sources })
    const readings = new UrlReadings({ ...node, publications, known, records: sources, urlParts, mustProve: node.isSecured })
    this.readings = readings
    const openings = (this.openings = new Openings({ ...node, publications, readings, transfers, mayHave }))
    const acquisitions = (this.acquisitions = new Acquisitions({ ...node, publications, readings, openings, s3, transfers }))
    this.blobs = new BlobService({ ...node, known, register, publications, openings, transfers })
    this.holdings = new Holdings({ ...node, publications, openings, acquisitions, mayHave })
  }

  /** Errors: data-dir-unusable, no-space. */
  static async open(node: Node, options: ContentsOptions): Promise<Contents> {
    const contents = new Contents(node, options, await BlobRegister.open(join(node.dataDirectory, 'blobs'), node.log))
    await contents.blobs.start()
    return contents
  }

  async close(): Promise<void> {
    await this.blobs.close()
  }
}
