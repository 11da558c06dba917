import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { brotliCompressSync, constants, gzipSync } from 'node:zlib'
import { PART_SIZE_BYTES, PARTS } from '../../../core/differences/difference-format.ts'
import { rebuilt, someFiles, tarOf } from '../../../core/differences/testing/tar-fixture.ts'
import { Random } from '../../../core/lib/random.ts'
import { MemoryBudget } from '../../../system/memory/memory-budget.ts'
import { DifferenceThreads, type BlobPiece } from './difference-threads.ts'

const files = someFiles(new Random(1), 300, 30_000)
const older = gzipSync(tarOf(files))
const newer = gzipSync(tarOf(rebuilt(new Random(2), files)))
const never = new AbortController().signal

let directory: string
let differences: DifferenceThreads

before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'polycast-layers-'))
  differences = new DifferenceThreads({ directory: join(directory, 'layers'), keepFreeBytes: 0 })
})
after(async () => {
  await differences.close()
  await rm(directory, { recursive: true })
})

async function* piecesOf(bytes: Uint8Array, step: number = 50_000): AsyncGenerator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += step) yield bytes.subarray(at, at + step)
}

/** An input that stalls after its bytes, until the signal aborts. */
async function* stalled(bytes: Uint8Array, signal: AbortSignal): AsyncGenerator<Uint8Array, void, undefined> {
  yield bytes
  await new Promise((resolve) => signal.addEventListener('abort', resolve))
}

async function all<T>(pieces: AsyncIterable<T>): Promise<T[]> {
  const taken: T[] = []
  for await (const piece of pieces) taken.push(piece)
  return taken
}

async function made(from: Uint8Array = older, to: Uint8Array = newer, maxBytes: number = Infinity): Promise<Buffer> {
  return Buffer.concat(await all(differences.make(piecesOf(from), piecesOf(to), { maxBytes, signal: never })))
}

let usual: Promise<Buffer> | undefined

/** The difference from `older` to `newer`. It is made once, and no test changes its bytes. */
function usualDifference(): Promise<Buffer> {
  return (usual ??= made())
}

function applied(
  difference: Uint8Array,
  from: Uint8Array = older,
  signal: AbortSignal = never,
): AsyncGenerator<BlobPiece, void, undefined> {
  return differences.apply(piecesOf(from), piecesOf(difference, 1000), { blobBytes: newer.length, signal })
}

const isRight = ({ offset, bytes }: BlobPiece): boolean => newer.compare(bytes, 0, bytes.length, offset, offset + bytes.length) === 0

test('a rebuilt layer is put together in order from the previous build and a small difference', async () => {
  const difference = await usualDifference()
  assert.ok(difference.length < newer.length / 100, `${difference.length} of ${newer.length} bytes`)
  const pieces = await all(applied(difference))
  assert.ok(pieces.length > 3)
  assert.deepEqual(Buffer.concat(pieces.map(({ bytes }) => bytes)), newer)
  assert.deepEqual(await readdir(join(directory, 'layers')), [])
})

test('a plain tar is put together from the gzip of the previous build', async () => {
  const plain = tarOf(rebuilt(new Random(2), files))
  const difference = piecesOf(await made(older, plain, plain.length / 100))
  const pieces = await all(differences.apply(piecesOf(older), difference, { blobBytes: plain.length, signal: never }))
  assert.ok(Buffer.concat(pieces.map(({ bytes }) => bytes)).equals(plain))
})

test('making a difference fails if a layer cannot be taken apart, or the layers have nothing in common', async () => {
  const zstd = Buffer.concat([Buffer.from([0x28, 0xb5, 0x2f, 0xfd]), Buffer.alloc(1000)])
  await assert.rejects(made(older, zstd), { code: 'difference-impossible', message: /the newer one is no gzip/ })
  await assert.rejects(made(zstd), { code: 'difference-impossible', message: /the older one is no gzip/ })
  await assert.rejects(made(older, newer.subarray(0, 100_000)), { code: 'difference-impossible', message: /newer one has damaged gzip/ })
  const other = gzipSync(tarOf(someFiles(new Random(3), 100, 30_000)))
  await assert.rejects(made(older, other, other.length / 2), { code: 'difference-impossible', message: /takes more than/ })
})

test('with the wrong older layer, the rebuilt bytes are right as far as it matches the right layer', async () => {
  const difference = await usualDifference()
  const otherFiles = files.map((file, i) => (i === 200 ? { ...file, bytes: file.bytes.map((byte) => byte ^ 1) } : file))
  const pieces = await all(applied(difference, gzipSync(tarOf(otherFiles))))
  const right = pieces.filter(isRight).reduce((sum, { bytes }) => sum + bytes.length, 0)
  assert.ok(right < newer.length && right > 0, `${right} of ${newer.length} bytes are right`)
  await assert.rejects(all(applied(difference, older.subarray(0, 200_000))), { code: 'difference-impossible' })
  assert.equal((await all(applied(difference, gzipSync('short')))).filter(isRight).length, 0)
})

test('a truncated, damaged or bogus difference is refused, and the pieces before the fault are right', async () => {
  const difference = await usualDifference()
  const cut = applied(difference.subarray(0, difference.length - 10))
  await assert.rejects(
    async () => {
      for await (const piece of cut) assert.ok(isRight(piece))
    },
    { code: 'difference-damaged', message: /cut off/ },
  )
  await assert.rejects(all(applied(difference.subarray(0, 4))), { code: 'difference-impossible', message: /was computing it gave up/ })
  await assert.rejects(all(applied(newer)), { code: 'difference-damaged', message: /does not begin as one/ })
  const random = new Random(4)
  for (let i = 0; i < 12; i++) {
    const bytes = Buffer.from(difference)
    const at = random.below(bytes.length)
    bytes[at] = (bytes[at] as number) ^ (1 << random.below(8))
    await all(applied(bytes)).catch((error: { code: string }) => assert.equal(error.code, 'difference-damaged'))
  }
})

test('a difference that would unpack to more than it says, or than is allowed, is refused', async () => {
  const magic = Buffer.from([0x50, 0x43, 0x44, 1])
  const bomb = brotliCompressSync(Buffer.alloc(2 ** 27), { params: { [constants.BROTLI_PARAM_QUALITY]: 2 } })
  for (const [plainBytes, message] of [
    [1000, /cannot be unpacked/],
    [2 ** 27, /past its limits/],
  ] as const) {
    const sizes = Buffer.alloc(PARTS.gzip * PART_SIZE_BYTES)
    sizes.writeUInt32BE(plainBytes, 0)
    sizes.writeUInt32BE(bomb.length, 4)
    await assert.rejects(all(applied(Buffer.concat([magic, sizes, bomb]))), { code: 'difference-damaged', message })
  }
})

test('a caller that aborts does not wait, and outside errors are passed on unchanged', async () => {
  const difference = await usualDifference()
  const controller = new AbortController()
  const waiting = differences.apply(piecesOf(older), stalled(difference.subarray(0, 100), controller.signal), {
    blobBytes: newer.length,
    signal: controller.signal,
  })
  const first = waiting.next()
  controller.abort(new Error('the client has gone'))
  await assert.rejects(first, /the client has gone/)
  await assert.rejects(all(applied(difference, older, controller.signal)), /the client has gone/)
  // oxlint-disable-next-line require-yield
  const broken = (async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    throw new Error('no such blob')
  })()
  await assert.rejects(all(differences.make(broken, piecesOf(newer), { maxBytes: Infinity, signal: never })), /no such blob/)
  for await (const piece of applied(difference)) {
    assert.ok(isRight(piece))
    break
  }
  assert.deepEqual(Buffer.concat((await all(applied(difference))).map(({ bytes }) => bytes)), newer)
})

test('when more layers are rebuilt at a time than memory allows, the extra job is refused at once', async () => {
  const difference = await usualDifference()
  const running = [1, 2, 3, 4].map(() => applied(difference))
  for (const pieces of running) await pieces.next()
  await assert.rejects(applied(difference).next(), { code: 'overloaded' })
  for (const pieces of running) await pieces.return()
  assert.ok((await applied(difference).next()).value)
})

test('when the scratch folder cannot be created or its disk is full, the error says so', async () => {
  await writeFile(join(directory, 'file'), '')
  for (const [scratch, code] of [
    [{ directory: join(directory, 'file/layers'), keepFreeBytes: 0 }, 'data-dir-unusable'],
    [{ directory: join(directory, 'full'), keepFreeBytes: 2 ** 60 }, 'no-space'],
  ] as const) {
    const other = new DifferenceThreads(scratch)
    await assert.rejects(all(other.make(piecesOf(older), piecesOf(newer), { maxBytes: Infinity, signal: never })), { code })
    await other.close()
  }
})

test('closing the threads ends their running jobs', async () => {
  const other = new DifferenceThreads({ directory: join(directory, 'closed'), keepFreeBytes: 0 })
  const controller = new AbortController()
  const waiting = all(other.make(stalled(older, controller.signal), piecesOf(newer), { maxBytes: Infinity, signal: never }))
  const ended = assert.rejects(waiting, { code: 'shutting-down' })
  await new Promise(setImmediate)
  await other.close()
  await ended
  controller.abort()
  await assert.rejects(all(other.make(piecesOf(older), piecesOf(newer), { maxBytes: Infinity, signal: never })), { code: 'shutting-down' })
})

test('a job does not wait for memory that is not free', async () => {
  const budget = new MemoryBudget(() => 2 ** 26)
  await budget.claim().waitFor(2 ** 26)
  const short = new DifferenceThreads({ directory, keepFreeBytes: 0 }, budget)
  await assert.rejects(all(short.make(piecesOf(older), piecesOf(newer), { maxBytes: 1, signal: never })), { code: 'overloaded' })
  await assert.rejects(all(short.apply(piecesOf(older), piecesOf(newer), { blobBytes: 1, signal: never })), { code: 'overloaded' })
})
