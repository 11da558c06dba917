/**
 * The lock that a command holds on a destination of releases from its first look at the history to its end (docs/specs/23-ssh.md §6).
 * The destination's own lock covers only one step on one host, so two commands could otherwise switch the hosts in different orders.
 *
 * The lock lies in the destination. Before the first release it lies in the nearest directory above, where later commands look too.
 */
import { randomBytes } from 'node:crypto'
import { dirname, relative, resolve } from 'node:path'
import type { Directory } from '../../system/files/directory.ts'
import { lookAt } from '../../system/files/look.ts'
import { openTrusted } from '../../outputs/disk/planted.ts'
import { DestinationLock, lockNameOf } from '../../outputs/locks/destination-lock.ts'

interface PlacedLock {
  readonly home: Directory
  readonly name: string
  readonly lock: DestinationLock
  isHeld: boolean
}

/** Ends the wait for a lock. Its message is the holder's name. */
class Busy extends Error {}

export class OrderLock {
  readonly #dest: string
  readonly #command: string
  /** By their directories. They outlast a try, because a dead holder is told by how long its entry has been seen. */
  readonly #locks = new Map<string, PlacedLock>()

  /** `command` is a name that no other command has. */
  constructor(dest: string, command: string) {
    this.#dest = resolve(dest)
    this.#command = command
  }

  /** Returns the name of another command that has the lock. Where no lock can be made, the release itself reports the cause. */
  async tryTake(): Promise<string | undefined> {
    let isNearest = true
    for (let above = this.#dest, below = ''; above !== below; below = above, above = dirname(above)) {
      const one = this.#locks.get(above) ?? (await this.#open(above))
      if (one === undefined) continue
      const isNeeded = isNearest || (await lookAt(one.home.at(one.name)).catch(() => undefined)) !== undefined
      isNearest = false
      const holder = isNeeded ? await holderAfterTry(one) : undefined
      // Another host of this command has the lock if the two share the destination.
      if (holder !== undefined && holder !== this.#command) return holder
    }
    return undefined
  }

  /** Never rejects. */
  async release(): Promise<void> {
    for (const one of this.#locks.values()) {
      one.isHeld = false
      await one.lock.release()
    }
  }

  async close(): Promise<void> {
    await this.release()
    for (const { home } of this.#locks.values()) await home.close()
  }

  /** Undefined if the directory is missing, or may not be entered. */
  async #open(directory: string): Promise<PlacedLock | undefined> {
    const home = await openTrusted(directory).catch(() => undefined)
    if (home === undefined) return undefined
    const name = lockNameOf(`orders/${relative(directory, this.#dest)}`)
    const onWait = (): void => {
      if (lock.waitedFor !== undefined) throw new Busy(lock.waitedFor)
    }
    const lock: DestinationLock = new DestinationLock(home, name, { name: this.#command, id: randomBytes(8).toString('hex') }, { onWait })
    return this.#locks.set(directory, { home, name, lock, isHeld: false }).get(directory)
  }
}

async function holderAfterTry(one: PlacedLock): Promise<string | undefined> {
  try {
    one.isHeld ||= (await one.lock.take()) === 'taken'
    return undefined
  } catch (error) {
    if (error instanceof Busy) return error.message
    throw error
  }
}
