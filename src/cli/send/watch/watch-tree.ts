/**
 * Keeps the names, sizes and times of a watched file or directory in memory, and reports each difference.
 *
 * An event of the file system causes a look at the one name that it is about. A scan looks at all names. It finds the changes for which
 * there are no events: on network file systems, or beyond the limits of inotify. Excluded names are neither looked at nor watched.
 */
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { IGNORE_FILE as AGENTS_IGNORE_FILE } from '../../../outputs/source-choice.ts'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { errnoName } from '../../../system/failures.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { Selection } from '../../../outputs/selection.ts'
import { isInStage, isStage } from '../../../outputs/stage-name.ts'
import { printable } from '../../terminal/formatting.ts'
import { entryOf, isSameStamp } from './watch-entry.ts'
import type { Entry } from './watch-entry.ts'

type Watcher = Pick<fs.FSWatcher, 'close' | 'on'>

export interface TreeOptions {
  /** Rules in the manner of `.gitignore`. They follow those of the directory's own file. */
  readonly exclude?: readonly string[]
  /** The names of several sources in the directory. Its other entries are not looked at, and a link among these is followed. */
  readonly sources?: readonly string[]
  /** Links below the path are followed. A link at the path itself always is, as by `send`. */
  readonly copyLinks?: boolean
  /** Ends all waiting: the methods reject then. */
  readonly signal: AbortSignal
  /** Tells the user something, in one sentence. */
  readonly tell: (text: string) => void
  /** For tests. */
  readonly watch?: (path: string | Buffer, options: 'buffer', listener: (event: string, name: Buffer | null) => void) => Watcher
}

/** Paths are relative to the watched one, which itself is ''. */
export interface TreeListener {
  /** There is something for `refresh` to do. */
  woken(): void
  /** `before` is undefined for a new name, also for one that has gone again. `at` is when the change was first heard of. */
  changed(path: string, before: Entry | undefined, at: number): void
}

/** The file with rules at the top of a directory. */
export const IGNORE_FILE: typeof AGENTS_IGNORE_FILE = '.polycastignore'

/** One look at some names or at all. */
interface Look {
  readonly isScan: boolean
  readonly at: number
}

/** By default inotify queues twice as many events. It drops further ones, and Node does not report that. */
const MAX_EVENTS = 8192
/** The calls are synchronous, which is several times as quick. Other work gets its turn after this many. */
const LOOKS_AT_A_TIME = 1000

export class WatchedTree {
  readonly #root: string
  readonly #options: TreeOptions
  readonly #listener: TreeListener
  readonly #entries = new Map<string, Entry>()
  /** The known names in each directory. `isCrowded`: it has held excluded names too. */
  readonly #directories = new Map<string, { readonly names: Set<string>; isCrowded: boolean }>()
  readonly #watchers = new Map<string, Watcher>()
  /** Links that would be followed if they led somewhere. No event tells when they do. */
  readonly #dangling = new Set<string>()
  readonly #told = new Set<string>()
  #above: { readonly identity: string; readonly watcher: Watcher | undefined } | undefined
  #rules: readonly string[] = []
  #selection = new Selection([])
  /** The paths that events have named since the last look. */
  #named = new Set<string>()
  #firstEventAt = Infinity
  #events = 0
  #looks = 0
  #isBlind = false
  #isUnsure = false
  /** The changes that the running scan has found. */
  readonly #found: string[] = []

  constructor(root: string, options: TreeOptions, listener: TreeListener) {
    this.#root = root
    this.#options = options
    this.#listener = listener
  }

  get entries(): ReadonlyMap<string, Entry> {
    return this.#entries
  }

  /** Whether the system has refused to give events for some directory. */
  get isBlind(): boolean {
    return this.#isBlind
  }

  /** Whether events were missing lately, so that only a scan can tell that nothing changes any more. */
  get isUnsure(): boolean {
    return this.#isUnsure
  }

  /** Looks at the names that events were about; with `isScan`, at all names. */
  async refresh(isScan: boolean): Promise<void> {
    const [named, at] = [this.#named, Math.min(this.#firstEventAt, performance.now())]
    this.#isUnsure = !isScan && (this.#isUnsure || this.#events >= MAX_EVENTS)
    this.#named = new Set()
    this.#firstEventAt = Infinity
    this.#events = 0
    if (isScan) this.#isBlind = false
    this.#watchAbove()
    const isOtherRoot = identityAt(this.#root) !== this.#entries.get('')?.identity
    this.#isUnsure ||= isOtherRoot && !named.has('') && this.#looks > 0
    const hasOtherRules = (isScan || isOtherRoot || named.has(IGNORE_FILE)) && (await this.#readRules())
    if (hasOtherRules) this.#listener.changed(IGNORE_FILE, this.#entries.get(IGNORE_FILE), at)
    if (isOtherRoot || hasOtherRules) await this.#visit('', { isScan: !isOtherRoot, at })
    for (const path of [...named, ...this.#dangling]) {
      if (path !== '' && !this.#directories.has(parentOf(path))) continue
      const wasKnown = this.#entries.has(path)
      await this.#visit(path, { isScan: false, at })
      // A delivery may have caught a name that came and went.
      const wasBrief = path !== '' && !wasKnown && !this.#entries.has(path) && !this.#mayBeExcluded(path)
      if (wasBrief) this.#listener.changed(path, undefined, at)
    }
    if (isScan && !isOtherRoot && !hasOtherRules) await this.#visit('', { isScan, at })
    if (this.#found.length === 0) return
    // The scan may only have been quicker than the events.
    await nextTurn()
    if (this.#found.splice(0).some((path) => !this.#named.has(path))) this.#isUnsure = true
  }

  close(): void {
    this.#above?.watcher?.close()
    for (const watcher of this.#watchers.values()) watcher.close()
  }

  /** Returns whether the rules have changed. */
  async #readRules(): Promise<boolean> {
    const { rulesFor } = await import('../../../outputs/source-choice.ts')
    const before = this.#rules
    // The agent refuses an order whose rules cannot be read, and says why.
    this.#rules = await rulesFor(this.#root, this.#options.exclude).catch(() => before)
    // A selection remembers each path that it was asked about, so it is replaced even if the rules are the same.
    this.#selection = new Selection(this.#rules)
    return !isDeepStrictEqual(before, this.#rules)
  }

  /** The kind of a name that has gone is not known. */
  #mayBeExcluded(path: string): boolean {
    return isInStage(path) || this.#selection.excludes(path, false) || this.#selection.excludes(path, true)
  }

  async #visit(path: string, look: Look): Promise<void> {
    if (++this.#looks % LOOKS_AT_A_TIME === 0) await nextTurn(undefined, { signal: this.#options.signal })
    const before = this.#entries.get(path)
    const now = this.#entryAt(path)
    const isReplaced = before?.identity !== now?.identity || before?.kind !== now?.kind
    if (before !== undefined && isReplaced) this.#forget(path, look)
    if (now === undefined) return
    const isChanged = before === undefined || isReplaced || !isSameStamp(before, now)
    if (isChanged) {
      this.#entries.set(path, now)
      if (path !== '') this.#directories.get(parentOf(path))?.names.add(basename(path))
      if (now.kind !== 'directory' || isReplaced || before?.mode !== now.mode) this.#report(path, before, look)
    }
    if (now.kind === 'link' && this.#isFollowed(path)) this.#dangling.add(path)
    // Watch before listing, so that no name falls between the list and the first event.
    if (now.kind === 'directory' || now.realName !== undefined) this.#watch(path, now)
    if (now.kind === 'directory' && (isReplaced || look.isScan)) await this.#list(path, look)
    // Without events, only the times of a directory tell of a name that came and went. But they also change with its excluded names.
    if (isChanged && look.isScan && this.#directories.get(path)?.isCrowded === false) this.#report(path, before, look)
  }

  async #list(path: string, look: Look): Promise<void> {
    const directory = this.#directories.get(path) ?? { names: new Set<string>(), isCrowded: false }
    this.#directories.set(path, directory)
    const named = path === '' ? this.#options.sources : undefined
    const found = named ?? this.#attempt(path, (native) => fs.readdirSync(native, 'buffer').map(pathFromBytes)) ?? []
    for (const name of new Set([...directory.names, ...found])) await this.#visit(below(path, name), look)
    directory.isCrowded ||= named !== undefined || found.length > directory.names.size
  }

  /** Undefined where there is nothing that a delivery would take. */
  #entryAt(path: string): Entry | undefined {
    if (this.#selection.excludes(path, false) && this.#selection.excludes(path, true)) return undefined
    const entry = this.#attempt(path, (native) => {
      const own = fs.lstatSync(native)
      if (isStage(path, own)) return undefined
      if (!own.isSymbolicLink()) return entryOf(own, path === '' ? basename(this.#root) : undefined)
      const target = this.#isFollowed(path) ? statusAt(join(this.#root, path)) : undefined
      const followed = target && entryOf(target, basename(pathFromBytes(fs.realpathSync.native(native, 'buffer'))))
      if (followed !== undefined && !this.#isAbove(path, followed)) return followed
      return path === '' ? undefined : entryOf(own)
    })
    return entry === undefined || this.#selection.excludes(path, entry.kind === 'directory') ? undefined : entry
  }

  #isFollowed(path: string): boolean {
    const { copyLinks = false, sources } = this.#options
    return path === '' || copyLinks || (sources !== undefined && !path.includes('/'))
  }

  /** Whether a link leads to a directory that it lies in. */
  #isAbove(path: string, target: Entry): boolean {
    return path !== '' && (this.#entries.get(parentOf(path))?.identity === target.identity || this.#isAbove(parentOf(path), target))
  }

  #forget(path: string, look: Look): void {
    for (const name of this.#directories.get(path)?.names ?? []) this.#forget(below(path, name), look)
    const before = this.#entries.get(path)
    this.#watchers.get(path)?.close()
    for (const table of [this.#entries, this.#directories, this.#watchers, this.#dangling]) table.delete(path)
    if (path !== '') this.#directories.get(parentOf(path))?.names.delete(basename(path))
    this.#report(path, before, look)
  }

  #report(path: string, before: Entry | undefined, { isScan, at }: Look): void {
    if (isScan) this.#found.push(path)
    this.#listener.changed(path, before, at)
  }

  /** A name that has just gone is a normal change. One that this user may not read is reported once. */
  #attempt<T>(path: string, call: (native: string | Buffer) => T): T | undefined {
    try {
      return call(nativePath(path === '' ? this.#root : `${this.#root}/${path}`))
    } catch (error) {
      const errno = errnoName(error) ?? 'an error'
      if (errno !== 'ENOENT' && errno !== 'ENOTDIR')
        this.#tellOnce(
          errno,
          `${printable(join(this.#root, path))} cannot be read by this command (${errno}); changes there are not noticed`,
        )
      return undefined
    }
  }

  /** Editors and builds put a new file or directory in the place of the old one. Only the directory above sees that. */
  #watchAbove(): void {
    const identity = identityAt(dirname(this.#root)) ?? ''
    if (identity === this.#above?.identity && this.#above.watcher !== undefined) return
    this.#above?.watcher?.close()
    const watcher = this.#open(dirname(this.#root), (name) => {
      if (name === undefined || name === basename(this.#root)) this.#heard('')
    })
    this.#above = { identity, watcher }
    watcher?.on('error', () => (this.#above = undefined))
  }

  #watch(path: string, { kind }: Entry): void {
    if (this.#watchers.has(path)) return
    const watcher = this.#open(join(this.#root, path), (name) => {
      if (kind === 'directory' && name === undefined) this.#events = MAX_EVENTS
      if (kind === 'directory' && name !== undefined) this.#heard(below(path, name))
      this.#heard(path)
    })
    if (watcher === undefined) return
    this.#watchers.set(path, watcher)
    watcher.on('error', () => this.#watchers.delete(path))
  }

  #heard(path: string): void {
    this.#named.add(path)
    this.#firstEventAt = Math.min(this.#firstEventAt, performance.now())
    this.#listener.woken()
  }

  #open(path: string, listener: (name: string | undefined) => void): Watcher | undefined {
    if (this.#isBlind) return undefined
    const { watch = fs.watch } = this.#options
    try {
      return watch(nativePath(path), 'buffer', (_event: string, name: Buffer | null) => {
        this.#events++
        listener(name === null ? undefined : pathFromBytes(name))
      })
    } catch (error) {
      const errno = errnoName(error) ?? 'an error'
      // It has just gone, or may not be read: the look finds that out.
      if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(errno)) return undefined
      this.#isBlind = true
      const hint = 'sysctl fs.inotify.max_user_watches and fs.inotify.max_user_instances are the limits'
      this.#tellOnce(
        'blind',
        `the system gives no events for ${printable(path)} (${errno}; ${hint}); looking for changes more often instead`,
      )
      return undefined
    }
  }

  #tellOnce(kind: string, text: string): void {
    if (!this.#told.has(kind)) this.#options.tell(text)
    this.#told.add(kind)
  }
}

/** Undefined where the path cannot be reached, for whatever reason: it counts as missing until it can. */
export function statusAt(path: string): fs.Stats | undefined {
  try {
    return fs.statSync(nativePath(path))
  } catch {
    return undefined
  }
}

function identityAt(path: string): string | undefined {
  const status = statusAt(path)
  return status && entryOf(status).identity
}

function below(directory: string, name: string): string {
  return directory === '' ? name : `${directory}/${name}`
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}
