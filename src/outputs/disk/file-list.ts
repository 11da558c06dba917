/**
 * Files that hold ranges of a content, each from its first byte on. They are kept in columns, for the reason given in looks.ts, and take
 * about 90 bytes each.
 */
import { lastAtMost } from '../../core/lib/bisect.ts'
import { freeColumn, withLength } from './columns.ts'
import { Looks, type FileStamp } from './looks.ts'
import { PathColumn, PATHS_PER_PAGE, type Paths } from './path-column.ts'

/** Consecutive files of a `FileList` as plain data, for another thread or a file. */
export interface FileColumns {
  /** See `PathColumn`. */
  readonly paths: readonly string[]
  readonly offsets: Float64Array
  readonly lengths: Float64Array
  readonly looks: Int32Array
}

/** The copies and the texts that are made of a part stay below 128 KiB, so they are freed soon and their memory is used again. */
const FILES_PER_PART = 4 * PATHS_PER_PAGE

export class FileList implements Paths {
  /** Each file as it was when it was last looked at. */
  readonly looks: Looks
  #paths: PathColumn = new PathColumn()
  #offsets: Float64Array
  #lengths: Float64Array

  /** `from` is the result of `toColumns`, whose arrays the list takes over, or the number of files to make room for. */
  constructor(from: FileColumns | number = 0) {
    this.#offsets = typeof from === 'number' ? new Float64Array(from) : from.offsets
    this.#lengths = typeof from === 'number' ? new Float64Array(from) : from.lengths
    this.looks = new Looks(typeof from === 'number' ? from : from.looks)
    if (typeof from !== 'number') this.#paths.append(from.paths, from.offsets.length)
  }

  static of(files: Iterable<{ path: string; offset: number; bytes: number; stamp: FileStamp }>): FileList {
    const list = new FileList()
    for (const { path, offset, bytes, stamp } of files) list.looks.setFile(list.add(path, offset, bytes), stamp)
    return list
  }

  get count(): number {
    return this.#paths.count
  }

  /** Appends a file and returns its index. The caller sets its row of `looks`. */
  add(path: string, offset: number, bytes: number): number {
    const index = this.count
    if (index === this.#offsets.length) this.#reserve(index + 1)
    this.#paths.add(path)
    this.#offsets[index] = offset
    this.#lengths[index] = bytes
    return index
  }

  /** Appends the next of another list's `parts`. */
  append({ paths, offsets, lengths, looks }: FileColumns): void {
    const first = this.count
    this.#reserve(first + offsets.length)
    this.#paths.append(paths, offsets.length)
    this.#offsets.set(offsets, first)
    this.#lengths.set(lengths, first)
    this.looks.setRows(first, looks)
  }

  at(index: number): { path: string; offset: number; bytes: number; stamp: FileStamp } {
    return { path: this.pathAt(index), offset: this.offsetAt(index), bytes: this.bytesAt(index), stamp: this.looks.stampAt(index) }
  }

  /** Absolute. Bytes that are not UTF-8 are encoded as in core/lib/path-bytes.ts. */
  pathAt(index: number): string {
    return this.#paths.pathAt(index)
  }

  /** Where a file's bytes begin in the content. */
  offsetAt(index: number): number {
    return this.#offsets[index]!
  }

  bytesAt(index: number): number {
    return this.#lengths[index]!
  }

  /** The offset after a file's last byte. */
  endOf(index: number): number {
    return this.#offsets[index]! + this.#lengths[index]!
  }

  /** The last file that begins at or before an offset, in a list that is in the content's order. */
  indexAt(offset: number): number {
    return lastAtMost(this.#offsets, offset, this.count)
  }

  /** Gives the files consecutive offsets from `start` on, and returns the end of the last. */
  lineUp(start: number): number {
    let offset = start
    for (let index = 0; index < this.count; offset += this.#lengths[index++]!) this.#offsets[index] = offset
    return offset
  }

  /** Gives each file the path that `rename` returns for it. */
  renameAll(rename: (path: string, index: number) => string): void {
    const paths = new PathColumn()
    for (let index = 0; index < this.count; index++) paths.add(rename(this.pathAt(index), index))
    this.#paths = paths
  }

  /** The indexes of the files for which `isWanted` holds. */
  where(isWanted: (index: number) => boolean): number[] {
    const indexes: number[] = []
    for (let index = 0; index < this.count; index++) if (isWanted(index)) indexes.push(index)
    return indexes
  }

  /** The indexes of the files that have bytes. */
  nonEmpty(): number[] {
    return this.where((index) => this.#lengths[index]! > 0)
  }

  /** A new list of the files at these indexes. */
  select(indexes: readonly number[]): FileList {
    const list = new FileList(indexes.length)
    for (const index of indexes) list.looks.copy(list.add(this.pathAt(index), this.offsetAt(index), this.bytesAt(index)), this.looks, index)
    return list
  }

  /** The files that have bytes. It is this very list if all have. */
  withoutEmpty(): FileList {
    return this.#lengths.subarray(0, this.count).includes(0) ? this.select(this.nonEmpty()) : this
  }

  /** A copy of all files. */
  toColumns(): FileColumns {
    return this.#copy(0, this.count)
  }

  /** Copies of about a thousand files at a time. */
  *parts(): Generator<FileColumns, void> {
    for (let first = 0; first < this.count; first += FILES_PER_PART) yield this.#copy(first, Math.min(this.count, first + FILES_PER_PART))
  }

  /** Frees the memory of a list that is not used any more. */
  free(): void {
    freeColumn(this.#offsets)
    freeColumn(this.#lengths)
    this.looks.free()
    this.#paths = new PathColumn()
  }

  #copy(first: number, end: number): FileColumns {
    return {
      paths: this.#paths.pages(first, end),
      offsets: this.#offsets.slice(first, end),
      lengths: this.#lengths.slice(first, end),
      looks: this.looks.rows(first, end).slice(),
    }
  }

  #reserve(count: number): void {
    this.#offsets = withLength(this.#offsets, count)
    this.#lengths = withLength(this.#lengths, count)
  }
}
