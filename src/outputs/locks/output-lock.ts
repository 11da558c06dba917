/**
 * Finds and takes the lock of an output's destination (destination-lock.ts). The lock of an existing directory lies in that directory,
 * because it may be the mount point of the shared disk. Any other lock lies beside the destination.
 */
import { basename, dirname, join } from 'node:path'
import { DestinationLock, lockNameOf } from './destination-lock.ts'
import { Directory } from '../../system/files/directory.ts'
import { isSame, lookAt, type Look } from '../../system/files/look.ts'
import type { OutputHost } from '../job.ts'
import { blockingMountOf, isRemote } from '../../system/mounts/mount-table.ts'
import type { Destination, OutputOptions } from '../open-job.ts'

export class OutputLock {
  /** Whether the last `take` had to wait. */
  hasWaited = false
  /** Whether another writer may have come and gone between `isTaken` and the last `take`. Its lock would have changed the directory. */
  mayHaveMissed = false
  readonly #place: Destination
  readonly #options: OutputOptions
  readonly #host: OutputHost
  #held: { readonly lock: DestinationLock; readonly directory: Directory; readonly aside: string; readonly inode: string } | undefined
  /** The destination as `isTaken` has found it, and when. */
  #seen: { readonly look: Look; readonly at: number } | undefined
  #isImpossible = false
  #wasAway = false

  constructor(place: Destination, options: OutputOptions, host: OutputHost) {
    this.#place = place
    this.#options = options
    this.#host = host
    // A release is written under the lock of the directory that holds all releases.
    this.#isImpossible = options.writer === undefined || place.isRelease
  }

  /** Whether another writer holds the lock. Always false while this output holds it. */
  async isTaken(): Promise<boolean> {
    if (this.#isImpossible || this.#held !== undefined) return false
    const { parent, name } = this.#place
    const at = Date.now()
    const look = await lookAt(parent.at(name)).catch(() => undefined) // The plan reports the error.
    this.#seen = look && { look, at }
    const places = [lockNameOf(name), `${name}/${lockNameOf('')}`]
    // The second look fails if the destination is a file.
    const looks = await Promise.all(places.map((path) => lookAt(parent.at(path)).catch(() => undefined)))
    return looks.some((one) => one !== undefined)
  }

  /** Waits for the lock. Returns true if it was not held before, so that earlier looks at the destination may be outdated. */
  async take(): Promise<boolean> {
    return (await this.#take(false)) === 'taken'
  }

  /** For an early stage. Returns false if another member has the lock. */
  async takeIfFree(): Promise<boolean> {
    return (await this.#take(true)) !== 'busy'
  }

  /** Rejects with `LockLost` if the lock was taken away. */
  async confirm(): Promise<void> {
    await this.#held?.lock.confirm().catch(async (error: unknown) => {
      this.#wasAway = true
      await this.release()
      throw error
    })
  }

  /**
   * Undefined unless this member was dead or frozen while the others went on without it. They may then have written a newer version since
   * the returned time, in milliseconds by the file system's clock. A power cut can make a lock look lost that was released or never made.
   *
   * A member that held no lock cannot know of others. So on a file server every resumed order counts, if its time is known.
   * After a lost lock, a directory that is not replaced `oneByOne` counts as written by others at any time.
   */
  async awaySince(oneByOne: boolean): Promise<number | undefined> {
    const { writer, resumedFrom } = this.#options
    if (this.#wasAway) return 0
    if (writer === undefined || resumedFrom === undefined) return undefined
    const { parent, name } = this.#place
    const lost = (await this.#host.lostLocks?.()) ?? new Set()
    const locks = [lockNameOf(name), join(name, lockNameOf(''))]
    const hasLostLock = locks.some((lock) => lost.has(join(parent.real, lock, writer.id)))
    if (hasLostLock && !oneByOne) return 0
    if (!hasLostLock && !(resumedFrom > 0 && isRemote(blockingMountOf(join(parent.real, name))))) return undefined
    // A file server's clock may be behind. The lock was changed a moment ago, so its ctime tells by how much at most.
    const look = this.#held && (await lookAt(this.#held.directory.at(basename(dirname(this.#held.aside)))))
    if (look === undefined) return hasLostLock ? 0 : undefined
    return resumedFrom - Math.max(0, Date.now() - Number(look.ctimeNs) / 1e6)
  }

  /** The removal is synced, here or by the caller, since a power cut could bring back a lock that the host has forgotten. */
  async release(isSyncedNext: boolean = false): Promise<void> {
    const held = this.#held
    this.#held = undefined
    if (held === undefined) return
    await held.lock.release()
    if (!isSyncedNext) await held.directory.sync().catch(() => undefined) // The output's own syncs report a bad disk.
    await held.directory.close()
    await this.#host.end([held.aside])
  }

  async #take(givesWay: boolean): Promise<'taken' | 'busy' | 'as-before'> {
    const { parent, name } = this.#place
    const { writer, onWait } = this.#options
    if (this.#isImpossible || writer === undefined) return 'as-before'
    this.hasWaited = false
    this.mayHaveMissed = false
    // The previous holder may have created or replaced the directory, which changes where the lock belongs. So this repeats until the lock
    // that it holds is in the right place.
    let hasPassedBeside = this.#held !== undefined
    for (let result: 'taken' | 'as-before' = 'as-before'; ; result = 'taken') {
      const found = await lookAt(parent.at(name))
      // The writer that has just created the directory is at work until it has released the lock beside it.
      const isBeside = found?.kind !== 'directory' || (!hasPassedBeside && (await lookAt(parent.at(lockNameOf(name)))) !== undefined)
      const inode = isBeside ? '' : found.inode
      if (this.#held?.inode === inode) return result
      hasPassedBeside ||= isBeside
      this.mayHaveMissed ||= !isBeside && (this.#seen === undefined || !isSame(found, this.#seen.look, this.#seen.at))
      await this.release()
      const directory = await (inode === '' ? Directory.open(parent.textAt('')) : parent.child(name))
      const lockName = lockNameOf(inode === '' ? name : '')
      const lock = new DestinationLock(directory, lockName, writer, { givesWay, onWait })
      const aside = join(directory.real, lockName, writer.id)
      this.#held = { lock, directory, aside, inode }
      const taking = this.#host.begin([aside], false).then(() => lock.take())
      const state = await taking.catch((error: unknown) => this.release().then(() => Promise.reject(error as Error)))
      this.#wasAway ||= lock.wasFrozen
      this.hasWaited ||= lock.waitedFor !== undefined
      if (state === 'taken') continue
      await this.release()
      if (state === 'busy') return state
      const now = await lookAt(parent.at(name))
      if ((now?.kind === 'directory' ? now.inode : '') !== inode) continue
      this.#isImpossible = true
      return this.hasWaited ? 'taken' : 'as-before'
    }
  }
}
