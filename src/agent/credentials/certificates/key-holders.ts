/**
 * The record of every machine that has ever had an authority's key: the file `key-holders`, one name per line.
 *
 * A seed adds a name before it hands the key out, and no name is ever taken off. The list travels in the signed state of the cluster, so it
 * outlives the seed that wrote it. Gossip has no part in it: a seed that is dead, forgotten or demoted stays on the list.
 */
import type { TrustFiles } from './trust-files.ts'

/** The names in the order in which this node learnt of them. Errors: data-dir-unusable. */
export async function readKeyHolders(files: TrustFiles): Promise<string[]> {
  return [...new Set((await files.read('key-holders')).match(/\S+/g))]
}

/** Adds the names that are not on the list yet. Errors: data-dir-unusable, no-space. */
export async function noteKeyHolders(files: TrustFiles, names: readonly string[]): Promise<void> {
  const known = await readKeyHolders(files)
  await files.add(
    'key-holders',
    names.filter((name) => !known.includes(name)),
  )
}
