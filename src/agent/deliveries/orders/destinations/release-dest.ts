/**
 * The destination of a release is the directory that holds `current`, with or without a slash at its end, as it is for `undo` and
 * `releases`. For a plain delivery, and for a release of version 0.6.0, that slash means DEST/NAME. So it is refused where that may be
 * meant.
 */
import { posix } from 'node:path'
import { namesIn } from '../../../../system/files/directory.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import type { Placing } from '../../../../outputs/placing.ts'
import { plainName } from '../../../../outputs/plain-name.ts'
import { CURRENT, holdsReleases, RELEASES, releasesAbove } from '../../../../outputs/release-links.ts'
import { fail } from '../../../../system/errors.ts'
import type { SendOrder } from '../order-requests.ts'
import { sharedPaths } from '../rolling/steps.ts'
import type { History } from './archived-release.ts'

/** A directory with only these entries is prepared for releases. */
const OF_RELEASES: ReadonlySet<string> = new Set([CURRENT, RELEASES, 'shared', 'rescued', 'lost+found'])

type Placed = Pick<SendOrder, 'dest' | 'release'>

export function hasSlash({ dest = '', release }: Placed): boolean {
  return release === true && dest.endsWith('/')
}

/** The destination as receivers get it. */
export function orderedDest(order: Placed): string {
  const { dest = '' } = order
  return hasSlash(order) ? dest.replace(/\/+$/, '') || '/.' : dest
}

/** The fields of a release's placing that its receivers check. */
export function releaseChecks(order: SendOrder): Pick<Placing, 'hasSlash' | 'unshared'> {
  const unshared = sharedPaths(order.noShared ?? [], '--no-shared')
  return { hasSlash: hasSlash(order) ? true : undefined, unshared: unshared.length > 0 ? unshared : undefined }
}

/**
 * For an order with a slash: refuses it if DEST/NAME has releases (`inside`), or if the last release at DEST had a slash and another name.
 * The second may be another application, which this one would replace. Errors: usage.
 */
export function checkSlashByHistory(dest: string, name: string, history: History, inside: History): void {
  if (inside.some(({ verdict, doneCount }) => verdict !== 'failed' || doneCount > 0)) throw ambiguous(dest, name, hasReleases(dest, name))
  const last = history.findLast(({ verdict }) => verdict === 'good')?.settings
  if (last?.placing?.hasSlash === true && last.name !== name)
    throw ambiguous(dest, name, `the releases at ${dest} are of ${last.name}, which may be another application`)
}

/** Refuses a release that would hide the releases that this machine has, or lie inside one. `path` is resolved. Errors: usage. */
export async function checkReleasePlace(path: string, name: string, withSlash: boolean): Promise<void> {
  const outer = await releasesAbove(path)
  if (outer !== undefined) throw fail('usage', { reason: `${path} belongs to a release, and cannot hold releases. Give --dest ${outer}.` })
  if (!withSlash) return
  if (await holdsReleases(posix.join(path, plainName(name)))) throw ambiguous(path, name, hasReleases(path, name))
  const names = await namesIn(nativePath(path)).catch((): string[] => []) // A missing directory is created.
  const other = names.includes(CURRENT) ? undefined : names.find((one) => !OF_RELEASES.has(one) && !one.startsWith('.'))
  if (other !== undefined) throw ambiguous(path, name, `${path} has no releases, but other entries, such as ${other}`)
}

function hasReleases(dest: string, name: string): string {
  return `${posix.join(dest, plainName(name))} has releases`
}

function ambiguous(dest: string, name: string, why: string): Error {
  const ways = [posix.join(dest, plainName(name)), dest].map((place) => `--release --dest ${place} switches ${posix.join(place, CURRENT)}`)
  return fail('usage', { reason: `The slash at the end of --dest is ambiguous, because ${why}. Leave it out: ${ways.join(', and ')}.` })
}
