/** Folders that only the user can enter, in places that other users and machines share. */
import { lstat, mkdir } from 'node:fs/promises'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'

export function userCache(): string {
  const { XDG_CACHE_HOME: cache, HOME: home = '.' } = process.env
  return cache?.startsWith('/') === true ? cache : join(home, '.cache')
}

/** Rejects if the folder cannot be made, or is not private. */
export async function makePrivate(place: string, mayMakeParents: boolean): Promise<void> {
  if (!mayMakeParents) await lstat(dirname(place))
  await mkdir(place, { recursive: true, mode: 0o700 })
  if (!(await isPrivate(place))) throw new Error('other users have access to it')
}

/**
 * Whether `place` is a real directory that only this user can access. In /tmp, any other user could have created a folder or a link with
 * that name first.
 */
export async function isPrivate(place: string): Promise<boolean> {
  const found = await lstat(place).catch(() => undefined)
  return found?.isDirectory() === true && found.uid === process.getuid?.() && (found.mode & 0o077) === 0
}

/** Tells this machine's files from those of others with the same home. */
export function machineName(): string {
  return hostname().replaceAll(/[^\w.-]/g, '-')
}
