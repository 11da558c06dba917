/** The commands that give entries on a host their owners, modes and times. A failure shows in the next look, so it is ignored here. */
import { STICKY } from '../../../outputs/disk/permissions.ts'
import type { Step } from '../../../outputs/job.ts'
import type { HostDestination } from './host-destination.ts'
import { onEach } from './host-shell.ts'

type User = HostDestination['user']
type WordOf = (step: Step) => string

const QUIETLY = '2>/dev/null'

export function givingOwners(steps: readonly Step[], wordOf: WordOf, user: User): string {
  const commandOf = ({ rights: { uid, gid } }: Step): string[] => {
    if (user.uid === 0 && uid !== undefined) return [`chown -h ${uid}${gid === undefined ? '' : `:${gid}`}`]
    return gid === undefined ? [] : [`chgrp -h ${gid}`]
  }
  return onEach(
    steps.flatMap((step) => commandOf(step).map((command) => [command, wordOf(step)] as const)),
    QUIETLY,
  )
}

/** Comes after `givingOwners`, because a new owner costs a file its set-uid bit. `added` are further bits for some steps. */
export function givingModes(steps: readonly Step[], wordOf: WordOf, user: User, added: (step: Step) => number = () => 0): string {
  const commandOf = (step: Step): string => {
    const mode = modeOf(step, user) | added(step)
    return `chmod ${step.entry.kind === 'directory' ? symbolic(mode, step.found?.mode) : mode.toString(8)}`
  }
  return onEach(
    steps.flatMap((step) => (step.entry.kind === 'symlink' ? [] : [[commandOf(step), wordOf(step)] as const])),
    QUIETLY,
  )
}

/** BusyBox takes neither the `T` nor a fraction. GNU and BSD take a time without a zone as local, and scripts run in UTC. */
export function givingTimes(steps: readonly Step[], wordOf: WordOf): string {
  const commandOf = ({ entry: { kind, modifiedAtUs = 0 } }: Step): string => {
    const seconds = new Date(Math.floor(modifiedAtUs / 1000)).toISOString().slice(0, 19).replace('T', ' ')
    const fraction = modifiedAtUs % 1e6 === 0 ? '' : `.${String(modifiedAtUs % 1e6).padStart(6, '0')}`
    return `touch ${kind === 'symlink' ? '-h' : '-c'} -d '${seconds}${fraction}'`
  }
  return onEach(
    steps.map((step) => [commandOf(step), wordOf(step)]),
    QUIETLY,
  )
}

/** A login that cannot keep the owner of a replaced file must not keep its set-uid bit. */
function modeOf({ rights: { mode, uid } }: Step, user: User): number {
  return user.uid === 0 || uid === undefined || uid === user.uid ? mode : mode & 0o1777
}

/** A mode such as `u+rwx,g+rx,g-w,o-rwx`. Unlike a number, it leaves a directory's set-gid bit alone with every `chmod`. */
function symbolic(mode: number, found: number = 0): string {
  const letters = (bits: number): string => ['r', 'w', 'x'].filter((_, at) => (bits & (4 >> at)) !== 0).join('')
  const clauses = ['u', 'g', 'o'].flatMap((who, at) => [
    `${who}+${letters(mode >> (6 - 3 * at))}`,
    `${who}-${letters(~mode >> (6 - 3 * at))}`,
  ])
  const sticky = (mode & STICKY) !== 0 ? ',+t' : (found & STICKY) !== 0 ? ',-t' : ''
  return clauses.filter((clause) => clause.length > 2).join() + sticky
}
