/** The C library, for calls whose structures are laid out by hand. system/native/native-calls.ts loads it. */
import { endianness } from 'node:os'
import { nativeCalls, type BindCalls } from './native-calls.ts'

/** If this variable is set, the library is not used. For tests of the fallbacks to Node's own API. */
const PLAIN_VARIABLE = 'POLYCAST_PLAIN_UDP'

/** Makes a getter for some calls of the library. It returns undefined except on 64-bit little-endian Linux with koffi. */
export function fromCLibrary<Calls>(bind: BindCalls<Calls>): () => Calls | undefined {
  return nativeCalls(bind, isSupported)
}

function isSupported(): boolean {
  const is64Bit = process.arch === 'x64' || process.arch === 'arm64' || process.arch === 'riscv64'
  return is64Bit && endianness() === 'LE' && (process.env[PLAIN_VARIABLE] ?? '') === ''
}
