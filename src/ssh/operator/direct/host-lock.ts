/**
 * The lock of a destination (outputs/locks/destination-lock.ts), as a host's shell takes it. It is the same lock that agents take, so
 * all ways and all logins wait for each other. The operator's machine judges the holders, and the shell makes and removes the entries.
 *
 * A background loop renames the shell's entry every second. It ends with the login, or when its lease is over. Only a script renews the
 * lease, so an operator's machine that is suspended or cut off does not keep the lock.
 */
import { posix } from 'node:path'
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { isSame, type Look } from '../../../system/files/look.ts'
import { STICKY } from '../../../outputs/disk/permissions.ts'
import { lockNameOf } from '../../../outputs/locks/destination-lock.ts'
import { holderEntry, LOCK_TIMES, lockModeIn, LockWatch, type LockTimes } from '../../../outputs/locks/lock-holders.ts'
import type { LockOwner } from '../../../outputs/placing.ts'
import type { HostDestination } from './host-destination.ts'
import { looksOf } from './host-looks.ts'
import { clearingDead } from './host-record.ts'
import { onAll, type Answer, type HostShell } from './host-shell.ts'

export interface LockSettings {
  readonly writer: LockOwner
  /** Called at each look while another writer has the lock, and with undefined when the wait is over. */
  readonly onWait: (holder: string | undefined) => void
  readonly times?: LockTimes
}

/** A lock's name, and the directory that it lies in. */
interface Place {
  readonly home: string
  readonly name: string
  /** Undefined for a directory that `--mkdir` has just made. */
  readonly look: Look | undefined
}

const STEP = 'the lock of the destination'
/** The time for which the lock outlasts the work of a script. */
const LEASE_MS = 60_000

export class HostLock {
  readonly #shell: HostShell
  readonly #settings: LockSettings
  /** The place whose lock is held, or where none can be made. */
  #place: Place | undefined
  #isHeld = false
  #login = 0
  #lease = { number: 0, endsAt: 0 }

  constructor(shell: HostShell, settings: LockSettings) {
    this.#shell = shell
    this.#settings = settings
    shell.renewing = (workMs) =>
      this.#isHeld && Math.abs(performance.now() + workMs + LEASE_MS - this.#lease.endsAt) > LEASE_MS / 2
        ? `${this.#renewing(workMs)}\n`
        : ''
  }

  /**
   * Waits until no other writer is at work, and takes the lock if it `isWanted` or if there was one. Returns false if the destination may
   * have changed since its survey, which began at `surveyedAt` of `Date.now`. Errors: ssh-lost.
   */
  async covers(destination: HostDestination, isWanted: boolean, surveyedAt: number): Promise<boolean> {
    const places = placesOf(destination)
    const place = places.at(-1)!
    if (this.#place?.home === place.home && this.#place.name === place.name) return true
    await this.release()
    this.#login = destination.record.login
    const watch = new LockWatch(this.#settings.writer.id, this.#settings.times ?? LOCK_TIMES)
    const word = `./${posix.basename(destination.path)}`
    for (let looks = 0; ; looks++) {
      const isTaking = isWanted || looks > 0
      if (isTaking) this.#shell.atExit('lock', this.#leaving(place))
      const script = [onAll('look', [word]), ...places.map(listing), isTaking ? this.#making(place, destination) : '']
      const answer = await this.#shell.ask(STEP, (looks === 1 ? clearingDead(destination.record) : '') + script.join(''))
      const isCurrent = looks === 0 && isAsSurveyed(destination, looksOf(this.#shell, STEP, answer).get(word), isWanted, surveyedAt)
      const busy = places[Number.parseInt(answer.one('busy'))]
      if (busy !== undefined && (await this.#wait(busy, answer, watch))) continue
      // A stuck lock beside the destination does not keep this writer from taking its own.
      if (busy !== undefined && busy !== place) places.shift()
      else if (isTaking && !/File exists/i.test(answer.words) && answer.one('beaten') === '') {
        this.#place = place
        this.#isHeld = answer.one('taken') === 'yes'
        this.#settings.onWait(undefined)
        return isCurrent
      } else if (!isTaking && isCurrent) return true
    }
  }

  /** Shell code that prints the key `overtaken` and ends the script if another writer has taken the lock away. */
  confirming(workMs: number): string {
    return this.#isHeld ? `${this.#renewing(workMs)} || { say overtaken yes; exit 1; }\n` : ''
  }

  /**
   * Shell code that releases the lock durably. The caller runs it as part of its next script. `retiming` follows if the lock lies inside
   * the destination, because its removal changes that directory's time.
   */
  releasing(retiming: string = ''): string {
    const place = this.#isHeld ? this.#place : undefined
    this.#place = undefined
    this.#isHeld = false
    this.#shell.atExit('lock', '')
    if (place === undefined) return ''
    return `${this.#leaving(place)}${place.name === lockNameOf('') ? retiming : ''}flush ${shellWord(place.home)} 2>/dev/null || sync\n`
  }

  /** Errors: ssh-lost. */
  async release(): Promise<void> {
    const script = this.releasing()
    if (script !== '') await this.#shell.ask(STEP, script)
  }

  /** Removes dead holders, or pauses. Returns false if the lock is stuck, so that this writer has to go on without it. */
  async #wait(place: Place, answer: Answer, watch: LockWatch): Promise<boolean> {
    if (answer.one('listed-all') === 'yes') {
      const { dead, isFree } = watch.judge(answer.all('holder'))
      const words = dead.map((entry) => `./${entry}`)
      const removing = inside(place, onAll('rmdir', words, '|| exit') + (isFree ? `cd .. && rmdir ./${place.name}` : ':'))
      const isDone = (dead.length === 0 && !isFree) || (await this.#shell.ask(STEP, removing)).code === 0
      if (isDone && isFree) return true
      if (!isDone && watch.isStuck()) return false
    } else if (watch.isStuck()) return false
    if (watch.holder !== undefined) this.#settings.onWait(watch.holder)
    await pause(awakeClock, watch.nextPauseMs(), this.#shell.remote.ended)
    return true
  }

  /** Prints `taken`, or `beaten` if another writer was as quick. With neither, no lock can be made, and the stage will tell why. */
  #making(place: Place, { user }: HostDestination): string {
    const { home, name, look } = place
    const { mode = 0o755, uid = user.uid, gid = user.groups[0] } = look ?? {}
    const owning = user.uid === 0 && uid !== 0 ? `chown ${uid}:${gid} .` : (mode & 0o020) !== 0 ? `chgrp ${gid} .` : ':'
    const entry = this.#entry(++this.#lease.number, '0')
    const taking = `mkdir ${entry} && set -- * && [ $# = 1 ] || exit\n${(mode & STICKY) === 0 ? owning : ':'}; :`
    const lock = shellWord(posix.join(home, name))
    return `[ -z "$foreign" ] && mkdir -m ${lockModeIn(mode).toString(8)} ${lock} || exit
if ${inside(place, taking)}; then say taken yes; ${this.#beating(place, 0)}
else ${inside(place, `rmdir ${entry}`)} && say beaten yes; [ -d ${lock} ] || say beaten yes; rmdir ${lock} 2>/dev/null; fi\n`
  }

  /** A command that fails if the entry is gone. The entry gets a name that the former loop does not know, which ends that loop. */
  #renewing(workMs: number): string {
    const place = this.#place!
    const renaming = this.#onOwnEntry(`mv "$1" ${this.#entry(++this.#lease.number, '0')}`)
    return `{ ${inside(place, renaming)} && ${this.#beating(place, workMs)}; }`
  }

  /** The loop stays outside the destination, so that a hook can unmount its disk. */
  #beating(place: Place, workMs: number): string {
    const { number } = this.#lease
    this.#lease.endsAt = performance.now() + workMs + LEASE_MS
    const beat = inside(place, `mv ${this.#entry(number, '$((beat - 1))')} ${this.#entry(number, '$beat')}`)
    const isDue = `[ $((beat += 1)) -le ${Math.ceil((workMs + LEASE_MS) / 1000)} ] && sleep 1 && kill -0 ${this.#login}`
    return `{ (cd / || exit; beat=0; while ${isDue} && ${beat}; do :; done) </dev/null >/dev/null 2>&1 & }`
  }

  /** The delivery may have made the lock's directory read-only. */
  #leaving(place: Place): string {
    const removing = `rmdir ./${place.name}`
    const opened = `{ [ ! -w . ] && chmod u+w . && { ${removing}; chmod u-w .; }; }`
    return `${inside(place, `${this.#onOwnEntry('rmdir "$1"')} && cd .. && { ${removing} || ${opened}; }`)}; :\n`
  }

  /** Runs a command on the entry as `$1`. The loop may rename it at that very moment, but not twice. */
  #onOwnEntry(command: string): string {
    const once = `{ set -- ${this.#settings.writer.id}.*; ${command}; }`
    return `{ ${once} || ${once}; }`
  }

  #entry(lease: number, beat: string): string {
    return `"${holderEntry(this.#settings.writer, `${String(lease).padStart(6, '0')}${beat}`)}"`
  }
}

/** The locks that a writer waits for, its own last. The writer that has just created a directory still holds the lock beside it. */
function placesOf({ path, way }: HostDestination): Place[] {
  const parent = posix.dirname(path)
  const beside = { home: parent, name: lockNameOf(posix.basename(path)), look: way.get(parent) }
  const look = way.get(path)
  return look?.kind === 'directory' ? [beside, { home: path, name: lockNameOf(''), look }] : [beside]
}

/** Shell code that lists a lock's entries and ends the script, if the lock exists. `$foreign` tells that something else has its name. */
function listing(place: Place, index: number): string {
  const lock = shellWord(posix.join(place.home, place.name))
  // In a directory like /tmp any user can make a lock, but cannot replace this user's files.
  const isOwn = ((place.look?.mode ?? 0) & STICKY) === 0 ? '' : ` && [ -O ${lock} ]`
  const entries = 'for one in * .[!.]*; do [ ! -e "$one" ] || say holder "$one"; done; [ ! -r . ] || say listed-all yes'
  return `foreign=
if [ -d ${lock} ] && [ ! -L ${lock} ]${isOwn}; then say busy ${index}; ${inside(place, entries)}; exit; fi
[ ! -L ${lock} ] && { [ ! -e ${lock} ] || { [ -d ${lock} ]${isOwn}; }; } || foreign=yes\n`
}

/** A command that runs `body` in the lock. Once the shell is there, no link in the lock's place can lead it elsewhere. */
function inside({ home, name }: Place, body: string): string {
  return `(cd -P ${shellWord(home)} && lock=\${PWD%/}/${name} && cd -P ./${name} && [ "$PWD" = "$lock" ] || exit\n${body}\n) 2>/dev/null`
}

/** Each writer's lock changes a directory's time. Without `stat` that time is unknown, which matters only for a plan with changes. */
function isAsSurveyed({ path, way, stat }: HostDestination, now: Look | undefined, hasChanges: boolean, surveyedAt: number): boolean {
  const before = way.get(path)
  if (before === undefined || now === undefined) return before === now
  return isSame(now, before, hasChanges ? surveyedAt : Infinity) && (stat !== 'ls' || !hasChanges)
}
