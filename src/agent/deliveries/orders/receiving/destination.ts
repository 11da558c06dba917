/**
 * Resolves the destination of a delivery on this node. It must lie below one of the configured roots. Several sources may also go
 * into a root itself, since each of them then lies below it.
 *
 * The path comes from another node and is not trusted. It must have no `..`, no NUL and no control characters, and no symbolic link in it
 * may lead out of the roots or lie in a release. The resolved path contains no links. The output opens its directory, checks where that
 * really is, and follows no links either (src/outputs).
 */
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path'
import { sourceNamesOf, type NamingTerms } from '../../../../core/delivery/source-names.ts'
import { ownUmask } from '../../../../outputs/disk/own-umask.ts'
import { Directory, isWithin, Roots } from '../../../../system/files/directory.ts'
import { defaultModeOf } from '../../../../system/files/extended-attributes.ts'
import { createParent } from '../../../../outputs/disk/new-entry.ts'
import { trustedRealPath } from '../../../../outputs/disk/planted.ts'
import { NOT_ORDERED, parentMode } from '../../../../outputs/disk/rights.ts'
import { checkDestination, checkDiskIsThere } from '../../../../outputs/early-checks.ts'
import { AGENTS_OWN, OutputFailure } from '../../../../system/failures.ts'
import { nativePath, realPath } from '../../../../system/files/native-path.ts'
import { followLinks } from '../../../../outputs/phases/entry-steps.ts'
import { checkNoReleaseLink } from '../../../../outputs/release-links.ts'
import { identityIn, type OrderSignature } from '../../../security/access/signed-order.ts'
import type { Placing } from '../../../transfer/data-plane/output-request.ts'
import { isAgentState } from '../../../transfer/store/disk/data-files.ts'
import { fail } from '../../../../system/errors.ts'
import { errnoOf, fromErrno } from '../../../../system/errno.ts'
import { wordedFailure } from '../../../../system/output-failure.ts'
import { checkedPath, closedParentText, wantedPath, type WantedPlace } from './wanted-path.ts'
import { runInPool } from '../../../../system/mounts/call-series.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { findHung } from '../../../../system/mounts/hung-disks.ts'

/** The destination that a delivery asks for. */
export interface DestinationRequest extends NamingTerms {
  /**
   * Relative to the first root, or absolute and below one of the roots. If it is empty or ends with `/`, the content's name is appended.
   */
  readonly dest: string
  /** The content's name. */
  readonly name: string
  /** Create the directories that are missing. */
  readonly createDirectories: boolean
  /** Created directories are open to all users if it names an owner or a group, who could not reach their files otherwise. */
  readonly placing?: Placing
  /** Whether the content is a directory, if that is known. */
  readonly isTree?: boolean
  /** The order's signature, so that a refusal can name the token that signed it. */
  readonly signed?: OrderSignature
  /** The real path of the data directory. The agent's own state in it is no destination, whatever the roots are. */
  readonly realDataDirectory?: string
}

/**
 * Returns the absolute path to write to. All links on the way are resolved, and its directory exists.
 * Errors: dest-outside-root, dest-missing-directory, dest-is-root and dest-exists-as-directory (the root itself), dest-not-writable,
 * dest-behind-release-link.
 */
export async function resolveDestination(roots: readonly string[], request: DestinationRequest): Promise<string> {
  const wanted = checkedPath(roots, request)
  const outside = { path: wanted, roots: roots.join(', ') }
  // If `/` is one of the roots, the other roots restrict nothing.
  for (const root of roots.includes(sep) ? [sep] : roots) {
    const path = resolve(roots[0]!, wanted)
    const isRoot = path === resolve(root)
    if (isRoot && !fitsRoot(roots, path, request))
      throw fail(request.isTree === true ? 'dest-is-root' : 'dest-exists-as-directory', { path })
    if (!isRoot && !isBelow(resolve(root), path)) continue
    const realRoot = await realPath(root).catch((error: unknown) => {
      throw fromErrno(error, { doing: 'write-dest', path: join(root, 'x') })
    })
    if (isRoot) return unlessOwn(realRoot, request)
    await checkNoReleaseLink(realRoot, relative(root, path)).catch((error: unknown) => {
      throw wordedFailure(error, path)
    })
    const directory = await realDirectory(dirname(path), realRoot, request)
    if (directory !== realRoot && !isBelow(realRoot, directory)) throw fail('dest-outside-root', { ...outside, variant: 'link' })
    return unlessOwn(await followed(unlessOwn(join(directory, basename(path)), request), roots), request)
  }
  throw fail('dest-outside-root', outside)
}

/** Returns a real path, unless it is a part of the agent's state, or would be replaced whole with that inside. */
function unlessOwn(path: string, { realDataDirectory: data, placing }: Pick<DestinationRequest, 'realDataDirectory' | 'placing'>): string {
  if (data !== undefined && (isAgentState(data, path) || (placing?.replace === true && isWithin(path, data))))
    throw fail('dest-not-writable', { path, reason: AGENTS_OWN, variant: 'own-state' })
  return path
}

/** Whether an order has several sources, none of which is another root. An output cannot write to `/` itself. */
function fitsRoot(roots: readonly string[], root: string, request: NamingTerms): boolean {
  const all = new Set(roots.map((one) => resolve(one)))
  return root !== sep && sourceNamesOf(request)?.every((name) => !all.has(join(root, name))) === true
}

/**
 * Like `resolveDestination`, for a signer that may write only at or below `places` (undefined for no restriction). It also returns narrowed
 * roots, so that a link cannot lead from these places to another part of the node's roots.
 */
export async function resolveWithin(
  { destRoots: roots, realDataDirectory }: { readonly destRoots: readonly string[]; readonly realDataDirectory: string },
  wish: DestinationRequest,
  places: readonly string[] | undefined,
): Promise<{ path: string; roots: readonly string[] }> {
  const request = { ...wish, realDataDirectory }
  if (places === undefined) return { path: await resolveDestination(roots, request), roots }
  const { wanted, place } = placeOf(roots, request, places, identityIn(request.signed)?.name)
  const below = { ...request, dest: wanted }
  const inner = roots.filter((root) => resolve(root) === place || isBelow(place, resolve(root)))
  const narrowed = inner.length > 0 ? inner : place === wanted ? roots : await rootAt(roots, place, request)
  return { path: await resolveDestination(narrowed, below), roots: narrowed }
}

/**
 * Returns the absolute path of a destination, and which of a token's allowed places contains it. `name` is the token's name. This does not
 * look at the disk.
 * Errors: dest-outside-root.
 */
export function placeOf(
  roots: readonly string[],
  request: WantedPlace,
  places: readonly string[],
  name: string | undefined,
): { wanted: string; place: string } {
  const [first = ''] = roots
  const wanted = resolve(first, checkedPath(roots, request))
  const place = places.map((one) => resolve(first, one)).find((one) => one === wanted || isBelow(one, wanted))
  if (place === undefined) throw outsideToken(wanted, places, name)
  return { wanted, place }
}

/** The error for a destination that is outside the places of a token. */
export function outsideToken(path: string, places: readonly string[], name: string | undefined): Error {
  const token = name === undefined ? 'the token' : `the token ${name}`
  return fail('dest-outside-root', { path, roots: `${token} may write only below ${places.join(', ')}`, variant: 'token' })
}

/** Makes a place the only root. A place that does not exist yet has no links, so the node's roots stay. */
async function rootAt(roots: readonly string[], place: string, request: DestinationRequest): Promise<readonly string[]> {
  const real = await resolveDestination(roots, { ...request, dest: place })
  return pooled.stat(nativePath(real)).then(
    () => [place],
    () => roots,
  )
}

/** Whether a destination lies inside a directory. It compares the paths as text, and does not look at the disk. */
export function isInside(roots: readonly string[], request: WantedPlace, directory: WantedPlace): boolean {
  const [root = ''] = roots
  return isBelow(resolve(root, wantedPath(directory)), resolve(root, wantedPath(request)))
}

/** The mount point of the file system that a destination waits for. Nothing outside of the roots is looked at. See `findHung`. */
export async function hungDiskOf(roots: readonly string[], request: WantedPlace, isWriting: boolean): Promise<string | undefined> {
  const path = resolve(roots[0] ?? '', wantedPath(request))
  return roots.some((root) => isWithin(resolve(root), path)) ? (await findHung(path, isWriting))?.point : undefined
}

/** If the path is a symbolic link, returns its target, and otherwise the path itself. The result is always below a root. */
async function followed(path: string, roots: readonly string[]): Promise<string> {
  try {
    await using start = await Directory.openReal(dirname(path))
    const end = await followLinks(start, basename(path), await Roots.find(roots))
    await end.directory.close()
    return join(end.directory.real, end.name)
  } catch (error) {
    throw wordedFailure(error, path)
  }
}

/**
 * Refuses a destination that cannot be written as the order says, before anything is fetched for it. Errors: dest-exists-as-directory,
 * dest-not-writable.
 */
export async function checkCanBeWritten(path: string, isTree: boolean | undefined, placing: Placing | undefined): Promise<void> {
  await checkDestination(path, isTree, placing).catch((error: unknown) => {
    throw wordedFailure(error, path)
  })
}

/** Errors: disk-not-mounted. */
export async function checkMounted(path: string, placing: Placing | undefined): Promise<void> {
  await checkDiskIsThere(path, placing).catch((error: unknown) => {
    throw wordedFailure(error, path)
  })
}

/** Returns a warning if the agent's umask keeps other users out of a directory that was made to hold the sources. */
export async function closedParentWarning(parent: string): Promise<string | undefined> {
  const mode = parentMode({}, ownUmask())
  // If the directory is gone by now, there is nothing to warn of.
  const stats = (mode & 0o001) === 0 ? await pooled.stat(nativePath(parent)).catch(() => undefined) : undefined
  if (stats === undefined || (stats.mode & 0o777) !== mode) return undefined
  return closedParentText(parent, mode)
}

/**
 * Returns the directory's real path. Missing directories are created one at a time and only below the real root, so that no link leads the
 * creation outside.
 */
async function realDirectory(
  path: string,
  realRoot: string,
  wish: Pick<DestinationRequest, 'createDirectories' | 'placing' | 'realDataDirectory'>,
): Promise<string> {
  try {
    const real = await trustedRealPath(path)
    if (!(await pooled.stat(nativePath(real))).isDirectory()) throw fail('dest-missing-directory', { path, variant: 'not-a-directory' })
    return real
  } catch (error) {
    if (errnoOf(error) !== 'ENOENT' || !wish.createDirectories) {
      if (errnoOf(error) === 'ENOENT') throw fail('dest-missing-directory', { path }, error)
      throw error instanceof OutputFailure ? wordedFailure(error, path) : fromErrno(error, { doing: 'write-dest', path })
    }
  }
  const parent = await realDirectory(dirname(path), realRoot, wish)
  if (parent !== realRoot && !isBelow(realRoot, parent)) return parent
  const made = unlessOwn(join(parent, basename(path)), { ...wish, placing: undefined })
  await checkMounted(made, wish.placing)
  try {
    await using above = await Directory.openReal(parent)
    const mode = (await runInPool(parent, defaultModeOf(above.at('./')))) ?? parentMode(wish.placing ?? {}, ownUmask())
    await createParent(above, basename(path), NOT_ORDERED, mode)
  } catch (error) {
    throw fromErrno(error, { doing: 'write-dest', path: made })
  }
  // If a dangling link already has the directory's name, this call fails.
  return realDirectory(made, realRoot, { createDirectories: false })
}

function isBelow(root: string, path: string): boolean {
  const way = relative(root, path)
  return way !== '' && way !== '..' && !way.startsWith(`..${sep}`) && !isAbsolute(way)
}
