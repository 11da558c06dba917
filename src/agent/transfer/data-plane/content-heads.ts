/** Heads of contents: new ones, and those that tickets and other nodes give, which are checked against their ids. */
import { createPublicKey, generateKeyPairSync, randomBytes, sign, verify as verifyEd25519, type KeyObject } from 'node:crypto'
import { isWireError, Manifest, ManifestAuthor, type ManifestAuthorOptions, type VerifySignature } from '../../../core/content/index.ts'
import { equalBytes, toHex } from '../../../core/lib/bytes.ts'
import { blake3 } from './blake3.ts'

const ED25519_SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex')

/** A cache of parsed keys. A growing content has one key for all its segments, and parsing it costs more than verifying. */
const keys: Map<string, KeyObject> = new Map()
const MAX_KEYS = 64

export const verifySignature: VerifySignature = (publicKey, message, signature) => {
  const name = Buffer.from(publicKey).toString('latin1')
  let key = keys.get(name)
  if (key === undefined) {
    key = createPublicKey({ key: Buffer.concat([ED25519_SPKI_PREFIX, publicKey]), format: 'der', type: 'spki' })
    if (keys.size >= MAX_KEYS) keys.clear()
    keys.set(name, key)
  }
  return verifyEd25519(null, message, key, signature)
}

/** The manifest that begins with this head; undefined where the head is not that of the swarm. */
export function manifestOf(head: Uint8Array, swarmId: Uint8Array): Manifest | undefined {
  for (const manifest of [Manifest.sealed(head, blake3), Manifest.growing(head, blake3, verifySignature)]) {
    if (!isWireError(manifest) && equalBytes(manifest.swarmId, swarmId)) return manifest
  }
  return undefined
}

/** The head that hashes to a swarm's id, in base64: the root for the content id, and else the growing header. */
export function headOf(manifest: Manifest, swarmId: string): string | undefined {
  const contentId = manifest.contentId()
  const head = contentId !== undefined && toHex(contentId) === swarmId ? manifest.rootBytes() : manifest.headerBytes
  return head && Buffer.from(head).toString('base64')
}

/** The author of a new growing content, with a key that is made for it. */
export function newAuthor(content: Omit<ManifestAuthorOptions, 'signer' | 'nonce' | 'hash'>): ManifestAuthor {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  return new ManifestAuthor({
    ...content,
    signer: {
      publicKey: publicKey.export({ format: 'der', type: 'spki' }).subarray(-32),
      sign: (message) => sign(null, message, privateKey),
    },
    nonce: randomBytes(16),
    hash: blake3,
  })
}
