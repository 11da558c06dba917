/**
 * A destination that holds releases, as it lies on the disk (docs/specs/18-releases.md):
 *
 *     DEST/current                    a link to the release in use
 *     DEST/releases/NAME              a folder per content
 *     DEST/shared/PATH                the files that all releases link to
 *     DEST/rescued/NAME/PATH          the application's files from a removed folder  (release-rescue.ts)
 *     DEST/.polycast-built-NAME       the products of a folder's hook `before` (hook-products.ts)
 *     DEST/.polycast-releases.json    the history
 *
 * DEST is opened once and checked against the roots. All writes and removals go through the opened directory and follow no link, so a
 * link that somebody swaps in leads them nowhere. Only `shared` may be a link, to a directory below the roots (outputs/disk/planted.ts).
 *
 * Over ssh, the logins of one group may share DEST (docs/specs/23-ssh.md §7). The group can then read the history, and add to the folders
 * at the top. A release's own folder keeps the rights of its source, so it stays its login's alone.
 */
import * as fs from 'node:fs'
import { basename, dirname, join, relative, resolve, sep } from 'node:path'
import { DestinationLock, lockNameOf } from '../../../outputs/locks/destination-lock.ts'
import { Directory, isWithin, namesIn, O_PATH, Roots } from '../../../system/files/directory.ts'
import { lookAt, lookOf, type Look } from '../../../system/files/look.ts'
import { Mounts } from '../../../outputs/mounts/mounts.ts'
import { createParent } from '../../../outputs/disk/new-entry.ts'
import { isGuarded, linkIn, mayFollow, openTrusted, type Link } from '../../../outputs/disk/planted.ts'
import { goneOrThrow, NO_LINKS, notWritable, OutputFailure, whyNot } from '../../../system/failures.ts'
import { nativePath, realPath } from '../../../system/files/native-path.ts'
import type { LockOwner } from '../../../outputs/placing.ts'
import { CURRENT, HISTORY, RELEASES } from '../../../outputs/release-links.ts'
import { remove, removeIfEmpty } from '../../../outputs/removal.ts'
import { NOT_ORDERED, type OrderedRights } from '../../../outputs/disk/rights.ts'
import { sharingGroupOf, showToGroup } from './sharing-group.ts'
import { writeAside } from '../../../system/files/write-aside.ts'
import { fail } from '../../../system/errors.ts'
import { errnoOf, explainError } from '../../../system/errno.ts'
import { textOf } from '../../../system/files/text-file.ts'
import { emptyHistory, historySchema } from './history.ts'
import type { History, Switch } from './history.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

export const SHARED = 'shared'
/** The new link, until it is renamed. */
const NEXT = '.polycast-current'
const PRODUCTS = '.polycast-built-'
export const MAY_WRITE = 0o200
/** The limits of history.ts keep the file far below this. */
const MAX_HISTORY_BYTES = 4 * 1024 * 1024
const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/** The text of the link that leads to a folder. It is relative, so DEST can be moved or mounted elsewhere. */
export function linkTo(folder: string): string {
  return `${RELEASES}/${folder}`
}

/** An opened destination. Its methods reject with errno errors, an OutputFailure or a PolycastError. */
export class Layout {
  /** The real path of DEST. */
  readonly path: string
  readonly #dest: Directory
  readonly #roots: readonly string[]
  /** The id of the group whose logins share DEST. */
  readonly #group: number | undefined
  #lock: DestinationLock | undefined

  private constructor(dest: Directory, roots: readonly string[], group: number | undefined) {
    this.#group = group
    this.#roots = roots
    this.#dest = dest
    this.path = dest.real
  }

  /** Opens a destination. Returns undefined if there is no directory at the path. `isLogin`: this process serves a login over ssh. */
  static async open(path: string, roots: readonly string[], isLogin: boolean = false): Promise<Layout | undefined> {
    try {
      return await inParent(path, roots, async (parent, name) => {
        const dest = await parent.child(name)
        return new Layout(dest, roots, isLogin ? await sharingGroupOf(dest.at('.')) : undefined)
      })
    } catch (error) {
      if (errnoOf(error) === 'ENOENT' || errnoOf(error) === 'ENOTDIR') return undefined
      throw error
    }
  }

  /** Refuses a destination that is not a directory and cannot become one. */
  static checkPlace(path: string, roots: readonly string[]): Promise<void> {
    return inParent(path, roots, async (parent, name) => {
      if (!(await hasDirectory(parent, name))) await pooled.access(parent.at('.'), fs.constants.W_OK)
    })
  }

  /** Creates the destination if it is missing. */
  static make(path: string, roots: readonly string[]): Promise<void> {
    return inParent(path, roots, (parent, name) => makeDirectory(parent, name, NOT_ORDERED))
  }

  /** Waits until no other member works here. The lock lasts until `close`. If it is lost, the methods that write reject with `LockLost`. */
  async lock(writer: LockOwner, onWait?: (member: string) => void): Promise<void> {
    this.#lock = new DestinationLock(this.#dest, lockNameOf(''), writer, { onWait })
    await this.#lock.take()
  }

  async close(): Promise<void> {
    await this.#lock?.release()
    // A power cut would bring the lock back. If the sync fails, the next writer takes that lock over.
    if (this.#lock !== undefined) await this.#dest.sync().catch(() => undefined)
    await this.#dest.close()
  }

  /** Refuses a destination that is not writable, or in which something else has the name `current` or `releases`. */
  async check(): Promise<void> {
    await this.#checkLink()
    await pooled.access(this.#dest.at('.'), fs.constants.W_OK)
    if (await hasDirectory(this.#dest, RELEASES)) await pooled.access(this.#dest.at(RELEASES), fs.constants.W_OK)
  }

  /** Errors: release-history-unreadable. */
  async readHistory(): Promise<History> {
    try {
      await using handle = await pooled.open(this.#dest.at(HISTORY), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
      const file = lookOf(await handle.stat({ bigint: true }))
      if (file.kind !== 'file' || file.bytes > MAX_HISTORY_BYTES) throw new Error('it is not a small file')
      const history = historySchema.acceptJson(Buffer.from(textOf(await handle.readFile())))
      if (history === undefined) throw new Error('it is damaged, or a later version of Polycast wrote it')
      return await this.#withoutStrayLinks(history, file)
    } catch (error) {
      if (errnoOf(error) === 'ENOENT') return emptyHistory()
      throw fail('release-history-unreadable', { path: join(this.path, HISTORY), reason: explainError(error) }, error)
    }
  }

  /** Replaces the history durably. It holds the output of hooks, so only the agent's user and a group that shares DEST may read it. */
  writeHistory(history: History): Promise<void> {
    return this.#replace(HISTORY, Buffer.from(`${JSON.stringify(history, undefined, 1)}\n`))
  }

  /** Undefined if the notes are missing or cannot be read. The products then count as the machine's own files. */
  async readProducts(folder: string): Promise<Buffer | undefined> {
    try {
      await using handle = await pooled.open(this.#dest.at(PRODUCTS + folder), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
      return await handle.readFile()
    } catch {
      return undefined
    }
  }

  /** Without bytes the notes are removed. */
  writeProducts(folder: string, bytes: Uint8Array | undefined): Promise<void> {
    return bytes === undefined ? pooled.rm(this.#dest.at(PRODUCTS + folder), { force: true }) : this.#replace(PRODUCTS + folder, bytes)
  }

  async #replace(name: string, bytes: Uint8Array): Promise<void> {
    await this.#lock?.confirm()
    await writeAside(this.#dest.textAt(name), async (file) => {
      if (this.#group !== undefined) await showToGroup(file)
      await file.writeFile(bytes)
    })
    await this.#dest.sync()
  }

  /** The folders of a history that belong to other logins of the group. Root may change them all, so it is told of none. */
  async othersFolders({ folders }: History): Promise<Set<string>> {
    const others = new Set<string>()
    if (this.#group === undefined || process.getuid?.() === 0 || (await lookAt(this.#dest.at(RELEASES)))?.kind !== 'directory')
      return others
    await this.#inReleases(async (releases) => {
      for (const { name } of folders) {
        const found = await lookAt(releases.at(name))
        if (found !== undefined && found.uid !== process.getuid?.()) others.add(name)
      }
    })
    return others
  }

  /** Whether this user may change the entries of a folder. */
  mayWrite(folder: string): Promise<boolean> {
    return this.#inReleases((releases) => pooled.access(releases.at(folder), fs.constants.W_OK)).then(
      () => true,
      () => false,
    )
  }

  /** The text of the link `current`. Undefined if it is missing, not a link, or one that root may not go back to. */
  async link(): Promise<string | undefined> {
    const link = await linkIn(this.#dest, CURRENT)
    return link !== undefined && (await this.#mayReturnTo(link)) ? link.target : undefined
  }

  /** A rollback makes an earlier link again as root's own, and runs a hook where it leads. So another user must not choose that place. */
  async #mayReturnTo(link: Link): Promise<boolean> {
    if (!isGuarded(this.path)) return true
    // The meaning of a `..` that follows a name changes when that name becomes a link.
    if (link.uid !== 0 && /[^/]\/+\.\.(\/|$)/.test(link.target.replace(/^(\.\.?\/+)+/, ''))) return false
    return this.folderOf(link.target) !== undefined || mayFollow(join(this.path, CURRENT), link)
  }

  /** The links in a history that another user owns are that user's. A switch loses those that root may not follow. */
  async #withoutStrayLinks(history: History, file: Look): Promise<History> {
    if (file.uid === 0) return history
    const switches: Switch[] = []
    for (const one of history.switches) {
      const isFromKept = one.from === undefined || (await this.#mayReturnTo({ ...file, target: one.from }))
      if (await this.#mayReturnTo({ ...file, target: one.to })) switches.push(isFromKept ? one : { ...one, from: undefined })
    }
    return { ...history, switches }
  }

  /** Replaces `current` in one step, durably; without a text the link is removed. */
  async setLink(text: string | undefined): Promise<void> {
    await this.#lock?.confirm()
    const [current, next] = [this.#dest.at(CURRENT), this.#dest.at(NEXT)]
    if (text !== undefined) {
      await pooled.rm(next, { force: true })
      await pooled.symlink(nativePath(text), next).catch((error: unknown) => {
        const reason = whyNot(errnoOf(error) ?? '', 'symlink') === NO_LINKS ? `${NO_LINKS}, and a release needs one` : undefined
        throw reason === undefined ? error : notWritable(join(this.path, CURRENT), reason, error)
      })
      await this.#dest.sync()
    }
    await this.#checkLink()
    // ext4 wipes the text of a link when it frees it, even while a reader follows it. So the old link is held open a little longer.
    await using _old = await pooled.open(current, O_PATH | O_NOFOLLOW).catch(() => undefined) // there may be none
    await (text === undefined ? pooled.rm(current, { force: true }) : pooled.rename(next, current))
    await this.#dest.sync()
  }

  /** The absolute path that the text of a link names. */
  pathOf(text: string): string {
    return resolve(this.path, text)
  }

  /** The name below `releases` that the text of a link leads to or into; undefined where it leads elsewhere. */
  folderOf(text: string | undefined): string | undefined {
    if (text === undefined) return undefined
    const [releases, path] = [join(this.path, RELEASES), this.pathOf(text)]
    return isWithin(releases, path) ? relative(releases, path).split(sep)[0] : undefined
  }

  /** The name below `releases` that `current` really leads to, also by way of other links. */
  async folderInUse(): Promise<string | undefined> {
    // A link that leads nowhere uses no folder.
    return this.folderOf(await realPath(this.#dest.textAt(CURRENT)).catch(() => undefined))
  }

  /** Whether the text of a link leads to something. */
  leadsSomewhere(text: string): Promise<boolean> {
    return pooled.stat(nativePath(this.pathOf(text))).then(
      () => true,
      () => false,
    )
  }

  /** The file type of an entry below `releases`, or undefined if there is no such entry. */
  async kindOf(folder: string): Promise<string | undefined> {
    if (!(await hasDirectory(this.#dest, RELEASES))) return undefined
    return this.#inReleases(async (releases) => (await lookAt(releases.at(folder)))?.kind)
  }

  async makeReleases(): Promise<void> {
    await makeDirectory(this.#dest, RELEASES, NOT_ORDERED)
    await this.#openToGroup(RELEASES)
  }

  /** Makes the folder for a single file. An empty one is made anew: a crash may have come before it got its rights. */
  makeFolder(folder: string, rights: OrderedRights): Promise<void> {
    return this.#inReleases(async (releases) => {
      await removeIfEmpty(releases, folder)
      await makeDirectory(releases, folder, rights)
    })
  }

  /** Removes a folder with all that is in it, except mounts. True when no directory has the name any more. */
  async removeFolder(folder: string): Promise<boolean> {
    if ((await this.kindOf(folder)) !== 'directory') return true
    await this.#lock?.confirm()
    const mounts = Mounts.read()
    return this.#inReleases(async (releases) => {
      const found = await lookAt(releases.at(folder))
      if (found?.kind === 'directory') await remove(releases, folder, found, (path) => Promise.resolve(!mounts.has(path)))
      await releases.sync()
      return (await lookAt(releases.at(folder))) === undefined
    })
  }

  /** Removes the new link and the new files that a crash left before their rename. */
  async removeLeftovers(): Promise<void> {
    for (const name of await namesIn(this.#dest.at('.')))
      if (name === NEXT || ((name.startsWith(HISTORY) || name.startsWith(PRODUCTS)) && name.includes('.new-')))
        await pooled.unlink(this.#dest.at(name))
  }

  /** Runs `work` in a directory below DEST. Missing directories on the way get the given rights. Errors: release-in-the-way. */
  async inDirectory<T>(path: string, rights: OrderedRights, work: (directory: Directory) => Promise<T>): Promise<T> {
    const enter = async (parent: Directory, [name, ...rest]: readonly string[]): Promise<T> => {
      if (name === undefined) return work(parent)
      if (parent === this.#dest && name === SHARED && (await lookAt(parent.at(name)))?.kind === 'symlink') {
        await using child = await this.#followShared()
        return await enter(child, rest)
      }
      await makeDirectory(parent, name, rights)
      if (parent === this.#dest) await this.#openToGroup(name)
      await using child = await parent.child(name)
      return await enter(child, rest)
    }
    return enter(this.#dest, path.split('/'))
  }

  /** As `inDirectory`. If the directory is this user's and read-only, it is writable meanwhile. */
  inWritable(path: string, rights: OrderedRights, work: (directory: Directory) => Promise<void>): Promise<void> {
    return this.inDirectory(path, rights, async (directory) => {
      const { mode, uid } = await pooled.stat(directory.at('.'))
      if ((mode & MAY_WRITE) !== 0 || uid !== process.geteuid?.()) return work(directory)
      await pooled.chmod(directory.at('.'), (mode & 0o7777) | MAY_WRITE)
      await work(directory).finally(() => pooled.chmod(directory.at('.'), mode & 0o7777))
    })
  }

  /** Lets the group add entries to one of this user's directories at the top, if the group may enter it. */
  async #openToGroup(name: string): Promise<void> {
    if (this.#group === undefined) return
    try {
      await using directory = await pooled.open(this.#dest.at(name), O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
      const { uid, gid, mode } = await directory.stat()
      if (uid === process.getuid?.() && gid === this.#group && (mode & 0o070) === 0o050) await directory.chmod((mode & 0o7777) | 0o2020)
    } catch {
      // This login's own work does not need it, and another login's error names the directory.
    }
  }

  /**
   * Whether another login of the group may have made the link `shared` to reach a place that it cannot write itself, such as this user's
   * `.ssh`. That login also chooses the shared paths and the files of its releases.
   */
  async #isLure(target: Directory): Promise<boolean> {
    if (this.#group === undefined) return false
    // The link may be replaced after it was followed, so the owner and the text must be those of one and the same link.
    const link = await lookAt(this.#dest.at(SHARED))
    const real = await realPath(this.#dest.textAt(SHARED)).catch(() => undefined)
    const again = await lookAt(this.#dest.at(SHARED))
    if (link?.kind !== 'symlink' || real !== target.real || again?.inode !== link.inode || again.ctimeNs !== link.ctimeNs) return true
    const { uid } = await pooled.stat(target.at('.'))
    return ![0, process.getuid?.(), uid].includes(link.uid) && !(await this.#mayGroupWrite(target))
  }

  /** Refuses a link `shared` that root may not follow, even if nothing is written there. Its hooks would follow the release's links. */
  async checkSharedLink(): Promise<void> {
    if (isGuarded(this.path)) await this.#openShared().then((shared) => shared.close(), goneOrThrow)
  }

  /** Where a group shares DEST, a directory that the group may write counts as the own one of each of its users. */
  async #openShared(): Promise<Directory> {
    const shared = await Directory.open(this.#dest.textAt(SHARED))
    if (!isGuarded(this.path) || (await this.#mayGroupWrite(shared))) return shared
    await shared.close()
    return openTrusted(join(this.path, SHARED))
  }

  async #mayGroupWrite(directory: Directory): Promise<boolean> {
    const { gid, mode } = await pooled.stat(directory.at('.'))
    return gid === this.#group && (mode & 0o020) !== 0
  }

  async #followShared(): Promise<Directory> {
    const refusal = (reason: string): Error =>
      fail('release-in-the-way', {
        path: join(this.path, SHARED),
        found: NOUNS.symlink,
        wanted: NOUNS.directory,
        reason,
        variant: 'shared-link',
      })
    const roots = await Roots.find(this.#roots)
    const shared = await this.#openShared().catch((error: unknown) => {
      if (error instanceof OutputFailure) throw error
      throw refusal(`it leads to no directory (${explainError(error)})`)
    })
    const { real } = shared
    const isAmongReleases = isWithin(real, this.path) || isWithin(join(this.path, RELEASES), real)
    const isLure = await this.#isLure(shared).catch(() => true)
    if (roots.has(real) && !isAmongReleases && !isLure) return shared
    await shared.close()
    if (isLure) throw refusal(`another user has made it, and it leads to ${real}, which the group may not write`)
    throw refusal(`it leads to ${real}, ${isAmongReleases ? 'where releases are removed' : `which is not below ${this.#roots.join(', ')}`}`)
  }

  async #checkLink(): Promise<void> {
    const kind = (await lookAt(this.#dest.at(CURRENT)))?.kind ?? 'symlink'
    if (kind !== 'symlink') throw fail('release-in-the-way', { path: join(this.path, CURRENT), found: NOUNS[kind], wanted: NOUNS.symlink })
  }

  async #inReleases<T>(work: (releases: Directory) => Promise<T>): Promise<T> {
    await using releases = await this.#dest.child(RELEASES)
    return await work(releases)
  }
}

const NOUNS = { file: 'a file', directory: 'a directory', symlink: 'a symbolic link', other: 'a device, pipe or socket' } as const

async function inParent<T>(path: string, roots: readonly string[], work: (parent: Directory, name: string) => Promise<T>): Promise<T> {
  await using parent = await openTrusted(dirname(path))
  const allowed = await Roots.find(roots)
  allowed.check(parent.real, path)
  return await work(parent, basename(path))
}

/** Whether `parent` has a directory of this name. Errors: release-in-the-way, if something else has the name. */
async function hasDirectory(parent: Directory, name: string): Promise<boolean> {
  const kind = (await lookAt(parent.at(name)))?.kind
  if (kind === undefined || kind === 'directory') return kind !== undefined
  throw fail('release-in-the-way', { path: join(parent.real, name), found: NOUNS[kind], wanted: NOUNS.directory })
}

/** Creates a directory. If it already exists, it stays as it is. */
async function makeDirectory(parent: Directory, name: string, ordered: OrderedRights): Promise<void> {
  if (!(await hasDirectory(parent, name))) await createParent(parent, name, ordered)
}
