/** This thread's kernel for sessions. It is loaded at its first use, because a session without loss and without a key never needs it. */
import { loadKernel, type Kernel } from '../../../../core/multicast/fec/load-kernel.ts'
import type { ErasureCode, SessionCipher } from '../../../../core/multicast/packets/session-types.ts'
import { MAX_SYMBOLS } from '../../../../core/multicast/packets/symbol-set.ts'
import { groupCipher, OPEN_CIPHER } from './session-cipher.ts'
import type { SessionPlace } from './session-protocol.ts'

let loaded: Kernel | undefined

export const LAZY_CODE: ErasureCode = {
  maxSymbols: MAX_SYMBOLS,
  encode: (...args) => sessionKernel().code.encode(...args),
  decode: (...args) => sessionKernel().code.decode(...args),
}

/** The cipher of a session, with or without a key. */
export function cipherOf({ key, salt, parameters }: SessionPlace): SessionCipher {
  if (key === undefined) return OPEN_CIPHER
  const { sipHash } = sessionKernel()
  return groupCipher(key, { sessionId: parameters.sessionId, salt }, (tagKey) => (packet) => sipHash(tagKey, packet))
}

export function sessionKernel(): Kernel {
  return (loaded ??= loadKernel())
}
