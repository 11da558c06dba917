/**
 * Decides when a watched file or directory is fit to be delivered: it has changed, has come to rest, and has files.
 *
 * A changed file that is still open for writing is held back. Where the rest may go without it, the order excludes it, and the members keep
 * the version that they have. Each state that is fit to be delivered has a stamp.
 */
import { basename, join } from 'node:path'
import { setImmediate as nextLoop, setTimeout as delay } from 'node:timers/promises'
import { onAbort } from '../../../system/waiting.ts'
import { openForWriting } from '../../../system/files/open-files.ts'
import { isText } from '../../../system/files/native-path.ts'
import { Selection } from '../../../outputs/selection.ts'
import { printable } from '../../terminal/formatting.ts'
import { Digests } from './watch-digests.ts'
import { entryOf } from './watch-entry.ts'
import type { Entry } from './watch-entry.ts'
import { IGNORE_FILE, statusAt, WatchedTree } from './watch-tree.ts'
import type { TreeOptions } from './watch-tree.ts'

export interface SourceWatchOptions extends TreeOptions {
  /** How long the source must be still. */
  readonly pauseMs: number
  /** A directory without files is delivered too. */
  readonly allowEmpty?: boolean
  /** The members cannot keep single files of the version before, so a file that is held back holds up all others. */
  readonly isWhole?: boolean
  /** Delivered files are hashed, and a change that leaves their bytes the same does not count. */
  readonly comparesBytes?: boolean
  /** For tests. */
  readonly lookEveryMs?: number
}

/** The interval between scans while events are expected to work. */
const LOOK_EVERY_MS = 10_000
/** The interval while events are known not to work, or while the source is missing. */
const BLIND_LOOK_EVERY_MS = 1000
/** The interval between searches for writers. No event tells that a file was closed. */
const WRITERS_EVERY_MS = 100
/** The wait between scans or searches is at least this many times as long as one takes, so each costs at most 5 % of a core. */
const IDLE_FACTOR = 20
/** A source that never comes to rest is reported after this many pauses. */
const MAX_PAUSES = 15
/** Events are gathered for this long. */
const MIN_GAP_MS = 10
/** With more files held back than this, all others wait too. */
const MAX_LEFT_OUT = 32

/** The reasons why a source has no stamp. A build or an unmount leaves a directory without files, which would empty every member's. */
const LACKS = {
  missing: 'is missing; nothing is delivered until it is back',
  empty: 'has no files; nothing is delivered until it has one, unless you give --allow-empty',
} as const

/** A name that has changed since the last version. */
interface Change {
  readonly before: Entry | undefined
  /** Counts the changes of the whole source. */
  readonly number: number
  /** It came while the agent read the source, so the members may have any state of that name. */
  readonly isRacy: boolean
}

/** The watch over one path. */
export class SourceWatch {
  /**
   * The start of the look that found the source fit and still, ms since 1970. That look has seen all earlier changes. Undefined if the
   * source is delivered because it never comes to rest.
   */
  checkedAt: number | undefined
  readonly #path: string
  readonly #options: SourceWatchOptions
  readonly #tree: WatchedTree
  readonly #closing = new AbortController()
  readonly #digests: Digests
  readonly #changes = new Map<string, Change>()
  #held: ReadonlySet<string> = new Set()
  #count = 0
  /** The number of the last change that the last version has. */
  #taken = 0
  /** Delivered names that are still to be hashed. */
  readonly #unhashed = new Set<string>()
  #learning: Promise<void> = Promise.resolve()
  /** Aborts at the first event since the last look began. */
  #event = new AbortController()
  #lack: keyof typeof LACKS | undefined
  #hasExisted = false
  #hasCoarseTimes = false
  #changedAt = -Infinity
  #restlessSince = -Infinity
  #readAt = -Infinity
  #lookedAt = 0
  #scanAt = 0
  #searchAt = 0
  #isSearched = false

  constructor(path: string, options: SourceWatchOptions) {
    this.#path = path
    this.#options = options
    this.#digests = new Digests(path, this.#closing.signal)
    this.#tree = new WatchedTree(path, options, {
      woken: () => this.#event.abort(),
      changed: (changed, before, at) => this.#note(changed, before, at),
    })
  }

  /** Whether the last look found nothing at the path. */
  get isMissing(): boolean {
    return this.#lack === 'missing'
  }

  /** True from `take` until `wasRead`. */
  get isBeingRead(): boolean {
    return this.#readAt === Infinity
  }

  /** Scans the source, and gives its stamp without a pause; undefined if it is not fit to be delivered. */
  async now(): Promise<string | undefined> {
    await this.#look(true)
    await delay(await this.#tickMs(), undefined, { signal: this.#options.signal })
    await this.#look(false)
    this.#changedAt = this.#restlessSince = -Infinity
    this.#searchWriters()
    this.checkedAt = this.#lookedAt
    return this.#stamp()
  }

  /**
   * Waits until the source has changed from `known` and is fit to be delivered, and returns its stamp. After `limitMs` it returns `known`,
   * as soon as the source is fit and unchanged.
   */
  async next(known: string, limitMs: number = Infinity): Promise<string> {
    const dueAt = performance.now() + limitMs
    for (let isCompared = false; ;) {
      await this.#look(performance.now() >= this.#scanAt)
      if (performance.now() >= (await this.#restAt()) && this.#tree.isUnsure) await this.#look(true)
      const restAt = await this.#restAt()
      const isAtRest = performance.now() >= restAt
      // A file that grows all the time must be found, or it would hold up the others as a source that is never still.
      const isWritten = this.#held.size > 0 || (!isAtRest && performance.now() >= this.#restlessSince + this.#options.pauseMs)
      if ((isAtRest && !this.#isSearched) || (isWritten && performance.now() >= this.#searchAt)) {
        this.#searchWriters()
        if ((await this.#restAt()) !== restAt) continue
      }
      const stamp = isAtRest ? this.#stamp() : undefined
      isCompared &&= isAtRest
      if (
        stamp !== undefined &&
        stamp !== known &&
        this.#lastNumber() > this.#taken &&
        !isCompared &&
        this.#options.comparesBytes === true
      ) {
        isCompared = !(await this.#dropIfSame())
        // That takes time, in which the source may have changed again.
        continue
      }
      if (stamp !== undefined && (stamp !== known || performance.now() >= dueAt)) {
        this.checkedAt = performance.now() >= this.#changedAt + this.#options.pauseMs ? this.#lookedAt : undefined
        return stamp
      }
      const wakeAt = Math.min(this.#scanAt, isAtRest ? Infinity : restAt, isWritten ? this.#searchAt : Infinity)
      await this.#idle(stamp === undefined ? wakeAt : Math.min(wakeAt, dueAt))
    }
  }

  /** Call this with each order, right after `next`. Returns the rules that exclude the files that are held back or missing. */
  take(): string[] {
    this.#taken = this.#lastNumber()
    this.#readAt = Infinity
    this.#restlessSince = performance.now()
    for (const [path, change] of this.#changes) {
      const entry = this.#tree.entries.get(path)
      if (entry !== undefined) this.#digests.forget(entry)
      if (this.#options.comparesBytes === true) this.#unhashed.add(path)
      // A member that gets this version as its first one lacks the file, whatever bytes it has in the end.
      if (this.#held.has(path)) this.#changes.set(path, { ...change, isRacy: change.before !== undefined })
      else this.#changes.delete(path)
    }
    // While one of several sources is missing, the members keep their copy of it, as they do for a single source.
    const { sources = [], isWhole } = this.#options
    const missing = isWhole === true ? [] : sources.filter((name) => (this.#tree.entries.get(name)?.kind ?? 'link') === 'link')
    return [...this.#held, ...missing].map(ruleFor)
  }

  /** The agent has read the source for the last order, or never will. A file that is unchanged now is as the members get it. */
  wasRead(): void {
    if (!this.isBeingRead) return
    this.#readAt = performance.now()
    this.#learning = this.#learning.then(() => this.#learn())
  }

  /** Resolves when the files that the agent has read are hashed. For tests. */
  hashed(): Promise<void> {
    return this.#learning
  }

  close(): void {
    this.#closing.abort()
    this.#tree.close()
  }

  #note(path: string, before: Entry | undefined, at: number): void {
    const earlier = this.#changes.get(path)
    const isHeld = this.#held.has(path)
    const isRacy = earlier?.isRacy === true || (at < this.#readAt && !isHeld)
    this.#changes.set(path, { before: earlier === undefined ? before : earlier.before, number: ++this.#count, isRacy })
    const ctimeMs = this.#tree.entries.get(path)?.ctimeMs
    if (ctimeMs !== undefined) this.#hasCoarseTimes = ctimeMs % 1000 === 0
    if (isHeld) return
    this.#isSearched = false
    const now = performance.now()
    if (now - this.#changedAt >= this.#options.pauseMs) this.#restlessSince = now
    this.#changedAt = now
  }

  async #look(isScan: boolean): Promise<void> {
    this.#lookedAt = Date.now()
    // After two turns, the event loop has polled for the events of all earlier changes.
    await nextLoop()
    await nextLoop()
    const startedAt = performance.now()
    this.#event = new AbortController()
    await this.#tree.refresh(isScan)
    const isThere = this.#tree.entries.has('')
    const lack = isThere ? (this.#options.allowEmpty === true || this.#hasFiles() ? undefined : 'empty') : 'missing'
    this.#hasExisted ||= isThere
    if (lack !== undefined && lack !== this.#lack && this.#hasExisted) this.#options.tell(`${printable(this.#path)} ${LACKS[lack]}`)
    this.#lack = lack
    const { lookEveryMs = this.#tree.isBlind || this.isMissing ? BLIND_LOOK_EVERY_MS : LOOK_EVERY_MS } = this.#options
    const now = performance.now()
    if (isScan) this.#scanAt = now + Math.max(lookEveryMs, IDLE_FACTOR * (now - startedAt))
    else if (this.isMissing) this.#scanAt = Math.min(this.#scanAt, now + lookEveryMs)
  }

  /** The disk is asked too, because the removal of the last files may have caused no events. */
  #hasFiles(without?: ReadonlySet<string>): boolean {
    for (const [path, { kind }] of this.#tree.entries) {
      if (path === IGNORE_FILE || without?.has(path) === true) continue
      if (kind === 'link' || (path === '' && kind === 'other')) return true
      if (kind === 'file' && statusAt(join(this.#path, path)) !== undefined) return true
    }
    return false
  }

  /** When the source will have been still for long enough, or restless for too long. */
  async #restAt(): Promise<number> {
    const pauseMs = Math.max(this.#options.pauseMs, await this.#tickMs())
    return Math.min(this.#changedAt + pauseMs, this.#restlessSince + MAX_PAUSES * pauseMs)
  }

  /** A second write within one tick leaves the same times. It is not lost if the source is read only after that tick. */
  async #tickMs(): Promise<number> {
    const { COARSE_TICK_MS, TICK_MS } = await import('../../../agent/transfer/sources/source-file.ts')
    return this.#hasCoarseTimes ? COARSE_TICK_MS : TICK_MS
  }

  #searchWriters(): void {
    const startedAt = performance.now()
    const before = this.#held
    const files = [...this.#changes.keys()].flatMap((path) => {
      const entry = this.#tree.entries.get(path)
      return entry?.kind === 'file' ? [[path, entry] as const] : []
    })
    const names = new Set(files.map(([path, { realName }]) => realName ?? basename(path)))
    const written = new Set(openForWriting(names).map((status) => entryOf(status).identity))
    this.#held = new Set(files.filter(([, { identity }]) => written.has(identity)).map(([path]) => path))
    this.#isSearched = true
    // The pause begins when a file is closed, which also gives its last events time to arrive.
    for (const path of before) if (!this.#held.has(path)) this.#note(path, undefined, Infinity)
    const waiting = this.#isHeldUp() ? 'nothing is delivered until it is closed' : 'it is delivered when it is closed'
    for (const path of [...this.#held].filter((held) => !before.has(held)).slice(0, MAX_LEFT_OUT))
      this.#options.tell(`${printable(join(this.#path, path))} is open for writing; ${waiting}`)
    this.#searchAt = performance.now() + Math.max(WRITERS_EVERY_MS, IDLE_FACTOR * (performance.now() - startedAt))
  }

  /** Whether the other files have to wait for those that are held back. */
  #isHeldUp(): boolean {
    const held = this.#held
    if (held.size === 0) return false
    if (this.#options.isWhole === true || held.size > MAX_LEFT_OUT || held.has(IGNORE_FILE) || !this.#hasFiles(held)) return true
    return ![...held].every((path) => isText(path) && !/[\r\n]/.test(path) && new Selection([ruleFor(path)]).excludes(path, false))
  }

  #stamp(): string | undefined {
    return this.#lack !== undefined || this.#isHeldUp() ? undefined : String(this.#lastNumber())
  }

  #lastNumber(): number {
    let last = this.#taken
    for (const [path, { number }] of this.#changes) if (number > last && !this.#held.has(path)) last = number
    return last
  }

  /** Forgets the changes since the last version if they have left all bytes as they were, and returns whether they have. */
  async #dropIfSame(): Promise<boolean> {
    const changes = [...this.#changes].filter(([path]) => !this.#held.has(path))
    for (const [path, { before, isRacy }] of changes)
      if (isRacy || !(await this.#digests.isSame(path, before, this.#tree.entries.get(path)))) return false
    for (const [path] of changes) this.#changes.delete(path)
    this.#restlessSince = performance.now()
    return true
  }

  async #learn(): Promise<void> {
    for (const path of this.#unhashed) {
      if (this.isBeingRead || this.#closing.signal.aborted) return
      this.#unhashed.delete(path)
      const entry = this.#tree.entries.get(path)
      if ((entry?.kind === 'file' || entry?.kind === 'link') && !this.#changes.has(path)) await this.#digests.learn(path, entry)
    }
  }

  async #idle(wakeAt: number): Promise<void> {
    const { signal } = this.#options
    const event = this.#event
    const unlisten = onAbort(signal, () => event.abort())
    await delay(Math.max(1, Math.ceil(wakeAt - performance.now())), undefined, { signal: event.signal }).catch(() => undefined) // woken early
    unlisten()
    if (event.signal.aborted) await delay(MIN_GAP_MS, undefined, { signal })
  }
}

/** The rule that excludes this one file. */
function ruleFor(path: string): string {
  return `/${path.replaceAll(/[\\*?[\]]| $/g, '\\$&')}`
}
