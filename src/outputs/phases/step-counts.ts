/** Counts the steps of a plan for a receipt or a dry run, and judges the number of its removals. */
import { amountOf } from '../../core/lib/amount.ts'
import { findDelivered } from '../delivered.ts'
import { OutputFailure } from '../../system/failures.ts'
import type { Step } from '../job.ts'
import { MAX_LEFT_BYTES, PathTally } from '../path-tally.ts'
import type { PlacedFiles, Placing, Preview } from '../placing.ts'
import { isOpenedUp, needsChange } from './adjusting.ts'
import type { Terms } from './step-rules.ts'

/** The files and links that a plan removes, and those plus the ones that stay. */
export interface RemovedShare {
  readonly removed: number
  readonly files: number
}

/** The counts of a receipt that follow from the steps. The changes of an interrupted output count as made by this one. */
export function countSteps(job: Terms, steps: Iterable<Step>): Pick<PlacedFiles, 'unchanged' | 'changedHere' | 'opened' | 'found'> {
  const opened = new PathTally(MAX_LEFT_BYTES)
  let [unchanged, found, changedHere] = [0, 0, 0]
  for (const step of steps) {
    const { entry, action, mark } = step
    if (isOpenedUp(step)) opened.add(entry.path || job.name)
    if (entry.kind === 'directory') continue
    if (action === 'keep' ? mark === 'changed' : step.isChangedHere) changedHere++
    if (action !== 'keep' || mark !== undefined || needsChange(job, step)) continue
    unchanged++
    if (findDelivered(job.before?.entries.get(entry.path) ?? [], step.found!, entry.target) === undefined) found++
  }
  return { unchanged, changedHere, opened: opened.count > 0 ? opened.list() : undefined, found: found > 0 ? found : undefined }
}

/** Sorts steps into the lists of a dry run. */
export class PreviewLists {
  readonly #job: Pick<Terms, 'placing'>
  readonly #written = new PathTally()
  readonly #replaced = new PathTally()
  readonly #adjusted = new PathTally()
  readonly #opened = new PathTally(MAX_LEFT_BYTES)
  #unchanged = 0

  constructor(job: Pick<Terms, 'placing'>) {
    this.#job = job
  }

  /** With `isComparison` the entry on the disk stays as it is, so it cannot become more open. */
  add(step: Step, path: string, isComparison: boolean = false): void {
    const { entry, found, action } = step
    if (isOpenedUp(step) && !isComparison) this.#opened.add(path)
    if (entry.kind === 'directory') return
    if (action !== 'keep') (found === undefined || found.kind === 'directory' ? this.#written : this.#replaced).add(path)
    else if (needsChange(this.#job, step)) this.#adjusted.add(path)
    else this.#unchanged++
  }

  get lists(): Pick<Preview, 'written' | 'replaced' | 'adjusted' | 'unchanged' | 'opened'> {
    const lists = { written: this.#written.list(), replaced: this.#replaced.list(), adjusted: this.#adjusted.list() }
    return { ...lists, unchanged: this.#unchanged, opened: this.#opened.count > 0 ? this.#opened.list() : undefined }
  }
}

/** `unchanged` is the number of files that stay and have no step. */
export function removedShare(steps: Iterable<Step>, removed: number, unchanged: number = 0): RemovedShare {
  let files = removed + unchanged
  for (const { entry, found } of steps) if (entry.kind !== 'directory' && found !== undefined && found.kind !== 'directory') files++
  return { removed, files }
}

/** Refuses more removals than the order allows. A percentage is taken of the removed files plus those that stay. */
export function checkRemovedShare({ maxDelete: limit }: Placing, path: string, share: () => RemovedShare): void {
  if (limit === undefined) return
  const { removed, files } = share()
  if (removed > amountOf(limit, files)) throw OutputFailure.refused({ code: 'too-many-removals', params: { path, removed, files, limit } })
}
