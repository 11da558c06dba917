/**
 * Calls of the C library that Node does not offer. They are made through koffi, an optional dependency, so every caller needs a way to do
 * without them (docs/decisions/0005-system-calls.md).
 */
import type * as Koffi from 'koffi'
import { loadAddon } from './addons.ts'

/** Picks calls from the running program and its libraries. */
export type BindCalls<Calls> = (program: ReturnType<typeof Koffi.load>, koffi: typeof Koffi) => Calls

/**
 * Makes a getter for some calls. `bind` runs at the first use in each thread, and loading takes about 5 ms and 5 MB.
 * The getter returns undefined unless this is Linux, koffi is installed and `isUsable` returns true.
 */
export function nativeCalls<Calls>(bind: BindCalls<Calls>, isUsable: () => boolean = () => true): () => Calls | undefined {
  let loaded: { readonly calls: Calls | undefined } | undefined
  const load = (): Calls | undefined => {
    try {
      const koffi = loadAddon('koffi') as typeof Koffi
      return bind(koffi.load(null), koffi)
    } catch {
      // koffi may be missing or not built for this system, or the C library may lack a call.
      return undefined
    }
  }
  return () => (loaded ??= { calls: process.platform === 'linux' && isUsable() ? load() : undefined }).calls
}

type Call = ReturnType<ReturnType<typeof Koffi.load>['func']>

/** ioctl(2), with a number or with a structure as its argument. */
export const ioctls: () => { readonly withNumber: Call; readonly withBytes: Call } | undefined = nativeCalls(
  (program) => ({
    withNumber: program.func('ioctl', 'int', ['int', 'unsigned long', 'long']),
    withBytes: program.func('ioctl', 'int', ['int', 'unsigned long', 'void *']),
  }),
  // Other architectures encode the requests or their arguments differently.
  () => ['x64', 'arm64', 'riscv64', 'loong64'].includes(process.arch),
)
