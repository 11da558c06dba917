/** An output takes the files that were staged while they arrived, and has the same result without them. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { MIN_BATCH_ENTRIES } from './disk/file-batches.ts'
import { EarlyStage } from './early-stage.ts'
import { readTree } from './open-job.ts'
import { writeOutput, type OutputOptions } from './output.ts'
import { Entries } from './phases/planned-entries.ts'
import { partPath } from './stage-name.ts'
import { mount, previewOf, SampleHost, stagesOf, temporaryDirectory, treeOf, type Files } from './testing/sample-source.ts'

const TEXTS = Object.fromEntries(Array.from({ length: 2 * MIN_BATCH_ENTRIES }, (_, index) => [`d${index % 3}/${index}`, `text ${index}`]))
const FILES: Files = { ...TEXTS, link: { target: 'd0' }, top: 'top', z: 'z'.repeat(5_000_000) }
const TREE = await readTree(treeOf(FILES))
const COUNT = Object.keys(FILES).length

function makeBed(context: TestContext) {
  const root = temporaryDirectory(context)
  const [site, host] = [join(root, 'site'), new SampleHost(temporaryDirectory(context))]
  /** Starts an early stage. The bytes of the last file arrive only when `finish` is called. */
  function begin(options: OutputOptions = {}, freeBytes: number = Infinity) {
    const whole = treeOf(FILES)
    const { id, totalBytes, treeBytes } = whole
    let [finish, stop, onWaiting] = [(): void => undefined, (): void => undefined, (): void => undefined]
    const rest = new Promise<void>((resolve, reject) => ([finish, stop] = [resolve, () => reject(new Error('stopped'))]))
    rest.catch(() => undefined) // avoids an unhandled rejection if no read is waiting
    const waiting = new Promise<void>((resolve) => (onWaiting = resolve))
    const readBytes = async (offset: number, length: number): Promise<Uint8Array> => {
      if (offset + length === totalBytes) {
        onWaiting()
        await rest
      }
      return whole.readBytes(offset, length)
    }
    const no = async (): Promise<boolean> => false
    const source = { id, totalBytes, treeBytes, readBytes, stop, rangeId: () => undefined, cloneTo: no, giveTo: no }
    const stage = new EarlyStage(source, site, { overwrite: true, ...options }, host, { admit: async (_, __, bytes) => bytes <= freeBytes })
    return { stage, waiting, finish }
  }
  /** Returns whether the output has read any bytes itself. */
  async function output(stage: EarlyStage, options: OutputOptions = {}): Promise<boolean> {
    const source = treeOf(FILES)
    const { files } = await writeOutput(source, site, { overwrite: true, ...options }, host, stage)
    assert.equal(files.written, COUNT)
    for (const [path, text] of Object.entries(FILES))
      if (typeof text === 'string') assert.ok(fs.readFileSync(join(site, path), 'utf8') === text, path)
    assert.deepEqual([...host.asides], [])
    return source.readBytesCount > 0
  }
  const entries = new Entries(0, TREE, undefined)
  /** Where an entry is before the stage is completed. */
  const staged = (path: string): string => {
    const index = entries.find(path.replace(/^site\//, ''))!
    return join(stagesOf(host)[0]!, entries.kindAt(index) === 'file' ? partPath(path, index) : path)
  }
  return { root, site, host, begin, output, staged }
}

test('at a missing or empty destination, files are staged under temporary names before the last ones have arrived', async (context) => {
  for (const exists of [false, true]) {
    const bed = makeBed(context)
    if (exists) fs.mkdirSync(bed.site)
    const { stage, waiting, finish } = bed.begin()
    await waiting
    assert.equal(fs.readFileSync(bed.staged(exists ? 'd1/1' : 'site/d1/1'), 'utf8'), 'text 1')
    assert.ok(
      !fs.readdirSync(bed.root, { recursive: true, encoding: 'utf8' }).some((path) => /\/(top|z|1)$/.test(path)),
      'no file has its name',
    )
    assert.match(fs.readdirSync(exists ? bed.site : bed.root).join(), /^\.polycast-[0-9a-f]{8}$/)
    finish()
    assert.equal(await bed.output(stage), false)
    const again = treeOf(FILES)
    assert.deepEqual(
      [(await writeOutput(again, bed.site, { overwrite: true }, bed.host)).files.unchanged, again.readBytesCount],
      [COUNT, 0],
    )
  }
})

test('a stage that is stopped leaves nothing', async (context) => {
  const bed = makeBed(context)
  const { stage, waiting } = bed.begin()
  await waiting
  stage.stop()
  await stage.ended
  assert.deepEqual([fs.readdirSync(bed.root), [...bed.host.asides]], [[], []])
  assert.equal(await bed.output(stage), true)
})

test('nothing is staged on a tight disk, or at a destination with files', async (context) => {
  const bed = makeBed(context)
  await bed.begin({}, 5_100_000).stage.ended
  fs.mkdirSync(bed.site)
  fs.writeFileSync(join(bed.site, 'mine'), '')
  await bed.begin().stage.ended
})

test('an output writes anew if the order, the destination or the staged files have changed', async (context) => {
  const changes: Record<string, (bed: ReturnType<typeof makeBed>) => OutputOptions | void> = {
    order: () => ({ placing: { mode: '0600' } }),
    destination: ({ site }) => void fs.mkdirSync(join(site, 'd0'), { recursive: true }),
    removed: ({ staged }) => fs.rmSync(staged('site/d1/1')),
    edited: ({ staged }) => fs.appendFileSync(staged('site/top'), '!'),
    link: ({ staged }) => fs.rmSync(staged('site/link')),
    nothing: () => undefined,
  }
  for (const [name, change] of Object.entries(changes)) {
    const bed = makeBed(context)
    const { stage, finish } = bed.begin()
    finish()
    await stage.whenStaged()
    assert.equal(await bed.output(stage, change(bed) ?? {}), name !== 'nothing', name)
  }
})

test("an output to the parent directory does not mistake the stage for the machine's own files", async (context) => {
  const bed = makeBed(context)
  const { stage, waiting } = bed.begin()
  await waiting
  const placing = { delete: true, maxDelete: '0' }
  assert.equal((await writeOutput(treeOf({ other: 'x' }), bed.root, { overwrite: true, placing }, bed.host)).files.removed, 0)
  assert.equal(await bed.output(stage), true)
})

test('a dry run does not list staged files as removals', async (context) => {
  const bed = makeBed(context)
  const { stage, waiting } = bed.begin()
  await waiting
  fs.writeFileSync(join(bed.root, 'mine'), '')
  const { preview } = await previewOf(treeOf({ other: 'x' }), bed.root, { placing: { delete: true } }, bed.host)
  assert.equal(preview.removed.count, 1)
  await stage.drop()
})

test('an output with delete does not reuse an early stage that is inside its destination', async (context) => {
  const bed = makeBed(context)
  fs.mkdirSync(bed.site)
  const { stage, finish } = bed.begin()
  finish()
  await stage.whenStaged()
  assert.equal(await bed.output(stage, { placing: { delete: true } }), true)
})

test('a disk that fills up ends the stage, and the output says so', async (context) => {
  const bed = makeBed(context)
  fs.mkdirSync(bed.site)
  if (!mount(context, bed.site, '-t', 'tmpfs', '-o', 'size=2m', 'tmpfs')) return
  const { stage, finish } = bed.begin()
  finish()
  await assert.rejects(stage.ended, /ENOSPC/)
  assert.deepEqual(fs.readdirSync(bed.site), [])
  await assert.rejects(bed.output(stage), /ENOSPC/)
  assert.deepEqual(fs.readdirSync(bed.site), [])
})
