/**
 * Carries out the removals of a plan, once the content is in place. It goes on after an entry that cannot be removed, and the
 * commit fails once it has recorded that entry.
 */
import { join } from 'node:path'
import type { Directory } from '../../system/files/directory.ts'
import { MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { isReliable, isSame, lookAt, type Look } from '../../system/files/look.ts'
import { errnoName, isGone } from '../../system/failures.ts'
import { batchesOf, pathIn, shownPath, splitPath, type Job } from '../job.ts'
import { compareWithRecord } from '../local-changes.ts'
import { remove, removeIfEmpty } from '../removal.ts'
import { respell } from '../spelling.ts'
import { isInStage } from '../stage-name.ts'
import { mayGoWith } from './entry-steps.ts'
import type { Removals } from './removals.ts'
import { inBatchesOr } from './step-batches.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

export class Sweep {
  /** Files and links that are gone. */
  removed = 0
  /** The paths that should have gone and are still there. */
  readonly left: string[] = []
  /** Directories whose entries changed. */
  readonly homes: Set<string> = new Set()
  readonly #job: Job
  readonly #removals: Removals
  #kept: number

  constructor(job: Job, removals: Removals) {
    this.#job = job
    this.#removals = removals
    this.#kept = removals.keptCount
  }

  async run(): Promise<void> {
    const { stale, others, respellings } = this.#removals
    const removeOne = ({ path, found }: Removals['stale'][number]): Promise<void> =>
      this.#at(path, (parent, name, now) => this.#removeStale(parent, name, path, now, found))
    // Files behind a link are not removed in batches. The link may be gone by now, and only the code for single entries tolerates that.
    const isBatched = ({ path, found }: Removals['stale'][number]): boolean =>
      this.#job.directories.anchorOf(pathIn(this.#job, path))[0] === '' &&
      stale.length >= MIN_BATCH_ENTRIES &&
      found.kind === 'file' &&
      isReliable(found, Date.now())
    const rest = stale.filter((entry) => !isBatched(entry))
    const files = stale.filter(isBatched).map((file) => ({ ...file, home: splitPath(pathIn(this.#job, file.path))[0] }))
    await inBatchesOr(
      this.#job,
      files,
      async (base, some, homeOf) => {
        const places = some.map((file) => ({ home: homeOf(file), path: splitPath(file.path)[1], ctimeNs: file.found.ctimeNs }))
        const { count } = await batchesOf(this.#job, files.length)('unlink', base, places)
        for (const { home } of some.slice(0, count)) this.homes.add(home)
        this.removed += count
        return count
      },
      removeOne,
    )
    for (const entry of rest) await removeOne(entry)
    for (const path of others) await this.#at(path, (parent, name, now) => this.#removeOther(parent, name, path, now))
    for (const respelling of respellings) await respell(this.#job, respelling)
    if (this.#kept > 0) this.#job.host.tell({ what: 'kept', path: shownPath(this.#job, ''), files: this.#kept })
  }

  async #at(path: string, work: (parent: Directory, name: string, now: Look) => Promise<void>): Promise<void> {
    const [home, name] = splitPath(pathIn(this.#job, path))
    try {
      await this.#job.directories.in(home, async (parent) => {
        const now = await lookAt(parent.at(name))
        if (now === undefined) return
        await this.#job.readOnly.open(home, parent)
        this.homes.add(home)
        await work(parent, name, now)
      })
    } catch (error) {
      if (errnoName(error) === undefined) throw error
      if (!isGone(error)) this.left.push(path)
    }
  }

  /** Staging may have taken minutes, so a file that was touched since the plan is compared with the record again. */
  async #removeStale(parent: Directory, name: string, path: string, now: Look, planned: Look): Promise<void> {
    if (planned.kind === 'directory') return removeIfEmpty(parent, name)
    if (isSame(now, planned, Date.now()) || (await compareWithRecord(this.#job.before, path, parent.at(name), now)) === 'same') {
      await pooled.unlink(parent.at(name))
      this.removed++
    } else this.#kept++
  }

  async #removeOther(parent: Directory, name: string, path: string, now: Look): Promise<void> {
    const real = join(parent.real, name)
    const onStuck = (inside: string): void => void this.left.push(`${path}${inside.slice(real.length)}`)
    const count = await remove(parent, name, now, mayGoWith(this.#job, path, real), onStuck)
    // The stage of a killed delivery has none of the destination's files, so the plan has not counted them either.
    if (!isInStage(path)) this.removed += count
  }
}
