/** Makes the contents of a storm. They share chunks with each other, and some compress well. */
import { createHash } from 'node:crypto'
import type { Random } from '#src/core/lib/random.js'
import { KIB, sampleBytes, sampleText } from '../../testing/cluster.ts'

/** One version of a file or a directory. Both tables are by relative path, and a single file has the path ''. */
export interface Version {
  readonly name: string
  readonly files: Readonly<Record<string, Buffer>>
  readonly hashes: Readonly<Record<string, string>>
}

const BLOCK_BYTES = 256 * KIB
/** Half of all blocks are one of this many. */
const COMMON_BLOCKS = 24
/** The most blocks of a single file. Small files take other ways through the agent than large ones. */
const MAX_BLOCKS = [0, 3, 14, 14, 36]

export function hashOf(bytes: Uint8Array): string {
  return createHash('sha1').update(bytes).digest('hex').slice(0, 16)
}

export function versionOf(name: string, files: Version['files']): Version {
  return { name, files, hashes: Object.fromEntries(Object.entries(files).map(([path, bytes]) => [path, hashOf(bytes)])) }
}

/** A single file. Versions of different names differ. */
export function newFile(name: string, random: Random, blocks: number = random.below(random.pick(MAX_BLOCKS) + 1)): Version {
  return versionOf(name, { '': bytesOf(name, random, blocks) })
}

/** A directory. It keeps some files of the `last` version, edits one, and may drop one. */
export function newTree(name: string, random: Random, last?: Version): Version {
  const made = (path: string): Buffer => bytesOf(`${name}/${path}`, random, random.below(5))
  const kept = (path: string): Buffer => (random.below(2) === 0 ? last?.files[path] : undefined) ?? made(path)
  return versionOf(name, {
    a: made('a'),
    edited: editedFrom(last?.files['edited'] ?? made('edited'), name),
    b: kept('b'),
    'sub/c': kept('sub/c'),
    [`sub/only-${random.below(3)}`]: made('only'),
  })
}

export function bytesIn(version: Version): number {
  return Object.values(version.files).reduce((sum, bytes) => sum + bytes.length, 0)
}

/** The same bytes with a word in every 40 KiB, so that most chunks change and a difference is short. */
function editedFrom(older: Buffer, word: string): Buffer {
  const bytes = Buffer.from(older)
  for (let at = 0; at < bytes.length; at += 40 * KIB) bytes.write(word, at)
  return bytes
}

/** A file of noise, of text, or of noise, text and zeros. */
function bytesOf(key: string, random: Random, blocks: number): Buffer {
  const makers = random.pick([[noise], [text], [noise, text, zeros]])
  const block = (index: number): Buffer =>
    random.pick(makers)(random.below(2) === 0 ? `common ${random.below(COMMON_BLOCKS)}` : `${key} ${index}`)
  return Buffer.concat([sampleBytes(key, 8 * KIB), ...Array.from({ length: blocks }, (_, index) => block(index))])
}

function noise(key: string): Buffer {
  return sampleBytes(key, BLOCK_BYTES)
}

function text(key: string): Buffer {
  return sampleText(key, BLOCK_BYTES)
}

function zeros(): Buffer {
  return Buffer.alloc(BLOCK_BYTES)
}
