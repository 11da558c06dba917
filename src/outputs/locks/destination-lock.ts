/**
 * The lock by which writers take turns at a destination: members that share it, as on NFS, and commands over ssh. It uses only mkdir,
 * rename and rmdir, which are atomic on every file server, and which a shell has too (ssh/operator/direct/host-lock.ts).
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
import type * as fs from 'node:fs'
import { hostname } from 'node:os'
import { basename, dirname } from 'node:path/posix'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToBytes } from '../../core/lib/path-bytes.ts'
import { Directory, namesIn } from '../../system/files/directory.ts'
import { isOwn, STICKY } from '../disk/permissions.ts'
import { errnoName, isGone } from '../../system/failures.ts'
import { nativePath } from '../../system/files/native-path.ts'
import type { LockOwner } from '../placing.ts'
import { holderEntry, LOCK_TIMES, lockModeIn, LockWatch, type LockTimes } from './lock-holders.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

export interface LockWishes {
  /** The holder has not got its content yet. It does not wait, and it loses the lock to a member that has waited `graceMs`. */
  readonly givesWay?: boolean
  /** Called at each look while another member has the lock. It may throw to end the wait. */
  readonly onWait?: (member: string) => void
  readonly times?: LockTimes
}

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
  /** Whether this process stood still for `deadMs` while it waited. */
  wasFrozen = false
  readonly #parent: Directory
  readonly #name: string
  readonly #writer: LockOwner
  readonly #wishes: LockWishes
  readonly #times: LockTimes
  readonly #watch: LockWatch
  #held: { readonly lock: Directory; entry: string; readonly timer: NodeJS.Timeout } | undefined
  #beats = 0
  #beating: Promise<boolean> = Promise.resolve(true)

  /** `parent` is the directory that the lock lies in. It must stay open until `release`. */
  constructor(parent: Directory, name: string, writer: LockOwner, wishes: LockWishes = {}) {
    this.#parent = parent
    this.#name = name
    this.#writer = writer
    this.#wishes = wishes
    this.#times = wishes.times ?? LOCK_TIMES
    this.#watch = new LockWatch(writer.id, this.#times)
  }

  /** The last other member that was seen to hold the lock. */
  get waitedFor(): string | undefined {
    return this.#watch.holder
  }

  /**
   * Waits for the lock. `busy` is only for a holder that gives way. `impossible`: no lock can be made here, as in a read-only directory or
   * on a full disk. The caller then goes on without one, and its own writes report such a cause.
   */
  async take(): Promise<'taken' | 'busy' | 'impossible'> {
    for (;;) {
      const made = await this.#make().catch((error: unknown) => (errnoName(error) === 'EEXIST' || isGone(error) ? 'busy' : 'impossible'))
      if (made !== 'busy') return made
      const state = await this.#removeDead()
      if (state === 'impossible') return state
      if (state === 'freed') continue
      if (this.#wishes.givesWay === true) return 'busy'
      this.#wishes.onWait?.(this.waitedFor ?? 'another member')
      const sleptAt = performance.now()
      const pauseMs = this.#watch.nextPauseMs()
      await sleep(pauseMs)
      this.wasFrozen ||= performance.now() - sleptAt > pauseMs + this.#times.deadMs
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
        await pooled.rename(held.lock.at(held.entry), held.lock.at(next))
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
    const home = await pooled.stat(this.#parent.at('.'))
    await pooled.mkdir(this.#parent.at(this.#name), lockModeIn(home.mode))
    const lock = await this.#parent.child(this.#name)
    const entry = this.#nextEntry()
    try {
      await shareLock(lock, home).catch(() => undefined) // not every file system has modes and owners
      await pooled.mkdir(lock.at(entry), 0o700)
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
    await pooled.rmdir(lock.at(entry)).catch(() => undefined) // it was taken away, or never made
    await lock.close()
    await pooled.rmdir(this.#parent.at(this.#name)).catch(() => undefined) // another member has it by now
  }

  /** Looks at the holders once. */
  async #removeDead(): Promise<'freed' | 'held' | 'impossible'> {
    try {
      await using lock = await this.#parent.child(this.#name)
      // In a directory like /tmp any user can make a lock, but cannot replace this user's files.
      const isSticky = ((await pooled.stat(this.#parent.at('.'))).mode & STICKY) !== 0
      if (isSticky && !isOwn(await pooled.stat(lock.at('.')))) return 'impossible'
      const { dead, isFree } = this.#watch.judge(await namesIn(lock.at('.')))
      for (const entry of dead) await pooled.rmdir(lock.at(entry))
      if (!isFree) return 'held'
      await pooled.rmdir(this.#parent.at(this.#name))
      return 'freed'
    } catch (error) {
      // The holder has just renewed or released the lock, or another member has just taken it.
      if (['ENOENT', 'ESTALE'].includes(errnoName(error) ?? '')) return (await this.#isParentThere()) ? 'held' : 'impossible'
      // Something else has the name, or this user may not remove the entry. That must not block the destination for good.
      return this.#watch.isStuck() ? 'impossible' : 'held'
    }
  }

  #nextEntry(): string {
    return holderEntry(this.#writer, `${this.#wishes.givesWay === true ? 'early' : ''}${this.#beats++}`)
  }

  async #isParentThere(): Promise<boolean> {
    return ((await pooled.stat(this.#parent.at('.')).catch(() => undefined))?.nlink ?? 0) > 0
  }
}

/** Gives a new lock the rights of its directory, so that each user who may write there can remove a dead holder. */
async function shareLock(lock: Directory, home: fs.Stats): Promise<void> {
  const isShared = (home.mode & 0o022) !== 0 || (process.geteuid?.() === 0 && home.uid !== 0)
  if (!isShared || (home.mode & STICKY) !== 0) return
  // Another user may have put one of this user's directories in its place.
  const made = await pooled.stat(lock.at('.'))
  if (!isOwn(made) || (await namesIn(lock.at('.'))).length > 0) return
  await pooled.chmod(lock.at('.'), lockModeIn(home.mode))
  await pooled.chown(lock.at('.'), made.uid === 0 ? home.uid : -1, home.gid)
}

/**
 * Removes the entry that a crash of the agent `id` has left in the lock at `path`, and the lock itself if it is empty then. Returns false
 * if the agent has no entry: another member has taken the lock over, or the agent was still waiting for it.
 */
export async function clearLock(path: string, id: string): Promise<boolean> {
  await using parent = await Directory.open(dirname(path)).catch(() => undefined)
  await using lock = await parent?.child(basename(path)).catch(() => undefined)
  if (lock === undefined) return false
  const own = (await namesIn(lock.at('.')).catch(() => [])).filter((entry) => entry.startsWith(`${id}.`))
  try {
    for (const entry of own) await pooled.rmdir(lock.at(entry))
    await pooled.rmdir(nativePath(path))
  } catch {
    // Another member has the lock by now, or will take it over.
  }
  return own.length > 0
}
