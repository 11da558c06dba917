/** Several cutters in one thread, which get their blocks in any order. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Chunker } from '../../../../core/content/index.ts'
import { fastDirectory, hash, randomBytes } from '../../store/testing/store-fixture.ts'
import { CutOrder } from './cut-order.ts'
import { leadBytes, type Block, type CutBlock, type CutPlan } from './cut-plan.ts'
import { LifeSigns } from '../../../../system/threads/life-signs.ts'
import { SharedEntries } from './shared-entries.ts'
import type { GuessedChunks } from '../../sources/ranges/guessed-chunks.ts'
import { BlockCutter, type CutterTools } from './block-cutter.ts'
import { GuessQueue } from './guess-queue.ts'
import { RangeCutter } from './range-cutter.ts'
import { LaneContent } from './thread/lane-content.ts'
import { LaneFiles } from './thread/lane-files.ts'
import { RunBuffers } from './thread/run-buffers.ts'

const AVERAGE_BYTES = 256
const BLOCK_BYTES = 5000
const BYTES = Buffer.concat([randomBytes('first', 15_000), Buffer.alloc(6000), randomBytes('second', 15_000)])

const chunker = new Chunker(AVERAGE_BYTES)
const lengths = [...chunker.push(BYTES), ...chunker.finish()]
const offsets = lengths.reduce((ends, length) => [...ends, ends.at(-1)! + length], [0])
const hashes = Buffer.concat(lengths.map((_, chunk) => hash(BYTES.subarray(offsets[chunk], offsets[chunk + 1]))))
const shape = fc.record({ bytes: fc.integer({ min: 700, max: BLOCK_BYTES }), isShort: fc.boolean() })
const shapeLists = fc.array(shape, { minLength: 1, maxLength: 4 })

function cutterOf(plan: CutPlan): { cutter: BlockCutter; content: LaneContent } {
  const tools = { files: new LaneFiles(new LifeSigns()), buffers: new RunBuffers() }
  const content = new LaneContent(SharedEntries.forContent(BYTES.length, AVERAGE_BYTES), 'origin', tools)
  content.senders = 1
  return { cutter: content.cutter(plan), content }
}

function blocksOf(path: string, plan: CutPlan, shapes: readonly { bytes: number; isShort: boolean }[]): Block[] {
  const blocks: Block[] = []
  for (let offset = 0; offset < BYTES.length; offset += blocks.at(-1)!.bytes) {
    const { bytes, isShort } = shapes[blocks.length % shapes.length]!
    const end = Math.min(BYTES.length, offset + bytes)
    const rangesFrom = Math.max(0, offset - leadBytes(plan))
    const ranges = [{ path, position: rangesFrom, bytes: end - rangesFrom }]
    const endsWith = end === BYTES.length ? 'byte' : isShort ? 'chunk' : 'run'
    blocks.push({ number: blocks.length, offset, bytes: end - offset, ranges, rangesFrom, endsWith })
  }
  return blocks
}

test('blocks of any length give the entries of the reference chunker, and each run lies whole in one lane', async (t) => {
  const path = join(fastDirectory(t), 'source')
  writeFileSync(path, BYTES)
  const property = fc.property(shapeLists, fc.integer({ min: 1, max: 9 }), async (shapes, strideChunks) => {
    const plan = { order: new CutOrder().memory, averageBytes: AVERAGE_BYTES, strideChunks, blockBytes: BLOCK_BYTES, copy: undefined }
    const lanes = [cutterOf(plan), cutterOf(plan), cutterOf(plan)]
    const reversed = blocksOf(path, plan, shapes).toReversed()
    const cuts = (await Promise.all(reversed.map((block) => lanes[block.number % 3]!.cutter.cut(block)))).toReversed()
    assert.deepEqual(
      cuts.flatMap((cut) => cut.lengths),
      lengths,
    )
    assert.deepEqual(Buffer.concat(cuts.map((cut) => cut.hashes)), hashes)
    if (shapes.some(({ isShort }) => isShort)) return
    for (let firstChunk = 0; firstChunk < lengths.length; firstChunk += strideChunks) {
      const count = Math.min(strideChunks, lengths.length - firstChunk)
      const kept = lanes.flatMap(({ content }) => content.kept({ firstChunk, count, bytes: 0 })?.bytes ?? [])
      assert.deepEqual(Buffer.concat(kept), BYTES.subarray(offsets[firstChunk], offsets[firstChunk + count]))
    }
  })
  // A wait for a turn does not keep the event loop alive, as a lane's port does.
  const alive = setInterval(() => undefined, 1000)
  await fc.assert(property, { seed: 1, numRuns: 25 }).finally(() => clearInterval(alive))
})

test('a file that has become shorter fails its block, and a stopped order ends the waits of the others', async (t) => {
  const path = join(fastDirectory(t), 'source')
  writeFileSync(path, BYTES.subarray(0, 12_000))
  const order = new CutOrder()
  const plan = { order: order.memory, averageBytes: AVERAGE_BYTES, strideChunks: 4, blockBytes: BLOCK_BYTES, copy: undefined }
  const [, second, third] = blocksOf(path, plan, [{ bytes: BLOCK_BYTES, isShort: false }])
  const { cutter } = cutterOf(plan)
  const waiting = cutter.cut(second!)
  await assert.rejects(cutter.cut(third!), { code: 'path-changed' })
  const alive = setInterval(() => undefined, 1000)
  order.stop()
  await assert.rejects(waiting, { code: 'cancelled' }).finally(() => clearInterval(alive))
})

/** The guesses for ranges of these lengths, which arrive in pieces. */
function guessesOf(rangeSizes: readonly number[], pieceBytes: number): GuessedChunks[] {
  const guesses: GuessedChunks[] = []
  for (let position = 0, index = 0; position < BYTES.length; index++) {
    const range = BYTES.subarray(position, position + rangeSizes[index % rangeSizes.length]!)
    const cutter = new RangeCutter(position, AVERAGE_BYTES)
    for (let at = 0; at < range.length; at += pieceBytes) {
      cutter.push(range.subarray(at, at + pieceBytes))
      guesses.push(...[cutter.take() ?? []].flat())
    }
    position += range.length
  }
  return guesses
}

/** Cuts a download in order, checks its entries, and returns how many of its bytes were read back. */
async function cutDownload(guesses: GuessedChunks[], shapes: Parameters<typeof blocksOf>[2], strideChunks: number): Promise<number> {
  const plan = { order: new CutOrder().memory, averageBytes: AVERAGE_BYTES, strideChunks, blockBytes: BLOCK_BYTES, copy: undefined }
  let readBytes = 0
  const read: CutterTools['read'] = ([range], buffer, skipBytes) => {
    assert.ok(skipBytes >= 0 && skipBytes + buffer.length <= range!.bytes, 'a read within the ranges of its block')
    readBytes += BYTES.copy(buffer, 0, range!.position + skipBytes)
  }
  const cutter = new BlockCutter(plan, { read, write: () => assert.fail('a write'), keep: (_first, _count, run) => run.release() })
  const queue = new GuessQueue()
  for (const guessed of guesses) queue.add(guessed)
  const cuts: CutBlock[] = []
  for (const block of blocksOf('data', plan, shapes))
    cuts.push(await cutter.cut({ ...block, guesses: queue.forBlock(block.rangesFrom, block.offset, block.offset + block.bytes) }))
  assert.deepEqual([cuts.flatMap((cut) => cut.lengths), Buffer.concat(cuts.map((cut) => cut.hashes))], [lengths, hashes])
  return readBytes
}

test('a download whose ranges were cut while they arrived has the entries of the reference chunker, wherever they begin', async () => {
  const rangeSizes = fc.array(fc.integer({ min: 100, max: 20_000 }), { minLength: 1, maxLength: 4 })
  const [pieces, runs] = [fc.integer({ min: 30, max: 3000 }), fc.integer({ min: 1, max: 9 })]
  const property = fc.property(rangeSizes, pieces, shapeLists, runs, async (sizes, pieceBytes, shapes, strideChunks) => {
    await cutDownload(guessesOf(sizes, pieceBytes), shapes, strideChunks)
  })
  await fc.assert(property, { seed: 1, numRuns: 100 })
})

test('guessed chunks are not read back, and a range makes no guesses in a stretch of zeros', async () => {
  const guesses = guessesOf([21_000], 1000)
  const guessedBytes = guesses.reduce((sum, { position, end }) => sum + end - position, 0)
  assert.ok(guessedBytes > 28_000 && guessedBytes <= 30_000, `${guessedBytes} bytes were guessed`)
  const readBytes = await cutDownload(guesses, [{ bytes: BLOCK_BYTES, isShort: false }], 4)
  assert.ok(readBytes < BYTES.length / 2, `${readBytes} bytes were read`)
})
