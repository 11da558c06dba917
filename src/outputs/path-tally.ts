/** Counts paths and keeps the first ones, so that a list of any length fits into a receipt. */
import type { Misreading } from '../core/lib/hazards/misread-rules.ts'
import { topOf } from './job.ts'
import type { PathList } from './placing.ts'
import { HISTORY } from './release-links.ts'

/** The most bytes of the paths in one list of a dry run. A receipt has to fit into one call. */
const MAX_LIST_BYTES = 64 * 1024
/** The same for a list that the receipts of all members may have. */
export const MAX_LEFT_BYTES = 2048
const INNER_HISTORY = `/${HISTORY}`

export class PathTally {
  count = 0
  readonly #paths: string[] = []
  #freeBytes: number

  constructor(maxBytes: number = MAX_LIST_BYTES) {
    this.#freeBytes = maxBytes
  }

  add(path: string): void {
    this.count++
    if (this.#freeBytes < 0) return
    this.#freeBytes -= Buffer.byteLength(JSON.stringify(path))
    if (this.#freeBytes >= 0) this.#paths.push(path)
  }

  /** The kept paths are sorted. */
  list(): PathList {
    return { count: this.count, paths: this.#paths.toSorted() }
  }
}

/** Is told of each removal (hazards/misread-exclusions.ts). */
export interface ExclusionWatch {
  /** The rules that may be misread, each with the first removed file that it would protect as it was meant. */
  readonly found: ReadonlyMap<Misreading, string>
  add(path: string): void
}

/** The files and links that a plan removes. They are also counted for each name at the top, which may be a source of its own. */
export class RemovedFiles extends PathTally {
  readonly exclusions: ExclusionWatch
  /** The first subdirectory that would lose its history of releases. */
  releases: string | undefined
  readonly #tops = new Map<string, { count: number; readonly first: string }>()

  constructor(exclusions: ExclusionWatch) {
    super()
    this.exclusions = exclusions
  }

  override add(path: string): void {
    super.add(path)
    this.exclusions.add(path)
    if (path.endsWith(INNER_HISTORY)) this.releases ??= path.slice(0, -INNER_HISTORY.length)
    const top = topOf(path)
    const known = this.#tops.get(top)
    if (known === undefined) this.#tops.set(top, { count: 1, first: path })
    else known.count++
  }

  topNames(): string[] {
    return [...this.#tops.keys()]
  }

  /** Those at or below a name at the top, or with '' all of them. */
  below(top: string): { readonly count: number; readonly first?: string } {
    return top === '' ? { count: this.count, first: this.#tops.values().next().value?.first } : (this.#tops.get(top) ?? { count: 0 })
  }
}
