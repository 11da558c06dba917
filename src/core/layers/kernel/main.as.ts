/** All that the kernel of layers can do, as one module: `tools/kernel.ts` compiles it to `kernel-bytes.ts`. */
export { addInput, beginSection, endSection, inputAt, nextByteAt, skipInput, takeApart, takePadding } from './take-apart.as'
export { bytesLeft, goOnAt, isWithinBlock, placeBits, putTogether } from './put-together.as'
export { findCopies, findMarks } from './find-copies.as'
export { isSame } from './compare.as'

/** Where the memory begins that the kernel's own tables leave free. */
export const staticEnd: usize = __heap_base
