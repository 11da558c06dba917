/**
 * Keeps outputs from following the links in a release (docs/specs/18-releases.md). Hooks put links there that lead to the machine's real
 * settings and data, under names for which a build often has samples.
 */
import { basename, dirname, isAbsolute, join, resolve } from 'node:path/posix'
import { isWithin, readLink } from '../system/files/directory.ts'
import { pathFromBytes } from '../core/lib/path-bytes.ts'
import { OutputFailure } from '../system/failures.ts'
import { lookAt } from '../system/files/look.ts'
import { nativePath } from '../system/files/native-path.ts'
import { pooled } from '../system/mounts/pool-calls.ts'
import { MAX_LINKS } from '../system/mounts/hung-disks.ts'

/** The directory with the folders of a destination's releases, and the history beside it. */
export const RELEASES = 'releases'
export const CURRENT = 'current'
export const HISTORY = '.polycast-releases.json'

/** Whether a directory is a destination of releases that this agent has made, with one in use. */
export async function holdsReleases(path: string): Promise<boolean> {
  // A path that is no directory holds none.
  const has = async (name: string): Promise<boolean> => (await lookAt(nativePath(join(path, name))).catch(() => undefined)) !== undefined
  return (await has(HISTORY)) && has(CURRENT)
}

/** The links in a release's folder that lead out of it, by their paths below it. */
export async function linksOutOf(folder: string, below: string = ''): Promise<string[]> {
  const links: string[] = []
  // A directory that the application has closed or removed is not written to either.
  const entries = await pooled.readdir(nativePath(join(folder, below)), { withFileTypes: true, encoding: 'buffer' }).catch(() => [])
  for (const entry of entries) {
    const path = join(below, pathFromBytes(entry.name))
    if (entry.isDirectory()) links.push(...(await linksOutOf(folder, path)))
    if (entry.isSymbolicLink() && !isWithin(folder, resolve(folder, below, await readLink(nativePath(join(folder, path))))))
      links.push(path)
  }
  return links
}

/** Whether a real directory is the folder of a release, or lies in one. */
export async function isInRelease(directory: string): Promise<boolean> {
  return (await releasesAbove(directory)) !== undefined
}

/** The destination of the release that a real path is the folder of, or lies in. `has` tells whether an entry exists. */
export async function releasesAbove(path: string, has: (path: string) => Promise<boolean> = exists): Promise<string | undefined> {
  for (let above = dirname(path); above !== dirname(above); above = dirname(above))
    if (basename(above) === RELEASES && (await has(join(dirname(above), HISTORY)))) return dirname(above)
  return undefined
}

async function exists(path: string): Promise<boolean> {
  return (await lookAt(nativePath(path))) !== undefined
}

/** Refuses a path below the real directory `start` that leads through a link in a release, directly or by way of other links. */
export async function checkNoReleaseLink(start: string, path: string): Promise<void> {
  const names = path.split('/')
  let directory = start
  for (let links = 0; names.length > 0 && links < MAX_LINKS;) {
    const next = join(directory, names.shift() as string)
    // A name that is no link fails here. If it is missing or closed to this user, the caller finds that out itself.
    const target = await readLink(nativePath(next)).catch(() => undefined)
    if (target === undefined) {
      directory = next
      continue
    }
    if (await isInRelease(directory)) throw OutputFailure.refused({ code: 'dest-behind-release-link', params: { path: next, target } })
    links++
    names.unshift(...target.split('/'))
    if (isAbsolute(target)) directory = '/'
  }
}
