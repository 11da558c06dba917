/**
 * The signed URLs of a prefix's objects. All were signed before the first byte. A store may refuse them later, because the keys have
 * expired or a policy limits `s3:signatureAge`. The node that has the keys then signs the refused object again, and those after it.
 */
import { AS_STORED } from '../../sources/location.ts'
import { Bucket, signedBy } from '../../sources/s3/bucket.ts'
import type { ListedObject } from '../../sources/s3/listing.ts'
import { MAX_SIGNED_KEYS, type Query, type Signatures } from '../../sources/s3/signature.ts'

/** Signs objects by their keys. */
export type SignObjects = (keys: string[]) => Promise<Signatures>

export class ObjectUrls {
  readonly #listed: ListedPrefix
  readonly #sign: SignObjects | undefined
  readonly #bucket: Bucket
  /** By the index of the file. */
  readonly #renewed = new Map<number, readonly [query: Query, signature: string | undefined]>()
  /** The renewals that are under way, by the index of their first file. */
  readonly #renewals = new Map<number, Promise<boolean>>()

  constructor(listed: ListedPrefix, sign: SignObjects | undefined) {
    this.#listed = listed
    this.#sign = sign
    this.#bucket = new Bucket(listed.at)
  }

  urlOf(index: number): string {
    const { files, query, signatures, hub } = this.#listed
    const url = this.#bucket.objectUrl(files[index]!.key, signedBy(...(this.#renewed.get(index) ?? [query, signatures[index]])))
    return hub === undefined ? url + AS_STORED : url
  }

  /** The URL of a file with a new signature. Undefined if there is none to be had. */
  async renew(index: number): Promise<string | undefined> {
    if (this.#sign === undefined) return undefined
    let renewal = [...this.#renewals].find(([first]) => index >= first && index < first + MAX_SIGNED_KEYS)?.[1]
    if (renewal === undefined) {
      renewal = this.#signFrom(index, this.#sign).finally(() => this.#renewals.delete(index))
      this.#renewals.set(index, renewal)
    }
    return (await renewal) ? this.urlOf(index) : undefined
  }

  async #signFrom(first: number, sign: SignObjects): Promise<boolean> {
    try {
      const { query, signatures } = await sign(this.#listed.files.slice(first, first + MAX_SIGNED_KEYS).map(({ key }) => key))
      for (const [offset, signature] of signatures.entries()) this.#renewed.set(first + offset, [query, signature])
      return true
    } catch {
      return false // The order has ended, or its node is gone or too old. The store's refusal explains the failure.
    }
  }
}

/** A prefix that was listed, with the signature of each file; none for an anonymous bucket. */
export interface ListedPrefix extends Signatures {
  readonly bucket: string
  /** The name of the directory. */
  readonly name: string
  /** The http(s) URL of the bucket. */
  readonly at: string
  readonly tree: Uint8Array
  /** In the tree's order. */
  readonly files: readonly ListedObject[]
  /** A hash of the listing, in hex. */
  readonly version: string
  /**
   * Set for a commit of a hub, which `location` names. The ETag of each file is then its digest. An empty tree means that the content is
   * the one file. With `isFresh` no file comes from an earlier version.
   */
  readonly hub?: { readonly location: string; readonly isFresh: boolean }
}
