/** The entries that a plan is made from. An output and its dry run get them in the same way. */
import type { Tree, TreeEntry } from '../../core/content/tree.ts'
import { ownUmask } from '../disk/own-umask.ts'
import type { Paths } from '../disk/path-column.ts'
import type { FileAttributes, Placing } from '../placing.ts'

/** An entry with its index in `Entries`, and the offset of its bytes in the content. */
export interface PlannedEntry {
  readonly entry: TreeEntry
  readonly index: number
  readonly offset: number
}

const [PLANNED, SPARED, UNCHANGED] = [0, 1, 2]

/** The mode that an entry counts as having at its source. */
export function sourceMode(mode: number, { isPrivate }: Placing): number {
  return isPrivate === true ? mode & ~0o077 : mode
}

/** The bits that the new entries of a content do not get. This process's umask applies only where the source has no modes. */
export function umaskFor({ hasNoModes }: Placing, attributes: FileAttributes | undefined, isTree: boolean): number {
  return hasNoModes === true || (attributes === undefined && !isTree) ? ownUmask() : 0
}

/**
 * All entries of a content, in the order of its tree. The first is the destination itself, whose path is ''. An entry is planned unless it
 * was set aside as spared or as unchanged.
 */
export class Entries implements Paths {
  readonly count: number
  readonly #top: TreeEntry
  readonly #tree: Tree | undefined
  readonly #roles: Uint8Array
  readonly #placing: Placing
  /** The index after the one that was found last. */
  #next = 0

  /** A content without a tree is one file. */
  constructor(totalBytes: number, tree: Tree | undefined, attributes: FileAttributes | undefined, placing: Placing = {}) {
    const time = attributes === undefined ? {} : { modifiedAtUs: Math.round(attributes.modifiedAtMs * 1000) }
    this.#top =
      tree === undefined
        ? { kind: 'file', path: '', mode: sourceMode(attributes?.mode ?? 0o644, placing), bytes: totalBytes, ...time }
        : { kind: 'directory', path: '', mode: sourceMode(attributes?.mode ?? 0o755 & ~ownUmask(), placing), bytes: 0, ...time }
    this.#tree = tree
    this.#placing = placing
    this.count = 1 + (tree?.count ?? 0)
    this.#roles = new Uint8Array(this.count)
  }

  at(index: number): PlannedEntry {
    const entry = index === 0 ? this.#top : this.#tree!.at(index - 1)
    entry.mode = this.modeAt(index)
    return { entry, index, offset: this.offsetAt(index) }
  }

  kindAt(index: number): TreeEntry['kind'] {
    return index === 0 ? this.#top.kind : this.#tree!.kindAt(index - 1)
  }

  pathAt(index: number): string {
    return index === 0 ? '' : this.#tree!.pathAt(index - 1)
  }

  /** See `Tree.namesAt`. The destination itself has no name. */
  namesAt(first: number, end: number): string {
    return this.#tree!.namesAt(first - 1, end - 1)
  }

  modeAt(index: number): number {
    return index === 0 ? this.#top.mode : sourceMode(this.#tree!.modeAt(index - 1), this.#placing)
  }

  /** Where an entry's bytes begin. For the index after the last it is the content's end. */
  offsetAt(index: number): number {
    return this.#tree === undefined ? index * this.#top.bytes : this.#tree.offsetAt(Math.max(0, index - 1))
  }

  bytesAt(index: number): number {
    return this.offsetAt(index + 1) - this.offsetAt(index)
  }

  /** The index after an entry and all that are below it. */
  endOf(index: number): number {
    return index === 0 ? this.count : this.#tree!.endOf(index - 1) + 1
  }

  /** The indexes of the entries directly in a directory, without the spared ones. */
  childrenOf(index: number): number[] {
    const children: number[] = []
    for (let child = index + 1; child < this.endOf(index); child = this.endOf(child)) if (!this.isSpared(child)) children.push(child)
    return children
  }

  /** The index of a path that is not spared. It is quickest for paths that are asked for in order. */
  find(path: string): number | undefined {
    const isNext = this.#next > 0 && this.#next < this.count && this.#tree!.hasPath(this.#next - 1, path)
    const inTree = isNext ? this.#next - 1 : path === '' ? -1 : this.#tree?.indexOf(path)
    if (inTree === undefined) return undefined
    this.#next = inTree + 2
    return this.isSpared(inTree + 1) ? undefined : inTree + 1
  }

  isPlanned(index: number): boolean {
    return this.#roles[index] === PLANNED
  }

  isSpared(index: number): boolean {
    return this.#roles[index] === SPARED
  }

  isUnchanged(index: number): boolean {
    return this.#roles[index] === UNCHANGED
  }

  countPlanned(first: number = 0, end: number = this.count): number {
    let planned = 0
    for (let index = first; index < end; index++) if (this.#roles[index] === PLANNED) planned++
    return planned
  }

  /** Sets an entry aside with all that are below it. */
  spare(index: number): void {
    this.#roles.fill(SPARED, index, this.endOf(index))
  }

  setUnchanged(index: number): void {
    this.#roles[index] = UNCHANGED
  }
}
