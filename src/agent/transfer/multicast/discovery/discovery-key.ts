/**
 * The proofs and seals of discovery. Their keys are derived from the gossip keys (`ring-cipher.ts`), so nothing sent on the network reveals
 * the gossip keys themselves. The primary key proves and seals, and every key of the ring is accepted. docs/specs/09-discovery.md §3.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { NONCE_BYTES, type Keyring } from '../../../../core/gossip/codec/keyring.ts'
import { PROOF_BYTES, type DiscoveryKey } from '../../../../core/multicast/discovery/membership-proof.ts'
import { aesGcm } from '../../../credentials/keys/gossip-cipher.ts'
import { derivedKey, derivedOf, openWithAny, sealWith } from '../ring-cipher.ts'

const KEY_BYTES = 32

interface Derived {
  readonly proof: Uint8Array
  readonly beacon: Uint8Array
  readonly name: Uint8Array
}

const NO_BYTES = new Uint8Array(0)

export function discoveryKey(keyring: Keyring): DiscoveryKey {
  const derived = derivedOf(keyring, derive)
  return {
    prove: (message) => prove(message, derived()[0]!.proof),
    check: (message, proof) => proof.length === PROOF_BYTES && derived().some((key) => timingSafeEqual(prove(message, key.proof), proof)),
    seal: (plaintext, associated) => sealWith(derived()[0]!.beacon, plaintext, associated),
    open: (sealed, associated) => {
      const keys = derived().map(({ beacon }) => beacon)
      return openWithAny(keys, sealed, associated)
    },
    conceal: (name) => conceal(name, derived()[0]!),
    reveal: (word) => {
      const keys = derived().map((key) => key.name)
      const name = openWithAny(keys, Buffer.from(word, 'base64url'), NO_BYTES)
      return name === undefined ? undefined : Buffer.from(name).toString()
    },
  }
}

/** The nonce is derived from the name, so the pseudonym is stable. Another name gets another nonce, and a repeat reveals nothing new. */
function conceal(name: string, key: Derived): string {
  const nonce = createHmac('sha256', key.name).update(name).digest().subarray(0, NONCE_BYTES)
  return Buffer.concat([nonce, aesGcm.seal(key.name, nonce, Buffer.from(name), NO_BYTES)]).toString('base64url')
}

function derive(key: Uint8Array): Derived {
  const of = (purpose: string): Uint8Array => derivedKey(key, `polycast multicast discovery ${purpose}`, KEY_BYTES)
  return { proof: of('proof'), beacon: of('beacon'), name: of('name') }
}

function prove(message: Uint8Array, key: Uint8Array): Uint8Array {
  return createHmac('sha256', key).update(message).digest().subarray(0, PROOF_BYTES)
}
