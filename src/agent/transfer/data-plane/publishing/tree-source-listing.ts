/**
 * Lists a directory that other programs may be changing. Entries that disappear before they are read, and kinds that a tree cannot hold,
 * are left out with a warning. So are the staging directories of deliveries to this machine. An entry that may not be read is an error.
 * Excluded entries are neither opened nor entered. Several sources are listed as the entries of one directory, wherever each of them lies.
 */
import type { BigIntStats } from 'node:fs'
import { readlink, stat } from 'node:fs/promises'
import { dirname, join, sep } from 'node:path'
import { TreeWriter, type TreeEntry } from '../../../../core/content/tree.ts'
import type { Allowing } from '../../../../core/lib/hazards/hazard-table.ts'
import { pathFromBytes } from '../../../../core/lib/path-bytes.ts'
import { listBytes, maxEntriesInMemory, tooLittleMemory } from '../../../../system/memory/directory-memory.ts'
import { fail } from '../../../../system/errors.ts'
import { errnoOf, fromErrno, rethrow } from '../../../../system/errno.ts'
import { UNCOUNTED_BYTES } from '../../../../system/memory/reservation.ts'
import { IGNORE_FILE, nestedRules, pathAmong, sourcesByName, type SourceChoice } from '../../../../outputs/source-choice.ts'
import type { Look } from '../../../../system/files/look.ts'
import { nativePath, realPath } from '../../../../system/files/native-path.ts'
import { Selection } from '../../../../outputs/selection.ts'
import { isStage } from '../../../../outputs/stage-name.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import { QuickFiles } from '../../sources/quick-files.ts'
import { sentMode } from '../../sources/sent-mode.ts'
import { sentTimeUs } from '../../sources/sent-time.ts'
import { isGone, ListedFiles } from './tree-source-files.ts'
import { closedBitsOf, targetOf } from './tree-source-links.ts'

export interface ListOptions extends Allowing {
  /** Whether each entry records its modification time. */
  readonly hasTimes: boolean
  readonly choice?: SourceChoice
  /** Files are not opened, and their stamps are trusted for their lengths. */
  readonly isByStamps?: boolean
  /** A directory with more files and links, or with more directories, is refused. */
  readonly maxFiles?: number
  readonly system?: QuickFiles
  /** Counts the files that are held open. Several listings may share one counter. */
  readonly openFiles?: Int32Array
  /** Called with the new total before the listing takes more memory. A rejection ends the listing. */
  readonly needMemory?: (bytes: number) => Promise<void>
  readonly signal: AbortSignal
}

/** The most attempts for a name whose kind keeps changing. */
const MAX_LOOKS = 5
/** The most warnings that name an entry. Further entries are only counted. */
const MAX_WARNINGS = 100
/** This many bare names take as much memory as one listed entry. */
const NAMES_PER_ENTRY = 4

/** A directory while it is listed. */
export class Listing {
  readonly files: ListedFiles
  /** See `ListedSource`. */
  readonly directories: Map<string, bigint> = new Map()
  /** Set if the directory has no files, and the order does not expect that. */
  isSuspectEmpty = false
  readonly #root: string
  readonly #prefix: string
  /** The paths of several sources, by their names. */
  readonly #sources: Map<string, string> | undefined
  readonly #options: ListOptions
  readonly #tree: TreeWriter = new TreeWriter()
  readonly #system: QuickFiles
  readonly #maxEntries: number = maxEntriesInMemory()
  readonly #gone: string[] = []
  readonly #warnings: string[] = []
  readonly #selection: Selection
  /** The real directories of the copied links that are being listed. A link to one of them, or above one, is a loop. */
  readonly #way: string[] = []
  #allowedBytes = UNCOUNTED_BYTES
  #directories = 0
  #leftOut = 0
  #hasExcluded = false
  #fileCount = 0

  constructor(root: string, options: ListOptions) {
    const { system = new QuickFiles(), openFiles = new Int32Array(1) } = options
    this.#root = root
    this.#prefix = join(root, '/')
    this.#sources = sourcesByName(root, options.choice)
    this.#options = options
    this.#selection = new Selection(options.choice?.rules ?? [])
    this.#system = system
    this.files = new ListedFiles(system, openFiles)
  }

  /**
   * See `TreeWriter.finish`. The caller closes `files` in any case.
   * Errors: path-…, link-not-copied, source-empty, too-many-files, too-little-memory, cancelled.
   */
  async run(): Promise<{ tree: Uint8Array; fileOrder?: number[] }> {
    await (this.#sources === undefined ? this.#listRoot() : this.#listSources(this.#sources))
    // Some programs delete a file and then write it again, so entries that had disappeared get a second try.
    for (const path of this.#gone.splice(0)) await this.#add(path)
    for (const path of this.#gone) this.#leaveOut(path, 'it was deleted while the directory was read')
    this.isSuspectEmpty = this.#fileCount === 0 && this.#options.choice?.allowsEmpty !== true
    if (this.isSuspectEmpty && this.#hasExcluded) throw fail('source-empty', { path: this.#root, variant: 'excluded' })
    if (this.isSuspectEmpty) this.#checkEmpty(this.#root)
    const encoded = this.#tree.finish()
    if (typeof encoded === 'string') throw this.#notATree(encoded)
    return encoded
  }

  /** The entries that were deleted or renamed before they could be read. */
  get vanished(): string[] {
    return this.#gone.map((path) => this.#fullPath(path))
  }

  /** The memory that the listing takes so far. */
  get memoryBytes(): number {
    return listBytes(this.#tree.count) + this.files.heldBytes
  }

  /** One sentence for each entry that was left out, with the reason. */
  get warnings(): string[] {
    const more = this.#leftOut - this.#warnings.length
    return [...this.#warnings, ...(more === 0 ? [] : [`${more} more were left out.`])]
  }

  async #listRoot(): Promise<void> {
    let names: string[]
    try {
      const stats = this.#system.lookAt(`${this.#prefix}.`)
      this.directories.set(this.#root, stats.ctimeNs)
      names = this.#namesIn(this.#root, stats)
    } catch (error) {
      throw fromErrno(error, { doing: 'read-path', path: this.#root })
    }
    await this.#list('', names)
  }

  /** Each source is read as a single one is: it must exist, and a link is followed. */
  async #listSources(sources: Map<string, string>): Promise<void> {
    for (const name of [...sources.keys()].toSorted()) {
      const [path, before] = [sources.get(name)!, this.#fileCount]
      const isExcluded = this.#selection.excludes(name, false) && this.#selection.excludes(name, true)
      this.#hasExcluded ||= isExcluded
      if (isExcluded) continue
      sources.set(name, await realPath(path).catch(rethrow('read-path', path)))
      await this.#list('', [name])
      if (this.#fileCount === before && this.directories.has(sources.get(name)!)) this.#checkEmpty(path)
    }
  }

  /** A receiver knows whether an empty source costs it files, so it usually decides. */
  #checkEmpty(path: string): void {
    if (this.#options.choice?.refusesEmpty === true) throw fail('source-empty', { path })
  }

  #fullPath(path: string): string {
    return this.#sources === undefined ? this.#prefix + path : pathAmong(this.#sources, path)
  }

  async #list(below: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      if (this.#system.isTurnDue()) await new Promise(setImmediate)
      throwIfCancelled(this.#options.signal)
      const path = below === '' ? name : `${below}/${name}`
      if (name === IGNORE_FILE && below !== '' && !this.#selection.excludes(path, false)) await this.#checkNested(below, path)
      const seen = this.#addIfPlain(path)
      if (seen !== true) await this.#add(path, seen)
      const { maxFiles = Infinity } = this.#options
      if (Math.max(this.#directories, this.#tree.count - this.#directories) > maxFiles)
        throw fail('too-many-files', { path: this.#root, limit: maxFiles })
      if (this.#tree.count > this.#maxEntries) throw tooLittleMemory(this.#root, `more than ${this.#maxEntries}`)
      if (this.#tree.problem !== undefined) throw this.#notATree(this.#tree.problem)
      if (this.memoryBytes > this.#allowedBytes) await this.#options.needMemory?.((this.#allowedBytes *= 2))
    }
  }

  /** Receivers get the rules before the listing, so the rules of an ignore file in a subdirectory must be in the order already. */
  async #checkNested(directory: string, path: string): Promise<void> {
    const where = this.#fullPath(path)
    if ((await nestedRules(where, directory)).every((rule) => this.#options.choice?.rules?.includes(rule))) return
    const ways = `Give --exclude-from the ${IGNORE_FILE} at the top, which brings those below it, or exclude this file`
    throw fail('rules-unusable', { where, reason: `only the one at the top of a source applies by itself. ${ways}` })
  }

  /**
   * Reads the names in a directory, unless they are too many for the memory.
   * A directory's size is at least its number of names, so the names have to be counted first only if that size is large.
   */
  #namesIn(directory: string, { size }: BigIntStats): string[] {
    const maxNames = NAMES_PER_ENTRY * this.#maxEntries
    if (size > maxNames && this.#system.hasMoreNames(directory, maxNames)) throw tooLittleMemory(this.#root, `more than ${maxNames}`)
    return this.#system.namesIn(directory)
  }

  /**
   * The synchronous fast path for the usual entry: a file that is not empty and that nobody is changing. Returns true if it has added the
   * entry. For a directory it returns the status, which saves `#add` a look.
   */
  #addIfPlain(path: string): true | BigIntStats | undefined {
    const full = this.#fullPath(path)
    try {
      const stats = this.#system.lookAt(full)
      if (!stats.isFile()) return stats.isDirectory() ? stats : undefined
      if (stats.size === 0n || this.#selection.excludes(path, false)) return undefined
      const file = this.#options.isByStamps === true ? this.files.addUnopened(full, stats) : this.files.addIfQuiet(full, stats)
      if (file !== undefined) this.#addEntry('file', path, stats, this.files.list.bytesAt(file))
      return file !== undefined || undefined
    } catch {
      return undefined // `#add` meets the error again, and knows what it means
    }
  }

  /** Adds the entry at a path, with everything below it. `seen` is its status of just now. */
  async #add(path: string, seen?: BigIntStats): Promise<void> {
    const full = this.#fullPath(path)
    const depth = this.#way.length
    let names: readonly string[] | undefined
    for (let look = 1; names === undefined; look++) {
      throwIfCancelled(this.#options.signal)
      if (look > MAX_LOOKS) throw fail('path-changed', { path: full })
      try {
        names = await this.#choose(path, full, (look === 1 ? seen : undefined) ?? this.#system.lookAt(full))
      } catch (error) {
        this.#way.length = depth
        // The kind of an entry that is gone is not known, so a rule for either kind excludes it.
        if (isGone(error) && (this.#selection.excludes(path, false) || this.#selection.excludes(path, true))) return
        if (isGone(error)) return void this.#gone.push(path)
        if (look === MAX_LOOKS || !isAnotherKind(error)) throw fromErrno(error, { doing: 'read-path', path: full })
      }
    }
    if (names.length > 0) await this.#list(path, names)
    this.#way.length = depth
  }

  /** Like `#addAs`, but it applies the order's choice first. */
  async #choose(path: string, full: string, stats: BigIntStats): Promise<readonly string[] | undefined> {
    const { copiesLinks = false, secretsIn } = this.#options.choice ?? {}
    const isCopied = copiesLinks && stats.isSymbolicLink()
    // A target that cannot be looked at is reported below, unless its link is excluded.
    const shown = isCopied ? await stat(nativePath(full)).catch(() => stats) : stats
    if (this.#selection.excludes(path, shown.isDirectory())) {
      this.#hasExcluded = true
      return []
    }
    if (!isCopied) return this.#addAs(path, full, stats)
    const home = await realPath(dirname(full))
    const target = await targetOf(full, [...this.#way, home], secretsIn)
    const behind = this.#system.lookAt(target)
    if (behind.isDirectory()) this.#way.push(home)
    return this.#addAs(path, target, behind, closedBitsOf(target, home))
  }

  /**
   * Adds an entry as the kind that `stats` shows, without the `closed` bits of its mode.
   * Returns the names in it for a directory, an empty list for other kinds, and undefined if its kind has changed meanwhile.
   */
  async #addAs(path: string, full: string, stats: BigIntStats, closed: number = 0): Promise<readonly string[] | undefined> {
    if (stats.isFile()) {
      // A file without a length may still have bytes, as in /proc.
      const isOpened = this.#options.isByStamps !== true || stats.size === 0n
      const file = isOpened ? await this.files.add(full, stats) : this.files.addUnopened(full, stats)
      if (file === undefined) return undefined
      // The file may have changed since `stats`.
      const { mode, mtimeNs } = this.files.list.looks.at(file) as Look
      this.#addEntry('file', path, { mode: BigInt(mode & ~closed), mtimeNs: BigInt(mtimeNs) }, this.files.list.bytesAt(file))
    } else if (isStage(path, stats)) this.#leaveOut(path, 'a delivery to this machine stages its files in it')
    else if (stats.isDirectory()) {
      const names = this.#namesIn(full, stats)
      this.#addEntry('directory', path, { mode: stats.mode & ~BigInt(closed), mtimeNs: stats.mtimeNs }, 0)
      this.#directories++
      this.directories.set(full, stats.ctimeNs)
      return names
    } else if (stats.isSymbolicLink()) {
      const target = pathFromBytes(await readlink(nativePath(full), { encoding: 'buffer' })).replaceAll(sep, '/')
      this.#addEntry('symlink', path, stats, 0, target)
    } else this.#leaveOut(path, `it is a ${stats.isSocket() ? 'socket' : stats.isFIFO() ? 'pipe' : 'device'}`)
    return []
  }

  #addEntry(kind: TreeEntry['kind'], path: string, stats: Pick<BigIntStats, 'mode' | 'mtimeNs'>, bytes: number, target?: string): void {
    const mode = kind === 'symlink' ? 0o777 : sentMode(this.#fullPath(path), kind, Number(stats.mode))
    const entry: TreeEntry = { kind, path, mode, bytes }
    if (target !== undefined) entry.target = target
    if (this.#options.hasTimes) entry.modifiedAtUs = sentTimeUs(Number(stats.mtimeNs / 1000n))
    this.#tree.add(entry)
    if (kind !== 'directory' && path !== IGNORE_FILE) this.#fileCount++
  }

  #notATree(reason: string): Error {
    return fail('path-not-readable', { path: this.#root, reason })
  }

  #leaveOut(path: string, reason: string): void {
    if (++this.#leftOut <= MAX_WARNINGS) this.#warnings.push(`${this.#fullPath(path)} was left out: ${reason}.`)
  }
}

/** Whether an error means that the entry has just changed its kind, for example to a link, a socket or a file. */
function isAnotherKind(error: unknown): boolean {
  return ['ELOOP', 'EMLINK', 'EINVAL', 'EISDIR', 'ENXIO'].includes(errnoOf(error) ?? '')
}
