/** Swaps two names in one step, with renameat2(2). Node has no such call, so it needs koffi, an optional dependency. */
import type { NativePath } from './native-path.ts'
import { nativeCalls } from '../native/native-calls.ts'
import { inPool } from '../mounts/pool-calls.ts'

const AT_FDCWD = -100
const RENAME_EXCHANGE = 2
/** The call's number on each architecture. It is made by syscall(2), because musl has no function for it before 1.2.6. */
const NUMBERS: Partial<Record<NodeJS.Architecture, number>> = {
  x64: 316,
  arm64: 276,
  riscv64: 276,
  loong64: 276,
  arm: 382,
  ia32: 353,
  ppc64: 357,
  s390x: 347,
}

/** The number of renameat2(2) on this architecture. */
export const RENAMEAT2: number | undefined = NUMBERS[process.arch]

const syscall = nativeCalls(
  (program) => program.func('syscall', 'long', ['long', 'long', 'void *', 'long', 'void *', 'long']),
  () => RENAMEAT2 !== undefined,
)

/** Returns false, with nothing changed, if the call is missing or fails, as it does on NFS. It runs in the thread pool. */
export function exchange(one: NativePath, other: NativePath): Promise<boolean> {
  const call = syscall()
  if (call === undefined) return Promise.resolve(false)
  const [from, to] = [one, other].map((path) => Buffer.concat([Buffer.from(path), Buffer.alloc(1)]))
  const swap = (): Promise<boolean> =>
    new Promise((resolve) => {
      call.async(RENAMEAT2, AT_FDCWD, from, AT_FDCWD, to, RENAME_EXCHANGE, (error: Error | null, result: number) =>
        resolve(error === null && result === 0),
      )
    })
  return inPool(other, swap)
}
