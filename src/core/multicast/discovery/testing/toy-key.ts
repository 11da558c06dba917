/** A key for tests. Its proofs and seals tell holders from others, but are not secure. */
import { concatBytes, equalBytes, fromHex, toHex, utf8Decode, utf8Encode } from '../../../lib/bytes.ts'
import type { DiscoveryKey } from '../membership-proof.ts'

export function toyKey(secret: string): DiscoveryKey {
  const prove = (message: Uint8Array): Uint8Array => {
    const proof = new Uint8Array(16)
    concatBytes([utf8Encode(secret), message]).forEach((byte, index) => {
      proof[index % 16] = Math.imul(proof[index % 16]! + index, 31) + byte + (proof[(index + 7) % 16] ?? 0)
    })
    return proof
  }
  const conceal = (name: string): string => toHex(concatBytes([prove(utf8Encode(name)).subarray(0, 2), utf8Encode(name)]))
  return {
    prove,
    check: (message, proof) => equalBytes(prove(message), proof),
    seal: (plaintext, associated) => concatBytes([prove(concatBytes([associated, plaintext])), plaintext]),
    open: (sealed, associated) => {
      const plaintext = sealed.subarray(16)
      return equalBytes(prove(concatBytes([associated, plaintext])), sealed.subarray(0, 16)) ? plaintext : undefined
    },
    conceal,
    reveal: (word) => {
      const name = utf8Decode((fromHex(word) ?? new Uint8Array(0)).subarray(2)) ?? ''
      return conceal(name) === word ? name : undefined
    },
  }
}
