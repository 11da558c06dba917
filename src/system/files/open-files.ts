/**
 * Finds the files that some program has open for writing. Linux lists them in /proc: for root those of all programs, and for another user
 * those of that user's own. On other systems none are found.
 */
import * as fs from 'node:fs'
import { basename, join } from 'node:path'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'

/** The kernel gives the first namespace of processes this fixed number. A container has another one. */
const HOST_NAMESPACE = 'pid:[4026531836]'

/** The status of each file that has one of these last names, and is open for writing. The caller tells them apart by their inodes. */
export function openForWriting(names: ReadonlySet<string>): fs.Stats[] {
  // Only the last name is compared, because a container sees the file under another path.
  return names.size === 0 ? [] : writtenWhere((path) => names.has(basename(path)))
}

/** Whether one of these paths, or a file below one of them, is open for writing. */
export function hasWriterBelow(paths: readonly string[]): boolean {
  const roots = paths.flatMap((path) => unlessGone(() => join(fs.realpathSync.native(path), '/')) ?? [])
  return writtenWhere((path) => roots.some((root) => `${path}/`.startsWith(root))).length > 0
}

/** Whether `openForWriting` sees all programs of this machine. */
export function seesAllPrograms(): boolean {
  const hostNamespace = unlessGone(() => fs.readlinkSync('/proc/1/ns/pid')) // only those who may inspect any process can read it
  return process.geteuid?.() === 0 && hostNamespace === HOST_NAMESPACE
}

function writtenWhere(isMeant: (path: string) => boolean): fs.Stats[] {
  const processes = (unlessGone(() => fs.readdirSync('/proc')) ?? []).filter((name) => /^\d+$/.test(name))
  return processes.flatMap((pid) => {
    const descriptors = unlessGone(() => fs.readdirSync(`/proc/${pid}/fd`)) ?? []
    return descriptors.flatMap((descriptor) => unlessGone(() => writtenBy(`/proc/${pid}/fd/${descriptor}`, isMeant)) ?? [])
  })
}

/** The status of the file that a descriptor writes to, if that file is meant. */
function writtenBy(link: string, isMeant: (path: string) => boolean): fs.Stats | undefined {
  // Other files are not touched, because their disk may hang.
  if (!isMeant(pathFromBytes(fs.readlinkSync(link, 'buffer')))) return undefined
  // The permission bits of the link tell how the file was opened.
  return (fs.lstatSync(link).mode & fs.constants.S_IWUSR) === 0 ? undefined : fs.statSync(link)
}

function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined // The process or its descriptor has gone, or belongs to another user.
  }
}
