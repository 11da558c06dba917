/**
 * Keeps another user from leading a delivery elsewhere. The two rules hold for an agent and for a host's shell alike.
 *
 * Root follows another user's link only to that user's own files. Otherwise the user could have root overwrite, remove or give away any
 * file of the machine.
 *
 * Nobody uses an entry that another user may have planted. Everybody can create a name in a sticky directory like /tmp before a delivery
 * does, and a planted file would give its bytes to that user. Linux has this rule as `fs.protected_symlinks` and `fs.protected_regular`.
 * Those may be off, and do not apply to a program that reads links itself. Here the rule also covers everything below a planted directory.
 */
import { basename, dirname, isAbsolute, join, sep } from 'node:path/posix'
import { errnoName, notWritable, OutputFailure } from '../../system/failures.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { Directory, isWithin, readLink } from '../../system/files/directory.ts'
import { lookAt, lookAtReal, type Look } from '../../system/files/look.ts'
import { STICKY } from './permissions.ts'
import { MAX_LINKS } from '../../system/mounts/hung-disks.ts'

export interface Link extends Pick<Look, 'uid' | 'mtimeNs' | 'ctimeNs'> {
  readonly target: string
}

/** A machine, as far as the rules have to know it. No directory of a path is a link. */
export interface Machine {
  /** The user that writes. */
  readonly uid: number | undefined
  lookAt(path: string): Promise<Look | undefined>
  /** Undefined if the entry is not a link. */
  linkAt(path: string): Promise<Link | undefined>
}

/** `ln -sf` makes a link under another name, and renames it within this time. */
const MAKING_NS = 25_000_000n

const THIS_MACHINE: Machine = {
  get uid() {
    return process.geteuid?.()
  },
  lookAt: (path) => lookAtReal(nativePath(path)),
  async linkAt(path) {
    if ((await this.lookAt(path))?.kind !== 'symlink') return undefined
    await using directory = await Directory.openReal(dirname(path))
    return await linkIn(directory, basename(path))
  },
}

/** Refuses an entry with this owner if it may have been planted. No directory of `path` may be a link. */
export async function checkNotPlanted(path: string, uid: number, machine: Omit<Machine, 'linkAt'> = THIS_MACHINE): Promise<void> {
  const isTrusted = (one: number): boolean => one === 0 || one === machine.uid
  if (isTrusted(uid)) return
  for (let [below, owner] = [path, uid]; below !== dirname(below); below = dirname(below)) {
    const parent = (await machine.lookAt(dirname(below))) ?? { mode: 0, uid }
    if ((parent.mode & STICKY) !== 0 && !isTrusted(owner) && owner !== parent.uid)
      throw notWritable(path, `it belongs to the user ${uid}, and other users can create names in ${dirname(below)}`)
    owner = parent.uid
  }
}

/**
 * Resolves the links of an absolute path as `realpath -m` does, but refuses those that the rules forbid. Otherwise it rejects with errno
 * errors. A link may appear afterwards, so open the result with `Directory.openReal`.
 */
export function trustedRealPath(path: string, machine: Machine = THIS_MACHINE): Promise<string> {
  return resolveLinks(sep, path, machine, async (at, link, end) => {
    await checkNotPlanted(at, link.uid, machine)
    const reason = await whyNotFollowed(at, link, end, machine)
    if (reason !== undefined) throw OutputFailure.refused({ code: 'dest-not-writable', params: { path: at, reason, variant: 'link' } })
  })
}

/** Whether root's rule lets this link be followed. Further links on its way are not judged. */
export async function mayFollow(path: string, link: Link, machine: Machine = THIS_MACHINE): Promise<boolean> {
  if (machine.uid !== 0) return true
  // A link that loops, or that leads through a file, has no end that could be its owner's.
  const end = await resolveLinks(dirname(path), link.target, machine, () => Promise.resolve()).catch(() => undefined)
  return end === undefined ? link.uid === 0 : (await whyNotFollowed(path, link, end, machine)) === undefined
}

/** Whether a link inside a delivered directory gives way to the source's entry. A doubtful one of root's is refused instead. */
export async function isToBeReplaced(path: string, link: Link, machine: Machine = THIS_MACHINE): Promise<boolean> {
  return link.uid !== 0 && !(await mayFollow(path, link, machine))
}

/** Whether this process has to check the links of a path itself. Those below /proc are the kernel's, and their text can mislead. */
export function isGuarded(path: string): boolean {
  return THIS_MACHINE.uid === 0 && !isWithin('/proc', path)
}

/** Opens a directory by its absolute path. Root follows only the links that the rules allow. */
export async function openTrusted(path: string): Promise<Directory> {
  return isGuarded(path) ? Directory.openReal(await trustedRealPath(path)) : Directory.open(path)
}

/** Reads a link, and makes sure that its owner and its text are those of one and the same link. */
export async function linkIn(directory: Directory, name: string): Promise<Link | undefined> {
  for (let tries = 0; tries < MAX_LINKS; tries++) {
    const found = await lookAt(directory.at(name))
    if (found?.kind !== 'symlink') return undefined
    const target = await readLink(directory.at(name)).catch((error: unknown) => {
      if (errnoName(error) !== 'ENOENT' && errnoName(error) !== 'EINVAL') throw error
    })
    const again = await lookAt(directory.at(name))
    if (target !== undefined && again?.uid === found.uid && again.ctimeNs === found.ctimeNs) return { ...found, target }
  }
  throw notWritable(join(directory.real, name), 'it is a link that another program keeps replacing')
}

/** Resolves `path` from the real directory `start`. `check` gets each link with the real path that it leads to in the end. */
function resolveLinks(
  start: string,
  path: string,
  machine: Machine,
  check: (at: string, link: Link, end: string) => Promise<void>,
): Promise<string> {
  let links = 0
  const walk = async (from: string, text: string): Promise<string> => {
    let real = isAbsolute(text) ? sep : from
    for (const name of text.split(sep).filter((one) => one !== '')) {
      const next = join(real, name)
      const link = await machine.linkAt(next)
      if (link !== undefined && ++links > MAX_LINKS) throw Object.assign(new Error('too many links'), { code: 'ELOOP', syscall: 'open' })
      real = link === undefined ? next : await walk(real, link.target)
      if (link !== undefined) await check(next, link, real)
    }
    return real
  }
  return walk(start, path)
}

async function whyNotFollowed(path: string, link: Link, end: string, machine: Machine): Promise<string | undefined> {
  if (machine.uid !== 0) return undefined
  if (link.uid !== 0) {
    const isOwn = await belongsTo(link.uid, end, machine)
    return isOwn ? undefined : `it is a link of the user ${link.uid} that leads to ${end}, which is not that user's`
  }
  // The owner of a directory can give any name in it to one of root's links. A rename changes the link's ctime, but not its mtime.
  if (BigInt(link.ctimeNs) - BigInt(link.mtimeNs) <= MAKING_NS || isWithin(dirname(path), end)) return undefined
  const uid = (await machine.lookAt(dirname(path)))?.uid ?? 0
  if (uid === 0 || (await belongsTo(uid, end, machine))) return undefined
  return `it is a link that the user ${uid} may have moved there, and it leads to ${end}, which is not that user's`
}

/** A file or a free name in a user's directory counts as that user's, who could put any file there. */
async function belongsTo(uid: number, path: string, machine: Machine): Promise<boolean> {
  if (isWithin('/proc', path)) return false
  const found = await machine.lookAt(path)
  return found?.uid === uid || ((found?.kind ?? 'file') === 'file' && (await machine.lookAt(dirname(path)))?.uid === uid)
}
