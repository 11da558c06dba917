/**
 * `s3://` sources as the delivery service sees them, and their call between nodes (docs/specs/03-deliveries.md §2). The node that is asked
 * has the keys and signs (s3-locator.ts); the owner of the source reads (s3-prefixes.ts). Both parts are loaded at their first use.
 */
import type { S3Credentials } from '../../../transfer/sources/s3/access.ts'
import type { ContentLocator } from '../content-locator.ts'
import type { OpenedS3, S3OpenOptions, S3Locator } from './s3-locator.ts'
import type { S3Prefixes } from './s3-prefixes.ts'
import type { S3Parts, SignParams } from './s3-settings.ts'
import { isS3, type UrlSource } from '../source-name.ts'
import { S3_SIGN } from './s3-messages.ts'

export class S3Sources {
  readonly #parts: S3Parts
  #locator: Promise<S3Locator> | undefined
  #prefixes: Promise<S3Prefixes> | undefined

  constructor(parts: S3Parts) {
    this.#parts = parts
    parts.calls.handle(S3_SIGN, async (params) => (await this.#asker()).sign(params))
  }

  /** Opens a URL at its owner. An `s3://` URL is signed first. Errors: object-…, aws-settings-unusable, source-…, usage, cancelled. */
  async open(source: UrlSource, locator: ContentLocator, options: S3OpenOptions): Promise<OpenedS3> {
    if (!isS3(source.url)) return { ...(await locator.url(source, options)), source }
    return (await this.#asker()).open(source, locator, options)
  }

  /** Notes newer keys for the orders whose keys have this `renewalId`. */
  async renewKeys(renewalId: string, credentials: S3Credentials): Promise<void> {
    return (await this.#asker()).renewKeys(renewalId, credentials)
  }

  /** The prefixes that this node reads. */
  prefixes(): Promise<S3Prefixes> {
    const sign = async (params: SignParams): Promise<unknown> => (await this.#asker()).sign(params)
    return (this.#prefixes ??= import('./s3-prefixes.ts').then(({ S3Prefixes }) => new S3Prefixes(this.#parts, sign)))
  }

  #asker(): Promise<S3Locator> {
    return (this.#locator ??= import('./s3-locator.ts').then(({ S3Locator }) => new S3Locator(this.#parts)))
  }
}
