/**
 * Sealing with keys derived from the gossip keys (HKDF-SHA256, RFC 5869), so that no key of gossip's packets is ever used for anything
 * else. As in gossip, the primary key seals and every key of the ring opens.
 *
 *   sealed = 12 bytes nonce, ciphertext, 16 bytes tag
 */
import { hkdfSync } from 'node:crypto'
import { NONCE_BYTES, type Keyring } from '../../../core/gossip/codec/keyring.ts'
import { concatBytes, toHex } from '../../../core/lib/bytes.ts'
import { aesGcm, randomNonce } from '../../credentials/keys/gossip-cipher.ts'

/** Derives a key for one purpose from a gossip key. */
export function derivedKey(key: Uint8Array, info: string, bytes: number): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', key, new Uint8Array(0), info, bytes))
}

/**
 * Returns a function that lists the value derived from each key of a ring, the primary's first. Each value is cached while its key is in
 * the ring. Every call reads the ring, because it changes while the cluster runs.
 */
export function derivedOf<T>(keyring: Keyring, derive: (key: Uint8Array) => T): () => readonly T[] {
  let known: ReadonlyMap<string, T> = new Map()
  return () => {
    known = new Map(keyring.keys.map((key) => [toHex(key), known.get(toHex(key)) ?? derive(key)]))
    return [...known.values()]
  }
}

/** AES-GCM with a random nonce. */
export function sealWith(key: Uint8Array, plaintext: Uint8Array, associated: Uint8Array): Uint8Array {
  const nonce = randomNonce()
  return concatBytes([nonce, aesGcm.seal(key, nonce, plaintext, associated)])
}

/** Undefined if none of the keys sealed it. */
export function openWithAny(keys: Iterable<Uint8Array>, sealed: Uint8Array, associated: Uint8Array): Uint8Array | undefined {
  const nonce = sealed.subarray(0, NONCE_BYTES)
  if (nonce.length < NONCE_BYTES) return undefined
  for (const key of keys) {
    const plaintext = aesGcm.open(key, nonce, sealed.subarray(NONCE_BYTES), associated)
    if (plaintext !== undefined) return plaintext
  }
  return undefined
}
