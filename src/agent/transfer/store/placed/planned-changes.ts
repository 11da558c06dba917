/** Foresees how many entries of a delivered directory an output will plan one by one. Those take far more memory than the others. */
import type { Manifest } from '../../../../core/content/manifest.ts'
import type { HashFunction } from '../../../../core/content/primitives.ts'
import { Tree } from '../../../../core/content/tree.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import type { OpenRecord } from '../../../../outputs/delivered.ts'
import type { OutputOptions } from '../store-output.ts'
import { rangeIdsOf } from '../range-id.ts'

/**
 * Counts the recorded entries that the content changes or removes, by the rules of `outputs/phases/unchanged.ts`. Files that were edited on
 * this machine are not counted.
 */
export async function countChanges(
  record: OpenRecord,
  { manifest, encodedTree, hash }: { readonly manifest: Manifest; readonly encodedTree: Uint8Array; readonly hash: HashFunction },
  { spared = [] }: OutputOptions,
): Promise<number> {
  const tree = Tree.read(encodedTree)
  // The output reports a damaged tree.
  if (isWireError(tree)) return 0
  const rangeIdOf = rangeIdsOf(manifest, hash)
  const areAllPlanned = record.head.isBegun || spared.length > 0
  const planned = new Uint8Array(tree.count)
  let removed = 0
  await record.forEach(({ path, kind, mode, rangeId }) => {
    if (path === '') return
    const index = tree.indexOf(path)
    if (index === undefined) return void removed++
    const offset = tree.offsetAt(index)
    const isOtherFile = kind === 'file' && rangeId !== rangeIdOf(offset, tree.offsetAt(index + 1) - offset)
    if (areAllPlanned || isOtherFile || mode !== tree.modeAt(index)) planned[index] = 1
  })
  return planned.reduce((sum, one) => sum + one, removed)
}
