/**
 * Finds entries that another user may have planted. Everybody can create a name in a sticky directory like /tmp before a delivery does.
 * A planted link would lead the delivery elsewhere, and a planted file would give its bytes to that user.
 *
 * Linux has this rule as `fs.protected_symlinks` and `fs.protected_regular`. Those may be off, and do not apply to a program that reads
 * links itself. Here the rule also covers everything below a planted directory, and root is trusted.
 */
import * as fs from 'node:fs'
import { dirname, isAbsolute, join, sep } from 'node:path'
import { notWritable } from '../failures.ts'
import { nativePath } from '../native-path.ts'
import { MAX_LINKS } from '../release-links.ts'
import { readLink } from './directory.ts'
import { isOwn, STICKY } from './permissions.ts'

/** A machine, as far as this rule has to know it. */
export interface Owners {
  isOwn(entry: { readonly uid: number }): boolean
  ofDirectory(path: string): Promise<{ readonly mode: number; readonly uid: number }>
}

const THIS_MACHINE: Owners = { isOwn, ofDirectory: (path) => fs.promises.stat(nativePath(path)) }

/** Refuses an entry with this owner if it may have been planted. No directory of `path` may be a link. */
export async function checkNotPlanted(path: string, uid: number, owners: Owners = THIS_MACHINE): Promise<void> {
  const isTrusted = (one: number): boolean => one === 0 || owners.isOwn({ uid: one })
  if (isTrusted(uid)) return
  for (let [below, owner] = [path, uid]; below !== dirname(below); below = dirname(below)) {
    const parent = await owners.ofDirectory(dirname(below))
    if ((parent.mode & STICKY) !== 0 && !isTrusted(owner) && owner !== parent.uid)
      throw notWritable(path, `it belongs to the user ${uid}, and other users can create names in ${dirname(below)}`)
    owner = parent.uid
  }
}

/** Resolves the links of an absolute path as realpath(3) does, but refuses a planted one. Otherwise it rejects with errno errors. */
export async function trustedRealPath(path: string): Promise<string> {
  const names = path.split(sep)
  let real: string = sep
  for (let links = 0; names.length > 0;) {
    const next = join(real, names.shift()!)
    const found = await fs.promises.lstat(nativePath(next))
    if (!found.isSymbolicLink()) {
      real = next
      continue
    }
    if (++links > MAX_LINKS) throw Object.assign(new Error('too many links'), { code: 'ELOOP', syscall: 'open' })
    await checkNotPlanted(next, found.uid)
    const target = await readLink(nativePath(next))
    if (isAbsolute(target)) real = sep
    names.unshift(...target.split(sep))
  }
  return real
}
