/**
 * Looks at the files in the folder of a release. A cleaner or a person may have removed some since they were written, and a receipt must
 * not say `done` for such a folder.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { differencesAt, type Depth } from '../../../outputs/differences.ts'
import { nativePath } from '../../../outputs/native-path.ts'
import type { PolycastError } from '../../base/errors.ts'
import { fail } from '../../base/errors.ts'
import type { Folder } from './history.ts'
import { linkTo } from './release-layout.ts'
import type { Site } from './site.ts'

export interface FolderState {
  /** The files and links of the release; 0 if their number is unknown. */
  readonly total: number
  readonly missing: number
  readonly changed: number
}

/** A member that shares the destination may have no record of the folder. It can then only count the files. */
export async function stateOf({ layout, records }: Site, folder: Folder, depth: Depth): Promise<FolderState> {
  const path = layout.pathOf(linkTo(folder.name))
  const { file = '' } = (parseJson(folder.form) ?? {}) as { file?: string }
  const differences = await differencesAt(join(path, file), records, depth)
  if (differences !== undefined) return { ...differences, changed: differences.changed.length }
  const { files: total = 0 } = folder
  return { total, missing: total === 0 ? 0 : Math.max(0, total - (await countFiles(path))), changed: 0 }
}

/**
 * Whether a folder lacks only files that it lacked already when it was last in use. An undo may return to it if nobody has the content any
 * more. Earlier versions did not count those files, so a folder of theirs passes if it has any file and hooks may have removed the others.
 */
export function isAsItRan({ files, missingWhenLeft }: Folder, { total, missing }: FolderState, hasHooks: boolean): boolean {
  return missing <= (missingWhenLeft ?? (files === undefined && hasHooks ? Math.max(0, total - 1) : 0))
}

/** The error for a folder that lacks files. */
export function damaged({ layout }: Site, folder: Folder, { total, missing }: FolderState): PolycastError {
  const reason = `${layout.pathOf(linkTo(folder.name))} lacks ${missing} of its ${total} files`
  return fail('release-missing', { id: folder.contentId, path: layout.path, reason, variant: 'damaged' })
}

async function countFiles(path: string): Promise<number> {
  const entries = await fs.promises.readdir(nativePath(path), { withFileTypes: true, encoding: 'buffer' }).catch(() => [])
  let count = 0
  for (const entry of entries) count += entry.isDirectory() ? await countFiles(join(path, pathFromBytes(entry.name))) : 1
  return count
}
