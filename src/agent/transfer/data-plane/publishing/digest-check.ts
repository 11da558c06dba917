/** Compares the bytes of a source with the digests that were announced for them. */
import { Blake3Hasher } from '../../../../system/native/blake-hash.ts'
import { fail } from '../../../../system/errors.ts'

/** A stretch of a content, such as one of its files. Besides those of `Digests`, its digest may be `git:…`, the id of a blob in Git. */
export interface Stretch {
  /** For the error. */
  readonly name: string
  readonly bytes: number
  /** Undefined if it is not checked. */
  readonly digest: string | undefined
}

/** `sha256:…` or `blake3:…` of the whole, or all its stretches in order. */
export type Digests = string | readonly Stretch[]

interface Hasher {
  update(bytes: Uint8Array): unknown
  digest(encoding: 'hex'): string
}

export class DigestCheck {
  readonly #stretches: readonly Stretch[]
  #index = 0
  /** The bytes of the current stretch so far. */
  #bytes = 0
  #hasher: Hasher | undefined

  /** `name` is the content's, for the error. */
  constructor(name: string, digests: Digests) {
    this.#stretches = typeof digests === 'string' ? [{ name, bytes: Infinity, digest: digests }] : digests
    this.#hasher = hasherOf(this.#stretches[0])
  }

  /** Undefined for a source without a digest. */
  static of({ name, digest }: { readonly name: string; readonly digest?: Digests }): DigestCheck | undefined {
    return digest === undefined ? undefined : new DigestCheck(name, digest)
  }

  /** Throws `digest-mismatch` at the end of a wrong stretch. */
  update(bytes: Uint8Array): void {
    for (let at = 0, stretch; (stretch = this.#stretches[this.#index]) !== undefined; this.#endStretch()) {
      const part = bytes.subarray(at, at + stretch.bytes - this.#bytes)
      this.#hasher?.update(part)
      at += part.length
      this.#bytes += part.length
      if (this.#bytes < stretch.bytes) return
    }
  }

  /** Throws `digest-mismatch` unless the bytes so far are all, and have their digests. */
  require(): void {
    while (this.#index < this.#stretches.length) this.#endStretch()
  }

  #endStretch(): void {
    const { name, digest: expected = '' } = this.#stretches[this.#index++]!
    const actual = this.#hasher && `${expected.split(':')[0]}:${this.#hasher.digest('hex')}`
    if (actual !== undefined && actual !== expected.toLowerCase()) throw fail('digest-mismatch', { name, actual, expected })
    this.#bytes = 0
    this.#hasher = hasherOf(this.#stretches[this.#index])
  }
}

function hasherOf(stretch: Stretch | undefined): Hasher | undefined {
  const algorithm = stretch?.digest?.split(':')[0]
  if (algorithm === undefined) return undefined
  if (algorithm === 'blake3') return new Blake3Hasher()
  // An import of node:crypto would lengthen the start of every lane.
  const { createHash } = process.getBuiltinModule('node:crypto')
  return algorithm === 'git' ? createHash('sha1').update(`blob ${stretch!.bytes}\0`) : createHash(algorithm)
}
