/**
 * The lock that a command holds on a destination of releases from its first look at the history to its end (docs/specs/23-ssh.md §6).
 * The destination's own lock covers only one step on one host, so two commands could otherwise switch the hosts in different orders.
 *
 * The lock lies in the destination. Before the first release it lies in the nearest directory above, where later commands look too.
 */
import { randomBytes } from 'node:crypto'
import { dirname, join, relative, resolve } from 'node:path'
import { Directory } from '../../outputs/disk/directory.ts'
import { lookAt } from '../../outputs/disk/look.ts'
import { trustedRealPath } from '../../outputs/disk/planted.ts'
import { DestinationLock, lockNameOf } from '../../outputs/locks/destination-lock.ts'

/** Ends the wait for a lock. Its message is the holder's name. */
class Busy extends Error {}

export class OrderLock {
  readonly #dest: string
  readonly #command: string
  /** By their paths. They outlast a try, because a dead holder is told by how long its entry has been seen. */
  readonly #locks = new Map<string, { readonly home: Directory; readonly lock: DestinationLock; isHeld: boolean }>()

  /** `command` is a name that no other command has. */
  constructor(dest: string, command: string) {
    this.#dest = resolve(dest)
    this.#command = command
  }

  /** Returns the name of another command that has the lock. Where no lock can be made, the release itself reports the cause. */
  async tryTake(): Promise<string | undefined> {
    let isNearest = true
    for (let above = this.#dest, below = ''; above !== below; below = above, above = dirname(above)) {
      const real = await trustedRealPath(above).catch(() => undefined)
      if (real === undefined) continue
      const name = lockNameOf(`orders/${relative(above, this.#dest)}`)
      const isNeeded = isNearest || (await lookAt(join(real, name)).catch(() => undefined)) !== undefined
      isNearest = false
      const holder = isNeeded ? await this.#tryIn(real, name) : undefined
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

  async #tryIn(real: string, name: string): Promise<string | undefined> {
    const path = join(real, name)
    if (!this.#locks.has(path)) {
      const home = await Directory.open(real).catch(() => undefined)
      if (home === undefined) return undefined
      const onWait = (): void => {
        if (lock.waitedFor !== undefined) throw new Busy(lock.waitedFor)
      }
      const lock: DestinationLock = new DestinationLock(home, name, { name: this.#command, id: randomBytes(8).toString('hex') }, { onWait })
      this.#locks.set(path, { home, lock, isHeld: false })
    }
    const one = this.#locks.get(path)!
    try {
      one.isHeld ||= (await one.lock.take()) === 'taken'
      return undefined
    } catch (error) {
      if (error instanceof Busy) return error.message
      throw error
    }
  }
}
