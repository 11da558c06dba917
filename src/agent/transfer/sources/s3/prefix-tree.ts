/**
 * Turns the objects below a prefix into the tree of a directory. A key can be any text, so some keys are not valid paths inside the
 * directory. Those are left out with a warning. No key is rewritten to fit, since two keys could then become one file.
 */
import { createHash } from 'node:crypto'
import { encodeTree, MAX_NAME_BYTES, sortTree, treeProblem, type TreeEntry } from '../../../../core/content/tree.ts'
import { Selection } from '../../../../outputs/selection.ts'
import { fail } from '../../../../system/errors.ts'
import { checkedRules, IGNORE_FILE, MAX_IGNORE_FILE_BYTES, rulesIn, type SourceChoice } from '../../../../outputs/source-choice.ts'
import { readUpTo } from '../read-up-to.ts'
import { isDots } from './bucket.ts'
import type { ListedObject } from './bucket-listing.ts'

export interface PrefixTree {
  /** The encoded tree. */
  readonly tree: Uint8Array
  /** The objects that are the tree's files, in the tree's order. */
  readonly files: readonly ListedObject[]
  /** The objects that were left out and why, a sentence each. */
  readonly warnings: readonly string[]
  /** The rules of the prefix's own ignore file. */
  readonly rules: readonly string[]
}

export interface PrefixTreeOptions {
  readonly bucket: string
  readonly prefix: string
  /** Whether each file gets the modification time of its object. */
  readonly hasTimes: boolean
  readonly choice?: SourceChoice
}

/** The most objects and folders below one prefix. */
export const MAX_PREFIX_ENTRIES = 250_000
/** The most bytes of all their keys together. */
export const MAX_KEYS_BYTES: number = 64 * 1024 * 1024
/** Objects that were left out are named one by one up to this number. */
const MAX_WARNINGS = 100
const MAX_SHOWN_CHARACTERS = 300
const HADOOP_MARKER = '_$folder$'
export const FILE_MODE = 0o644
export const DIRECTORY_MODE = 0o755

/**
 * `read` gives the bytes of the ignore file, if the prefix has one. Errors: those of the listing and of `read`; rules-unusable;
 * source-not-found where it has no file and that is not allowed, source-failed where it is too long.
 */
export async function treeOf(
  listing: AsyncIterable<ListedObject> | Iterable<ListedObject>,
  options: PrefixTreeOptions,
  read?: (key: string) => Promise<AsyncIterable<Uint8Array>>,
): Promise<PrefixTree> {
  const { bucket, prefix, choice } = options
  const builder = new TreeBuilder(options)
  let file: ListedObject | undefined
  for await (const object of listing) {
    builder.add(object)
    if (object.key === prefix + IGNORE_FILE) file = object
  }
  if (file === undefined || file.bytes === 0 || read === undefined) return { ...builder.finish(), rules: [] }
  const where = `s3://${bucket}/${file.key}`
  const bytes = await readUpTo(await read(file.key), MAX_IGNORE_FILE_BYTES)
  if (bytes.length > MAX_IGNORE_FILE_BYTES)
    throw fail('rules-unusable', { where, reason: `it has more than ${MAX_IGNORE_FILE_BYTES} bytes` })
  const rules = rulesIn(bytes, where)
  // The order's rules win over those of the file, so no object that they have excluded is needed again.
  const again = new TreeBuilder({ ...options, choice: { ...choice, rules: checkedRules([...rules, ...(choice?.rules ?? [])], where) } })
  for (const object of builder.included) again.add(object)
  return { ...again.finish(), rules }
}

/** 16 bytes that tell an object from others, and from its other versions. */
export function markOf({ key, bytes, etag, modifiedAt }: ListedObject): Buffer {
  // The ETag is preferred to the time. An object that was rewritten with the same bytes keeps its ETag, and need not be read again.
  return createHash('sha256')
    .update(JSON.stringify([key, bytes, etag === '' ? modifiedAt : etag]))
    .digest()
    .subarray(0, 16)
}

class TreeBuilder {
  /** The added objects that no rule excludes. */
  readonly included: ListedObject[] = []
  readonly #options: PrefixTreeOptions
  readonly #location: string
  /** The objects that become files, by path. */
  readonly #files = new Map<string, ListedObject>()
  readonly #directories = new Set<string>()
  readonly #warnings: string[] = []
  readonly #selection: Selection
  #hasExcluded = false
  #leftOut = 0
  #entries = 0
  #keysBytes = 0

  constructor(options: PrefixTreeOptions) {
    this.#options = options
    this.#selection = new Selection(options.choice?.rules ?? [])
    this.#location = `s3://${options.bucket}/${options.prefix}`
  }

  add(object: ListedObject): void {
    const { key, bytes } = object
    const { prefix } = this.#options
    this.#count(key)
    // Consoles write an empty object with a slash at its end for each folder. Hadoop has an ending of its own.
    const ending = bytes === 0 && key.endsWith(HADOOP_MARKER) ? HADOOP_MARKER : '/'
    const isMarker = key.endsWith(ending)
    const path = key.slice(prefix.length, isMarker ? -ending.length : undefined)
    if (key.startsWith(prefix) && this.#selection.excludes(path, isMarker)) return void (this.#hasExcluded = true)
    this.included.push(object)
    if (!key.startsWith(prefix)) return this.#leaveOut(key, 'it is not below the prefix')
    const problem = key === prefix ? undefined : problemOf(path)
    if (problem !== undefined) return this.#leaveOut(key, problem)
    if (isMarker && bytes > 0) this.#leaveOut(key, 'the name of a file cannot end with a slash')
    if (!isMarker) this.#files.set(path, object)
    for (let folder = isMarker ? path : parentOf(path); folder !== '' && !this.#directories.has(folder); folder = parentOf(folder)) {
      this.#count(folder)
      this.#directories.add(folder)
    }
  }

  finish(): Omit<PrefixTree, 'rules'> {
    const entries: (TreeEntry & { readonly object?: ListedObject })[] = []
    for (const path of this.#directories) entries.push({ kind: 'directory', path, mode: DIRECTORY_MODE, bytes: 0 })
    for (const [path, object] of this.#files) {
      const time = this.#options.hasTimes ? { modifiedAtUs: 1000 * object.modifiedAt } : {}
      if (!this.#directories.has(path)) entries.push({ kind: 'file', path, mode: FILE_MODE, bytes: object.bytes, object, ...time })
      // Some tools mark a folder by an empty object of the same name.
      else if (object.bytes > 0) this.#leaveOut(object.key, 'a folder has the same name')
    }
    const sorted = sortTree(entries)
    const files = sorted.flatMap(({ object }) => object ?? [])
    // If a misspelt or emptied prefix were delivered as an empty directory, it would empty its destinations.
    const isEmpty = files.every(({ key }) => key === this.#options.prefix + IGNORE_FILE)
    if (isEmpty && this.#options.choice?.allowsEmpty !== true)
      throw fail('source-not-found', {
        url: this.#location,
        status: 404,
        cause: `: ${this.#whyEmpty()}; --allow-empty delivers it anyway`,
      })
    const problem = treeProblem(sorted)
    if (problem !== undefined) throw fail('source-failed', { url: this.#location, reason: problem })
    const more = this.#leftOut - this.#warnings.length
    return {
      tree: encodeTree(sorted),
      files,
      warnings: more === 0 ? this.#warnings : [...this.#warnings, `${more} more were left out.`],
    }
  }

  #whyEmpty(): string {
    if (this.#hasExcluded) return 'the rules exclude all objects below this prefix'
    if (this.#files.has(IGNORE_FILE)) return `this prefix has no file but ${IGNORE_FILE}`
    const [warning] = this.#warnings
    if (warning !== undefined) return `no object below this prefix can be a file; ${warning.slice(0, -1)}`
    return this.#entries === 0 ? 'no key begins with this prefix' : 'this prefix has only folder markers'
  }

  #count(key: string): void {
    this.#keysBytes += Buffer.byteLength(key)
    if (++this.#entries <= MAX_PREFIX_ENTRIES && this.#keysBytes <= MAX_KEYS_BYTES) return
    const limit = this.#entries > MAX_PREFIX_ENTRIES ? `${MAX_PREFIX_ENTRIES} objects and folders` : `${MAX_KEYS_BYTES} bytes of keys`
    throw fail('source-failed', { url: this.#location, reason: `it has more than ${limit}; name longer prefixes, one at a time` })
  }

  #leaveOut(key: string, reason: string): void {
    if (++this.#leftOut > MAX_WARNINGS) return
    const shown = key.slice(0, MAX_SHOWN_CHARACTERS).replaceAll(/\p{Cc}/gu, '?')
    this.#warnings.push(`s3://${this.#options.bucket}/${shown} was left out: ${reason}.`)
  }
}

/** Why a text cannot be a path inside a directory; undefined if it can. */
export function problemOf(path: string): string | undefined {
  const names = path.split('/')
  if (names.includes('..')) return 'the name ".." could lead out of the directory'
  if (names.some((name) => name === '' || isDots(name))) return 'a name in a path cannot be empty or "."'
  if (path.includes('\0')) return 'a name cannot hold a NUL'
  if (names.some((name) => Buffer.byteLength(name) > MAX_NAME_BYTES)) return `a name cannot have more than ${MAX_NAME_BYTES} bytes`
  return undefined
}

/** The parent of a path, or the empty string for a top-level name. */
export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}
