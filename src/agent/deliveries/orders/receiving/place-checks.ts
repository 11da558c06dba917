/** Refuses an order that cannot be carried out at its destination, before anything is fetched. */
import { basename, dirname, join, relative } from 'node:path'
import { placesOf } from '../../../../core/delivery/source-names.ts'
import { Directory, isWithin, namesIn } from '../../../../system/files/directory.ts'
import { lookAt, type Look } from '../../../../system/files/look.ts'
import { Mounts } from '../../../../outputs/mounts/mounts.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import type { Placing } from '../../../../outputs/placing.ts'
import { holdsReleases, RELEASES } from '../../../../outputs/release-links.ts'
import { findStaying } from '../../../../outputs/removal.ts'
import { isExcluded } from '../../../../outputs/spared.ts'
import { fail } from '../../../../system/errors.ts'
import { wordedFailure } from '../../../../system/output-failure.ts'
import type { ReleasePlace } from '../../releases/releases.ts'
import { checkReleasePlace } from '../destinations/release-dest.ts'
import type { InboundTerms } from '../ledger/ledger-records.ts'
import { checkCanBeWritten, checkMounted } from './destination.ts'
import type { ReceivingParts } from './order-kind.ts'
import { checkOutsideSource, isInPlace, ownSourceOf } from './own-source.ts'

/** Errors: hook-unknown, disk-not-mounted, dest-has-releases, dest-not-writable, those of `checkCanBeWritten` and of `Releases.check`. */
export async function checkPlace(
  parts: ReceivingParts,
  {
    id,
    name: contentName,
    placing,
    attributes,
    steps: { hook, before, once, check, isRelease, isForced, undoes } = {},
  }: InboundTerms & { readonly id: string },
  place: ReleasePlace,
  isTree: boolean | undefined,
): Promise<void> {
  if (undoes === undefined) await checkMounted(place.path, placing)
  await checkOutsideSource(parts, id, place.path, isTree)
  if (isRelease !== true) {
    // Beside releases, each of several sources is judged as if it were sent alone.
    const places = (await holdsReleases(place.path)) ? placesOf({ attributes, placing }, place.path) : [place.path]
    for (const path of isForced === true ? [] : places)
      await checkNoReleases(parts, path, placing ?? {}, attributes?.hasSeveralSources === true && path === place.path)
    await checkSourceStays(parts, id, place.path, placing)
    await checkCanBeWritten(place.path, isTree, placing)
  }
  // An undo skips the remaining checks, because it may turn out to have nothing to do.
  if (undoes !== undefined) return
  for (const name of [hook, before, once, check]) if (name !== undefined) parts.hooks.check(name)
  if (isRelease !== true) return
  await checkReleasePlace(place.path, contentName, placing?.hasSlash === true)
  await (await parts.releases()).check(place)
}

/** Refuses a delivery to the ordering node itself that would remove its source. */
async function checkSourceStays(parts: ReceivingParts, id: string, path: string, placing: Placing = {}): Promise<void> {
  const source = placing.delete === true || placing.replace === true ? await ownSourceOf(parts, id) : undefined
  if (source === undefined || !isWithin(path, source)) return
  const refusal = (reason: string): Error => fail('dest-not-writable', { path, reason, variant: 'own-source' })
  if (source === path) {
    const discards = placing.replace === true && placing.spare === undefined && parts.ledger.orders.get(id)?.choice?.rules !== undefined
    if (discards && !(await isInPlace(parts, id, path))) throw refusal('it is the source, and replacing it would remove the excluded files')
    return
  }
  const lost = await firstLost(source, path, placing).catch((error: unknown) => {
    throw wordedFailure(error, path)
  })
  if (lost !== undefined) throw refusal(`the delivery would remove its own source, ${source}`)
}

/** The first entry of a source that `delete` or `replace` would remove at `dest`, which lies above it. */
async function firstLost(source: string, dest: string, placing: Placing): Promise<string | undefined> {
  const excludes = (path: string, { kind }: Pick<Look, 'kind'>): boolean => isExcluded(placing, relative(dest, path), kind === 'directory')
  if (placing.replace === true && placing.spare === undefined) return source
  // Excluded paths are spared, and the removal enters no other file system.
  if (excludes(source, { kind: 'directory' }) || !isWithin(Mounts.read().above(source), dest)) return undefined
  return findIn(source, (path, found) => found.kind !== 'directory' && !excludes(path, found))
}

async function findIn(directory: string, isMeant: (path: string, found: Look) => boolean): Promise<string | undefined> {
  await using parent = await Directory.open(dirname(directory))
  const found = await lookAt(parent.at(basename(directory)))
  return found && (await findStaying(parent, basename(directory), found, async (path, look) => !isMeant(path, look)))
}

/** Refuses a plain delivery to a destination of releases, and one that would remove such a destination or its releases. */
async function checkNoReleases({ ledger }: ReceivingParts, path: string, placing: Placing, hasSeveralSources: boolean): Promise<void> {
  const removesOthers = placing.delete === true || placing.replace === true
  // Each of several sources has its own destination in `path`, and the order excludes all other entries. A missing `path` has none.
  const names = hasSeveralSources && removesOthers ? await namesIn(nativePath(path)).catch(() => []) : []
  const inside = [
    ...names.map((name) => join(path, name)),
    ...[...ledger.received.written.inside(path)].map((written) => written.path),
  ].filter((one) => !hasSeveralSources || !isExcluded(placing, relative(path, one).split('/')[0]!, true))
  const endangered = removesOthers ? [...inside, ...(basename(path) === RELEASES ? [dirname(path)] : [])] : []
  for (const one of new Set([path, ...endangered]))
    if (await holdsReleases(one))
      throw fail('dest-has-releases', { path: one, variant: one.startsWith(`${path}/`) && !hasSeveralSources ? 'below' : undefined })
}
