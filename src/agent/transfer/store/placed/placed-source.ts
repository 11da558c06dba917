/** Makes the placement of a path that is being sent, so that the store needs no copy of it. */
import * as fs from 'node:fs'
import { join, resolve } from 'node:path'
import type { FileList } from '../../../../outputs/disk/file-list.ts'
import { realPath } from '../../../../system/files/native-path.ts'
import { heldFiles } from './held-files.ts'
import { openPlaced, Placement, realPathIn } from './placement.ts'

/** A path of this machine that is being sent, with the files that have its bytes. */
export interface PlacedSource {
  readonly path: string
  readonly placement: Placement
}

/** Opening more files than this would take longer than sending a small change. */
const MAX_ALWAYS_HELD_FILES = 1024

/**
 * Opens the files that are about to be sent from `path`. They stay open while their content is in use, so they may be replaced or deleted
 * meanwhile. Undefined if one is gone or they are too many: then the store needs a copy.
 */
export function openSource(path: string, files: FileList): Promise<PlacedSource | undefined> {
  if (!heldFiles.hasRoomFor(files.count)) return Promise.resolve(undefined)
  // The caller's list keeps the stamps of the listing.
  const sent = files.select(files.nonEmpty())
  return hold(path, sent, sent.nonEmpty(), (index, stats) => {
    sent.looks.set(index, stats)
    return true
  })
}

/**
 * As `openSource`, for a directory. Of many files only those at the indexes `changed` are held, because they are the likeliest to change
 * again. Undefined also if one of those was replaced since its listing. None of the files is empty.
 */
export async function placeSource(path: string, files: FileList, changed: readonly number[]): Promise<PlacedSource | undefined> {
  if (files.count <= MAX_ALWAYS_HELD_FILES) return openSource(path, files)
  const real = await realPath(path).catch(() => undefined)
  if (real === undefined) return undefined
  const [given, prefix] = [join(resolve(path), '/'), join(real, '/')]
  if (given !== prefix) files.renameAll((name) => (name.startsWith(given) ? prefix + name.slice(given.length) : name))
  return hold(path, files, changed, (index, { ino }) => ino === files.looks.stampAt(index).ino)
}

/** Places the files. Those at the indexes `held` are opened, and get their real paths. `accept` is asked for each. */
async function hold(
  path: string,
  files: FileList,
  held: readonly number[],
  accept: (index: number, stats: fs.BigIntStats) => boolean,
): Promise<PlacedSource | undefined> {
  if (files.count === 0 || !heldFiles.take(held.length)) return undefined
  const directories = new Map<string, Promise<string>>()
  const fds = new Map<number, number>()
  const placement = new Placement(files, fds)
  placement.isSource = true
  const renamed = new Map<number, string>()
  for (const index of held) {
    const name = files.pathAt(index)
    const real = await (files.count === 1 ? realPath(name) : realPathIn(directories, name)).catch(() => undefined)
    const fd = real === undefined ? undefined : await openPlaced(real)
    if (fd !== undefined) fds.set(index, fd)
    if (real === undefined || fd === undefined || !accept(index, fs.fstatSync(fd, { bigint: true }))) {
      heldFiles.giveBack(held.length - fds.size)
      placement.letGo()
      return undefined
    }
    if (real !== name) renamed.set(index, real)
  }
  if (renamed.size > 0) files.renameAll((name, index) => renamed.get(index) ?? name)
  return { path, placement }
}
