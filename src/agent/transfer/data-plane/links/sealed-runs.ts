/**
 * Encrypts a long frame's chunks once for all links (docs/specs/02-swarm.md §2). They get a random key of their own, which each link
 * carries under its own cipher. So a relay passes them on as they came, and only nodes that are sent the chunks learn the key.
 *
 *     sealed run = key of 16 bytes | 16 bytes that the link uses | record of `RecordCipher`, number 0
 */
import { randomFillSync } from 'node:crypto'
import { KEY_BYTES, RecordCipher, TAG_BYTES } from '../../../../system/native/record-cipher.ts'
import { Payload, Slab } from '../buffers/slabs.ts'

/** Where the record begins, and how much longer a sealed run is than its chunks. */
export const RECORD_AT: number = KEY_BYTES + TAG_BYTES
export const SEALED_EXTRA_BYTES: number = RECORD_AT + TAG_BYTES

/** Returns the sealed form of some chunks. The caller gets one use of it. */
export function sealRun(chunks: Uint8Array): Payload {
  const slab = Slab.take(chunks.length + SEALED_EXTRA_BYTES)
  const sealed = slab.buffer.subarray(0, chunks.length + SEALED_EXTRA_BYTES)
  const cipher = new RecordCipher(randomFillSync(sealed.subarray(0, KEY_BYTES)), 'sender')
  cipher.seal(chunks, sealed.subarray(RECORD_AT))
  cipher.free()
  return new Payload(sealed, slab)
}

/** Decrypts a sealed run into a slab, which the caller releases, and leaves it unchanged. Returns undefined if it fails authentication. */
export function openRun(sealed: Uint8Array): { readonly chunks: Uint8Array; readonly slab: Slab } | undefined {
  if (sealed.length < SEALED_EXTRA_BYTES) return undefined
  const slab = Slab.take(sealed.length - SEALED_EXTRA_BYTES)
  const cipher = new RecordCipher(sealed.subarray(0, KEY_BYTES), 'receiver')
  const isAuthentic = cipher.open(sealed.subarray(RECORD_AT), slab.buffer)
  cipher.free()
  if (isAuthentic) return { chunks: slab.buffer.subarray(0, sealed.length - SEALED_EXTRA_BYTES), slab }
  slab.release()
  return undefined
}
