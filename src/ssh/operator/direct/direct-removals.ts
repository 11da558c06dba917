/**
 * Finds the entries of a host that go, by the rules of outputs/phases/removals.ts: those in the way of another kind, those that earlier
 * deliveries wrote and the content lacks, and with `delete` all others that the content lacks. Excluded paths stay.
 */
import { appendTo } from '../../../core/lib/multimaps.ts'
import { lingeringPaths, matchesStamp, type Delivered } from '../../../outputs/delivered.ts'
import { isReliable, type Look } from '../../../system/files/look.ts'
import { splitPath } from '../../../outputs/job.ts'
import type { Likeness } from '../../../outputs/local-changes.ts'
import { HISTORY } from '../../../outputs/release-links.ts'
import { isExcluded } from '../../../outputs/spared.ts'
import { foldedPath } from '../../../outputs/spelling.ts'
import { isInStage } from '../../../outputs/stage-name.ts'
import type { DirectSource } from './direct-source.ts'
import type { HostFiles } from './host-files.ts'
import { shortHash } from './host-looks.ts'
import { NeedsAgent } from './needs-agent.ts'

export interface Removal {
  readonly path: string
  readonly found: Look
  /** It has to go before an entry of the content can take its place, or that of a directory above it. */
  readonly isDisplaced: boolean
}

export class DirectRemovals {
  readonly #files: HostFiles
  readonly #source: DirectSource
  readonly #before: Delivered | undefined
  readonly #dropped: Delivered['entries']
  /** The entries that the content lacks, by their directories. A directory that may go has all of its entries here. */
  readonly #others = new Map<string, string[]>()
  readonly #displaced = new Set<string>()

  constructor(files: HostFiles, source: DirectSource, before: Delivered | undefined, dropped: Delivered['entries']) {
    this.#files = files
    this.#source = source
    this.#before = before
    this.#dropped = dropped
  }

  /** Looks at the paths of the content and of the record, and then into the directories that may go, one level at a time. */
  async lookAround(): Promise<void> {
    const [files, { planned, entries, placing }] = [this.#files, this.#source]
    if (!this.#source.isTree || files.at('')?.kind !== 'directory') return
    // A dropped file may lie in a directory of the host, which neither the content nor the record names.
    const dropped = [...lingeringPaths([...this.#dropped.keys()])].filter((path) => !this.#source.indexes.has(path))
    const paths = [...planned.map(({ entry }) => entry.path), ...dropped]
    const named = (kind: Look['kind']): string[] => planned.filter(({ entry }) => entry.kind === kind).map(({ entry }) => entry.path)
    const either = (kind: Look['kind']): string[] => {
      const found = new Set(named(kind))
      this.#before?.entries.forEach((known, path) => known.some((one) => one.kind === kind) && found.add(path))
      return [...found]
    }
    const directories = [...either('directory'), ...dropped.filter((path) => !this.#dropped.has(path))]
    const listed = placing.delete === true ? named('directory') : []
    let news = await files.look({ paths, directories, links: either('symlink'), listed })
    const isDirectory = (path: string): boolean => files.at(path)?.kind === 'directory'
    const mayGoWhole = (path: string): boolean => {
      const index = this.#source.indexes.get(path)
      if (index !== undefined) return entries.kindAt(index) !== 'directory'
      return (placing.delete === true || this.#isInTheWay(path)) && !isExcluded(placing, path, true) && !isInStage(path)
    }
    for (let looked = paths; ;) {
      for (const path of looked) if (!this.#source.indexes.has(path) && files.at(path)) appendTo(this.#others, splitPath(path)[0], path)
      const inner = looked.filter((path) => isDirectory(path) && mayGoWhole(path))
      if (inner.length + news.length === 0) return
      looked = news
      news = await files.look({ paths: looked, directories: inner, links: [], listed: inner })
    }
  }

  /** The recorded files that may go, and have to be read to tell whether they were changed. */
  inDoubt(): string[] {
    return this.#source.placing.delete === true ? [] : [...this.#dropped.keys()].filter((path) => this.likenessOf(path) === 'unsure')
  }

  /** As `compareWithRecord`, by the hashes that the host has printed. */
  likenessOf(path: string): Likeness {
    const found = this.#files.at(path)
    const matching =
      this.#before?.entries.get(path)?.filter((entry) => found && matchesStamp(entry, found, this.#files.targetOf(path))) ?? []
    if (matching.length === 0) return 'other'
    if (found!.kind !== 'file' || found!.bytes === 0) return 'same'
    if (matching.some(({ stamp }) => stamp?.ctimeNs === found!.ctimeNs) && isReliable(found!, this.#before!.at)) return 'same'
    const [hash, recorded] = [this.#files.hashes.get(path), matching.flatMap((entry) => entry.hash ?? [])]
    return hash === undefined || recorded.length === 0 ? 'unsure' : recorded.includes(shortHash(hash)) ? 'same' : 'other'
  }

  /**
   * Plans to remove an entry that is in the way, with all that is in it. Returns the first path that may not go, if there is one.
   * With `isWhole` the host's own files may go too.
   */
  displace(path: string, isWhole: boolean): string | undefined {
    this.#displaced.add(path)
    if (this.#files.closed.has(path) && this.#files.at(path)!.kind === 'directory') return path
    for (const inner of this.#others.get(path) ?? []) {
      const staying = this.#mayGo(inner, true, isWhole) ? this.displace(inner, isWhole) : inner
      if (staying !== undefined) return staying
    }
    return undefined
  }

  /** All entries that go, the innermost first. A directory among them stays if something is left in it. */
  all(): Removal[] {
    const others = [...this.#others.values()].flat().filter((path) => !this.#displaced.has(path) && this.#mayGo(path, false))
    // Where names that differ in case are one, an old spelling leads to an entry of the content.
    const folded = new Map(others.length === 0 ? [] : this.#source.planned.map(({ entry }) => [foldedPath(entry.path), entry.path]))
    const isNamed = (path: string): boolean => {
      const named = folded.get(foldedPath(path))
      return named !== undefined && this.#files.at(named)?.inode === this.#files.at(path)!.inode
    }
    const paths = [...this.#displaced, ...others.filter((path) => !isNamed(path))].toSorted().toReversed()
    return paths.map((path) => ({ path, found: this.#files.at(path)!, isDisplaced: this.#displaced.has(path) }))
  }

  #isInTheWay(path: string): boolean {
    const index = this.#source.indexes.get(path)
    return index === undefined ? this.#isInTheWay(splitPath(path)[0]) : this.#source.entries.kindAt(index) !== 'directory'
  }

  #mayGo(path: string, isInTheWay: boolean, isWhole: boolean = false): boolean {
    const { placing } = this.#source
    const { kind } = this.#files.at(path)!
    if (isExcluded(placing, path, kind === 'directory') || isInStage(path)) return false
    if (splitPath(path)[1] === HISTORY) throw new NeedsAgent(`${this.#files.shown(path)} belongs to a destination of releases`)
    if (kind === 'directory' && this.#files.closed.has(path)) throw new NeedsAgent(`${this.#files.shown(path)} may not be read`)
    if (placing.delete === true || isWhole || (isInTheWay && kind === 'directory')) return true
    const likeness = this.likenessOf(path)
    // Only an agent can compare a file with the checksum that an agent has recorded.
    if (likeness === 'unsure' && this.#files.hashes.has(path))
      throw new NeedsAgent(`${this.#files.shown(path)} may have been changed there`)
    return likeness === 'same'
  }
}
