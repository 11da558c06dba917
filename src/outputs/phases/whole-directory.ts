/** Plans a directory that is replaced in one step. All of it is written anew, and the old directory goes with everything in it. */
import { join } from 'node:path'
import type { TreeEntry } from '../../core/content/tree.ts'
import { findDelivered } from '../delivered.ts'
import type { Directory } from '../disk/directory.ts'
import { checkUnmounted } from '../early-checks.ts'
import { notWritable } from '../failures.ts'
import { splitPath, type Job, type Step } from '../job.ts'
import { lookAt, type Look } from '../disk/look.ts'
import { makeNew, mayGoWith, rightsOver } from './entry-steps.ts'
import type { PlannedEntry } from './planned-entries.ts'
import { findStaying } from '../removal.ts'
import { closing } from '../disk/closing.ts'

/** Undefined where there is no directory to replace. */
export async function planWhole(job: Job): Promise<Step[] | undefined> {
  const { parent, name, entries } = job
  const path = join(parent.real, name)
  const found = await lookAt(parent.at(name))
  if (!job.mayReplace || found?.kind !== 'directory') return undefined
  checkUnmounted(path, job.mounts)
  const staying = await findStaying(parent, name, found, mayGoWith({ ...job, placing: { ...job.placing, delete: true } }, '', path))
  if (staying !== undefined) throw notWritable(path, `it is to be replaced whole, and ${staying} in it belongs to the store of this agent`)
  return closing(parent.child(name), async (old) => {
    const steps: Step[] = []
    // Files behind a link are not in the old directory, so only its real directories are looked into.
    const directories = new Set<string>()
    for (let index = 0; index < entries.count; index++) {
      if (!entries.isPlanned(index)) continue
      const planned = entries.at(index)
      const { entry } = planned
      const look = entry.path === '' ? found : directories.has(splitPath(entry.path)[0]) ? await lookBelow(old, entry) : undefined
      if (look?.kind === 'directory') directories.add(entry.path)
      steps.push(planAnew(job, planned, look))
    }
    return steps
  })
}

function planAnew(job: Job, planned: PlannedEntry, found: Look | undefined): Step {
  const { entry } = planned
  const below = entry.path === '' ? job.name : `${job.name}/${entry.path}`
  const step = makeNew(job, planned, { home: '', below }, found)
  if (found === undefined || entry.kind === 'symlink' || found.kind !== entry.kind) return { ...step, isInTheWay: entry.path === '' }
  const known = job.before?.entries.get(entry.path) ?? []
  const ours = findDelivered(known, found)
  return {
    ...step,
    isInTheWay: entry.path === '',
    rights: rightsOver(job, entry, found),
    isChangedHere: known.length > 0 && ours === undefined,
  }
}

/** Looks up an entry's path in the old directory; undefined if the lookup fails. */
async function lookBelow(old: Directory, { path }: TreeEntry): Promise<Look | undefined> {
  return lookAt(old.at(path)).catch(() => undefined)
}
