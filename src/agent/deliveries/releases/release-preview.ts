/** The checks of a release for a dry run. The new release has no folder then, and its content is known only by its fingerprints. */
import { barePath } from '../../../core/delivery/destination/shared-names.ts'
import type { Tree } from '../../../core/content/tree.ts'
import type { ReleaseOrder } from './release-staging.ts'
import type { ReleasePlace, Releases } from './releases.ts'
import { checkLeftBehind, checkShared } from './shared-checks.ts'
import { withLinkedPaths } from './shared-paths.ts'

type Sharing = Pick<ReleaseOrder, 'shared' | 'placing' | 'before'>

/** Returns the paths that the release would share, which a comparison leaves out. Errors: those of `checkShared`. */
export function previewShared(releases: Releases, place: ReleasePlace, given: Sharing, tree: Tree | undefined): Promise<string[]> {
  return releases.read(place, async (workspace) => {
    const order = workspace === undefined ? given : await withLinkedPaths(workspace, given)
    await checkShared(place.path, order, function* (path) {
      const first = tree?.indexOf(path)
      if (tree !== undefined && first !== undefined) for (let index = first; index < tree.endOf(first); index++) yield tree.at(index)
    })
    return (order.shared ?? []).map(barePath)
  })
}

/** For a content that differs from the running release. Errors: those of `checkLeftBehind`. */
export function previewSwitch(releases: Releases, place: ReleasePlace, given: Sharing): Promise<void> {
  return releases.read(place, async (workspace) => {
    if (workspace !== undefined) await checkLeftBehind(workspace, await withLinkedPaths(workspace, given))
  })
}
