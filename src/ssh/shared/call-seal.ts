/**
 * Hides the calls to a host's process, with their keys and tokens, from sudo's log of input and output (docs/specs/23-ssh.md §10).
 * The key comes from an X25519 exchange of keys that are only in memory. ssh has already authenticated both ends.
 *
 *     sealed = base64(nonce(12) tag(16) AES-256-GCM(JSON))
 */
import { createCipheriv, createDecipheriv, createPublicKey, diffieHellman, generateKeyPairSync, hkdfSync, randomBytes } from 'node:crypto'
import { asRecord } from '../../core/lib/unknown-values.ts'

/** The call that exchanges the public keys. */
export const SEAL_CALL = 'seal.open'

const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const HEAD_BYTES = NONCE_BYTES + 16

export class CallSeal {
  readonly #pair = generateKeyPairSync('x25519')
  readonly publicKey: string = this.#pair.publicKey.export({ type: 'spki', format: 'der' }).toString('base64')
  #key: Buffer | undefined

  /** Takes the other end's public key. Returns false if it is none. */
  agree(other: unknown): boolean {
    try {
      const publicKey = createPublicKey({ key: Buffer.from(String(other), 'base64'), type: 'spki', format: 'der' })
      this.#key = Buffer.from(hkdfSync('sha256', diffieHellman({ privateKey: this.#pair.privateKey, publicKey }), '', SEAL_CALL, 32))
      return true
    } catch {
      return false
    }
  }

  close(message: object): string {
    const nonce = randomBytes(NONCE_BYTES)
    const cipher = createCipheriv(CIPHER, this.#key!, nonce)
    const body = Buffer.concat([cipher.update(JSON.stringify(message)), cipher.final()])
    return Buffer.concat([nonce, cipher.getAuthTag(), body]).toString('base64')
  }

  /** Undefined if the other end has not sealed this. */
  open(sealed: unknown): Record<string, unknown> | undefined {
    try {
      const bytes = Buffer.from(String(sealed), 'base64')
      const decipher = createDecipheriv(CIPHER, this.#key!, bytes.subarray(0, NONCE_BYTES), { authTagLength: HEAD_BYTES - NONCE_BYTES })
      decipher.setAuthTag(bytes.subarray(NONCE_BYTES, HEAD_BYTES))
      return asRecord(JSON.parse(Buffer.concat([decipher.update(bytes.subarray(HEAD_BYTES)), decipher.final()]).toString()))
    } catch {
      return undefined
    }
  }
}
