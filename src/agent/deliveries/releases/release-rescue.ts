/**
 * Saves the machine's own files of a release in DEST/rescued, before its folder is removed or written again (docs/specs/18-releases.md).
 * The application may write until then, so the folder is searched at that moment.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { andMore } from '../../../outputs/hazards/plan-facts.ts'
import { NOT_ORDERED } from '../../../outputs/disk/rights.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'
import { noteUntold, type Folder } from './history.ts'
import { ownFiles, RESCUED, type OwnFile } from './own-files.ts'
import { linkTo } from './release-layout.ts'
import type { Workspace } from './workspace.ts'

/** The new directories are private, because a file may have been protected only by the modes of the directories above it. */
const PRIVATE = { ...NOT_ORDERED, mode: 0o700 }

/** Moves the own files out of a folder. The folder must stay as it is if this rejects. The caller writes the history. */
export function rescueFiles(workspace: Workspace, folder: Folder): Promise<void> {
  return rescue(workspace, folder, () => true, pooled.rename)
}

/** Saves the delivered files that were edited, before a repair replaces them. They are hard-linked, because the folder may be in use. */
export function rescueEdits(workspace: Workspace, folder: Folder): Promise<void> {
  return rescue(workspace, folder, ({ isEdited }) => isEdited, fs.promises.link)
}

async function rescue(
  workspace: Workspace,
  folder: Folder,
  isMeant: (file: OwnFile) => boolean,
  save: (from: fs.PathLike, to: fs.PathLike) => Promise<void>,
): Promise<void> {
  const { layout, history, log } = workspace
  if (folder.isUnused === true || (await layout.kindOf(folder.name)) !== 'directory') return
  let to = join(RESCUED, folder.name)
  for (let number = 2; await layout.leadsSomewhere(to); number++) to = join(RESCUED, `${folder.name}.${number}`)
  let [count, first] = [0, '']
  try {
    for await (const { directory, files } of ownFiles(workspace, folder)) {
      const meant = files.filter(isMeant)
      if (meant.length === 0) continue
      await layout.inDirectory(join(to, directory), PRIVATE, (target) =>
        layout.inWritable(join(linkTo(folder.name), directory), PRIVATE, async (source) => {
          for (const { name, path } of meant) {
            await save(source.at(name), target.at(name))
            if (count++ === 0) first = path
          }
          await target.sync()
        }),
      )
    }
  } finally {
    if (count > 0) {
      const path = layout.pathOf(to)
      log.warn({ logCode: 'release-files-rescued', dest: layout.path, path, files: count }, 'files of an old release are kept')
      noteUntold(history, `rescued to ${path}, because this machine wrote or edited them in that release: ${andMore(first, count)}`)
    }
  }
}
