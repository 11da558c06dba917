/**
 * The lock by which members take turns at a destination that they share, as on NFS. It uses only mkdir, rename and rmdir, which are atomic
 * on every file server, and it compares no clocks.
 *
 *   .polycast-lock-HASH/                the lock; HASH is made of the destination's name
 *   .polycast-lock-HASH/ID.BEAT.NAME/   its holder: the agent's id, a counter, and the member's name in base64url
 *
 * A member has the lock while its entry is the only one. It renames the entry every few seconds. A member that sees the same entry for
 * `deadMs` removes it by that very name. So when a late heartbeat races with a removal, only one succeeds, and a holder that was frozen
 * learns that it has lost the lock. An agent removes an entry with its own id at once, because that entry is left over from its previous
 * run.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { hostname } from 'node:os'
import { basename, dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToBytes } from '../../core/lib/path-bytes.ts'
import { closing } from '../disk/closing.ts'
import { Directory, namesIn } from '../disk/directory.ts'
import { errnoName, isGone } from '../failures.ts'
import { nativePath } from '../native-path.ts'
import type { LockOwner } from '../placing.ts'

export interface LockTimes {
  readonly beatMs: number
  /** A holder counts as dead after this long without a beat. */
  readonly deadMs: number
  /** How long a member waits for a holder that gives way, and for a lock without an entry. */
  readonly graceMs: number
}

export interface LockWishes {
  /** The holder has not got its content yet. It does not wait, and it loses the lock to a member that has waited `graceMs`. */
  readonly givesWay?: boolean | undefined
  /** Called at each look while another member has the lock. It may throw to end the wait. */
  readonly onWait?: ((member: string) => void) | undefined
  readonly times?: LockTimes | undefined
}

const TIMES: LockTimes = { beatMs: 2000, deadMs: 20_000, graceMs: 3000 }
const [FIRST_PAUSE_MS, MAX_PAUSE_MS] = [10, 1000]
const MAX_NAME_BYTES = 64
/** The beats of a holder that gives way begin with `early`. */
const HOLDER = /^(?<id>[0-9a-f]{16})\.(?<early>early)?\d+\.(?<name>[\w-]*)$/

/** Identifies an agent as a writer. The name alone is not enough, because a member of another cluster could have the same name. */
export function lockOwnerOf(name: string, dataDirectory: string): LockOwner {
  return {
    name,
    id: createHash('sha256')
      .update(JSON.stringify([name, hostname(), dataDirectory]))
      .digest('hex')
      .slice(0, 16),
  }
}

/** The name of the lock for the entry `name` of the directory that holds the lock. With '', the lock is for that directory itself. */
export function lockNameOf(name: string): string {
  return `.polycast-lock-${createHash('sha256').update(pathToBytes(name)).digest('hex').slice(0, 8)}`
}

/** Another member has taken the lock away, because this one was silent for too long. */
export class LockLost extends Error {}

/** The lock of one destination, for one member. */
export class DestinationLock {
  /** The last other member that was seen to hold the lock. */
  waitedFor: string | undefined
  /** Whether this process stood still for `deadMs` while it waited. */
  wasFrozen = false
  readonly #parent: Directory
  readonly #name: string
  readonly #writer: LockOwner
  readonly #wishes: LockWishes
  readonly #times: LockTimes
  #held: { readonly lock: Directory; entry: string; readonly timer: NodeJS.Timeout } | undefined
  #beats = 0
  #beating: Promise<boolean> = Promise.resolve(true)

  /** `parent` is the directory that the lock lies in. It must stay open until `release`. */
  constructor(parent: Directory, name: string, writer: LockOwner, wishes: LockWishes = {}) {
    this.#parent = parent
    this.#name = name
    this.#writer = writer
    this.#wishes = wishes
    this.#times = wishes.times ?? TIMES
  }

  /**
   * Waits for the lock. `busy` is only for a holder that gives way. `impossible`: no lock can be made here, as in a read-only directory or
   * on a full disk. The caller then goes on without one, and its own writes report such a cause.
   */
  async take(): Promise<'taken' | 'busy' | 'impossible'> {
    const seen = new Map<string, number>()
    for (let pauseMs = FIRST_PAUSE_MS; ;) {
      const made = await this.#make().catch((error: unknown) => (errnoName(error) === 'EEXIST' || isGone(error) ? 'busy' : 'impossible'))
      if (made !== 'busy') return made
      const state = await this.#removeDead(seen)
      if (state === 'impossible') return state
      if (state === 'freed') continue
      if (this.#wishes.givesWay === true) return 'busy'
      this.#wishes.onWait?.(this.waitedFor ?? 'another member')
      const sleptAt = performance.now()
      await sleep(pauseMs * (0.5 + Math.random() / 2))
      this.wasFrozen ||= performance.now() - sleptAt > pauseMs + this.#times.deadMs
      pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS, this.#times.beatMs)
    }
  }

  /** Rejects with `LockLost` if another member has taken the lock away. */
  async confirm(): Promise<void> {
    if (!(await this.#beat())) throw new LockLost()
  }

  /** Releases the lock, and never rejects. If the lock cannot be removed, other members take it over as they would from a dead member. */
  async release(): Promise<void> {
    const held = this.#held
    this.#held = undefined
    if (held === undefined) return
    clearInterval(held.timer)
    await this.#beating
    await this.#leave(held.lock, held.entry)
  }

  #beat(): Promise<boolean> {
    const renew = async (): Promise<boolean> => {
      const held = this.#held
      if (held === undefined) return true
      const next = this.#nextEntry()
      try {
        await fs.promises.rename(held.lock.at(held.entry), held.lock.at(next))
        held.entry = next
        return true
      } catch (error) {
        // Only a missing or stale entry means that the lock is lost. Any other error will be reported by the holder's own writes.
        return !isGone(error) && errnoName(error) !== 'ESTALE'
      }
    }
    return (this.#beating = this.#beating.then(renew))
  }

  async #make(): Promise<'taken' | 'busy'> {
    // Every member that may write to the directory must be able to remove a dead holder.
    const mode = (await fs.promises.stat(this.#parent.at('.'))).mode & 0o777
    await fs.promises.mkdir(this.#parent.at(this.#name), mode | 0o700)
    const lock = await this.#parent.child(this.#name)
    const entry = this.#nextEntry()
    try {
      if ((mode & 0o022) !== 0) await fs.promises.chmod(lock.at(''), mode | 0o700).catch(() => undefined) // not every file system has modes
      await fs.promises.mkdir(lock.at(entry), 0o700)
      // While the lock was still empty, another member may have removed it as abandoned and created it again. So this member holds it only
      // if its entry is the only one.
      if ((await namesIn(lock.at('.'))).length === 1) {
        this.#held = { lock, entry, timer: setInterval(() => void this.#beat(), this.#times.beatMs).unref() }
        return 'taken'
      }
    } catch (error) {
      await this.#leave(lock, entry)
      throw error
    }
    await this.#leave(lock, entry)
    return 'busy'
  }

  async #leave(lock: Directory, entry: string): Promise<void> {
    await fs.promises.rmdir(lock.at(entry)).catch(() => undefined) // it was taken away, or never made
    await lock.close()
    await fs.promises.rmdir(this.#parent.at(this.#name)).catch(() => undefined) // another member has it by now
  }

  /** Looks at the holders once. `seen` has the time at which each entry, and each holder that gives way, was first seen. */
  async #removeDead(seen: Map<string, number>): Promise<'freed' | 'held' | 'impossible'> {
    const { deadMs, graceMs } = this.#times
    const now = performance.now()
    const before = new Map(seen)
    seen.clear()
    const isSeenFor = (key: string, ms: number): boolean => now - seen.set(key, before.get(key) ?? now).get(key)! >= ms
    try {
      return await closing(this.#parent.child(this.#name), async (lock) => {
        const entries = await namesIn(lock.at('.'))
        const dead = entries.filter((entry) => {
          const { id = entry, early, name } = HOLDER.exec(entry)?.groups ?? {}
          if (id === this.#writer.id) return true
          if (name !== undefined) this.waitedFor = Buffer.from(name, 'base64url').toString()
          return early === undefined ? isSeenFor(entry, deadMs) : isSeenFor(id, graceMs)
        })
        for (const entry of dead) await fs.promises.rmdir(lock.at(entry))
        if (dead.length < entries.length || (entries.length === 0 && !isSeenFor('', graceMs))) return 'held'
        await fs.promises.rmdir(this.#parent.at(this.#name))
        return 'freed'
      })
    } catch (error) {
      // The holder has just renewed or released the lock, or another member has just taken it.
      if (['ENOENT', 'ESTALE'].includes(errnoName(error) ?? '')) return (await this.#isParentThere()) ? 'held' : 'impossible'
      // Something else has the name, or this user may not remove the entry. That must not block the destination for good.
      return isSeenFor('/', deadMs) ? 'impossible' : 'held'
    }
  }

  #nextEntry(): string {
    const { id, name } = this.#writer
    const beat = `${this.#wishes.givesWay === true ? 'early' : ''}${this.#beats++}`
    return `${id}.${beat}.${Buffer.from(name).subarray(0, MAX_NAME_BYTES).toString('base64url')}`
  }

  async #isParentThere(): Promise<boolean> {
    return ((await fs.promises.stat(this.#parent.at('.')).catch(() => undefined))?.nlink ?? 0) > 0
  }
}

/**
 * Removes the entry that a crash of the agent `id` has left in the lock at `path`, and the lock itself if it is empty then. Returns false
 * if the agent has no entry: another member has taken the lock over, or the agent was still waiting for it.
 */
export async function clearLock(path: string, id: string): Promise<boolean> {
  const lock = await closing(Directory.open(dirname(path)), (parent) => parent.child(basename(path))).catch(() => undefined)
  if (lock === undefined) return false
  const own = (await namesIn(lock.at('.')).catch(() => [])).filter((entry) => entry.startsWith(`${id}.`))
  try {
    for (const entry of own) await fs.promises.rmdir(lock.at(entry))
    await fs.promises.rmdir(nativePath(path))
  } catch {
    // Another member has the lock by now, or will take it over.
  } finally {
    await lock.close()
  }
  return own.length > 0
}
