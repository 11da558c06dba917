/**
 * Decides whether a large answer may be shared, and names its bytes for the cluster (docs/specs/20-cache.md §3).
 *
 * The name holds all that tells two answers apart: the URL, the version, the first bytes, the headers that the answer varies by, and the
 * credentials. Each client's own request gives the facts, so no client gets a file that the upstream would refuse it. The first bytes count
 * because servers make ETags of date and length, and a new build may keep both. If the date is recognisably fixed, the file is not shared.
 */
import { hash } from 'node:crypto'
import { slowHash } from '../../credentials/keys/slow-hash.ts'
import { remember } from '../../../core/lib/remember.ts'
import { versionName } from '../contents/digest.ts'
import { unsignedUrl } from '../contents/source-key.ts'
import { identify, rangeOf, restsOnFixedDate, versionText } from '../../transfer/sources/http-identity.ts'
import { readUpTo } from '../../transfer/sources/read-up-to.ts'
import type { Validator } from '../../transfer/sources/source.ts'
import { credentialsOf, isCredential, mayBeStored, namesIn, variantOf, type RequestHeaders } from './cache-headers.ts'
import { bodyOf, type Answer } from './upstream-client.ts'

/** The bytes of a large file, as the cluster knows them. */
export interface NamedFile {
  /** The SHA-256 of the bytes, or with `version` only their name. */
  readonly digest: string
  readonly version?: Validator
  readonly totalBytes: number
  /**
   * Whether the file changed within the current second. nginx derives its ETag from the date, so another change in that second would keep
   * the same version.
   */
  readonly isRecent?: boolean
}

/** Answers up to this length are passed on. The cluster's work for a file would take longer than their download. */
export const MAX_SMALL_BYTES: number = 256 * 1024

/** These directives let a shared cache reuse the answer to a request with credentials (RFC 9111 §3.5). */
const FOR_ALL = ['public', 's-maxage', 'must-revalidate']
const MAX_CREDENTIALS = 1024

export class FileNaming {
  readonly #hashes = new Map<string, Promise<string>>()

  /**
   * Names the file of an answer to a request with these headers, and uses up the answer's body. Undefined, with the body untouched, if the
   * file is small, or must not or cannot be shared. Errors: source-failed, cancelled.
   */
  async name(url: URL, asked: RequestHeaders, answer: Answer): Promise<NamedFile | undefined> {
    const { status, headers } = answer
    const identity = identify(status, headers)
    const { etag, lastModified, coding, totalBytes = 0 } = identity
    const version = versionText(identity)
    const directives = namesIn(headers['cache-control'])
    const varied = namesIn(headers.vary)
    if ((status !== 200 && status !== 206) || !(totalBytes > MAX_SMALL_BYTES) || version === undefined || coding !== undefined)
      return undefined
    if (!mayBeStored(headers) || restsOnFixedDate(identity)) return undefined
    if (status === 206 && !holdsFirstBytes(headers)) return undefined
    const first = hash('sha256', (await readUpTo(bodyOf(answer), MAX_SMALL_BYTES)).subarray(0, MAX_SMALL_BYTES))
    const isForAll = FOR_ALL.some((one) => directives.includes(one)) && !varied.some(isCredential)
    const owner = await this.hashOf(isForAll ? '' : credentialsOf(asked), url.origin)
    const variant = variantOf(asked, headers.vary)
    const facts = [unsignedUrl(url.href), answer.url.pathname, etag, lastModified, totalBytes, first, variant, owner]
    return { digest: versionName(facts), version, totalBytes, isRecent: lastModified !== undefined && lastModified === headers.date }
  }

  /** Hashes credentials for use in a file's name. Other nodes learn the name, so it must not help them to guess a password. */
  async hashOf(credentials: string, salt: string): Promise<string> {
    if (credentials === '') return ''
    const key = hash('sha256', `${salt} ${credentials}`)
    const hashing = this.#hashes.get(key) ?? slowHash(credentials, salt)
    remember(this.#hashes, key, hashing, MAX_CREDENTIALS)
    return hashing
  }
}

function holdsFirstBytes(headers: Answer['headers']): boolean {
  const range = rangeOf(headers)
  return range?.first === 0 && range.last + 1 >= MAX_SMALL_BYTES
}
