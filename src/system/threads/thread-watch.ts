/**
 * Notices a thread that has stopped answering, and tells a hang from slowness (docs/decisions/0016-thread-watch.md).
 *
 * A thread lives while its event loop waits for events, or while it leaves `LifeSigns`. Both are read without waking it. Only a thread that
 * shows neither is sent a message, and is silent until it takes one. The kernel then tells whether it computes or sleeps.
 *
 * Time is counted in looks, and not read from a clock. So the time for which the whole process was frozen does not count.
 */
import { fail, serialiseError, type PolycastError } from '../errors.ts'
import { systemClock, type Clock } from '../time/clock.ts'
import type { LifeSigns } from './life-signs.ts'
import type { ThreadProbe, ThreadUsage } from './thread-probe.ts'
import { reportThread, type ThreadFinding } from './thread-reports.ts'
import { mountNote } from '../errno.ts'

export interface WatchOptions {
  /** A thread is given up after it has been in one of its calls of the disk for this long. Other system calls get a minute at least. */
  readonly stallTimeoutMs?: number
  readonly clock?: Pick<Clock, 'schedule'>
}

export interface WatchedThread {
  readonly name: string
  readonly signs: Pick<LifeSigns, 'beats' | 'running' | 'path'>
  readonly probe: Pick<ThreadProbe, 'threadId' | 'idleMs' | 'usage' | 'stack'>
  /** Sends it a message that does nothing. */
  ping(): void
  /** Whether it has been told to end. It should then exit, whatever else it does. */
  isEnding(): boolean
  giveUp(error: PolycastError): void
}

/** The time since the last sign of life. */
interface Silence {
  ms: number
  /** The part in which it computed, or waited for a lock. */
  loopMs: number
  /** The last part, in which it stayed in one system call. */
  blockedMs: number
  usage: ThreadUsage
}

/** The time between looks at a thread that lives, and at a silent one. */
const CALM_LOOK_MS = 4000
const LOOK_MS = 1000
/** A shorter silence is neither reported nor judged. */
const SILENT_MS = 15_000
/** No work of the agent computes for this long without a turn of its event loop or a call of the disk. */
const LOOP_MS = 10_000
const STALL_TIMEOUT_MS = 60_000

export class ThreadWatch {
  /** Set while the thread has been in one system call for long. */
  blockage: PolycastError | undefined
  readonly #thread: WatchedThread
  readonly #clock: Pick<Clock, 'schedule'>
  readonly #stallTimeoutMs: number
  #last = { beats: 0, idleMs: 0, call: 0 }
  #silence: Silence | undefined
  #reported: ThreadFinding['state'] = 'answers'
  #isGivenUp = false
  #cancel: () => void = () => undefined

  constructor(thread: WatchedThread, { clock = systemClock, stallTimeoutMs = STALL_TIMEOUT_MS }: WatchOptions) {
    this.#thread = thread
    this.#clock = clock
    this.#stallTimeoutMs = stallTimeoutMs
    this.#plan()
  }

  /** The thread has exited. */
  end(): void {
    this.#cancel()
    this.#recover('exited')
  }

  #plan(): void {
    const delayMs = this.#silence === undefined ? Math.min(CALM_LOOK_MS, this.#stallTimeoutMs) : LOOK_MS
    this.#cancel = this.#clock.schedule(delayMs, () => {
      this.#look()
      this.#plan()
    })
  }

  #look(): void {
    const thread = this.#thread
    const { signs, probe } = thread
    const last = this.#last
    const { beats, idleMs, call } = (this.#last = { beats: signs.beats, idleMs: probe.idleMs(), call: signs.running })
    const isInOneCall = call !== 0 && call === last.call
    const isAlive = !isInOneCall && (beats !== last.beats || idleMs > last.idleMs)
    if (isAlive && !thread.isEnding()) return this.#recover('answers')
    if (this.#silence !== undefined) return this.#judge(this.#prolong(this.#silence, isInOneCall))
    this.#silence = { ms: 0, loopMs: 0, blockedMs: 0, usage: probe.usage() }
    thread.ping()
  }

  #prolong(silence: Silence, isInOneCall: boolean): Silence {
    const usage = this.#thread.probe.usage()
    // The kernel may charge the thread with the time for which its virtual machine was suspended.
    const ranMs = Math.min(LOOK_MS, Math.max(0, usage.cpuMs - silence.usage.cpuMs))
    const hasSlept = ranMs === 0 && usage.sleepsIn !== undefined
    const isLocked = hasSlept && usage.sleepsIn.includes('futex') && !this.#thread.isEnding()
    silence.ms += LOOK_MS
    // Until a thread has loaded its code, its own CPU time is not known.
    if (!isInOneCall && this.#last.beats > 0) silence.loopMs += isLocked ? LOOK_MS : ranMs
    silence.blockedMs = isInOneCall || (hasSlept && !isLocked) ? silence.blockedMs + LOOK_MS : 0
    silence.usage = usage
    return silence
  }

  #judge({ ms, loopMs, blockedMs, usage: { sleepsIn = '' } }: Silence): void {
    const { name, signs } = this.#thread
    const stuck = (reason: string): PolycastError => fail('thread-stuck', { thread: name, reason })
    if (ms >= SILENT_MS && loopMs >= LOOP_MS && !this.#isGivenUp)
      return void this.#giveUp(stuck(`it was ${sleepsIn === '' ? 'in an endless loop' : 'deadlocked'}, and has been ended`), true)
    const isOnDisk = this.#last.call !== 0
    const timeoutMs = isOnDisk ? this.#stallTimeoutMs : Math.max(this.#stallTimeoutMs, STALL_TIMEOUT_MS)
    if (blockedMs < Math.min(SILENT_MS, timeoutMs)) {
      if (ms > SILENT_MS && this.#reported === 'answers') this.#report({ state: 'slow' })
      return
    }
    const seconds = blockedMs / 1000
    const isNew = this.blockage === undefined
    this.blockage = isOnDisk
      ? fail('disk-stalled', { path: signs.path, seconds, mount: mountNote(signs.path) })
      : stuck(`it has been in one system call for ${seconds} s${sleepsIn && ` (${sleepsIn})`}, as on a dead disk`)
    if (isNew) this.#report({ state: 'blocked', error: serialiseError(this.blockage) })
    if (blockedMs >= timeoutMs && !this.#isGivenUp) void this.#giveUp(this.blockage, false)
  }

  async #giveUp(error: PolycastError, hasStack: boolean): Promise<void> {
    const thread = this.#thread
    this.#isGivenUp = true
    const stack = hasStack ? await thread.probe.stack() : []
    if (thread.isEnding()) return
    this.#report({ state: 'given-up', error: serialiseError(error), stack })
    thread.giveUp(error)
  }

  #recover(state: 'answers' | 'exited'): void {
    this.#silence = this.blockage = undefined
    if (this.#reported !== 'answers') this.#report({ state })
  }

  #report(finding: ThreadFinding): void {
    const { name, probe } = this.#thread
    this.#reported = finding.state
    reportThread({ name, threadId: probe.threadId }, finding)
  }
}
