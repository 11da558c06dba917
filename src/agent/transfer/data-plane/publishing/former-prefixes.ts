/**
 * Records where the objects of a prefix lie in its content, so that the next version reads only the changed objects. This is a cache: if a
 * file is missing or damaged, the objects are read from their source. Each file is named after the version of its prefix.
 *
 *   file = SHA-256 of the rest, content id (32 bytes), length of the tree u48, files × (mark of the object (16 bytes), its length u48)
 */
import { createHash } from 'node:crypto'
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isPolycastError } from '../../../../system/errors.ts'
import { FAMILY_DIGITS, type Listing } from '../../sources/kinds/listed-source.ts'
import type { ListedObject } from '../../sources/s3/bucket-listing.ts'
import { markOf } from '../../sources/s3/prefix-tree.ts'
import type { Store, StoredContent } from '../../store/contract.ts'

/** The decoded contents of one version's file. */
interface Note {
  readonly contentId: string
  /** The offset of each object in the content, by the object's mark. */
  readonly offsets: ReadonlyMap<string, number>
  readonly totalBytes: number
}

/** The most versions of a family that are searched for an object. */
const MAX_FAMILY = 8
const FOLDER = 's3-prefixes'
/** The most files that are kept. The oldest are removed first. */
const MAX_FILES = 256
const HASH_BYTES = 32
const MARK_BYTES = 16
const LENGTH_BYTES = 6
const HEAD_BYTES = HASH_BYTES + LENGTH_BYTES
const ENTRY_BYTES = MARK_BYTES + LENGTH_BYTES
/** The content is read in pieces of this length, which serve many small files. */
const PIECE_BYTES = 1024 * 1024

/** The objects that earlier versions have left in the store. */
export type FormerFiles = Pick<FormerPrefix, 'read'>

/** Finds the objects of the newest versions in this version's family: the versions that begin with the same `FAMILY_DIGITS` digits. */
export async function familyOf(store: Store, { version, files, blobs = new Map() }: Listing): Promise<FormerFiles> {
  const folder = join(store.directory, FOLDER)
  const members: FormerPrefix[] = []
  // Without the folder, or with a file that is removed meanwhile, the objects are read from their source.
  for (const name of await newestFirst(folder, version.slice(0, FAMILY_DIGITS)).catch(() => [])) {
    const member = await FormerPrefix.open(store, name)
    if (member !== undefined && members.push(member) === MAX_FAMILY) break
  }
  const blobIds = new Map([...blobs].map(([index, id]) => [files[index]!.key, id]))
  return {
    async *read(object, from, to) {
      const blob = FormerPrefix.ofBlob(store, object, blobIds.get(object.key))
      for (const member of blob === undefined ? members : [...members, blob])
        for await (const part of member.read(object, from, to)) {
          from += part.length
          yield part
        }
    },
  }
}

/** The content of an earlier version of a prefix. */
export class FormerPrefix {
  readonly #stored: StoredContent
  readonly #note: Note
  #piece: { readonly offset: number; readonly bytes: Uint8Array } = { offset: 0, bytes: new Uint8Array(0) }
  #isLost = false

  private constructor(stored: StoredContent, note: Note) {
    this.#stored = stored
    this.#note = note
  }

  /** Opens an earlier version. Returns undefined if its file or its content is not on this node. */
  static async open(store: Store, version: string): Promise<FormerPrefix | undefined> {
    const note = await readNote(store.directory, version)
    const stored = note === undefined ? undefined : store.find(note.contentId)
    return stored === undefined ? undefined : new FormerPrefix(stored, note!)
  }

  /** Treats a content that consists of a single object as an earlier version with only that object. */
  static ofBlob(store: Store, object: ListedObject, contentId: string | undefined): FormerPrefix | undefined {
    const stored = contentId === undefined ? undefined : store.find(contentId)
    const offsets = new Map([[markOf(object).toString('latin1'), 0]])
    return stored && new FormerPrefix(stored, { contentId: stored.id, offsets, totalBytes: object.bytes })
  }

  /** Yields the verified bytes of an object from `from` up to `to`, exclusive. Stops early, or yields nothing, if the store lacks them. */
  async *read(object: ListedObject, from: number, to: number): AsyncGenerator<Uint8Array, void> {
    const begin = this.#isLost ? undefined : this.#note.offsets.get(markOf(object).toString('latin1'))
    if (begin === undefined) return
    const end = begin + to
    for (let at = begin + from; at < end;) {
      if ((at < this.#piece.offset || at >= this.#piece.offset + this.#piece.bytes.length) && !(await this.#load(at))) return
      const part = this.#piece.bytes.subarray(at - this.#piece.offset, end - this.#piece.offset)
      at += part.length
      yield part
    }
  }

  async #load(offset: number): Promise<boolean> {
    try {
      this.#piece = { offset, bytes: await this.#stored.readBytes(offset, Math.min(PIECE_BYTES, this.#note.totalBytes - offset), true) }
      return true
    } catch (error) {
      // The content was evicted, or its delivered files were changed. The remaining bytes are read from the source.
      if (!isPolycastError(error)) throw error
      this.#isLost = true
      return false
    }
  }
}

/** Returns a function that tells whether a version had exactly this object. If the version's file is missing, it always says no. */
export async function objectsOfVersion(dataDirectory: string, version: string): Promise<(object: ListedObject) => boolean> {
  const note = await readNote(dataDirectory, version)
  return (object) => note?.offsets.has(markOf(object).toString('latin1')) === true
}

/** Notes the content of a version, in place of the version before it. Rejects with errno errors. */
export async function notePrefix(store: Store, { version, tree, files }: Listing, contentId: string, former = ''): Promise<void> {
  const body = Buffer.alloc(HEAD_BYTES + files.length * ENTRY_BYTES)
  body.write(contentId, 'hex')
  body.writeUIntBE(tree.length, HASH_BYTES, LENGTH_BYTES)
  for (const [index, file] of files.entries()) {
    markOf(file).copy(body, HEAD_BYTES + index * ENTRY_BYTES)
    body.writeUIntBE(file.bytes, HEAD_BYTES + index * ENTRY_BYTES + MARK_BYTES, LENGTH_BYTES)
  }
  const folder = join(store.directory, FOLDER)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  if (isVersion(former)) await rm(join(folder, former), { force: true })
  await writeFile(join(folder, version), [hashOf(body), body], { mode: 0o600 })
  await removeOldest(folder)
}

async function readNote(directory: string, version: string): Promise<Note | undefined> {
  if (!isVersion(version)) return undefined
  const file = await readFile(join(directory, FOLDER, version)).catch(() => Buffer.alloc(0))
  const body = file.subarray(HASH_BYTES)
  if (body.length < HEAD_BYTES || !hashOf(body).equals(file.subarray(0, HASH_BYTES))) return undefined
  const offsets = new Map<string, number>()
  let offset = body.readUIntBE(HASH_BYTES, LENGTH_BYTES)
  for (let at = HEAD_BYTES; at < body.length; at += ENTRY_BYTES) {
    offsets.set(body.toString('latin1', at, at + MARK_BYTES), offset)
    offset += body.readUIntBE(at + MARK_BYTES, LENGTH_BYTES)
  }
  return { contentId: body.toString('hex', 0, HASH_BYTES), offsets, totalBytes: offset }
}

async function removeOldest(folder: string): Promise<void> {
  if ((await readdir(folder)).length <= MAX_FILES) return
  for (const name of (await newestFirst(folder, '')).slice(MAX_FILES)) await rm(join(folder, name), { force: true })
}

/** The noted versions that begin with these digits. */
async function newestFirst(folder: string, digits: string): Promise<string[]> {
  const names = (await readdir(folder)).filter((name) => isVersion(name) && name.startsWith(digits))
  const files = await Promise.all(names.map(async (name) => ({ name, at: (await stat(join(folder, name))).mtimeMs })))
  return files.sort((a, b) => b.at - a.at).map(({ name }) => name)
}

function isVersion(text: string): boolean {
  return /^[0-9a-f]{64}$/.test(text)
}

function hashOf(bytes: Uint8Array): Buffer {
  return createHash('sha256').update(bytes).digest()
}
