/** The entry module of the layer kernel. `tools/kernel.ts` compiles it to `difference-kernel-bytes.ts`. */
export { addInput, beginSection, endSection, inputAt, nextByteAt, skipInput, takeApart, takePadding } from './take-apart.as'
export { bytesLeft, goOnAt, isWithinBlock, placeBits, putTogether } from './put-together.as'
export { findCopies, findMarks } from './find-copies.as'
export { isSame } from './compare.as'

/** The first address after the kernel's static tables. */
export const staticEnd: usize = __heap_base
