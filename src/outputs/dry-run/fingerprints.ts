/**
 * The fingerprints of a content: enough to tell which of its files a machine has, without their bytes. A dry run delivers them in place of
 * the content. The manifest cannot serve for that, because one chunk may span many small files.
 *
 *   fingerprints   "PCFP", treeBytes (6), totalBytes (6), the encoded tree, then a digest for each block of each file in the tree's order
 *   block          1 MiB of a file, or its rest
 *   digest         the first 16 bytes of the block's SHA-256
 *
 * Numbers are big-endian. A single file has no tree.
 */
import { createHash } from 'node:crypto'
import { Tree, treeLength } from '../../core/content/tree.ts'
import { isWireError } from '../../core/wire/wire-error.ts'
import { Entries } from '../phases/planned-entries.ts'

export const BLOCK_BYTES: number = 1024 * 1024
const DIGEST_BYTES = 16
const MAGIC = 'PCFP'
const HEAD_BYTES = 16
const READ_BYTES = 4 * BLOCK_BYTES

/** A complete content. */
export interface ReadableContent {
  readonly totalBytes: number
  readonly isTree: boolean
  read(offset: number, length: number): Promise<Uint8Array>
}

/** Decoded fingerprints. */
export interface Fingerprints {
  readonly treeBytes: number
  readonly totalBytes: number
  /** Undefined for a single file. */
  readonly tree: Tree | undefined
  readonly entries: Entries
  /** The number of each entry's first block. */
  readonly firstBlocks: Uint32Array
  /** Whether these are the bytes of a block. The blocks of all files are counted through from 0. */
  matches(block: number, bytes: Uint8Array): boolean
  /** Whether a block of this length has only zeros. */
  isZero(block: number, length: number): boolean
}

/** Reads a content once, and yields its encoded fingerprints. Rejects with the errors of reading, or if the tree is damaged. */
export async function* encodeFingerprints(content: ReadableContent): AsyncGenerator<Uint8Array, void> {
  const { totalBytes } = content
  const tree = content.isTree ? await readTree(content) : new Uint8Array()
  const { entries } = listingOf(tree, totalBytes) ?? {}
  if (entries === undefined || content.isTree !== tree.length > 0) throw new Error('the tree of the directory is damaged')
  const head = Buffer.alloc(HEAD_BYTES)
  head.write(MAGIC)
  head.writeUIntBE(tree.length, 4, 6)
  head.writeUIntBE(totalBytes, 10, 6)
  yield Buffer.concat([head, tree])
  let offset = tree.length
  let ahead: Uint8Array = new Uint8Array()
  const digests: Uint8Array[] = []
  for (let index = 0; index < entries.count; index++) {
    const bytes = entries.bytesAt(index)
    for (let at = 0; at < bytes; at += BLOCK_BYTES) {
      const length = Math.min(BLOCK_BYTES, bytes - at)
      if (ahead.length < length) {
        if (digests.length > 0) yield Buffer.concat(digests.splice(0))
        ahead = await content.read(offset, Math.min(READ_BYTES, totalBytes - offset))
      }
      digests.push(digestOf(ahead.subarray(0, length)))
      ahead = ahead.subarray(length)
      offset += length
    }
  }
  if (digests.length > 0) yield Buffer.concat(digests)
}

/** Undefined if the bytes are no fingerprints. */
export function decodeFingerprints(bytes: Buffer): Fingerprints | undefined {
  if (bytes.length < HEAD_BYTES || bytes.toString('latin1', 0, MAGIC.length) !== MAGIC) return undefined
  const [treeBytes, totalBytes] = [bytes.readUIntBE(4, 6), bytes.readUIntBE(10, 6)]
  const listing = listingOf(bytes.subarray(HEAD_BYTES, HEAD_BYTES + treeBytes), totalBytes)
  if (listing === undefined) return undefined
  const firstBlocks = new Uint32Array(listing.entries.count)
  let blocks = 0
  for (let index = 0; index < firstBlocks.length; blocks += Math.ceil(listing.entries.bytesAt(index++) / BLOCK_BYTES))
    firstBlocks[index] = blocks
  if (bytes.length !== HEAD_BYTES + treeBytes + blocks * DIGEST_BYTES) return undefined
  const digests = bytes.subarray(HEAD_BYTES + treeBytes)
  const has = (block: number, digest: Buffer): boolean => digest.equals(digests.subarray(block * DIGEST_BYTES, (block + 1) * DIGEST_BYTES))
  const ofZeros = digestOf(Buffer.alloc(BLOCK_BYTES))
  return {
    treeBytes,
    totalBytes,
    ...listing,
    firstBlocks,
    matches: (block, found) => has(block, digestOf(found)),
    isZero: (block, length) => has(block, length === BLOCK_BYTES ? ofZeros : digestOf(Buffer.alloc(length))),
  }
}

/** The encoded tree with which a content begins; empty if it is damaged. */
async function readTree(content: ReadableContent): Promise<Uint8Array> {
  let begin = Buffer.alloc(0)
  while (begin.length < content.totalBytes) {
    begin = Buffer.concat([begin, await content.read(begin.length, Math.min(READ_BYTES, content.totalBytes - begin.length))])
    const length = treeLength(begin)
    if (length !== undefined) return begin.subarray(0, length)
  }
  return new Uint8Array()
}

function listingOf(encoded: Uint8Array, totalBytes: number): Pick<Fingerprints, 'tree' | 'entries'> | undefined {
  const tree = encoded.length === 0 ? undefined : Tree.read(encoded)
  if (isWireError(tree) || (tree?.totalBytes ?? totalBytes) !== totalBytes) return undefined
  return { tree, entries: new Entries(totalBytes, tree, undefined) }
}

function digestOf(block: Uint8Array): Buffer {
  return createHash('sha256').update(block).digest().subarray(0, DIGEST_BYTES)
}
