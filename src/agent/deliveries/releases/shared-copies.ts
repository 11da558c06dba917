/** Makes copies in DEST/shared. That may be a network folder, in which other machines make the same copies at the same moment. */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { hostname } from 'node:os'
import { carriedBits, type TreeEntry } from '../../../core/content/tree.ts'
import { namesIn, readLink, type Directory } from '../../../system/files/directory.ts'
import { lookAt } from '../../../system/files/look.ts'
import { createEntryInPool } from '../../../outputs/disk/new-entry.ts'
import { rightsFor, type OrderedRights } from '../../../outputs/disk/rights.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { removeTree } from '../../../outputs/removal.ts'
import type { Layout } from './release-layout.ts'

/**
 * Has `create` make an entry under a temporary name, and renames it once it is whole. If another machine was quicker, its entry stays.
 * Each destination of each machine has its own temporary name, and keeps it, so that it finds its leftovers after a crash.
 */
export async function createWhole(
  layout: Layout,
  shared: Directory,
  name: string,
  create: (unfinished: string) => Promise<void>,
): Promise<void> {
  const writer = `${hostname()} ${layout.path} ${(await lookAt(nativePath(layout.path)))?.inode}`
  const unfinished = `.polycast-copy-${createHash('sha256').update(writer).digest('hex').slice(0, 12)}`
  const isTaken = async (): Promise<boolean> => (await lookAt(shared.at(name))) !== undefined
  await removeTree(shared, unfinished)
  await create(unfinished)
  if (!(await isTaken())) {
    await pooled.rename(shared.at(unfinished), shared.at(name)).catch(async (error: unknown) => {
      if (!(await isTaken())) throw error
    })
  }
  await removeTree(shared, unfinished)
}

/** Copies a file or a directory with its owners and permissions. */
export function copyOver(layout: Layout, from: Directory, to: Directory, name: string): Promise<void> {
  return createWhole(layout, to, name, (unfinished) => copyEntry(from, name, to, unfinished))
}

/** Creates one entry, and syncs it. */
export async function copy(
  directory: Directory,
  path: string,
  { kind, mode, target = '', pieces }: Pick<TreeEntry, 'kind' | 'mode' | 'target'> & { readonly pieces?: AsyncIterable<Uint8Array> },
  ordered: OrderedRights,
): Promise<void> {
  const rights = rightsFor(ordered, kind === 'file' ? kind : 'directory', mode, undefined)
  const entry = { kind, target, rights: kind === 'file' ? rights : { ...rights, mode: rights.mode | 0o700 } }
  await directory.within(path, (parent, name) =>
    createEntryInPool(parent.at(name), entry, async (handle, finish) => {
      if (kind === 'file') for await (const piece of pieces ?? []) await handle.writeFile(piece)
      await finish()
      await handle.sync()
    }),
  )
}

async function copyEntry(from: Directory, name: string, to: Directory, newName: string): Promise<void> {
  const found = await lookAt(from.at(name))
  if (found === undefined || found.kind === 'other') return
  const { kind, uid, gid } = found
  const [mode, rights] = [found.mode & carriedBits(kind), { mode: undefined, uid, gid, umask: 0 }]
  if (kind === 'symlink') return copy(to, newName, { kind, mode, target: await readLink(from.at(name)) }, rights)
  if (kind === 'file') {
    await using handle = await pooled.open(from.at(name), fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK)
    return await copy(to, newName, { kind, mode, pieces: handle.createReadStream({ autoClose: false }) }, rights)
  }
  await copy(to, newName, { kind, mode }, rights)
  await using source = await from.child(name)
  await using target = await to.child(newName)
  for (const inside of await namesIn(source.at('.'))) await copyEntry(source, inside, target, inside)
  await target.sync()
}
