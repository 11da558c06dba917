/**
 * The tree of a directory. A directory's content begins with the encoded tree, followed by the bytes of all files in the tree's order
 * (docs/specs/01-manifest.md §6). Walking and writing directories is done outside core.
 *
 *   tree  = "PCT" 1, count varint, count × entry
 *   entry = kind u8 (0 file, 1 directory, 2 symbolic link; 4 more with a time, 8 with one before 1970),
 *           path lengthBytes, mode varint (≤ 0o777, and ≤ 0o1777 for a directory),
 *           file: bytes varint | symbolic link: target lengthBytes,
 *           with a time: modifiedAtUs varint, without its sign
 *
 * Paths and targets are bytes, as on Linux; lib/path-bytes.ts says how a string represents them. Entries are in depth-first order, with
 * names sorted by their bytes. Each entry follows its parent directory, which must be listed. So a stack of open directories is enough to
 * refuse duplicates, a file used as a directory, and a path through a symbolic link.
 */
import { assert } from '../lib/assert.ts'
import { firstAfter } from '../lib/bisect.ts'
import { pathFromBytes, pathToBytes } from '../lib/path-bytes.ts'
import { Reader } from '../wire/reader.ts'
import { isWireError, wireError, type WireError } from '../wire/wire-error.ts'
import { Writer } from '../wire/writer.ts'
import { KIND, readPrefix, writePrefix } from './format-header.ts'
import { MAX_TOTAL_BYTES, MAX_TREE_BYTES } from './limits.ts'

/** The media type of a content that is a directory. */
export const TREE_MEDIA_TYPE = 'application/vnd.polycast.tree'

/** A file, directory or symbolic link in a tree. */
export interface TreeEntry {
  kind: 'file' | 'directory' | 'symlink'
  /** Relative to the delivered directory, with '/' between names. Bytes that are not UTF-8 appear as lone surrogates. */
  path: string
  /** Permission bits, 0 to 0o777; 0o777 for a symbolic link. A directory may have the sticky bit too. */
  mode: number
  /** Length of a file; 0 for the others. */
  bytes: number
  /** Where a symbolic link points: any path, never followed by the receiver. */
  target?: string
  /**
   * Time of the last change, in microseconds since 1970. Present only if the order asked for times, because with times, touching a file
   * makes the tree a different content.
   */
  modifiedAtUs?: number
}

/** Entries of one tree. */
export const MAX_TREE_ENTRIES: number = 16 * 1024 * 1024
/** Bytes of the shortest encoded entry. */
export const MIN_ENTRY_BYTES = 5
/** `treeEntryCount` needs no more of a tree than this. */
export const TREE_HEAD_BYTES = 16
/** Bytes of a path, and of a link's target. */
export const MAX_PATH_BYTES = 4096
/** Bytes of one name in a path. */
export const MAX_NAME_BYTES = 255

const KINDS: readonly TreeEntry['kind'][] = ['file', 'directory', 'symlink']
/** Added to the kind of an entry that has a time. */
const HAS_TIME = 4
/** Added instead if that time is before 1970. */
const HAS_EARLY_TIME = 8
const MAX_ENTRY_BYTES = 2 * MAX_PATH_BYTES + 32
const PART_BYTES = 1024 * 1024
/** The prefix and the count. */
const MAX_HEAD_BYTES = 8
const LONE_SURROGATE = /\p{Surrogate}/u
const IS_ASCII = /^[\0-\x7f]*$/
const [SLASH, DOT] = [0x2f, 0x2e]
const BAD_MODE = 'has a mode beyond 0777'
const BAD_TARGET = 'is a symbolic link without a proper target'
const NO_PATH: Uint8Array = new Uint8Array(0)

/** The facts about each entry that are asked for most. `offsets` has one more row, for the end of the last file. */
interface Columns {
  /** Where the entry begins in the encoded tree. */
  readonly starts: Uint32Array
  readonly modes: Uint16Array
  readonly offsets: Float64Array
  /** The index after the last entry below it. */
  readonly ends: Uint32Array
}

/** A valid tree. It stays encoded, and takes 18 more bytes for each entry. An object for each would take ten times as much. */
export class Tree {
  readonly bytes: Uint8Array
  readonly count: number
  readonly #columns: Columns

  private constructor(bytes: Uint8Array, columns: Columns) {
    this.bytes = bytes
    this.count = columns.starts.length
    this.#columns = columns
  }

  /** Checks an encoded tree. Every path of the result is safe to join to a directory. */
  static read(bytes: Uint8Array): Tree | WireError {
    if (bytes.length > MAX_TREE_BYTES) return wireError('disconnect', 'a tree is longer than the limit')
    const { columns, problem } = scan(bytes) ?? {}
    if (columns === undefined) return wireError('disconnect', 'a tree is malformed')
    return problem === undefined ? new Tree(bytes, columns) : wireError('disconnect', `a tree is invalid: ${problem}`)
  }

  /** The length of the content: the tree and all its files. */
  get totalBytes(): number {
    return this.offsetAt(this.count)
  }

  at(index: number): TreeEntry {
    return readEntry(new Reader(this.bytes.subarray(this.#columns.starts[index])))
  }

  kindAt(index: number): TreeEntry['kind'] {
    return KINDS[this.bytes[this.#columns.starts[index]!]! % HAS_TIME]!
  }

  pathAt(index: number): string {
    return pathFromBytes(pathOf(this.bytes, this.#columns.starts[index]!))
  }

  /** The last names of consecutive entries, joined by slashes. That is much quicker than `pathAt` for each. */
  namesAt(first: number, end: number): string {
    const { bytes } = this
    const { starts } = this.#columns
    const joined = new Uint8Array((starts[end] ?? bytes.length) - starts[first]!)
    let length = 0
    for (let index = first; index < end; index++) {
      const path = pathOf(bytes, starts[index]!)
      for (let at = lastSlashOf(path) + 1, last = path.length; at < last; at++) joined[length++] = path[at]!
      joined[length++] = SLASH
    }
    return pathFromBytes(joined.subarray(0, length - 1))
  }

  /** Compares an entry's path without decoding it, as long as that is ASCII. */
  hasPath(index: number, path: string): boolean {
    const bytes = pathOf(this.bytes, this.#columns.starts[index]!)
    for (let at = 0, end = bytes.length; at < end; at++) {
      if (bytes[at]! >= 0x80) return pathFromBytes(bytes) === path
      if (bytes[at] !== path.charCodeAt(at)) return false
    }
    return bytes.length === path.length
  }

  modeAt(index: number): number {
    return this.#columns.modes[index]!
  }

  /** Where an entry's bytes begin in the content. They end where those of the next index begin. */
  offsetAt(index: number): number {
    return this.#columns.offsets[index]!
  }

  /** The index after an entry and all that are below it. */
  endOf(index: number): number {
    return this.#columns.ends[index]!
  }

  indexOf(path: string): number | undefined {
    const wanted = pathToBytes(path)
    const orderAt = (index: number): number => compare(pathOf(this.bytes, this.#columns.starts[index]!), wanted)
    const index = firstAfter(this.count, (other) => orderAt(other) < 0)
    return index < this.count && orderAt(index) === 0 ? index : undefined
  }

  *[Symbol.iterator](): Generator<TreeEntry, void> {
    for (let index = 0; index < this.count; index++) yield this.at(index)
  }
}

/** Encodes a tree entry by entry. They may come in any order, and the tree's own is the quickest. */
export class TreeWriter {
  /** The entries so far. */
  count = 0
  /** Why an entry could not be added. Later ones are ignored then. */
  problem: string | undefined
  /** The encoded entries, in parts. One buffer that doubles would leave as much garbage as it has bytes. */
  readonly #parts: Uint8Array[] = []
  #partsBytes = 0
  #writer: Writer = new Writer()

  add(entry: TreeEntry): void {
    if (this.problem !== undefined) return
    const problem = fieldProblem(entry)
    if (problem !== undefined) return void (this.problem = `${quote(entry.path)} ${problem}`)
    const writer = this.#writer
    writer.u8(KINDS.indexOf(entry.kind) + (entry.modifiedAtUs === undefined ? 0 : entry.modifiedAtUs < 0 ? HAS_EARLY_TIME : HAS_TIME))
    writePath(writer, entry.path)
    writer.varint(entry.mode)
    if (entry.kind === 'file') writer.varint(entry.bytes)
    if (entry.kind === 'symlink') writePath(writer, entry.target ?? '')
    if (entry.modifiedAtUs !== undefined) writer.varint(Math.abs(entry.modifiedAtUs))
    if (++this.count > MAX_TREE_ENTRIES) this.problem = 'there are more entries than the limit'
    if (this.#partsBytes + writer.length > MAX_TREE_BYTES - MAX_HEAD_BYTES)
      this.problem = `the list of its paths has more than ${MAX_TREE_BYTES} bytes`
    if (writer.length > PART_BYTES - MAX_ENTRY_BYTES) this.#endPart(PART_BYTES)
  }

  /**
   * The encoded tree, or the reason why the entries are none. If they had to be sorted, `fileOrder` has the files in the tree's order, each
   * as its number among the added files. Do not use the writer afterwards.
   */
  finish(): { tree: Uint8Array; fileOrder?: number[] } | string {
    if (this.problem !== undefined) return this.problem
    this.#endPart(0)
    const tree = this.#withHead(this.#parts.splice(0))
    const { columns, problem } = scan(tree)!
    if (problem === undefined) return { tree }
    const { starts } = columns
    const order = Array.from(starts.keys()).sort((a, b) => compare(pathOf(tree, starts[a]!), pathOf(tree, starts[b]!)))
    const parts = function* (): Generator<Uint8Array> {
      for (const index of order) yield tree.subarray(starts[index], starts[index + 1])
    }
    const sorted = this.#withHead(parts())
    let files = 0
    const numbers = Int32Array.from(starts, (start) => (KINDS[tree[start]! % HAS_TIME] === 'file' ? files++ : -1))
    return scan(sorted)!.problem ?? { tree: sorted, fileOrder: order.map((index) => numbers[index]!).filter((number) => number >= 0) }
  }

  #endPart(nextBytes: number): void {
    this.#partsBytes += this.#writer.length
    this.#parts.push(this.#writer.finish())
    this.#writer = new Writer(nextBytes)
  }

  #withHead(parts: Iterable<Uint8Array>): Uint8Array {
    const writer = new Writer(MAX_HEAD_BYTES + this.#partsBytes)
    writePrefix(writer, KIND.tree)
    writer.varint(this.count)
    for (const part of parts) writer.bytes(part)
    return writer.finish()
  }
}

/** The entries in the tree's order, which is the order of the files' bytes in the content too. */
export function sortTree<T extends TreeEntry>(entries: readonly T[]): T[] {
  const keyed = entries.map((entry) => ({ entry, key: orderKey(entry.path) }))
  return keyed.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)).map(({ entry }) => entry)
}

/** Total length of the tree's files, whose bytes follow the tree in the content. */
export function treeFileBytes(entries: readonly TreeEntry[]): number {
  return entries.reduce((sum, entry) => sum + entry.bytes, 0)
}

/** Says which entry keeps these entries, in any order, from being a valid tree, and why. Undefined if they are valid. */
export function treeProblem(entries: readonly TreeEntry[]): string | undefined {
  const tree = tryEncodeTree(entries)
  return typeof tree === 'string' ? tree : undefined
}

/** Encodes entries given in any order. A `treeProblem` in them is a bug. Bits that a tree does not carry are dropped. */
export function encodeTree(entries: readonly TreeEntry[]): Uint8Array {
  const tree = tryEncodeTree(entries.map((entry) => ({ ...entry, mode: entry.mode & carriedBits(entry.kind) })))
  assert(typeof tree !== 'string', `a tree to encode: ${typeof tree === 'string' ? tree : ''}`)
  return tree
}

/** The bits of a mode that a tree carries. Without its sticky bit, a directory would let each writer remove the files of all others. */
export function carriedBits(kind: TreeEntry['kind']): number {
  return kind === 'directory' ? 0o1777 : 0o777
}

/** Encodes entries given in any order, or gives their `treeProblem`. */
export function tryEncodeTree(entries: readonly TreeEntry[]): Uint8Array | string {
  const writer = new TreeWriter()
  for (const entry of entries) writer.add(entry)
  const result = writer.finish()
  return typeof result === 'string' ? result : result.tree
}

/** The entries of the tree in `bytes`, in its order, as objects. See `Tree.read`. */
export function decodeTree(bytes: Uint8Array): TreeEntry[] | WireError {
  const tree = Tree.read(bytes)
  return isWireError(tree) ? tree : [...tree]
}

/** Length of the tree at the start of `bytes`; undefined if the tree is cut off or malformed. */
export function treeLength(bytes: Uint8Array): number | undefined {
  const reader = new Reader(bytes)
  readPrefix(reader, KIND.tree)
  for (let left = reader.varint(); left > 0 && !reader.failed; left--) readFields(reader)
  return reader.failed ? undefined : bytes.length - reader.remaining
}

/** The number of entries that a tree announces in its first bytes; 0 if they are not those of a tree. */
export function treeEntryCount(head: Uint8Array): number {
  const reader = new Reader(head)
  readPrefix(reader, KIND.tree)
  return reader.varint()
}

/** Most paths are ASCII, and need no array of their own. */
function writePath(writer: Writer, path: string): void {
  if (!IS_ASCII.test(path)) return writer.lengthBytes(pathToBytes(path))
  writer.varint(path.length)
  for (let at = 0; at < path.length; at++) writer.u8(path.charCodeAt(at))
}

/** An entry as it is encoded. */
interface Fields {
  readonly kind: TreeEntry['kind']
  readonly path: Uint8Array
  readonly mode: number
  readonly bytes: number
  readonly target: Uint8Array | undefined
  readonly modifiedAtUs: number | undefined
}

function readFields(reader: Reader): Fields {
  const code = reader.u8()
  const kind = KINDS[code % HAS_TIME]
  if (kind === undefined || code >= HAS_EARLY_TIME + HAS_TIME) reader.fail()
  return {
    kind: kind ?? 'file',
    path: reader.lengthBytes(MAX_PATH_BYTES),
    mode: reader.varint(),
    bytes: kind === 'file' ? reader.varint() : 0,
    target: kind === 'symlink' ? reader.lengthBytes(MAX_PATH_BYTES) : undefined,
    modifiedAtUs: code >= HAS_EARLY_TIME ? readEarlyTime(reader) : code >= HAS_TIME ? reader.varint() : undefined,
  }
}

/** Zero is refused, so that a tree has only one encoding. */
function readEarlyTime(reader: Reader): number {
  const beforeUs = reader.varint()
  if (beforeUs === 0) reader.fail()
  return -beforeUs
}

function readEntry(reader: Reader): TreeEntry {
  const { kind, path, mode, bytes, target, modifiedAtUs } = readFields(reader)
  const entry: TreeEntry = { kind, path: pathFromBytes(path), mode, bytes }
  if (target !== undefined) entry.target = pathFromBytes(target)
  if (modifiedAtUs !== undefined) entry.modifiedAtUs = modifiedAtUs
  return entry
}

/** The path of the well-formed entry that begins at `start`. Its length takes one or two bytes. */
function pathOf(tree: Uint8Array, start: number): Uint8Array {
  const low = tree[start + 1]!
  if (low < 0x80) return tree.subarray(start + 2, start + 2 + low)
  return tree.subarray(start + 3, start + 3 + (low & 0x7f) + (tree[start + 2]! << 7))
}

/** Reads all entries, and names the first that keeps them from being a valid, sorted tree. Undefined if they are malformed. */
function scan(tree: Uint8Array): { columns: Columns; problem: string | undefined } | undefined {
  const reader = new Reader(tree)
  readPrefix(reader, KIND.tree)
  const count = reader.varint()
  if (count > MAX_TREE_ENTRIES || count * MIN_ENTRY_BYTES > reader.remaining) return undefined
  const [starts, modes, ends] = [new Uint32Array(count), new Uint16Array(count), new Uint32Array(count)]
  const offsets = new Float64Array(count + 1)
  offsets[0] = tree.length
  const open: { readonly index: number; readonly length: number }[] = []
  let previous = NO_PATH
  let problem: string | undefined
  for (let index = 0; index < count && !reader.failed; index++) {
    starts[index] = tree.length - reader.remaining
    const fields = readFields(reader)
    const { path } = fields
    modes[index] = fields.mode
    offsets[index + 1] = offsets[index]! + fields.bytes
    ends[index] = index + 1
    const parentBytes = lastSlashOf(path)
    // The path of each open directory is a beginning of the previous path.
    const shared = sharedBytes(previous, path)
    for (let last; (last = open.at(-1)) !== undefined && (last.length !== parentBytes || shared < parentBytes); open.pop())
      ends[last.index] = index
    const order = rankAt(previous, shared) - rankAt(path, shared)
    const own = entryProblem(fields) ?? placeProblem(order, parentBytes < 0 || open.length > 0)
    if (own !== undefined) problem ??= `${quote(pathFromBytes(path))} ${own}`
    if (fields.kind === 'directory') open.push({ index, length: path.length })
    previous = path
  }
  for (const { index } of open) ends[index] = count
  if (offsets[count]! - tree.length > MAX_TOTAL_BYTES) problem ??= 'the files are longer together than the limit'
  return reader.done() ? { columns: { starts, modes, offsets, ends }, problem } : undefined
}

/** `order` compares the previous path with this one. */
function placeProblem(order: number, hasParent: boolean): string | undefined {
  if (order >= 0) return order === 0 ? 'is there twice' : 'is not in order'
  return hasParent ? undefined : 'is in something that is not listed as a directory'
}

function entryProblem({ kind, path, mode, target }: Fields): string | undefined {
  if (path.length === 0) return 'is an empty path'
  if (path[0] === SLASH) return 'is an absolute path'
  // Reading the length of a typed array for each byte took 27 ms of 20,000 entries, so the loops read it once.
  for (let at = 0, start = 0, end = path.length; at <= end; at++) {
    const byte = at < end ? path[at] : SLASH
    if (byte === 0) return 'has a NUL in its path'
    if (byte !== SLASH) continue
    const length = at - start
    if (length === 0 || (length <= 2 && path[start] === DOT && path[at - 1] === DOT))
      return `has the name ${quote('.'.repeat(length))} in its path`
    if (length > MAX_NAME_BYTES) return `has a name of more than ${MAX_NAME_BYTES} bytes`
    start = at + 1
  }
  if (mode > carriedBits(kind)) return BAD_MODE
  return target !== undefined && (target.length === 0 || target.includes(0)) ? BAD_TARGET : undefined
}

/** Says why an entry has no well-formed encoding. */
function fieldProblem({ kind, path, mode, bytes, target, modifiedAtUs = 0 }: TreeEntry): string | undefined {
  if (!isPath(path)) return 'has a path that is not Unicode'
  if (isTooLong(path)) return `has a path of more than ${MAX_PATH_BYTES} bytes`
  if (!Number.isSafeInteger(mode) || mode < 0) return BAD_MODE
  if (!Number.isSafeInteger(bytes) || bytes < 0 || (kind !== 'file' && bytes !== 0)) return 'has an invalid length'
  if (!Number.isSafeInteger(modifiedAtUs)) return 'has an invalid time'
  if (kind !== 'symlink') return target === undefined ? undefined : 'has a target but is no symbolic link'
  if (target === undefined || !isPath(target)) return BAD_TARGET
  return isTooLong(target) ? `has a target of more than ${MAX_PATH_BYTES} bytes` : undefined
}

/** A character of a string takes at most three bytes. */
function isTooLong(path: string): boolean {
  return 3 * path.length > MAX_PATH_BYTES && pathToBytes(path).length > MAX_PATH_BYTES
}

function lastSlashOf(path: Uint8Array): number {
  let at = path.length - 1
  while (at >= 0 && path[at] !== SLASH) at--
  return at
}

function sharedBytes(a: Uint8Array, b: Uint8Array): number {
  const end = Math.min(a.length, b.length)
  let at = 0
  while (at < end && a[at] === b[at]) at++
  return at
}

/** The order of paths, as in `orderKey`. */
function compare(a: Uint8Array, b: Uint8Array): number {
  const at = sharedBytes(a, b)
  return rankAt(a, at) - rankAt(b, at)
}

function rankAt(path: Uint8Array, at: number): number {
  return at >= path.length ? -2 : path[at] === SLASH ? -1 : path[at]!
}

/** Whether `path` is the canonical string for its bytes. Two strings for the same bytes would give one file two names. */
function isPath(path: string): boolean {
  return !LONE_SURROGATE.test(path) || pathFromBytes(pathToBytes(path)) === path
}

/**
 * A sort key: one character for each byte of the path, with '/' as 0. In this order a directory's entries come right after it. The key is a
 * string because strings compare several times faster than arrays.
 */
function orderKey(path: string): string {
  if (IS_ASCII.test(path)) return path.replaceAll('/', '\0')
  let key = ''
  for (const byte of pathToBytes(path)) key += String.fromCharCode(byte === 0x2f ? 0 : byte)
  return key
}

/** Quotes a path for a message: shortened, and without characters that a terminal would act on. */
function quote(path: string): string {
  return JSON.stringify(path.length > 120 ? `${path.slice(0, 117)}...` : path).replace(/[\p{Cc}\p{Cf}]/gu, '\ufffd')
}
