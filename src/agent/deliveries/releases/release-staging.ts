/** Writes a content into its folder below `releases`, where it waits for its switch (docs/specs/18-releases.md). */
import { join } from 'node:path'
import type { PlacedFiles, Placing } from '../../../outputs/placing.ts'
import { plainName } from '../../../outputs/plain-name.ts'
import { CURRENT, linksOutOf } from '../../../outputs/release-links.ts'
import { orderedRights } from '../../../outputs/disk/rights.ts'
import { restorePrograms, stateOf } from './folder-state.ts'
import { MAX_STAGED, switchOf, unstage } from './history.ts'
import type { Folder, Staged } from './history.ts'
import { linkTo } from './release-layout.ts'
import { barePath } from '../../../core/delivery/destination/shared-names.ts'
import { rescueEdits, rescueFiles } from './release-rescue.ts'
import type { Workspace } from './workspace.ts'

/** The release that a delivery asks for. */
export interface ReleaseOrder {
  deliveryId: string
  contentId: string
  /** The content's name. */
  name: string
  isTree: boolean
  placing?: Placing
  hook?: string
  /** The hook that runs before the switch. */
  before?: string
  /** The hook that follows it on the first member. */
  once?: string
  /** The paths that are links to DEST/shared. */
  shared?: readonly string[]
  /** For an undo: the delivery that it takes back. */
  undoes?: string
  /** A standing order brings back missing files. */
  isRepair?: boolean
  /** Releases that stay on the disk; 3 by default. */
  keep?: number
}

/**
 * Writes the content to a path, which is the folder itself for a tree and a file in it otherwise. If the folder is in use, its other files
 * are kept.
 */
export type WriteContent = (
  path: string,
  how: { spared: readonly string[]; isInUse: boolean; similar?: readonly string[] },
) => Promise<PlacedFiles | undefined>

/** A staged release. */
export interface StagedRelease {
  /** Its folder. */
  path: string
  /** Absent if the folder is in use, because that folder is repaired only when it is the member's turn. */
  files?: PlacedFiles
}

const NAME_DIGITS = 12

/** Stages a release. The history names the folder before it is made, so a crash leaves no folder without an owner. */
export async function stage(workspace: Workspace, order: ReleaseOrder, write: WriteContent): Promise<StagedRelease> {
  const { layout, history } = workspace
  const switched = switchOf(history, order.deliveryId)
  if (switched !== undefined) return stagedAt(workspace, layout.pathOf(switched.to), switched.files)
  const folder = await chooseFolder(workspace, order)
  const path = layout.pathOf(linkTo(folder.name))
  const waiting = history.staged.find((one) => one.deliveryId === order.deliveryId && one.folder === folder.name)
  if (folder.isWhole && waiting?.isWritten === true) {
    if (waiting.members?.includes(workspace.writer.name) === false) await noteStaged(workspace, order.deliveryId, folder.name, true)
    return stagedAt(workspace, path, waiting.files)
  }

  const isInUse = folder.isWhole && (await layout.folderInUse()) === folder.name
  const staged = await noteStaged(workspace, order.deliveryId, folder.name, isInUse)
  if (isInUse) return { path }

  // Lost executable bits are restored first. The output would take a missing bit for a deliberate local change, and record it as one.
  if (folder.isWhole) await restorePrograms(workspace, folder)
  await layout.makeReleases()
  if (!order.isTree) await layout.makeFolder(folder.name, await orderedRights(order.placing ?? {}, 0, path))
  const files = await fill(workspace, folder, order, write)
  staged.files = files && { ...files, writtenBy: workspace.writer.name }
  staged.isWritten = true
  folder.isWhole = true
  await layout.writeHistory(history)
  return stagedAt(workspace, path, staged.files)
}

/** Writes the content into a folder that is not in use. The caller writes the history. */
export async function fill(
  workspace: Workspace,
  folder: Folder,
  order: ReleaseOrder,
  write: WriteContent,
): Promise<PlacedFiles | undefined> {
  const { layout } = workspace
  await rescueBeforeWrite(workspace, folder, order, false)
  const [path, current] = [linkTo(folder.name), CURRENT].map((link) => contentPath(layout.pathOf(link), order)) as [string, string]
  const files = await write(path, { spared: order.shared?.map(barePath) ?? [], isInUse: false, similar: [current] })
  folder.files = files && files.written + files.unchanged
  folder.missingWhenLeft = undefined
  folder.writtenAt = Date.now()
  return files
}

/** Records that a delivery waits for its switch, so that its folder is not removed. */
export async function noteStaged(
  { layout, history, writer }: Workspace,
  deliveryId: string,
  folder: string,
  isWritten: boolean,
): Promise<Staged> {
  const known = history.staged.find((one) => one.deliveryId === deliveryId && one.folder === folder)
  const members = [...new Set([...(known?.members ?? []), writer.name])]
  const staged: Staged = { deliveryId, folder, isWritten, files: known?.files, members }
  unstage(history, deliveryId)
  history.staged = [...history.staged, staged].slice(-MAX_STAGED)
  await layout.writeHistory(history)
  return staged
}

/**
 * Restores the missing and changed files of the folder in use. The links that lead out of it stay, because the application uses them.
 * Only the `dangling` ones give way to the content's files.
 */
export async function repair(
  workspace: Workspace,
  folder: Folder,
  order: ReleaseOrder,
  write: WriteContent,
): Promise<PlacedFiles | undefined> {
  const path = workspace.layout.pathOf(linkTo(folder.name))
  const { dangling } = await stateOf(workspace, folder, 'names')
  const links = (await linksOutOf(path)).filter((link) => !dangling.includes(link))
  if (!order.isTree && links.includes(plainName(order.name))) return undefined
  const spared = order.isTree ? [...links, ...(order.shared?.map(barePath) ?? [])] : []
  await rescueBeforeWrite(workspace, folder, order, true)
  return write(contentPath(path, order), { spared, isInUse: true })
}

/** Saves the files that a write would remove or replace. An undo and a standing order's repair spare those of a directory anyway. */
async function rescueBeforeWrite(workspace: Workspace, folder: Folder, order: ReleaseOrder, isInUse: boolean): Promise<void> {
  const { history, layout } = workspace
  const [isSparing, untold] = [order.undoes !== undefined || order.isRepair === true, history.untold]
  if (isSparing && order.isTree) return
  const removesOthers = !isInUse && !isSparing && (order.placing?.delete === true || order.placing?.replace === true)
  await (removesOthers ? rescueFiles : rescueEdits)(workspace, folder)
  if (history.untold !== untold) await layout.writeHistory(history)
}

/** The place of the content in its folder. */
export function contentPath(folder: string, { isTree, name }: Pick<ReleaseOrder, 'isTree' | 'name'>): string {
  return isTree ? folder : join(folder, plainName(name))
}

/**
 * The folder that the history has for an order's content, in the form that the order asks for. An undo takes any form, because an archived
 * order may lack its own. Only an undo takes the folder of another login, since this one could not repair it.
 */
export function folderFor({ history, othersFolders }: Workspace, order: ReleaseOrder): Folder | undefined {
  const form = formOf(order)
  // A hook may give the folder to another user between the staging and the switch.
  const staged = history.staged.find(({ deliveryId }) => deliveryId === order.deliveryId)?.folder
  const isOwn = ({ name }: Folder): boolean => !othersFolders.has(name) || name === staged
  const all = history.folders.filter(({ contentId }) => contentId === order.contentId)
  const same = [...all.filter(isOwn), ...all.filter((one) => !isOwn(one) && one.isWhole && order.undoes !== undefined)]
  return same.find((one) => one.form === form) ?? (order.undoes === undefined ? undefined : same.findLast(({ isWhole }) => isWhole))
}

/** Returns the content's existing folder, or adds one with an unused name to the history. */
async function chooseFolder(workspace: Workspace, order: ReleaseOrder): Promise<Folder> {
  const { layout, history } = workspace
  const known = folderFor(workspace, order)
  if (known !== undefined && (await layout.kindOf(known.name)) === 'directory') return known
  history.folders = history.folders.filter((one) => one !== known)
  const prefix = order.contentId.slice(0, NAME_DIGITS)
  for (let number = 1; ; number++) {
    const name = number === 1 ? prefix : `${prefix}-${number}`
    if (history.folders.some((one) => one.name === name) || (await layout.kindOf(name)) !== undefined) continue
    const folder = { name, contentId: order.contentId, form: formOf(order), isWhole: false, isUnused: true, alteredByHooks: [] }
    history.folders.push(folder)
    return folder
  }
}

function formOf({ isTree, name, placing = {} }: ReleaseOrder): string {
  const { mode, owner, group, times } = placing
  return JSON.stringify({ file: isTree ? undefined : plainName(name), mode, owner, group, times: times === true ? times : undefined })
}

/**
 * The result of staging for this member. The history has the file counts of the member that wrote the folder. Other members that share the
 * destination report those files as found in place.
 */
function stagedAt({ writer }: Workspace, path: string, files: PlacedFiles | undefined): StagedRelease {
  if (files === undefined) return { path }
  const { writtenBy = writer.name, ...own } = files
  const found = files.written + files.unchanged
  // If the first member found the folder complete too, nobody is named as its writer.
  const named = files.written > 0 && { writtenBy }
  return { path, files: writtenBy === writer.name ? own : { written: 0, unchanged: found, removed: 0, changedHere: 0, found, ...named } }
}
