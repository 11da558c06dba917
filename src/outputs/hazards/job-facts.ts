/** Gathers the facts for the checks of a plan from this machine's disk. */
import type { Stats } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'
import { isOfSource } from '../delivered.ts'
import { hasCapabilities } from '../../system/files/extended-attributes.ts'
import { lookAt } from '../../system/files/look.ts'
import { mayChangeOwners, maySetCapabilities } from '../disk/permissions.ts'
import { isGone } from '../../system/failures.ts'
import { shownPath, type Job } from '../job.ts'
import { absentDisks } from '../mounts/absent-disks.ts'
import { runInPool } from '../../system/mounts/call-series.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { withInner } from '../phases/inner-steps.ts'
import { hasChanges, type Plan } from '../phases/plan.ts'
import { HISTORY, releasesAbove } from '../release-links.ts'
import { pathsAbove, type MachineProbes, type PlanFacts, type Writer } from './plan-facts.ts'

export async function factsOf(job: Job, plan: Plan): Promise<PlanFacts> {
  const { placing, attributes, before, rights, isRelease, entries, isListDamaged, otherUsers, keepsNoList, isGet, old } = job
  let found: Set<number> | undefined
  const findAll = (): Set<number> =>
    new Set(plan.steps.flatMap((step) => (step.found && step.found.kind !== 'directory' ? step.index : [])))
  return {
    ...{ placing, attributes, before, rights, isRelease, entries, isListDamaged, otherUsers, keepsNoList, isGet },
    path: shownPath(job, ''),
    removed: plan.removals.removed,
    hasChanges: hasChanges(job, plan),
    absentDisks: await absentDisks(job.mounts),
    inUse: isRelease && job.similar[0] !== undefined ? { path: job.similar[0], isFilled } : undefined,
    writer: thisWriter(),
    machine: probesOf(job),
    steps: plan.steps,
    stepsWithInner: () => withInner(job, plan.steps),
    *replacing(kind) {
      for (const step of old === undefined ? plan.steps : withInner(job, plan.steps, kind))
        if (step.action !== 'keep' && step.entry.kind === kind && step.found !== undefined) yield step
    },
    isFound: (index) => entries.isUnchanged(index) || old?.looks.isFile(index) === true || (found ??= findAll()).has(index),
    isRecorded: (index) =>
      entries.isUnchanged(index) ||
      old?.rightsAt(index) !== undefined ||
      (before !== undefined && isOfSource(before, entries.pathAt(index))),
  }
}

/** Windows has no users of this kind. */
function thisWriter(): Writer | undefined {
  const uid = process.geteuid?.()
  if (uid === undefined || uid === 0 || mayChangeOwners()) return undefined
  return { uid, groups: [process.getegid!(), ...process.getgroups!()], inheritsGroups: process.platform !== 'linux' }
}

function probesOf(job: Job): MachineProbes {
  const path = shownPath(job, '')
  return {
    inside,
    async existing(paths) {
      const found = new Set(paths)
      for (const one of paths) await pooled.stat(nativePath(one)).catch((error: unknown) => isGone(error) && found.delete(one))
      return found
    },
    isDirectory: async (one) => (await statOf(one))?.isDirectory() === true,
    homeOf: ({ home }) => job.directories.in(home, (directory) => lookAt(directory.at('./'))),
    directoriesAbove: async () => (await Promise.all(pathsAbove(path).map((one) => lookAt(nativePath(one))))).flatMap((look) => look ?? []),
    async losingCapabilities(programs) {
      const losing: string[] = []
      for (const { home, below, entry } of maySetCapabilities() ? [] : programs)
        if (await job.directories.in(home, (directory) => runInPool(directory.real, hasCapabilities(directory.at(below)))))
          losing.push(shownPath(job, entry.path))
      return losing
    },
    releasesAbove: () => releasesAbove(path),
    hasHistory: async (directory) => (await statOf(join(directory, HISTORY))) !== undefined,
    async isParentDelivered() {
      const record = await job.host.records?.open(dirname(path))
      await record?.close()
      return record !== undefined && record.head.hasSeveralSources !== true
    },
  }
}

async function isFilled(path: string): Promise<boolean> {
  const found = await statOf(path)
  return found?.isDirectory() === true ? (await inside([path])).length > 0 : (found?.size ?? 0) > 0
}

/** The plan has refused the entries that it needs and cannot read. Any other such entry tells nothing, so it counts as missing. */
function statOf(path: string): Promise<Stats | undefined> {
  return pooled.stat(nativePath(path)).catch(() => undefined)
}

/** A directory that is new or cannot be read has no entries. */
async function inside(directories: readonly string[]): ReturnType<MachineProbes['inside']> {
  const found = []
  for (const directory of directories)
    for (const entry of await pooled.readdir(nativePath(directory), { withFileTypes: true, encoding: 'buffer' }).catch(() => []))
      found.push({ path: join(directory, pathFromBytes(entry.name)), isDirectory: entry.isDirectory() })
  return found
}
