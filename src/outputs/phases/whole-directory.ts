/**
 * Plans a directory that is replaced in one step. All of it is written anew, and the old directory goes with everything in it. Each new
 * entry gets the rights that it would get if it replaced the old entry of its path by itself.
 */
import type { OpenRecord } from '../delivered.ts'
import { findDelivered, type Delivered } from '../delivered.ts'
import { lookAt } from '../../system/files/look.ts'
import type { Looks } from '../disk/looks.ts'
import type { Rights } from '../disk/rights.ts'
import { checkUnmounted } from '../early-checks.ts'
import { about, notWritable } from '../../system/failures.ts'
import { shownPath, type Job, type OldDirectory, type Step } from '../job.ts'
import type { Placing } from '../placing.ts'
import { findStaying, type MayGo } from '../removal.ts'
import { isExcluded } from '../spared.ts'
import { isInStage } from '../stage-name.ts'
import { mayGoWith } from './entry-steps.ts'
import { checkOwner } from './handed-over.ts'
import { makeNew, rightsOver, type Place } from './step-rules.ts'
import type { PlannedEntry } from './planned-entries.ts'
import { lookAtEntries } from './unchanged.ts'

type Known = Omit<Job, 'before' | 'unchanged' | 'old' | 'readOnly' | 'isListDamaged'>

/** Looks at the old directory and reads its record into columns. `before` has only the lines of the directory itself. */
export async function readOld(job: Known, record: OpenRecord | undefined): Promise<Pick<Job, 'old' | 'before'>> {
  const { entries } = job
  const looks = await lookAtEntries(job, () => true)
  // Most entries have the same rights, so each distinct value is stored once. An entry holds only that value's number, counted from 1.
  const numbers = new Uint32Array(entries.count)
  const distinct = new Map<string, number>()
  const allRights: Rights[] = []
  const isChanged = new Uint8Array(entries.count)
  let hasOwnFiles = false
  let before: Delivered | undefined
  const isTrusted = await record?.inParts(async (part) => {
    before ??= { ...part, entries: new Map([['', part.entries.get('') ?? []]]) }
    for (const [path, known] of part.entries) {
      const index = entries.find(path)
      const found = index === undefined ? undefined : looks.at(index)
      if (index === undefined || !found || found.kind !== entries.kindAt(index) || found.kind === 'symlink') continue
      const rights = rightsOver({ ...job, before: part }, entries.at(index).entry, found)
      const key = JSON.stringify(rights)
      if (!distinct.has(key)) distinct.set(key, allRights.push(rights))
      numbers[index] = distinct.get(key)!
      if (findDelivered(known, found) === undefined) isChanged[index] = 1
      else hasOwnFiles ||= found.kind === 'file'
    }
  })
  if (isTrusted !== true) for (const column of [numbers, isChanged]) column.fill(0)
  const old: OldDirectory = {
    looks,
    rightsAt: (index) => allRights[numbers[index]! - 1],
    isChangedAt: (index) => isChanged[index] === 1,
    hasOwnFiles,
    mayBeEqual: !hasOwnFiles && hasAllEntries(job, looks),
    record: isTrusted === true ? record : undefined,
  }
  return { old, before: isTrusted === true ? before : undefined }
}

/** The first path below an existing directory that the order excludes. A directory with such a path cannot be replaced in one step. */
export async function findExcluded(place: Pick<Job, 'parent' | 'name'>, placing: Placing): Promise<string | undefined> {
  const found = placing.spare === undefined ? undefined : await lookAt(place.parent.at(place.name))
  const top = shownPath(place, '')
  const mayGo: MayGo = async (path, { kind }) => {
    const below = path.slice(top.length + 1)
    return below === '' || isInStage(below) || !isExcluded(placing, below, kind === 'directory')
  }
  return found && (await about(top, () => findStaying(place.parent, place.name, found, mayGo)))
}

/** The one step that replaces the old directory. */
export async function planWhole(job: Job): Promise<Step[]> {
  const { parent, name, entries } = job
  const path = shownPath(job, '')
  const place = { home: '', below: name }
  const top = stepOverOld(job, entries.at(0), place)
  if (top?.found?.kind !== 'directory') throw notWritable(path, 'another program has just removed or replaced it')
  // The new entries get the owners of the old ones.
  if (job.old?.hasOwnFiles !== true) await checkOwner(job, path, top.found.uid)
  checkUnmounted(path, job.mounts)
  const mayGo = mayGoWith({ ...job, placing: { ...job.placing, delete: true, spare: [] } }, '', path)
  const staying = await findStaying(parent, name, top.found, mayGo)
  if (staying !== undefined) throw notWritable(path, `it is to be replaced whole, and ${staying} in it belongs to the state of this agent`)
  return [{ ...top, inner: entries.count - 1, isInTheWay: true }]
}

/** The step of an entry whose path the old directory has too. */
export function stepOverOld(job: Job, planned: PlannedEntry, place: Place): Step | undefined {
  const { entry, index } = planned
  const found = job.old?.looks.at(index)
  if (job.old === undefined || !found) return undefined
  if (entry.kind === 'symlink' || found.kind !== entry.kind) return makeNew(job, planned, place, found)
  const step = makeNew(job, planned, place, found, job.old.rightsAt(index) ?? rightsOver(job, entry, found))
  return job.old.isChangedAt(index) ? { ...step, isChangedHere: true } : step
}

function hasAllEntries({ entries }: Known, looks: Looks): boolean {
  for (let index = 0; index < entries.count; index++) {
    const found = looks.at(index)
    if (!found || found.kind !== entries.kindAt(index) || (found.kind === 'file' && found.bytes !== entries.bytesAt(index))) return false
  }
  return true
}
