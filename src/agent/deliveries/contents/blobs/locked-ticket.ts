/**
 * Tickets of private blobs. The pass and the header are encrypted with the blob's key, so coordinators can hand a ticket on but cannot use
 * it (docs/specs/14-access.md §6).
 */
import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import type { BlobTicket } from './blob-messages.ts'
import { ticket as ticketSchema } from '../../../cluster/calls/call-fields.ts'

const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16

export function lockTicket({ pass, header, ...open }: Ticket, key: string): BlobTicket {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv(CIPHER, cipherKey(key, open.swarmId), nonce)
  const hidden = [cipher.update(JSON.stringify({ pass, header })), cipher.final()]
  return { ...open, lock: Buffer.concat([nonce, cipher.getAuthTag(), ...hidden]).toString('base64') }
}

/** Undefined if the key does not fit. */
export function unlockTicket({ lock = '', ...open }: BlobTicket, key: string): Ticket | undefined {
  const bytes = Buffer.from(lock, 'base64')
  try {
    const decipher = createDecipheriv(CIPHER, cipherKey(key, open.swarmId), bytes.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES })
    decipher.setAuthTag(bytes.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES))
    const text = Buffer.concat([decipher.update(bytes.subarray(NONCE_BYTES + TAG_BYTES)), decipher.final()]).toString()
    return ticketSchema.parse({ ...(JSON.parse(text) as object), ...open })
  } catch {
    return undefined // Another key locked it, or it holds no ticket. It is useless either way.
  }
}

function cipherKey(key: string, swarmId: string): Buffer {
  return createHmac('sha256', key)
    .update(JSON.stringify(['polycast blob lock 1', swarmId]))
    .digest()
}
