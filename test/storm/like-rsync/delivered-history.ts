/** The test's own account of what deliveries have put at a destination. The manual gives such entries other rules than the machine's. */
import type { Author } from '../safety/visit.ts'
import { isAlike, isOpen, isUntouched, type Entry, type Snapshot } from './snapshots.ts'

export class DeliveredHistory {
  /** The source's entries at the last delivery. */
  sent: Snapshot = new Map()
  /** The path of that source. */
  source: string | undefined
  /** The paths that were closed at the source in any delivery. The machine may open them afterwards. */
  readonly sentClosed: Set<string> = new Set()
  /** The entries as that delivery left them. */
  #placed: Snapshot = new Map()
  /** Those of earlier deliveries that are still there, because they were excluded or changed. */
  #dormant: Snapshot = new Map()
  /** The entries of the last delivery whose mode nobody else has ever set. */
  #following: ReadonlySet<string> = new Set()
  /** The directories that were there, and not of the last delivery, when a source came to name them. They are the machine's. */
  #adopted: ReadonlySet<string> = new Set()

  /** The origin of an entry, as a send of `source` sees it. */
  authorOf(path: string, entry: Entry, source: string): Author {
    if (!this.mayBeDelivered(path, entry) || (entry.kind === 'directory' && this.#adopted.has(path))) return 'machine'
    if (!this.isDelivered(path, entry)) return 'polycast'
    return this.source === source ? 'source' : 'other source'
  }

  /** Whether the last delivery put it there, and the machine has left it alone. A directory may have been made anew unnoticed. */
  isDelivered(path: string, entry: Entry): boolean {
    return entry.kind === 'file' ? isUntouched(entry, this.#placed.get(path)) : isAlike(entry, this.#placed.get(path))
  }

  /** Whether some delivery put these bytes there. */
  mayBeDelivered(path: string, entry: Entry): boolean {
    return isAlike(entry, this.#placed.get(path)) || isAlike(entry, this.#dormant.get(path))
  }

  /** Whether the next delivery has to give a path exactly the mode of its source. `found` is the entry before that delivery. */
  followsSource(path: string, found: Entry | undefined, wanted: Entry): boolean {
    const placed = this.#placed.get(path)
    return found?.kind !== wanted.kind || (this.#following.has(path) && found.kind === placed?.kind && found.mode === placed.mode)
  }

  /** Notes a delivery of `wanted`. */
  add(source: string, wanted: Snapshot, before: Snapshot, after: Snapshot): void {
    const isAdopted = ([path, entry]: [string, Entry]): boolean =>
      entry.kind === 'directory' && after.get(path)?.inode === entry.inode && (this.#adopted.has(path) || !this.isDelivered(path, entry))
    this.#adopted = new Set([...before].filter(isAdopted).map(([path]) => path))
    this.#following = new Set([...wanted].flatMap(([path, entry]) => (this.followsSource(path, before.get(path), entry) ? path : [])))
    this.#dormant = new Map([...this.#dormant, ...this.#placed].filter(([path]) => after.has(path) && !wanted.has(path)))
    this.#placed = new Map([...after].filter(([path]) => wanted.has(path)))
    for (const [path, entry] of wanted) if (!isOpen(entry)) this.sentClosed.add(path)
    this.sent = wanted
    this.source = source
  }
}
