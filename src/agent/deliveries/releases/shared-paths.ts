/**
 * Links the shared files and folders of a release to DEST/shared (docs/specs/18-releases.md). Nothing that is there is ever changed.
 *
 * A path that DEST/shared lacks is taken from the running release, which has the machine's present data. Failing that, it starts as a copy
 * from the new release, or as an empty directory if the order wrote it with a slash at its end. shared-checks.ts refuses harmful copies.
 */
import * as fs from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import type { TreeEntry } from '../../../core/content/tree.ts'
import { andMore } from '../../../outputs/hazards/plan-facts.ts'
import type { DeliveredRecords } from '../../../outputs/delivered.ts'
import { isWithin, namesIn, readLink } from '../../../system/files/directory.ts'
import type { Directory } from '../../../system/files/directory.ts'
import { lookAt } from '../../../system/files/look.ts'
import type { OrderedRights } from '../../../outputs/disk/rights.ts'
import { nativePath, realPath } from '../../../system/files/native-path.ts'
import { linksOutOf } from '../../../outputs/release-links.ts'
import { errnoOf, explainError } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { barePath, isAmong, withEarlier } from '../../../core/delivery/destination/shared-names.ts'
import type { Placing } from '../../../outputs/placing.ts'
import type { Folder } from './history.ts'
import type { Workspace } from './workspace.ts'
import { isOwnEntry, RESCUED, unsharedFiles } from './own-files.ts'
import { linkTo, MAY_WRITE, SHARED } from './release-layout.ts'
import type { Layout } from './release-layout.ts'
import { copy, copyOver, createWhole } from './shared-copies.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

/** The entries of a content at and below a path, each directory before its entries. */
export type ReadSamples = (path: string) => AsyncIterable<TreeEntry & { readonly pieces: AsyncIterable<Uint8Array> }>

interface LinkingOrder {
  readonly shared?: readonly string[]
  readonly placing?: Placing
  readonly before?: string
  readonly undoes?: string
}

export interface LinkParts {
  readonly layout: Layout
  readonly rights: OrderedRights
  readonly samples: ReadSamples
  readonly records: DeliveredRecords
}

/**
 * SQLite keeps committed rows beside the database, and looks for them where the symlink leads. Its `-journal` is not among these files: a
 * commit removes that by its old name, and a second name would then roll the commit back.
 */
const SQLITE_SUFFIXES = ['-wal', '-shm']
/** When a link replaces a release's own entry, that entry is renamed with this prefix. */
const REPLACED = '.polycast-replaced-'
export const NOT_IN_RELEASE = 'the release does not have it either'

/**
 * Adds the paths that the running release shares to those of an order. The node that gave the order may not know them, if it has lost the
 * history, or if they came over ssh from another login. A release of another tool, such as Capistrano, is searched for its links, unless
 * the order has a hook `before`, which may make them itself.
 */
export async function withLinkedPaths<Order extends LinkingOrder>(
  { layout, history }: Workspace,
  order: Order,
): Promise<Order & { shared: readonly string[] }> {
  const running = await layout.folderInUse()
  const linked: string[] = []
  const known = history.folders.find(({ name }) => name === running)
  for (const path of known?.shared ?? []) if (await hasLink(layout, running!, path)) linked.push(path)
  if (running !== undefined && known === undefined && order.before === undefined && order.undoes === undefined)
    for (const path of await linksOutOf(layout.pathOf(linkTo(running)))) if (await isLinked(layout, running, path)) linked.push(path)
  return { ...order, shared: withEarlier(order.shared ?? [], linked, order.placing?.unshared) }
}

/** Removes the links of paths that are not shared any more from a folder that is used again. Their files stay in DEST/shared. */
export async function unlinkUnshared(linkParts: LinkParts, folder: Folder, unshared: readonly string[], shared: readonly string[]) {
  for (const path of folder.shared ?? []) {
    if (!isAmong(unshared, path) || isAmong(shared, path) || !(await hasLink(linkParts.layout, folder.name, path))) continue
    await inReleaseParent(linkParts, folder.name, path, (parent) => pooled.unlink(parent.at(basename(path))))
  }
}

/** Returns a warning of the running release's own unshared files. Errors: shared-path-missing, release-in-the-way. */
export async function linkShared(linkParts: LinkParts, folder: string, paths: readonly string[]): Promise<string[]> {
  const { layout } = linkParts
  const unshared = new Set<string>()
  const running = await layout.folderInUse()
  for (const given of paths) {
    const path = barePath(given)
    if (!(await isProvided(layout.path, path))) await provide(linkParts, running, folder, given)
    if (running !== undefined) {
      await finishMove(linkParts, running, path)
      await keepOwnFiles(linkParts, running, path)
      for (const file of await unsharedFiles(linkParts, running, path)) unshared.add(file)
    }
    await link(linkParts, folder, path)
  }
  const [first] = unshared
  if (first === undefined) return []
  const files = andMore(first, unshared.size)
  return [`${SHARED} lacks the running release's own version of ${files}; that goes to ${RESCUED}/${running} when its release is removed`]
}

/** Whether DEST/shared has a path. Errors: shared-path-missing. */
export async function isProvided(dest: string, path: string): Promise<boolean> {
  const place = join(dest, SHARED, path)
  if ((await existingPath(place)) !== undefined) return true
  // If a parent of the path is a file, the error is ignored here. That file is refused when the directory is created.
  const found = await lookAt(nativePath(place)).catch(() => undefined)
  if (found !== undefined) throw missingShared(dest, path, 'it is a link that leads nowhere')
  return false
}

/** Whether a release's folder has its own entry at a path. Errors: shared-path-missing. */
export async function hasOwn(dest: string, folder: string, path: string): Promise<boolean> {
  const place = join(folder, path)
  const real = await existingPath(place)
  // A path that links out of the release is refused. Otherwise a copy of the build's sample would take the place of the machine's real
  // file.
  if (real !== undefined && !isWithin(folder, real)) throw missingShared(dest, path, `${place} leads to ${real}`)
  return real === place
}

export function existingPath(path: string): Promise<string | undefined> {
  return realPath(path).catch(() => undefined)
}

export function missingShared(dest: string, path: string, reason: string): Error {
  return fail('shared-path-missing', { path: join(dest, SHARED, path), reason })
}

function onOtherDisk(layout: Layout, folder: string, file: string, top: string, cause: unknown): Error {
  const reason = `the application has written ${layout.pathOf(join(linkTo(folder), file))}, which cannot be moved to another file system`
  return fail('shared-path-missing', { path: layout.pathOf(join(SHARED, top)), reason, variant: 'other-disk' }, cause)
}

async function provide(linkParts: LinkParts, running: string | undefined, staged: string, given: string): Promise<void> {
  const { layout, rights, samples } = linkParts
  const path = barePath(given)
  const inShared = (model: string, work: (shared: Directory) => Promise<void>): Promise<void> =>
    inSharedParent(linkParts, model, path, async (shared) => {
      await work(shared)
      await shared.sync()
    })
  for (const owner of running === undefined ? [staged] : [running, staged]) {
    const folder = layout.pathOf(linkTo(owner))
    if (!(await hasOwn(layout.path, folder, path))) continue
    return inShared(owner, (shared) =>
      move(linkParts, owner, path, shared).catch(async (error: unknown) => {
        if (errnoOf(error) !== 'EXDEV') throw error
        // A copy of a file that the application is writing would be torn or outdated.
        const inUse = owner === running ? [path, `${path}-wal`] : []
        const [written] = (await Promise.all(inUse.map((top) => unsharedFiles(linkParts, owner, top)))).flat()
        if (written !== undefined) throw onOtherDisk(layout, owner, written, path, error)
        await layout.inDirectory(dirname(join(linkTo(owner), path)), rights, (own) => copyOver(layout, own, shared, basename(path)))
      }),
    )
  }
  const entries = []
  for await (const entry of samples(path)) entries.push(entry)
  if (entries.length === 0 && given === path) throw missingShared(layout.path, path, NOT_IN_RELEASE)
  const copied = entries.length > 0 ? entries : [{ kind: 'directory', mode: 0o755, path } as const]
  await inShared(staged, (shared) =>
    createWhole(layout, shared, basename(path), async (unfinished) => {
      for (const entry of copied) await copy(shared, join(unfinished, relative(path, entry.path)), entry, rights)
    }),
  )
}

/**
 * Runs `work` in the directory of DEST/shared that holds a path. Each missing directory on the way gets the rights of the same directory in
 * the release `model`, because a file may be private only through the directories above it.
 */
async function inSharedParent(
  { layout, rights }: LinkParts,
  model: string,
  path: string,
  work: (shared: Directory) => Promise<void>,
): Promise<void> {
  const names = path.split('/').slice(0, -1)
  for (let depth = 0; depth <= names.length; depth++) {
    const below = names.slice(0, depth)
    const found = await lookAt(nativePath(layout.pathOf(join(linkTo(model), ...below))))
    const own =
      found?.kind === 'directory' ? { ...rights, uid: found.uid, gid: found.gid, mode: (found.mode & 0o1777) | MAY_WRITE } : rights
    await layout.inDirectory(join(SHARED, ...below), own, depth === names.length ? work : () => Promise.resolve())
  }
}

/** Runs `work` in the directory of a release that holds a path. */
function inReleaseParent(
  { layout, rights }: LinkParts,
  folder: string,
  path: string,
  work: (parent: Directory) => Promise<void>,
): Promise<void> {
  return layout.inWritable(dirname(join(linkTo(folder), path)), rights, work)
}

/** Moves a release's own entry to DEST/shared. Its link is made first, so that `finishMove` finds it after a crash. */
function move(linkParts: LinkParts, owner: string, path: string, shared: Directory): Promise<void> {
  const { layout } = linkParts
  const name = basename(path)
  return inReleaseParent(linkParts, owner, path, async (parent) => {
    const wasInterrupted = (await lookAt(parent.at(nextLinkOf(name)))) !== undefined
    await pooled.rm(parent.at(nextLinkOf(name)), { force: true })
    await pooled.symlink(nativePath(targetOf(layout, owner, path)), parent.at(nextLinkOf(name)))
    await parent.sync()
    try {
      if ((await lookAt(parent.at(name)))?.kind === 'file') await linkSqliteFiles(parent, shared, name, wasInterrupted)
      await pooled.rename(parent.at(name), shared.at(name))
    } catch (error) {
      if (errnoOf(error) === 'EXDEV') await pooled.rm(parent.at(nextLinkOf(name)))
      throw error
    }
    await pooled.rename(parent.at(nextLinkOf(name)), parent.at(name))
    await parent.sync()
  })
}

/** Hard-links the files that belong to a database into DEST/shared, so that its old and its new connections use the same ones. */
async function linkSqliteFiles(own: Directory, shared: Directory, database: string, wasInterrupted: boolean): Promise<void> {
  for (const name of SQLITE_SUFFIXES.map((suffix) => database + suffix)) {
    const kind = (await lookAt(own.at(name)).catch(() => undefined))?.kind // The longer name may be too long to exist.
    // An interrupted move may have linked a log that the application has finished with since.
    if (wasInterrupted && kind !== 'symlink') await pooled.rm(shared.at(name), { force: true })
    if (kind === 'file') await fs.promises.link(own.at(name), shared.at(name))
  }
}

async function finishMove(linkParts: LinkParts, owner: string, path: string): Promise<void> {
  const { layout } = linkParts
  const [directory, name] = [dirname(join(linkTo(owner), path)), basename(path)]
  if (!(await layout.leadsSomewhere(join(directory, nextLinkOf(name)))) || (await layout.leadsSomewhere(join(directory, name)))) return
  await inReleaseParent(linkParts, owner, path, (parent) => pooled.rename(parent.at(nextLinkOf(name)), parent.at(name)))
}

function nextLinkOf(name: string): string {
  return `.polycast-link-${name.slice(0, 60)}`
}

/**
 * Hard-links the files that the application has created in a directory of the running release into DEST/shared, unless they exist there. If
 * only a part of the directory was shared so far, its delivered files are linked too, as if the directory had been moved there.
 */
async function keepOwnFiles(linkParts: LinkParts, running: string, top: string): Promise<void> {
  const { layout, rights, records } = linkParts
  const folder = layout.pathOf(linkTo(running))
  if (!(await isOwnEntry(join(folder, top)))) return
  const files: string[] = []
  let isWidened = false
  const visit = async (path: string): Promise<void> => {
    const kind = (await lookAt(nativePath(join(folder, path))))?.kind
    if (kind === 'directory') for (const name of await namesIn(nativePath(join(folder, path)))) await visit(join(path, name))
    else if (kind === 'file') files.push(path)
    else isWidened ||= await isLinked(layout, running, path)
  }
  await visit(top)
  const delivered = (await records.read(folder))?.entries
  for (const path of files) {
    const isDelivered = delivered?.has(path) === true
    if ((isDelivered && !isWidened) || (await layout.leadsSomewhere(join(SHARED, path)))) continue
    await inSharedParent(linkParts, running, path, (shared) =>
      layout.inDirectory(dirname(join(linkTo(running), path)), rights, (own) =>
        fs.promises
          .link(own.at(basename(path)), shared.at(basename(path)))
          .catch((error: unknown) => {
            // The application may still be writing its own files, so only delivered ones can be copied.
            if (!isDelivered) throw error
            return errnoOf(error) === 'EEXIST' ? undefined : copyOver(layout, own, shared, basename(path))
          })
          .catch((error: unknown) => {
            if (errnoOf(error) === 'EXDEV') throw onOtherDisk(layout, running, path, path, error)
            const reason = `${join(folder, path)} would be lost with its release, and cannot be linked there (${explainError(error)})`
            throw fail('shared-path-missing', { path: layout.pathOf(join(SHARED, path)), reason }, error)
          }),
      ),
    )
  }
}

/** Whether a path of a release leads to the same path in DEST/shared, by its own link or by one above it. */
async function isLinked(layout: Layout, folder: string, path: string): Promise<boolean> {
  const real = await existingPath(layout.pathOf(join(linkTo(folder), path)))
  return real !== undefined && real === (await existingPath(layout.pathOf(join(SHARED, path))))
}

/** Whether a path of a release is itself the link that `link` makes, whether or not that leads anywhere. */
async function hasLink(layout: Layout, folder: string, path: string): Promise<boolean> {
  const place = layout.pathOf(join(linkTo(folder), path))
  const target = await readLink(nativePath(place)).catch(() => undefined) // It is missing, or no link.
  return target === targetOf(layout, folder, path) && isOwnEntry(dirname(place))
}

/** The text of the link from a release to a shared path. */
function targetOf(layout: Layout, folder: string, path: string): string {
  return relative(layout.pathOf(dirname(join(linkTo(folder), path))), layout.pathOf(join(SHARED, path)))
}

async function link(linkParts: LinkParts, folder: string, path: string): Promise<void> {
  const { layout } = linkParts
  if (await isLinked(layout, folder, path)) return
  const [name, target] = [basename(path), targetOf(layout, folder, path)]
  await inReleaseParent(linkParts, folder, path, async (parent) => {
    const found = await lookAt(parent.at(name))
    if (found !== undefined) await pooled.rename(parent.at(name), parent.at(`${REPLACED}${found.inode}`))
    await pooled.symlink(nativePath(target), parent.at(name))
    await parent.sync()
  })
}
