/**
 * Makes a release or an undo wait until no other command works at its destination on any of its hosts (docs/specs/23-ssh.md §6).
 *
 * A command has the locks of all its hosts or of none, so two commands cannot wait for each other. Each tries its first host alone, where
 * commands with the same hosts meet. Others part by the random length of their pauses.
 */
import { randomBytes } from 'node:crypto'
import { fail } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { writerName } from '../writer-name.ts'

const PAUSE_MS = 500
/** A lock has room for a name of 64 bytes. */
const MAX_SHOWN_CHARACTERS = 48

/** A host's lock. Neither method rejects: a host that is lost gets its receipt for that. */
export interface LockedHost {
  readonly name: string
  /** Resolves with the name of another command that has the lock. */
  tryLock(): Promise<string | undefined>
  unlock(): Promise<void>
}

/** Called before each pause. Returns the error for a command that has to end during this wait. */
export type OnWait = (operator: string, host: string) => Error

/** A name for the locks of this command: a random word, and then the operator as other operators are told. */
export function commandName(): string {
  const operator = writerName().replaceAll(/[^!-~]/g, '?')
  return `${randomBytes(6).toString('hex')} ${operator.slice(0, MAX_SHOWN_CHARACTERS)}`
}

/** The `onWait` of a command: it says once for whom the command waits. */
export function waitingAt(path: string, command: { note(sentence: string): void }): OnWait {
  const told = new Set<string>()
  return (operator, host) => {
    if (!told.has(operator)) command.note(`Waiting for ${operator}, who is deploying to ${path} on ${host}.`)
    told.add(operator)
    return fail('dest-busy', { operator, path, host })
  }
}

/** Resolves once it has all locks. Errors: that of `onWait`, if the signal ends a wait. */
export async function takeAll(hosts: readonly LockedHost[], onWait: OnWait, signal: AbortSignal): Promise<void> {
  const [first] = hosts.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  let unfinished: Error | undefined
  for (let blocked = first; blocked !== undefined;) {
    const begunAt = performance.now()
    const tried = new Set<LockedHost>()
    const tryOn = async (some: readonly LockedHost[]): Promise<{ host: LockedHost; holder: string } | undefined> => {
      const fresh = some.filter((host) => !tried.has(host))
      for (const host of fresh) tried.add(host)
      const holders = await Promise.all(fresh.map((host) => host.tryLock()))
      const index = holders.findIndex((holder) => holder !== undefined)
      return index < 0 ? undefined : { host: fresh[index]!, holder: holders[index]! }
    }
    // Only the host that was busy is asked during the wait.
    const busy = (await tryOn([blocked])) ?? (await tryOn([first!])) ?? (await tryOn(hosts))
    if (signal.aborted && unfinished !== undefined) throw unfinished
    if (busy === undefined) return
    await Promise.all([...tried].map((host) => host.unlock()))
    blocked = busy.host
    unfinished = onWait(busy.holder.replace(/^\S+ /, ''), blocked.name)
    await pause(awakeClock, Math.random() * (PAUSE_MS + 4 * (performance.now() - begunAt)), signal)
  }
}
