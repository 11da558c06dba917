/**
 * Tracks asides: the temporary files and trees that outputs make next to their destinations, outside of the data directory.
 * An aside is in the journal from before it is made until it is renamed or removed. So gc, or a start after a crash, can remove leftovers.
 * Nothing else outside of the data directory is ever removed.
 */
import { basename, dirname } from 'node:path'
import { clearLock } from '../../../outputs/locks/destination-lock.ts'
import { isLockName } from '../../../outputs/stage-name.ts'
import { errnoOf, isDiskFault, unlessNoSpace } from '../../../system/errno.ts'
import type { JournalRecord } from './journal.ts'
import type { OutputHost } from '../../../outputs/job.ts'
import { clearAside } from './store-output.ts'
import { findHung } from '../../../system/mounts/hung-disks.ts'

/** Records the asides of one output, so that the next start can remove the leftovers of a crash. */
type AsideLog = Pick<OutputHost, 'begin' | 'end'>

/** The asides that were begun and not ended, by this process or an earlier one. */
export class Asides {
  /** See `OutputHost.lostLocks`. */
  readonly lostLocks: Set<string> = new Set()
  readonly #append: (record: JournalRecord, isDurable: boolean) => Promise<void>
  readonly #live: Set<string> = new Set()
  readonly #left: Set<string>

  /** `left`: the asides that the journal listed at the start. */
  constructor(left: Iterable<string>, append: (record: JournalRecord, isDurable: boolean) => Promise<void>) {
    this.#left = new Set(left)
    this.#append = append
  }

  /** The records for the journal's snapshot. */
  records(): JournalRecord[] {
    return [...this.#left, ...this.#live].map((path) => ({ t: 'aside', path }))
  }

  /** Runs an output with a log. Asides that the output does not end count as leftovers. */
  async during<T>(output: (log: AsideLog) => Promise<T>): Promise<T> {
    const begun = new Set<string>()
    try {
      return await output({
        begin: async (paths, isDurable) => {
          for (const path of paths) for (const asides of [begun, this.#live]) asides.add(path)
          await Promise.all(paths.map((path, index) => this.#append({ t: 'aside', path }, isDurable && index === paths.length - 1)))
        },
        end: async (paths) => {
          for (const path of paths) for (const asides of [begun, this.#live]) asides.delete(path)
          // A full disk must not stop an output that has changed its destination. The next start then looks for the aside in vain.
          await Promise.all(paths.map((path) => this.#append({ t: 'aside-done', path }, false))).catch(unlessNoSpace)
        },
      })
    } finally {
      for (const path of begun) {
        this.#live.delete(path)
        this.#left.add(path)
      }
    }
  }

  /** Removes the leftovers, as far as possible. */
  async clear(): Promise<void> {
    for (const path of this.#left) {
      // A leftover on a file system that hangs stays for the next time. If it is a lock, others may take it over meanwhile.
      if ((await findHung(path)) !== undefined) {
        if (!this.#live.has(path)) this.lostLocks.add(path)
        continue
      }
      // A lock has the same path each time, and a running output may have taken it over.
      if (!this.#live.has(path) && !(await this.#clear(path))) continue
      this.#left.delete(path)
      if (!this.#live.has(path)) await this.#append({ t: 'aside-done', path }, false)
    }
  }

  async #clear(path: string): Promise<boolean> {
    if (!isLockName(basename(dirname(path)))) return clearAside(path).catch(falseOnBadDisk)
    if (!(await clearLock(dirname(path), basename(path)))) this.lostLocks.add(path)
    return true
  }
}

/** A leftover on a file system that fails stays for the next time, and does not keep the others from being removed. */
function falseOnBadDisk(error: unknown): false {
  if (!isDiskFault(errnoOf(error))) throw error
  return false
}
