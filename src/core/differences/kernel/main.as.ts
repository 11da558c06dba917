/** The entry module of the kernel. `tools/kernel.ts` compiles it to `difference-kernel-bytes.ts`. */
export {
  addInput,
  beginAnew,
  beginSection,
  breakOff,
  endSection,
  inputAt,
  nextByteAt,
  skipInput,
  takeApart,
  takePadding,
} from './take-apart.as'
export { bytesLeft, goOnAt, isWithinBlock, leaveBlock, placeBits, putTogether } from './put-together.as'
export { findCopies, findMarks } from './find-copies.as'
export { isSame } from './compare.as'

/** The first address after the kernel's static tables. */
export const staticEnd: usize = __heap_base
