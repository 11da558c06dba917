/** Tells the size of a stored directory without reading its whole tree. */
import { TREE_HEAD_BYTES, treeEntryCount } from '../../../core/content/tree.ts'
import type { StoredContent } from '../store/contract.ts'

/** The number of entries that a directory announces in its first bytes. Errors: content-incomplete. */
export async function readEntryCount(stored: StoredContent): Promise<number> {
  return treeEntryCount(await stored.readBytes(0, Math.min(stored.manifest.treeBytes, TREE_HEAD_BYTES)))
}
