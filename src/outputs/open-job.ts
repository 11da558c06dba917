/** Opens a destination, and gathers the facts that a plan is made from. */
import { basename, dirname, join } from 'node:path'
import { Tree } from '../core/content/tree.ts'
import { sourceNamesOf } from '../core/delivery/source-names.ts'
import { isWireError } from '../core/wire/wire-error.ts'
import type { Delivered, DeliveredRecords, OpenRecord } from './delivered.ts'
import { Directories, Roots, type Directory } from '../system/files/directory.ts'
import { lookAt } from '../system/files/look.ts'
import { isMountedElsewhere, Mounts } from './mounts/mounts.ts'
import { openTrusted } from './disk/planted.ts'
import { orderedRights } from './disk/rights.ts'
import { notWritable, OutputFailure } from '../system/failures.ts'
import { shownPath, type Job, type OutputHost } from './job.ts'
import type { OutputSource } from './output-source.ts'
import { followLinks } from './phases/entry-steps.ts'
import { Entries, umaskFor } from './phases/planned-entries.ts'
import { divideByChange, NONE_UNCHANGED } from './phases/unchanged.ts'
import { findExcluded, readOld } from './phases/whole-directory.ts'
import type { OutputRequest, Placing } from './placing.ts'
import { ReadOnly } from './read-only.ts'
import { joinRecords, relatedPaths } from './phases/related-records.ts'
import { isRoot, sparedInRoot } from './root-output.ts'
import { deliveredButSpared, spareEntries } from './spared.ts'

/** How a content is to be written out. */
export interface OutputOptions extends OutputRequest {
  /** Permission bits that new files don't get, as umask(2). By default `umaskFor` decides. */
  umask?: number
  /** Called about once a second while another member has the destination's lock. It may throw to end the output. */
  onWait?: (member: string) => void
}

export type Destination = Pick<Job, 'parent' | 'name' | 'directories' | 'roots' | 'isRelease'>

/** Runs `work` with the job of writing a content. A single file has no tree. */
export async function withJob<T>(
  place: Destination,
  source: OutputSource,
  tree: Tree | undefined,
  options: OutputOptions,
  host: OutputHost,
  work: (job: Job) => Promise<T>,
): Promise<T> {
  const { placing: ordered = {}, spared: newer = [], attributes } = options
  const path = shownPath(place, '')
  const warnings: string[] = []
  const mayReplace = options.overwrite === true
  const isReplacing =
    ordered.replace === true && tree !== undefined && mayReplace && (await lookAt(place.parent.at(place.name)))?.kind === 'directory'
  const hindrance = isReplacing ? await hindranceToReplacing(place, ordered) : undefined
  if (hindrance !== undefined) warnings.push(`${path} is updated file by file, because ${hindrance}`)
  // Replacing the directory whole would lose the spared paths.
  const placing = ordered.replace === true && (newer.length > 0 || hindrance !== undefined) ? inPlace(ordered) : ordered
  const rights = await orderedRights(placing, options.umask ?? umaskFor(placing, attributes, tree !== undefined), path)
  const entries = new Entries(source.totalBytes, tree, attributes, placing)
  const spared = isRoot(place) ? [...newer, ...(await sparedInRoot(place, entries, placing))] : newer
  spareEntries(entries, spared)
  const { similar = [], otherUsers = [], keepsNoList = false } = options
  const mounts = Mounts.read()
  const record = await host.records?.open(path)
  const known = {
    ...place,
    source,
    host,
    placing,
    attributes,
    spared,
    rights,
    entries,
    mayReplace,
    similar,
    rescueRoots: options.rescueRoots,
    warnings,
    mounts,
    isGet: options.isGet === true,
    otherUsers,
    keepsNoList,
  }
  try {
    const isWhole = isReplacing && placing.replace === true
    const names = sourceNamesOf(options)?.filter((name) => entries.kindAt(entries.find(name) ?? 0) === 'directory')
    const joined = tree === undefined || isWhole || place.isRelease ? undefined : await withRelated(path, names, record, host.records)
    const found = {
      unchanged: NONE_UNCHANGED,
      old: undefined,
      ...(joined ? { before: joined } : await (isWhole ? readOld(known, record) : divideByChange(known, record))),
    }
    const isListDamaged = tree !== undefined && found.before === undefined && host.records?.hasFile(path) === true
    const before = deliveredButSpared(found.before, spared)
    const job = { ...known, ...found, before, isListDamaged, readOnly: new ReadOnly(place.name, before, entries, isRoot(place)) }
    return await work(job).finally(() => (job.old ?? job.unchanged).looks.free())
  } finally {
    await record?.close()
  }
}

/** Why an existing directory has to stay, worded to follow "because". */
async function hindranceToReplacing(place: Destination, placing: Placing): Promise<string | undefined> {
  if (await isMountedElsewhere(shownPath(place, ''))) return 'a container or a mount would be left with the old, empty directory'
  const excluded = await findExcluded(place, placing)
  return excluded && `the excluded ${excluded} stays in it`
}

/** Undefined unless a related record adds to the destination's own. */
async function withRelated(
  dest: string,
  directories: readonly string[] | undefined,
  own: OpenRecord | undefined,
  records: DeliveredRecords | undefined,
): Promise<Delivered | undefined> {
  const related = new Map<string, Delivered>()
  for (const path of relatedPaths(dest, directories)) {
    const record = await records?.open(path)
    // The record of an ordinary directory above may be long, so it is not even read.
    const isRelated = directories !== undefined || record?.head.hasSeveralSources === true
    const parsed = await Promise.resolve(isRelated ? record?.parse() : undefined).finally(() => record?.close())
    if (parsed !== undefined) related.set(path, parsed)
  }
  return related.size === 0 ? undefined : joinRecords(dest, await own?.parse(), related)
}

/** The placing that gives the same files as `replace`, by changing the directory file by file. */
export function inPlace(placing: Placing = {}): Placing {
  // The order has not asked for `delete`, so it is not refused for that.
  const allow = placing.delete === true ? {} : { allow: [...(placing.allow ?? []), 'delete-removes-most'] }
  return { ...placing, replace: false, delete: true, ...allow }
}

/** Runs `work` while the destination's parent and the directories below it are open. */
export async function atDestination<T>(path: string, request: OutputRequest, work: (place: Destination) => Promise<T>): Promise<T> {
  const given = request.roots && (await Roots.find(request.roots))
  const isRelease = request.isRelease === true
  const { parent, name } = await findDestination(path, given, isRelease, !isRelease && sourceNamesOf(request) !== undefined)
  const roots = given ?? Roots.only(parent.real)
  const directories = new Directories(parent, roots)
  try {
    return await work({ parent, name, directories, roots, isRelease })
  } finally {
    await directories.close()
    await parent.close()
  }
}

/** Opens the destination's parent and returns it with the destination's name. With roots a link is followed, except for a release. */
export async function findDestination(
  path: string,
  roots: Roots | undefined,
  isRelease: boolean,
  mayBeRoot: boolean = false,
): Promise<{ parent: Directory; name: string }> {
  const parent = await openTrusted(dirname(path))
  try {
    roots?.check(mayBeRoot ? join(parent.real, basename(path)) : parent.real, path)
    if (isRelease && parent.real !== dirname(path)) throw notWritable(path, 'a link has taken the place of a directory on the way')
    if (roots === undefined || isRelease) return { parent, name: basename(path) }
    const end = await followLinks(parent, basename(path), roots)
    await parent.close()
    return { parent: end.directory, name: end.name }
  } catch (error) {
    await parent.close()
    throw error
  }
}

/** Undefined for a single file. */
export async function readTree(source: OutputSource): Promise<Tree | undefined> {
  const { id, totalBytes, treeBytes } = source
  if (treeBytes === 0) return undefined
  const tree = Tree.read(await source.readBytes(0, treeBytes))
  const damaged = (reason: string): OutputFailure => OutputFailure.refused({ code: 'content-damaged', params: { id, reason } })
  if (isWireError(tree)) throw damaged(`its author made a directory that cannot be written: ${tree.message}`)
  if (tree.totalBytes !== totalBytes) throw damaged('its author listed files of another length than there are bytes')
  return tree
}
