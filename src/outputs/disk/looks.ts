/**
 * The results of lstat(2) for many names, in one typed array. An object for each name would cost five times the memory, and most of the
 * time of a delivery that changes little would go into making, copying and collecting those objects.
 */
import type { BigIntStats } from 'node:fs'
import { freeColumn, withLength } from './columns.ts'
import { lookOf, type Look, type Stamp } from '../../system/files/look.ts'
import type { Status } from '../../system/mounts/call-series.ts'

/** The words of a row that hold a field each. */
const [MODE, UID, GID, LINKS] = [0, 1, 2, 3] as const
/** The fields that follow take two words each, and are counted in those. Each comparison covers consecutive ones. */
const [DEV, CTIME, INODE, SIZE, MTIME, FIELDS] = [2, 3, 4, 5, 6, 7] as const
const WORDS = 2 * FIELDS
const [TYPE, REGULAR_FILE, DIRECTORY] = [0o170000, 0o100000, 0o040000]
/** The modes of a name that does not exist, and of one that could not be looked at. */
const [MISSING, FAILED] = [0, -1]

/** The fields of a file's status by which a replaced or changed file is recognized. */
export type FileStamp = Readonly<Pick<BigIntStats, 'dev' | 'ino' | 'size' | 'mtimeNs' | 'ctimeNs'>>

/** A table that grows as rows are set. A row that was not set stands for a missing name. */
export class Looks {
  /** Numbers are compared and copied without an allocation, and bigints are not. */
  #words: Int32Array
  /** The same memory. */
  #fields: BigInt64Array

  /** `rows` is the number of rows to make room for, or the result of `rows`. */
  constructor(rows: number | Int32Array = 0) {
    this.#words = typeof rows === 'number' ? new Int32Array(rows * WORDS) : rows.byteOffset % 8 === 0 ? rows : rows.slice()
    this.#fields = fieldsOf(this.#words)
  }

  /** A view of consecutive rows, as plain data for another thread or a file. */
  rows(first: number, end: number): Int32Array {
    this.#reserve(end)
    return this.#words.subarray(first * WORDS, end * WORDS)
  }

  setRows(first: number, rows: Int32Array): void {
    this.#reserve(first + rows.length / WORDS)
    this.#words.set(rows, first * WORDS)
  }

  /** `false` stands for a look that failed. */
  set(row: number, stats: Status | undefined | false): void {
    if (stats === undefined || stats === false) {
      this.#reserve(row + 1)
      this.#words[row * WORDS + MODE] = stats === false ? FAILED : MISSING
      return
    }
    this.setFile(row, stats)
    const words = this.#words
    const at = row * WORDS
    words[at + MODE] = Number(stats.mode)
    words[at + UID] = Number(stats.uid)
    words[at + GID] = Number(stats.gid)
    words[at + LINKS] = Number(stats.nlink)
  }

  /** Sets the row of a regular file of which only the stamp is known. */
  setFile(row: number, stamp: FileStamp): void {
    this.#reserve(row + 1)
    this.#words[row * WORDS + MODE] = REGULAR_FILE
    const fields = this.#fields
    const at = row * FIELDS
    fields[at + DEV] = stamp.dev
    fields[at + CTIME] = stamp.ctimeNs
    fields[at + INODE] = stamp.ino
    fields[at + SIZE] = stamp.size
    fields[at + MTIME] = stamp.mtimeNs
  }

  copy(row: number, from: Looks, fromRow: number): void {
    this.#reserve(row + 1)
    const words = this.#words
    const source = from.#words
    for (let word = 0; word < WORDS; word++) words[WORDS * row + word] = source[WORDS * fromRow + word]!
  }

  /** Undefined for a missing name, and false if the look failed. */
  at(row: number): Look | undefined | false {
    const mode = this.#modeAt(row)
    if (mode === MISSING || mode === FAILED) return mode === FAILED ? false : undefined
    const word = (field: number): number => this.#words[row * WORDS + field]! >>> 0
    const { dev, ino, size, mtimeNs, ctimeNs } = this.stampAt(row)
    return lookOf({ mode, uid: word(UID), gid: word(GID), nlink: word(LINKS), dev, ino, size, mtimeNs, ctimeNs })
  }

  stampAt(row: number): FileStamp {
    const fields = this.#fields
    const at = row * FIELDS
    return {
      dev: fields[at + DEV]!,
      ino: fields[at + INODE]!,
      size: fields[at + SIZE]!,
      mtimeNs: fields[at + MTIME]!,
      ctimeNs: fields[at + CTIME]!,
    }
  }

  /** The stamp of a regular file as it is recorded on disk. */
  recordedAt(row: number): Stamp | undefined {
    if (!this.isFile(row)) return undefined
    const { ino, size, mtimeNs, ctimeNs } = this.stampAt(row)
    return { bytes: Number(size), inode: String(ino), mtimeNs: String(mtimeNs), ctimeNs: String(ctimeNs) }
  }

  ctimeNsAt(row: number): bigint {
    return this.#fields[row * FIELDS + CTIME]!
  }

  isFile(row: number): boolean {
    return (this.#modeAt(row) & TYPE) === REGULAR_FILE
  }

  isDirectory(row: number): boolean {
    return (this.#modeAt(row) & TYPE) === DIRECTORY
  }

  /** Whether both rows are of regular files with the same inode, size and mtime, so that nobody has written in between. */
  isUntouched(row: number, other: Looks, otherRow: number): boolean {
    return this.#isEqual(row, other, otherRow, INODE)
  }

  /** As `isUntouched`, and with the same ctime. So the file's name and rights are unchanged too, and its mtime was not set back. */
  isSame(row: number, other: Looks, otherRow: number): boolean {
    return this.#isEqual(row, other, otherRow, CTIME)
  }

  /** As `isSame`, and on the same device. Only stamps that were taken since the last mount can be compared in this way. */
  isIdentical(row: number, other: Looks, otherRow: number): boolean {
    return this.#isEqual(row, other, otherRow, DEV)
  }

  /** Frees the memory of a table that is not used any more. */
  free(): void {
    freeColumn(this.#words)
  }

  #isEqual(row: number, other: Looks, otherRow: number, firstField: number): boolean {
    const words = this.#words
    const others = other.#words
    for (let word = 2 * firstField; word < WORDS; word++) if (words[WORDS * row + word] !== others[WORDS * otherRow + word]) return false
    return this.isFile(row) && other.isFile(otherRow)
  }

  #modeAt(row: number): number {
    return this.#words[row * WORDS + MODE] ?? MISSING
  }

  #reserve(rows: number): void {
    if (rows * WORDS <= this.#words.length) return
    this.#words = withLength(this.#words, rows * WORDS)
    this.#fields = fieldsOf(this.#words)
  }
}

/** Converts a stamp as it is recorded on disk. Its device is not known. */
export function fileStampOf({ bytes, inode, mtimeNs, ctimeNs }: Stamp): FileStamp {
  return { dev: 0n, ino: BigInt(inode), size: BigInt(bytes), mtimeNs: BigInt(mtimeNs), ctimeNs: BigInt(ctimeNs) }
}

function fieldsOf({ buffer, byteOffset, length }: Int32Array): BigInt64Array {
  return new BigInt64Array(buffer, byteOffset, length / 2)
}
