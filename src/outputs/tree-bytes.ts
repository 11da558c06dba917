/** Finds the length of the tree at the start of a directory's content, for callers that have the bytes but no manifest. */
import { treeLength } from '../core/content/tree.ts'
import type { ByteReader } from './file-bytes.ts'

export { TREE_MEDIA_TYPE } from '../core/content/tree.ts'

const FIRST_BYTES = 64 * 1024

/** Reads ever longer prefixes. If there is no valid tree it returns the whole length, and the output then refuses the content. */
export async function findTreeBytes(source: ByteReader, totalBytes: number): Promise<number> {
  for (let bytes = FIRST_BYTES; ; bytes *= 4) {
    const length = treeLength(await source.readBytes(0, Math.min(bytes, totalBytes)))
    if (length !== undefined || bytes >= totalBytes) return length ?? totalBytes
  }
}
