/**
 * Loads the fastest kernel that this engine supports. The kernel does a session's work per packet and block: the erasure code and the
 * packets' authenticator (docs/specs/08-multicast-content.md §5, §6).
 */
import { instantiateHere, type Instantiate } from '../../lib/runtime/web-assembly.ts'
import type { ErasureCode } from '../packets/session-types.ts'
import { plainErasureCode } from './plain-kernel.ts'
import { loadSimdKernel } from './simd-kernel.ts'
import { plainSipHash } from './siphash.ts'

/** A session's kernel. It has about 1.2 MiB of memory, and each thread needs its own. */
export interface Kernel {
  /** `plain` if the engine has no WebAssembly with SIMD. It gives the same bytes, about ten times slower. */
  readonly kind: 'simd' | 'plain'
  readonly code: ErasureCode
  /** SipHash-2-4 of up to 65,536 bytes under a key of 16 bytes: the halves of 64 bits, unsigned. */
  readonly sipHash: (key: Uint8Array, bytes: Uint8Array) => readonly [high: number, low: number]
}

/**
 * Compiles the SIMD kernel, which takes a few milliseconds. Falls back to the plain one if that fails.
 *
 * @param instantiate returns the exports of a WebAssembly module, or throws. Tests use it to imitate an engine without SIMD.
 */
export function loadKernel(instantiate: Instantiate = instantiateHere): Kernel {
  const simd = loadSimdKernel(instantiate)
  if (simd !== undefined) return { kind: 'simd', ...simd }
  return { kind: 'plain', code: plainErasureCode(), sipHash: plainSipHash }
}
