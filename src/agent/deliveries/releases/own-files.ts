/**
 * Finds the machine's own files in the folder of a release: those that no delivery has written, or that were edited since, and of which
 * DEST/shared has no copy. The products of the hook `before` do not count (docs/specs/18-releases.md).
 */
import * as fs from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { isWithin, namesIn, readLink } from '../../../system/files/directory.ts'
import { lookAt, type Look } from '../../../system/files/look.ts'
import { goneOrThrow } from '../../../system/failures.ts'
import { haveSameBytes } from '../../../outputs/file-bytes.ts'
import { compareWithRecord } from '../../../outputs/local-changes.ts'
import { Mounts } from '../../../outputs/mounts/mounts.ts'
import { nativePath, realPath } from '../../../system/files/native-path.ts'
import { forEachOf } from '../../../outputs/parallel.ts'
import { fileOf, type Folder } from './history.ts'
import { keyOf, KeySet, readProducts, versionText, writeProducts } from './hook-products.ts'
import { linkTo, SHARED } from './release-layout.ts'
import type { Workspace } from './workspace.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

/** A file or a symbolic link. */
export interface OwnFile {
  readonly name: string
  /** Its path below the folder. */
  readonly path: string
  readonly found: Look
  /** A delivery has written something else in its place, which a repair would bring back. */
  readonly isEdited: boolean
}

/** Narrows a search, so that it looks at fewer files. */
interface Search {
  /** Leaves out a file, or a directory with all that is in it. */
  readonly skips?: (path: string) => boolean
  /** Other delivered files count as unchanged. */
  readonly mayBeEdited?: (path: string) => boolean
}

type Listings = AsyncGenerator<{ readonly directory: string; readonly files: readonly OwnFile[] }>

export const RESCUED = 'rescued'
const LOOKS_AT_ONCE = 16
const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/** Records that these paths are shared from now on, in all folders that exist. */
export async function noteShared({ layout, history }: Workspace, paths: readonly string[]): Promise<void> {
  const lacking = history.folders.filter(({ shared = [] }) => paths.some((path) => !shared.includes(path)))
  for (const folder of lacking) folder.shared = [...new Set([...(folder.shared ?? []), ...paths])]
  if (lacking.length > 0) await layout.writeHistory(history)
}

/** The files and links at or below a path of a folder that differ from what was delivered, and that DEST/shared has no copy of. */
export async function unsharedFiles(
  { layout, records }: Pick<Workspace, 'layout' | 'records'>,
  name: string,
  top: string,
): Promise<string[]> {
  const folder = layout.pathOf(linkTo(name))
  if (!(await isOwnEntry(join(folder, top)))) return []
  const record = await records.read(folder)
  const files: string[] = []
  const visit = async (path: string): Promise<void> => {
    const own = join(folder, path)
    const found = await lookAt(nativePath(own))
    if (found?.kind === 'directory') for (const inside of await namesIn(nativePath(own))) await visit(join(path, inside))
    if (found?.kind !== 'file' && found?.kind !== 'symlink') return
    if ((await compareWithRecord(record, path, nativePath(own), found)) === 'same') return
    if (!(await isSameAs(own, found, layout.pathOf(join(SHARED, path))))) files.push(path)
  }
  await visit(top)
  return files
}

/** The own files of a folder, one directory at a time. A file may be moved once it was given. */
export async function* ownFiles(workspace: Workspace, folder: Folder, search: Search = {}): Listings {
  const { layout } = workspace
  const products = await readProducts(layout, folder.name)
  // Without notes, as in a folder of version 0.6.0, installed packages are known by the name of their directory.
  const generated = products === undefined ? /(?:^|\/)(?:__pycache__|node_modules)\// : /(?:^|\/)__pycache__\//
  for await (const { directory, files } of undeliveredFiles(workspace, folder, search)) {
    const own: OwnFile[] = []
    for (const file of files) {
      const { path, found, isEdited } = file
      if (products?.has(versionText(path, found)) === true || (!isEdited && generated.test(path))) continue
      const [at, twin] = [layout.pathOf(join(linkTo(folder.name), path)), layout.pathOf(join(SHARED, path))]
      if (found.kind === 'symlink' && isWithin(layout.pathOf(SHARED), resolve(dirname(at), await readLink(nativePath(at))))) continue
      if (folder.shared === undefined || !(await isSameAs(at, found, twin))) own.push(file)
    }
    if (own.length > 0) yield { directory, files: own }
  }
}

/**
 * Runs the hook `before`, and notes its products. Files that were the machine's own before stay so. In the folder in use the application
 * writes at the same time, so only the paths of earlier products count there.
 */
export async function notingProducts<T>(workspace: Workspace, folder: Folder, isInUse: boolean, runHook: () => Promise<T>): Promise<T> {
  const { layout } = workspace
  const earlier = isInUse ? ((await readProducts(layout, folder.name)) ?? new KeySet([])) : undefined
  const own = new Set<string>()
  const search = async (): Promise<true> => {
    if (folder.isUnused !== true) for await (const { files } of ownFiles(workspace, folder)) for (const { path } of files) own.add(path)
    return true
  }
  const note = async (): Promise<void> => {
    const keys: number[] = []
    for await (const { files } of undeliveredFiles(workspace, folder, {})) {
      for (const { path, found } of files)
        if (!own.has(path) && earlier?.has(path) !== false) keys.push(keyOf(path), keyOf(versionText(path, found)))
    }
    await writeProducts(layout, folder.name, keys)
  }
  // Errors are no reason to fail the release: products that are not noted are only rescued with the other files.
  const isSearched = await search().catch(() => false)
  const result = await runHook()
  if (isSearched) await note().catch(() => undefined)
  return result
}

/** The files of a folder that are not as a delivery has written them. Other file systems are left out, since no removal enters them. */
async function* undeliveredFiles(workspace: Workspace, folder: Folder, { skips, mayBeEdited }: Search): Listings {
  const root = workspace.layout.pathOf(linkTo(folder.name))
  const delivered = await compareDelivered(workspace, folder, mayBeEdited)
  // A member that shares the destination, or another login, has no record of the folder. It goes by the time of the delivery.
  const writtenAt = delivered === undefined ? folder.writtenAt : undefined
  const isInTheWay = (path: string): boolean => path !== '.' && (delivered?.edited.has(path) === true || isInTheWay(dirname(path)))
  const mounts = Mounts.read()
  for (let open = [''], directory; (directory = open.pop()) !== undefined;) {
    const entries = await pooled.readdir(nativePath(join(root, directory)), { withFileTypes: true, encoding: 'buffer' }).catch(goneOrThrow)
    const unknown: { name: string; path: string }[] = []
    for (const entry of entries === 'gone' ? [] : entries) {
      const name = pathFromBytes(entry.name)
      const path = join(directory, name)
      if (skips?.(path) === true || mounts.has(join(root, path))) continue
      if (entry.isDirectory()) open.push(path)
      else if (delivered?.unchanged.has(path) !== true) unknown.push({ name, path })
    }
    const files: OwnFile[] = []
    await forEachOf(unknown, LOOKS_AT_ONCE, async ({ name, path }) => {
      const found = await lookAt(nativePath(join(root, path)))
      if (found === undefined || (found.kind !== 'file' && found.kind !== 'symlink')) return
      if (writtenAt === undefined || Number(found.ctimeNs) / 1e6 > writtenAt)
        files.push({ name, path, found, isEdited: isInTheWay(path) || delivered?.edited.has(`${path}/`) !== false })
    })
    if (files.length > 0) yield { directory, files: files.toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
  }
}

/** Sorts a folder's delivered files by whether they were edited. `edited` also has each directory, with a slash. It needs a record. */
async function compareDelivered(
  { layout, records }: Workspace,
  folder: Folder,
  mayBeEdited: Search['mayBeEdited'],
): Promise<{ unchanged: KeySet; edited: KeySet } | undefined> {
  const [root, file] = [layout.pathOf(linkTo(folder.name)), fileOf(folder)]
  const record = await records.open(join(root, file))
  if (record === undefined) return undefined
  const [unchanged, edited] = [[], []] as [number[], number[]]
  const comparing = record.inParts((part) =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([below, entries]) => {
      const path = join(file, below)
      if (entries.every(({ kind }) => kind === 'directory')) return void edited.push(keyOf(`${path}/`))
      if (mayBeEdited?.(path) === false) return void unchanged.push(keyOf(path))
      const at = nativePath(join(root, path))
      const found = await lookAt(at).catch(() => undefined) // A file may have taken the place of its directory.
      if (found !== undefined) ((await compareWithRecord(part, below, at, found)) === 'same' ? unchanged : edited).push(keyOf(path))
    }),
  )
  return (await comparing.finally(() => record.close())) ? { unchanged: new KeySet(unchanged), edited: new KeySet(edited) } : undefined
}

/** Whether a path exists, and neither it nor any directory above it is a symbolic link. */
export async function isOwnEntry(path: string): Promise<boolean> {
  return (await realPath(path).catch(() => undefined)) === path
}

/** Whether an entry leads to the same file as `other`, or has its bytes. An error counts as a difference, so the entry is kept. */
async function isSameAs(path: string, found: Look, other: string): Promise<boolean> {
  const open = (file: string): Promise<fs.promises.FileHandle> => pooled.open(nativePath(file), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
  try {
    const real = await realPath(other)
    if (found.kind === 'symlink') return (await realPath(path)) === real
    const twin = await lookAt(nativePath(real))
    if (twin?.kind !== 'file' || twin.bytes !== found.bytes) return false
    if (twin.dev === found.dev && twin.inode === found.inode) return true
    await using first = await open(path)
    await using second = await open(real)
    return await haveSameBytes(first, second)
  } catch {
    return false
  }
}
