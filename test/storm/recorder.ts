/** Keeps the history while a storm runs. */
import { appendFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { MAX_WAIT_MS } from './checks/causes.ts'
import { waitedMs } from './checks/standstill.ts'
import type { History, Span, Wait } from './history.ts'
import { timelineOf } from './report.ts'

const POLL_MS = 200

export class Recorder {
  readonly history: History
  readonly #timelineFile: string

  /** Notes go to the file at once, so that a running storm can be followed. */
  constructor(history: History, timelineFile: string) {
    this.history = history
    this.#timelineFile = timelineFile
  }

  /** The time, which also becomes that of the history. No two calls give the same, so the history has one order. */
  now(): number {
    this.history.now = Math.max(this.history.now + 1, Math.round(performance.now()))
    return this.history.now
  }

  note(subject: string, text: string): void {
    this.history.notes.push({ at: this.now(), time: new Date().toISOString().slice(11, 23), subject, text })
    appendFileSync(this.#timelineFile, timelineOf(this.history.notes.slice(-1)))
  }

  crash(subject: string, what: string): void {
    this.history.crashes.push({ subject, what })
    this.note(subject, what)
  }

  /** Adds an entry to a list of the history, and ends its span when `act` is over. */
  async during<T extends Span>(list: T[], entry: Omit<T, 'from'>, act: (entry: T) => Promise<unknown>): Promise<T> {
    const begun = { ...entry, from: this.now() } as T
    list.push(begun)
    await act(begun)
    begun.to = this.now()
    return begun
  }

  /** Waits until a condition holds, and tells whether it did. Giving up is a violation of the wait's check. */
  async until(wanted: Omit<Wait, 'from' | 'isMet'>, condition: () => boolean | Promise<boolean>): Promise<boolean> {
    const { isMet } = await this.during(this.history.waits, { ...wanted, isMet: false }, async (wait) => {
      while (!(wait.isMet = await condition())) {
        this.now()
        if (waitedMs(this.history, wait) > MAX_WAIT_MS) return this.note(wanted.subject, `it never happened: ${wanted.what}`)
        await sleep(POLL_MS)
      }
    })
    return isMet
  }

  /** Lets work run until it ends or `isHopeless` says so. In that case its signal aborts, and the result is undefined. */
  async supervise<T>(work: (signal: AbortSignal) => Promise<T>, isHopeless: () => boolean): Promise<T | undefined> {
    const stop = new AbortController()
    const timer = setInterval(() => {
      this.now()
      if (isHopeless()) stop.abort()
    }, 1000)
    const result = await work(stop.signal).finally(() => clearInterval(timer))
    return stop.signal.aborted ? undefined : result
  }
}
