/**
 * `s3://` sources as the delivery service sees them, and their call between nodes (docs/specs/03-deliveries.md §2). The node that is asked
 * has the keys and signs (s3-locator.ts); the owner of the source reads (s3-prefixes.ts). Both parts are loaded at their first use.
 */
import type { S3Credentials } from '../../../transfer/sources/s3/access.ts'
import type { Lister } from '../../../transfer/sources/kinds/listed-source.ts'
import type { S3Locator } from './s3-locator.ts'
import type { S3Parts } from './s3-settings.ts'
import { S3_SIGN } from './s3-messages.ts'

export class S3Sources {
  readonly #parts: S3Parts
  #locator: Promise<S3Locator> | undefined

  constructor(parts: S3Parts) {
    this.#parts = parts
    parts.calls.handle(S3_SIGN, async (params) => (await this.#asker()).sign(params))
  }

  /** Notes newer keys for the orders whose keys have this `renewalId`. */
  async renewKeys(renewalId: string, credentials: S3Credentials): Promise<void> {
    return (await this.#asker()).renewKeys(renewalId, credentials)
  }

  /** Errors of its methods: object-…, aws-settings-unusable, source-…, usage, cancelled. */
  async lister(): Promise<Lister> {
    const [asker, { S3Prefixes }] = await Promise.all([this.#asker(), import('./s3-prefixes.ts')])
    const prefixes = new S3Prefixes(this.#parts, (params) => asker.sign(params))
    return {
      open: (source, order) => asker.open(source, order),
      list: ({ url, memberSources }, held) => prefixes.list(url, held, memberSources),
    }
  }

  #asker(): Promise<S3Locator> {
    return (this.#locator ??= import('./s3-locator.ts').then(({ S3Locator }) => new S3Locator(this.#parts)))
  }
}
