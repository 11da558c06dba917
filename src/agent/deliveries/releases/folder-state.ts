/**
 * Looks at the files in the folder of a release. A cleaner or a person may have removed or spoilt some since they were written, and a
 * receipt must not say `done` for such a folder.
 */
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { differencesAt, type Depth } from '../../../outputs/differences.ts'
import { NOT_ORDERED } from '../../../outputs/disk/rights.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { explainError } from '../../../system/errno.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { fail } from '../../../system/errors.ts'
import { fileOf, type Folder } from './history.ts'
import { linkTo } from './release-layout.ts'
import type { Workspace } from './workspace.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

export interface FolderState {
  /** The files and links of the release; 0 if their number is unknown. */
  readonly total: number
  readonly missing: number
  readonly changed: number
  /** The files whose bytes the disk has changed. They do not count as `changed`. */
  readonly damaged: number
  /** As in `Differences`, by their paths below the folder. Paths that the release's hooks left in that state are omitted. */
  readonly dangling: readonly string[]
  readonly unrunnable: ReadonlyMap<string, number>
}

/** The limit on the total length of the paths in `Folder.alteredByHooks`. It keeps the history small. */
const MAX_ALTERED_LENGTH = 8192
const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/**
 * Compares a folder with the record of its delivery. A member that shares the destination may have no record of the folder, and can then
 * only count the files.
 */
export async function stateOf({ layout, records }: Workspace, folder: Folder, depth: Depth): Promise<FolderState> {
  const path = layout.pathOf(linkTo(folder.name))
  const file = fileOf(folder)
  const differences = await differencesAt(join(path, file), records, depth)
  if (differences === undefined) {
    const { files: total = 0 } = folder
    const missing = total === 0 ? 0 : Math.max(0, total - (await countFiles(path)))
    return { total, missing, changed: 0, damaged: 0, dangling: [], unrunnable: new Map() }
  }
  const intended = new Set(folder.alteredByHooks)
  const unrunnable = [...differences.unrunnable].map(([below, mode]) => [join(file, below), mode] as const)
  return {
    ...differences,
    changed: differences.changed.length,
    dangling: differences.dangling.map((below) => join(file, below)).filter((one) => !intended.has(one)),
    unrunnable: new Map(unrunnable.filter(([one]) => !intended.has(one))),
  }
}

/** The number of names that only the content can bring back. */
export function lostIn(state: FolderState): number {
  return state.missing + state.damaged + state.dangling.length
}

/**
 * Gives programs their executable bits back, which takes no content. All other bits and the owner stay as the machine has set them.
 * Errors: release-missing.
 */
export async function restorePrograms(workspace: Workspace, folder: Folder): Promise<void> {
  const { layout } = workspace
  for (const [below, given] of (await stateOf(workspace, folder, 'names')).unrunnable) {
    const path = join(linkTo(folder.name), below)
    const restore = async (handle: fs.promises.FileHandle): Promise<void> => {
      const { mode, nlink } = await handle.stat()
      if (nlink > 1) throw new Error('it has other hard links, which would change with it')
      // The set-uid and set-gid bits are cleared, because somebody else may have replaced the file's bytes by now.
      await handle.chmod((mode & 0o777) | 0o100 | (given & ((mode & 0o044) >> 2)))
      await handle.sync()
    }
    await layout
      .inDirectory(dirname(path), NOT_ORDERED, async (parent) => {
        await using handle = await pooled.open(parent.at(basename(path)), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
        await restore(handle)
      })
      .catch((error: unknown) => {
        // If it is unknown what hooks have altered, the failure is ignored. A hook may have removed the bit and given the file to another
        // user.
        if (folder.alteredByHooks === undefined) return
        throw damagedFor(
          workspace,
          folder,
          `${layout.pathOf(path)} has lost its executable bit, and cannot get it back (${explainError(error)})`,
        )
      })
  }
}

/** Notes how hooks have left a folder that was repaired before they ran. Returns whether the history has to be written. */
export async function noteAltered(workspace: Workspace, folder: Folder): Promise<boolean> {
  const { dangling, unrunnable } = await stateOf(workspace, { ...folder, alteredByHooks: [] }, 'names')
  const [before, paths] = [folder.alteredByHooks, [...dangling, ...unrunnable.keys()].toSorted()]
  folder.alteredByHooks = paths.join().length > MAX_ALTERED_LENGTH ? undefined : paths
  return JSON.stringify(before) !== JSON.stringify(folder.alteredByHooks)
}

/**
 * Whether a folder lacks only files that it lacked already when it was last in use. An undo may return to it if nobody has the content any
 * more. If the history has no count of its files, it passes with any file, because its program may have removed the others.
 * Links that lead nowhere pass only if it is unknown whether hooks have made them.
 */
export function isAsItRan({ files, missingWhenLeft, alteredByHooks }: Folder, state: FolderState): boolean {
  const { total, missing, dangling } = state
  if (state.damaged > 0 || (dangling.length > 0 && alteredByHooks !== undefined)) return false
  return missing <= (missingWhenLeft ?? (files === undefined ? Math.max(0, total - 1) : 0))
}

/** Completes a sentence that begins with the damaged folder. */
export function damageOf({ total, missing, dangling: [link], unrunnable: [program], damaged: count }: FolderState): string {
  if (count > 0) return `has damaged bytes in ${count} of its ${total} files`
  if (missing > 0) return `lacks ${missing} of its ${total} files`
  return link === undefined ? `has ${program?.[0]} without its executable bit` : `has a link that leads nowhere in the place of ${link}`
}

/** The error for a damaged folder. */
export function damaged(workspace: Workspace, folder: Folder, state: FolderState): PolycastError {
  return damagedFor(workspace, folder, `${workspace.layout.pathOf(linkTo(folder.name))} ${damageOf(state)}`)
}

function damagedFor({ layout }: Workspace, folder: Folder, reason: string): PolycastError {
  return fail('release-missing', { id: folder.contentId, path: layout.path, reason, variant: 'damaged' })
}

async function countFiles(path: string): Promise<number> {
  const entries = await pooled.readdir(nativePath(path), { withFileTypes: true, encoding: 'buffer' }).catch(() => [])
  let count = 0
  for (const entry of entries) count += entry.isDirectory() ? await countFiles(join(path, pathFromBytes(entry.name))) : 1
  return count
}
