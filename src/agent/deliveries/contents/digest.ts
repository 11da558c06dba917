/** A user's `--digest`: a hash of a content's bytes. It differs from the content id, which is the hash of the manifest. */
import { createHash } from 'node:crypto'
import { Blake3Hasher } from '../../../system/native/blake-hash.ts'
import { fail } from '../../../system/errors.ts'
import { discardRead } from '../../transfer/data-plane/buffers/discard.ts'

/** A parsed digest. */
export interface Digest {
  readonly algorithm: 'sha256' | 'sha512' | 'blake3'
  /** Lower case. */
  readonly hex: string
  /** `algorithm:hex`, the one spelling that digests are compared in. */
  readonly text: string
}

/** The hex digits that a digest of each algorithm has. */
const HEX_DIGITS: Readonly<Record<Digest['algorithm'], number>> = { sha256: 64, sha512: 128, blake3: 64 }

/** Parses `sha256:…` or `blake3:…`, 64 hex digits each, or `sha512:…`, 128 of them. Errors: usage. */
export function parseDigest(text: string): Digest {
  const [name = '', hex = '', ...more] = text.trim().toLowerCase().split(':')
  if (Object.hasOwn(HEX_DIGITS, name) && more.length === 0 && /^[0-9a-f]+$/.test(hex)) {
    const algorithm = name as Digest['algorithm']
    if (hex.length === HEX_DIGITS[algorithm]) return { algorithm, hex, text: `${algorithm}:${hex}` }
  }
  throw fail('usage', {
    reason: `The digest "${text.slice(0, 200)}" is not sha256: or blake3: with 64 hex digits, nor sha512: with 128.`,
  })
}

const READ_BYTES = 1024 * 1024

/** The digest of `length` bytes that `read` gives in pieces. Errors: cancelled, and those of `read`. */
export async function digestOfBytes(
  read: (offset: number, length: number) => Promise<Uint8Array>,
  length: number,
  algorithm: Digest['algorithm'],
  signal?: AbortSignal,
): Promise<string> {
  const blake = algorithm === 'blake3' ? new Blake3Hasher() : undefined
  const sha = createHash(algorithm === 'sha512' ? 'sha512' : 'sha256')
  for (let at = 0; at < length; at += READ_BYTES) {
    if (signal?.aborted === true) throw fail('cancelled', { reason: 'while its digest was checked' })
    const piece = await read(at, Math.min(READ_BYTES, length - at))
    if (blake === undefined) sha.update(piece)
    else blake.update(piece)
    discardRead(piece)
  }
  return blake === undefined ? sha.digest('hex') : blake.digestBuffer().toString('hex')
}

/**
 * The name of a blob that has no known digest, made of the facts that identify its bytes. It has the form of a BLAKE3 digest, which members
 * of all versions take as a blob's name. No bytes can be made to have it as their digest, because it is another hash function's result.
 */
export function versionName(facts: readonly unknown[]): string {
  return `blake3:${createHash('sha256')
    .update(JSON.stringify(['polycast version 1', ...facts]))
    .digest('hex')}`
}

/** Whether a blob is named by `versionName`, so that its name cannot verify its bytes. Registries and the hub use only SHA-2. */
export function isVersionName(digest: string): boolean {
  return digest.startsWith('blake3:')
}
