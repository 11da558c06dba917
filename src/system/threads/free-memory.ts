/** Returns freed memory to the system. The C library keeps the heap of a thread that has ended, for threads that may come later. */
import { fromCLibrary } from '../native/c-library.ts'

const trim = fromCLibrary((program) => program.func('malloc_trim', 'int', ['size_t']))

/** Gives the free pages of all heaps back (malloc_trim(3)). Only glibc has the call, and only glibc needs it. */
export function returnFreeMemory(): void {
  trim()?.(0)
}
