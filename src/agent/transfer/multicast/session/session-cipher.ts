/**
 * Seals the blocks and control packets of multicast sessions with AES-128-GCM, under keys made for one session alone.
 *
 * A session's keys come from the gossip key by HKDF-SHA256 (RFC 5869), salted with the session's id and its random salt. So no two sessions
 * share a key, and a block's number is enough as its nonce. A control packet's nonce is its sender's id and its counter. Receivers draw a
 * new id each time that they start.
 *
 * Blocks are sealed whole, 280 KB at a time, because AES-GCM in Node costs 13 to 37 µs per call and a gigabit has 85,000 packets a second.
 *
 * Any holder of the gossip key can forge any packet here. It still cannot forge the content, which is verified against its manifest.
 * Without a gossip key nothing is sealed, and control packets have only a checksum against accidents. docs/specs/11-multicast-transfer.md
 * §6.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync } from 'node:crypto'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import type { SessionCipher } from '../../../../core/multicast/packets/session-types.ts'

/** Makes a 64-bit authenticator of packets from a key of 16 bytes. */
export type TagMaker = (key: Uint8Array) => (packet: Uint8Array) => readonly [high: number, low: number]

/** The inputs for a session's keys besides the gossip key. Both travel in the invitation. */
export interface SessionSeed {
  /** Eight bytes, in hex. */
  readonly sessionId: string
  readonly salt: Uint8Array
}

const KEY_BYTES = 16
const NONCE_BYTES = 12
const GCM_TAG_BYTES = 16
const CHECKSUM_BYTES = 8
/** Spare room after a sealed block, so that it can be padded to whole symbols without a copy. */
const PADDING_BYTES = 256
const ALGORITHM = 'aes-128-gcm'

/** A four-byte id for a gossip key, for the invitation. It reveals nothing about the key. */
export function keyIdOf(gossipKey: Uint8Array): Uint8Array {
  return derive(gossipKey, new Uint8Array(0), 'polycast multicast key id', 4)
}

/** Finds the key with the id that an invitation names. */
export function keyById(gossipKeys: readonly Uint8Array[], keyId: Uint8Array): Uint8Array | undefined {
  return gossipKeys.find((key) => equalBytes(keyIdOf(key), keyId))
}

/** The cipher of a session under a gossip key. */
export function groupCipher(gossipKey: Uint8Array, seed: SessionSeed, tagMaker: TagMaker): SessionCipher {
  const salt = Buffer.concat([Buffer.from(seed.sessionId, 'hex'), seed.salt])
  const keys = derive(gossipKey, salt, 'polycast multicast session 1', 3 * KEY_BYTES)
  const blockKey = keys.subarray(0, KEY_BYTES)
  const controlKey = keys.subarray(KEY_BYTES, 2 * KEY_BYTES)
  return {
    blockOverheadBytes: GCM_TAG_BYTES,
    controlOverheadBytes: GCM_TAG_BYTES,
    sealBlock: (block, payload) => seal(blockKey, blockNonce(block), payload, undefined, PADDING_BYTES),
    openBlock: (block, sealed) => open(blockKey, blockNonce(block), sealed, undefined),
    sealControl: (senderId, counter, header, payload) => seal(controlKey, controlNonce(senderId, counter), payload, header, 0),
    openControl: (senderId, counter, header, sealed) => open(controlKey, controlNonce(senderId, counter), sealed, header),
    tagData: tagMaker(Uint8Array.from(keys.subarray(2 * KEY_BYTES))),
  }
}

/** The cipher for groups without a gossip key. It neither encrypts nor authenticates. */
export const OPEN_CIPHER: SessionCipher = {
  blockOverheadBytes: 0,
  controlOverheadBytes: CHECKSUM_BYTES,
  sealBlock: (_block, payload) => payload,
  openBlock: (_block, sealed) => sealed,
  sealControl(senderId, counter, header, payload) {
    const sealed = new Uint8Array(CHECKSUM_BYTES + payload.length)
    sealed.set(checksum(senderId, counter, header, payload))
    sealed.set(payload, CHECKSUM_BYTES)
    return sealed
  },
  openControl(senderId, counter, header, sealed) {
    if (sealed.length < CHECKSUM_BYTES) return undefined
    const payload = sealed.subarray(CHECKSUM_BYTES)
    return checksum(senderId, counter, header, payload).equals(sealed.subarray(0, CHECKSUM_BYTES)) ? payload : undefined
  },
  tagData: () => NO_TAG,
}

const NO_TAG: readonly [number, number] = [0, 0]

function seal(key: Uint8Array, nonce: Uint8Array, payload: Uint8Array, aad: Uint8Array | undefined, spareBytes: number): Uint8Array {
  const bytes = payload.length + GCM_TAG_BYTES
  const sealed = new Uint8Array(new ArrayBuffer(bytes + spareBytes), 0, bytes)
  const cipher = createCipheriv(ALGORITHM, key, nonce)
  if (aad !== undefined) cipher.setAAD(aad)
  sealed.set(cipher.update(payload))
  cipher.final()
  sealed.set(cipher.getAuthTag(), payload.length)
  return sealed
}

function open(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, aad: Uint8Array | undefined): Uint8Array | undefined {
  const end = sealed.length - GCM_TAG_BYTES
  if (end < 0) return undefined
  const cipher = createDecipheriv(ALGORITHM, key, nonce)
  if (aad !== undefined) cipher.setAAD(aad)
  cipher.setAuthTag(sealed.subarray(end))
  const payload = cipher.update(sealed.subarray(0, end))
  try {
    cipher.final()
  } catch {
    // Node throws if the tag is wrong. For the caller that is a normal result.
    return undefined
  }
  return payload
}

function blockNonce(block: number): Uint8Array {
  const nonce = Buffer.alloc(NONCE_BYTES)
  nonce.writeUInt32BE(block, NONCE_BYTES - 4)
  return nonce
}

/** Six bytes of the sender's id, and four of the counter. */
function controlNonce(senderId: number, counter: number): Uint8Array {
  const nonce = Buffer.alloc(NONCE_BYTES)
  nonce.writeUIntBE(senderId, 0, 6)
  nonce.writeUInt32BE(counter, NONCE_BYTES - 4)
  return nonce
}

function checksum(senderId: number, counter: number, header: Uint8Array, payload: Uint8Array): Buffer {
  const hash = createHash('sha256').update(controlNonce(senderId, counter)).update(header).update(payload)
  return hash.digest().subarray(0, CHECKSUM_BYTES)
}

function derive(key: Uint8Array, salt: Uint8Array, info: string, bytes: number): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', key, salt, info, bytes))
}
