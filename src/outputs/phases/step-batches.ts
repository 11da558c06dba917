/** Handles the steps of an output many at a time. */
import { join } from 'node:path'
import type { Base } from '../../system/files/directory.ts'
import { FileList } from '../disk/file-list.ts'
import type { ByteReader } from '../file-bytes.ts'
import { pathBelow, shownPath, type Job, type Step } from '../job.ts'
import type { Stamp } from '../../system/files/look.ts'
import { fileStampOf, type Looks } from '../disk/looks.ts'
import { isTurnDue } from '../parallel.ts'
import type { PlannedEntry } from './planned-entries.ts'

/** Files are written in groups of up to this size. */
export const GROUP_BYTES: number = 4 * 1024 * 1024
const MAX_BATCH_STEPS = 1024
const MAX_MISSES = 16
/** A longer file is read and written by itself, with the care for the page cache that large contents get. */
export const MAX_BATCHED_FILE_BYTES: number = 1024 * 1024

type AtAHome = Pick<Step, 'home'>
type Counted = AtAHome & { readonly count?: number }

/** `homeOf` gives an item's home as a path below `base`. */
type Batch<Item, Result> = (base: Base, items: readonly Item[], homeOf: (item: AtAHome) => string) => Promise<Result>

/** Hands items to `batch` in their order, many at a time. An item with a `count` stands for that many entries. */
export async function inBatches<Item extends Counted>(job: Job, items: Iterable<Item>, batch: Batch<Item, void>): Promise<void> {
  const { directories } = job
  const homeOf = ({ home }: AtAHome): string => directories.anchorOf(home)[1]
  let [some, anchor, entries]: [Item[], string, number] = [[], '', 0]
  const flush = async (): Promise<void> => {
    const shown = shownPath(job, '')
    await directories.in(anchor, ({ base }) => batch(anchor === '' ? { ...base, shown } : base, some, homeOf))
    some = []
    entries = 0
  }
  for (const item of items) {
    const [own] = directories.anchorOf(item.home)
    if (entries >= MAX_BATCH_STEPS || (some.length > 0 && own !== anchor)) await flush()
    anchor = own
    some.push(item)
    entries += item.count ?? 1
  }
  if (some.length > 0) await flush()
}

/**
 * Like `inBatches`, but `batch` may stop early, and resolves with the number of items that it has done. The item at which it stopped is
 * passed to `one`, which either handles it or explains the failure.
 */
export function inBatchesOr<Item extends AtAHome>(
  job: Job,
  items: Iterable<Item>,
  batch: Batch<Item, number>,
  one: (item: Item) => Promise<void>,
): Promise<void> {
  return inBatches(job, items, async (base, some, homeOf) => {
    for (let next = 0, misses = 0; next < some.length;) {
      // After too many failed batches, the rest is done one by one. A directory in which every item fails would otherwise cost a batch for
      // each.
      if (misses++ < MAX_MISSES) next += await batch(base, some.slice(next), homeOf)
      if (next < some.length) await one(some[next++]!)
    }
  })
}

/** Cuts files, which come in the content's order or backwards, into groups that are written together. Each is in the content's order. */
export function* groupsOf<File extends PlannedEntry>(files: Iterable<File>): Generator<File[], void> {
  let group: File[] = []
  let bytes = 0
  const inOrder = (): File[] => (group[0]!.index > group.at(-1)!.index ? group.reverse() : group)
  for (const step of files) {
    if (group.length === MAX_BATCH_STEPS || (group.length > 0 && bytes + step.entry.bytes > GROUP_BYTES)) {
      yield inOrder()
      group = []
      bytes = 0
    }
    group.push(step)
    bytes += step.entry.bytes
  }
  if (group.length > 0) yield inOrder()
}

/** Reads the bytes of files into a buffer, and returns the place of each. Neighbours are read from the source at once. */
export async function gather(source: ByteReader, steps: readonly PlannedEntry[], buffer: Uint8Array): Promise<number[]> {
  const places: number[] = []
  let [from, to] = [0, 0]
  for (const [index, { offset, entry }] of steps.entries()) {
    places.push(to)
    to += entry.bytes
    const end = offset + entry.bytes
    if (steps[index + 1]?.offset === end || to === from) continue
    const bytes = await source.readBytes(end - (to - from), to - from, buffer.subarray(from))
    if (bytes.buffer !== buffer.buffer || bytes.byteOffset !== from) buffer.set(bytes, from)
    from = to
  }
  return places
}

/** Where the entry of a step is. The path is below its home. */
export interface StepPlace {
  readonly path: string
  readonly stamp?: Stamp
}

/**
 * Lists the files that hold the content's bytes: the unchanged ones, and those of the steps. `placeOf` gives undefined for a step that is
 * to be left out. `stamps` has those of the inner steps.
 */
export async function listFiles(
  job: Job,
  steps: readonly Step[],
  placeOf: (step: Step) => Promise<StepPlace | undefined> | StepPlace | undefined,
  stamps: Looks,
): Promise<FileList> {
  const { entries, unchanged } = job
  const files = new FileList(entries.count)
  const add = (path: string, index: number): number => files.add(path, entries.offsetAt(index), entries.bytesAt(index))
  const dest = shownPath(job, '')
  let home = { path: '\0', prefix: '' }
  let [next, stepPath] = [0, '']
  for (let index = 0; index < entries.count; index++) {
    if (isTurnDue(index)) await new Promise(setImmediate)
    const step = steps[next]?.index === index ? steps[next++]! : undefined
    if (step !== undefined) {
      const place = step.inner > 0 || step.entry.bytes > 0 ? await placeOf(step) : undefined
      if (place === undefined) continue
      if (step.home !== home.path) home = { path: step.home, prefix: join(await job.directories.realPathOf(step.home), '/') }
      stepPath = home.prefix + place.path
      if (step.inner > 0) continue
      const added = add(stepPath, index)
      if (place.stamp !== undefined) files.looks.setFile(added, fileStampOf(place.stamp))
    } else if (entries.bytesAt(index) === 0 || entries.isSpared(index)) continue
    else if (entries.isUnchanged(index)) files.looks.copy(add(`${dest}/${entries.pathAt(index)}`, index), unchanged.looks, index)
    else files.looks.copy(add(stepPath + pathBelow(steps[next - 1]!, entries.pathAt(index)), index), stamps, index)
  }
  return files
}
