/**
 * Reads the objects of a prefix.
 * If an object has changed since the listing, the reading fails, because the tree has already stated its length.
 *
 * All URLs were signed before the first byte. A store may refuse them later, because the keys have expired or a policy limits
 * `s3:signatureAge`. The node that has the keys then signs the refused object again, and those after it.
 */
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { parseValidator } from '../http-identity.ts'
import { createHttpSource, type HttpSourceOptions } from '../http-source.ts'
import type { Listing, OpenObjects, SignObjects } from '../kinds/listed-source.ts'
import { AS_STORED } from '../location.ts'
import type { SourceStream } from '../source.ts'
import { Bucket, signedBy } from './bucket.ts'
import { bareEtag } from './bucket-listing.ts'
import { isArchived, reasonOf } from './refusal.ts'
import { MAX_SIGNED_KEYS, type Query } from './signature.ts'

export const prefixObjects: OpenObjects = (listing, http, signAgain) => {
  const urls = new ObjectUrls(listing, signAgain)
  return (index) => {
    const { bytes, etag } = listing.files[index]!
    return {
      url: () => urls.urlOf(index),
      renewUrl: () => urls.renew(index),
      version: etag === '' ? undefined : { totalBytes: bytes, etag: `"${etag}"` },
      stream: (_offset, signal) => Promise.resolve({ offset: 0, chunks: readObject(listing, urls, index, http, signal) }),
    }
  }
}

class ObjectUrls {
  readonly #listed: Listing
  readonly #sign: SignObjects | undefined
  readonly #bucket: Bucket
  /** The renewed signatures, by the index of the file. */
  readonly #renewed = new Map<number, readonly [query: Query, signature: string | undefined]>()
  /** The renewals that are under way, by the index of their first file. */
  readonly #renewals = new Map<number, Promise<boolean>>()

  constructor(listed: Listing, sign: SignObjects | undefined) {
    this.#listed = listed
    this.#sign = sign
    this.#bucket = new Bucket(listed.at)
  }

  urlOf(index: number): string {
    const { files, signed: { query, signatures } = { query: {}, signatures: [] } } = this.#listed
    return this.#bucket.objectUrl(files[index]!.key, signedBy(...(this.#renewed.get(index) ?? [query, signatures[index]]))) + AS_STORED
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
      return false // The order has ended, or its node is gone. The store's refusal explains the failure.
    }
  }
}

/** All bytes of the object that was listed. */
async function* readObject(
  listed: Listing,
  urls: ObjectUrls,
  index: number,
  http: HttpSourceOptions,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const file = listed.files[index]!
  const url = `${listed.location}/${file.key}`
  const changed = (reason: string): Error => fail('source-changed', { url, reason })
  const check = ({ totalBytes = file.bytes, validator = '' }: SourceStream): void => {
    const etag = bareEtag(parseValidator(validator)?.etag ?? '')
    if (etag !== '' && file.etag !== '' && etag !== file.etag) throw changed(`its ETag was ${file.etag} in the listing, and is ${etag} now`)
    if (totalBytes !== file.bytes) throw changed(`it had ${file.bytes} bytes in the listing, and has ${totalBytes} now`)
  }
  const source = createHttpSource(new URL(urls.urlOf(index)), { ...http, renewUrl: () => urls.renew(index) })
  const stream = await source.open({ signal }).catch((error: unknown) => {
    if (isPolycastError(error, 'source-not-found')) throw changed('it was deleted after the listing')
    if (isArchived(error)) throw fail('object-archived', { url }, error)
    if (!isPolycastError(error, 'source-forbidden')) throw error
    const keys = listed.signed === undefined ? 'no keys' : 'the keys that listed the prefix'
    throw fail('object-refused', { url, reason: reasonOf(error), store: listed.at, keys }, error)
  })
  check(stream)
  let at = 0
  for await (const part of stream.chunks) {
    // A transfer that broke off may have gone on with another version.
    check(stream)
    at += part.length
    if (at > file.bytes) throw changed(`it had ${file.bytes} bytes in the listing, and has more now`)
    yield part
  }
  check({ ...stream, totalBytes: at })
}
