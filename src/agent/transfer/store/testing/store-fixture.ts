/** Helpers for the store's tests: hash and signatures as in the agent, contents made from a seed, and temporary data directories. */
import { blake3 } from '@napi-rs/blake-hash'
import { spawnSync } from 'node:child_process'
import { createCipheriv, createPrivateKey, createPublicKey, generateKeyPairSync, sign, verify, type KeyObject } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { TestContext } from 'node:test'
import { Chunker } from '../../../../core/content/chunker.ts'
import type { Manifest } from '../../../../core/content/manifest.ts'
import { buildSealed, ManifestAuthor } from '../../../../core/content/manifest-author.ts'
import type { Signer } from '../../../../core/content/primitives.ts'
import { encodeTree, sortTree, treeFileBytes, type TreeEntry } from '../../../../core/content/tree.ts'
import { concatBytes } from '../../../../core/lib/bytes.ts'
import { Directory } from '../../../../system/files/directory.ts'
import { removeTree } from '../../../../outputs/removal.ts'
import { openStore, type Store, type StoredContent, type StoreEvent, type StoreOptions } from '../store.ts'

/** A content as its author has it. */
export interface Sample {
  readonly manifest: Manifest
  readonly bytes: Uint8Array
}

/** BLAKE3-256. */
export function hash(bytes: Uint8Array): Uint8Array {
  return blake3(bytes)
}

const publicKeys = new Map<string, KeyObject>()

/** Ed25519 with raw public keys. */
export function verifySignature(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean {
  const x = Buffer.from(publicKey).toString('base64url')
  const key = publicKeys.get(x) ?? createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } })
  publicKeys.set(x, key)
  return verify(null, message, key, signature)
}

/** A new key pair. */
export function makeSigner(): Signer {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  const raw = Buffer.from(publicKey.export({ format: 'jwk' }).x ?? '', 'base64url')
  const key = createPrivateKey(privateKey.export({ format: 'pem', type: 'pkcs8' }))
  return { publicKey: raw, sign: (message) => sign(null, message, key) }
}

/** Deterministic bytes from a seed, by AES in counter mode at some gigabytes a second. */
export function randomBytes(seed: string, length: number): Uint8Array {
  const cipher = createCipheriv('aes-128-ctr', hash(Buffer.from(seed)).subarray(0, 16), new Uint8Array(16))
  return new Uint8Array(cipher.update(new Uint8Array(length)))
}

/** Lengths and hashes of the chunks of `bytes`. */
export function chunksOf(bytes: Uint8Array, averageBytes: number): { lengths: number[]; hashes: Uint8Array } {
  const chunker = new Chunker(averageBytes)
  const lengths = [...chunker.push(bytes), ...chunker.finish()]
  let at = 0
  const hashes = lengths.map((length) => hash(bytes.subarray(at, (at += length))))
  return { lengths, hashes: concatBytes(hashes) }
}

/** A sealed content, by default with chunks of 1 KiB on average. */
export function makeSample(bytes: Uint8Array, averageBytes: number = 1024, treeBytes: number = 0): Sample {
  const manifest = buildSealed(chunksOf(bytes, averageBytes), { averageBytes, mediaType: 'application/octet-stream', treeBytes, hash })
  return { manifest, bytes }
}

/** A sealed content with chunks of a fixed length, so that their number is known. */
export function makeEvenSample(bytes: Uint8Array, chunkBytes: number, averageBytes: number = 256): Sample {
  const lengths = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, i) =>
    Math.min(chunkBytes, bytes.length - i * chunkBytes),
  )
  const hashes = concatBytes(lengths.map((length, i) => hash(bytes.subarray(i * chunkBytes, i * chunkBytes + length))))
  return { manifest: buildSealed({ lengths, hashes }, { averageBytes, mediaType: '', treeBytes: 0, hash }), bytes }
}

/** A directory as a content; `files` hold the bytes of the entries of kind file, by path. */
export function makeTreeSample(
  entries: readonly TreeEntry[],
  files: Readonly<Record<string, Uint8Array>>,
  averageBytes: number = 1024,
): Sample {
  const withSizes = entries.map((entry) => ({ ...entry, bytes: files[entry.path]?.length ?? 0 }))
  const tree = encodeTree(withSizes)
  const parts = sortTree(withSizes).flatMap((entry) => (entry.kind === 'file' ? [files[entry.path] ?? new Uint8Array(0)] : []))
  const bytes = concatBytes([tree, ...parts])
  if (bytes.length !== tree.length + treeFileBytes(withSizes)) throw new Error('a file without bytes')
  return makeSample(bytes, averageBytes, tree.length)
}

/** The author of a content that grows. */
export function makeAuthor(averageBytes: number = 1024, expectedBytes?: number): ManifestAuthor {
  const nonce = randomBytes(String(process.hrtime.bigint()), 16)
  return new ManifestAuthor({ averageBytes, mediaType: '', treeBytes: 0, expectedBytes, signer: makeSigner(), nonce, hash })
}

/** The bytes of chunks `first` to `first + count − 1` as one part for each. */
export function partsOf({ manifest, bytes }: Sample, first: number, count: number): Uint8Array[] {
  return Array.from({ length: count }, (_, i) => bytes.subarray(manifest.chunkOffset(first + i), manifest.chunkOffset(first + i + 1)))
}

/** Writes all chunks and finishes. */
export async function fill(content: StoredContent, sample: Sample): Promise<void> {
  const count = sample.manifest.knownChunks
  if (count > 0) await content.write(0, count, partsOf(sample, 0, count))
  await content.finish()
}

/** Puts a whole content into the store. */
export async function put(store: Store, sample: Sample, name: string = 'sample'): Promise<StoredContent> {
  const content = await store.create(sample.manifest, { name })
  await fill(content, sample)
  return content
}

/** A directory that is removed after the test. */
export function temporaryDirectory(context: TestContext, parent: string = tmpdir()): string {
  const path = fs.mkdtempSync(join(parent, 'polycast-store-'))
  context.after(async () => {
    await using directory = await Directory.open(parent)
    await removeTree(directory, basename(path))
  })
  return path
}

/** A temporary directory in memory, if possible. For tests that open thousands of stores, each with its fsyncs. */
export function fastDirectory(context: TestContext): string {
  return temporaryDirectory(context, fs.existsSync('/dev/shm') ? '/dev/shm' : tmpdir())
}

const openStores = new WeakMap<TestContext, Store[]>()

/** A store that is closed after the test, with the events that it reported. */
export async function openSample(
  context: TestContext,
  directory: string,
  options: Partial<StoreOptions> = {},
): Promise<{ store: Store; events: StoreEvent[] }> {
  const events: StoreEvent[] = []
  const store = await openStore({ directory, hash, verify: verifySignature, onEvent: (event) => events.push(event), ...options })
  openStores.set(context, [...(openStores.get(context) ?? []), store])
  context.after(() => store.close())
  return { store, events }
}

/** Copies a data directory without its lock to `copy`, as a crash would leave it. Modification times survive in whole seconds. */
export function copyDataDirectory(directory: string, copy: string): void {
  for (const entry of fs.readdirSync(directory, { withFileTypes: true })) {
    if (entry.name.startsWith('lock')) continue
    const [from, to] = [join(directory, entry.name), join(copy, entry.name)]
    if (entry.isDirectory()) {
      fs.mkdirSync(to)
      copyDataDirectory(from, to)
    } else {
      fs.copyFileSync(from, to)
      const { mtime } = fs.statSync(from)
      fs.utimesSync(to, mtime, mtime)
    }
  }
}

const UNMOUNT_MS = 30_000

/** Mounts a tmpfs that is unmounted after the test. If this user may not mount, skips the test loudly and returns undefined. */
export function mountDisk(context: TestContext, options: string): string | undefined {
  return mount(context, ['-t', 'tmpfs', '-o', options, 'tmpfs'])
}

/** As `mountDisk`, for a new ext4 in the sparse file `image`. */
export function mountExt4(context: TestContext, image: string, bytes: number): string | undefined {
  fs.writeFileSync(image, '')
  fs.truncateSync(image, bytes)
  spawnSync('mkfs.ext4', ['-q', '-m', '0', '-b', '4096', '-O', '^has_journal', image]) // if this fails, so does the mount
  return mount(context, ['-t', 'ext4', '-o', 'loop,errors=continue', image])
}

/** As `mountExt4`, for a file system whose files can share blocks. It has the least size that XFS allows. */
export function mountXfs(context: TestContext): string | undefined {
  const image = join(temporaryDirectory(context), 'image')
  fs.writeFileSync(image, '')
  fs.truncateSync(image, 300 * 2 ** 20)
  spawnSync('mkfs.xfs', ['-q', '-m', 'reflink=1', image]) // if this fails, so does the mount
  return mount(context, ['-t', 'xfs', '-o', 'loop', image])
}

function mount(context: TestContext, what: readonly string[]): string | undefined {
  const path = fs.mkdtempSync(join(tmpdir(), 'polycast-disk-'))
  const { status, stderr, error } = spawnSync('mount', [...what, path], { encoding: 'utf8' })
  if (status !== 0) {
    fs.rmdirSync(path)
    const why = `NOT TESTED: a small file system cannot be mounted here: ${error?.message ?? stderr.trim()}`
    process.stderr.write(`${context.name}: ${why}\n`)
    context.skip(why)
    return undefined
  }
  context.after(async () => {
    // The stores on this disk are closed here. Hooks run in the order in which they were added, so the stores' own hooks run too late.
    for (const store of openStores.get(context) ?? []) await store.close()
    // Files that were held open may still be closing, and nothing awaits that.
    for (const endsAt = performance.now() + UNMOUNT_MS; spawnSync('umount', [path]).status !== 0;) {
      if (performance.now() > endsAt) throw new Error(`${path} is still mounted`)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    fs.rmdirSync(path)
  })
  return path
}
