/** Removes the releases that are not needed any more (docs/specs/18-releases.md). Only folders that the history names are removed. */
import { explainError } from '../../../system/errno.ts'
import { keepOf, standingOf } from './history.ts'
import type { Folder } from './history.ts'
import { rescueFiles } from './release-rescue.ts'
import type { Workspace } from './workspace.ts'

/** The release in use and the one before it. */
const MIN_KEPT = 2
/** How many folders that could not be removed are remembered for another try. Beyond that, the oldest is left to the operator. */
const MAX_STUCK = 32

/** Never rejects: an old folder that stays is no reason to fail a release. Resolves with a warning that names it. */
export async function tidy(workspace: Workspace): Promise<string | undefined> {
  const { layout, history, log } = workspace
  try {
    await layout.removeLeftovers()
    const needed = await neededFolders(workspace)
    // Another login's folder is left for that login's next release, unless this one may remove it.
    for (const name of workspace.othersFolders) if (!needed.has(name) && !(await layout.mayWrite(name))) needed.add(name)
    const going = history.folders.filter(({ name }) => !needed.has(name))
    if (going.length === 0) return undefined
    // The folders are marked in the history before they are removed, so that nothing switches to a half-removed folder.
    if (going.some(({ isWhole }) => isWhole)) {
      for (const folder of going) folder.isWhole = false
      await layout.writeHistory(history)
    }
    const stuck: { folder: Folder; reason: string }[] = []
    for (const folder of going) {
      const reason = await remove(workspace, folder)
      if (reason !== undefined) stuck.push({ folder, reason })
    }
    const retried = stuck.slice(-MAX_STUCK).map(({ folder }) => folder)
    history.folders = history.folders.filter((folder) => needed.has(folder.name) || retried.includes(folder))
    await layout.writeHistory(history)
    const [first, ...others] = stuck
    const more = others.length === 0 ? '' : ` and ${others.length} more`
    return first && `The old release ${first.folder.name}${more} in ${layout.path} could not be removed: ${first.reason}.`
  } catch (error) {
    const reason = explainError(error)
    log.warn({ logCode: 'old-release-left', dest: layout.path, reason }, 'old releases could not be removed')
    return `Old releases in ${layout.path} could not be removed: ${reason}.`
  }
}

async function neededFolders({ layout, history }: Workspace): Promise<Set<string | undefined>> {
  const standing = standingOf(history).toReversed()
  const keep = Math.max(MIN_KEPT, keepOf(history))
  // Failed and undone releases do not count, so they never push out one that worked.
  const worked = new Set(standing.flatMap(({ to, from }) => [layout.folderOf(to), layout.folderOf(from)]))
  const kept = [...worked].filter((name) => history.folders.some((folder) => folder.name === name)).slice(0, keep)
  // Both folders of the last switch stay. A program may still be running from the old one, and a failed release shows what went wrong.
  const last = history.switches.at(-1)
  const linked = [await layout.folderInUse(), layout.folderOf(last?.from), layout.folderOf(last?.to)]
  return new Set([...kept, ...linked, ...history.staged.map(({ folder }) => folder)])
}

/** Resolves with the reason if the folder stays. */
async function remove(workspace: Workspace, folder: Folder): Promise<string | undefined> {
  const [{ layout, log }, { name }] = [workspace, folder]
  let reason = 'something is mounted in it, or a program writes to it'
  try {
    await rescueFiles(workspace, folder)
    if (await layout.removeFolder(name)) return void (await layout.writeProducts(name, undefined))
  } catch (error) {
    reason = explainError(error)
  }
  log.warn({ logCode: 'old-release-left', dest: layout.path, folder: name, reason }, 'an old release could not be removed')
  return reason
}
