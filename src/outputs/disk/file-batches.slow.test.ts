/** Outputs of so many files that they are looked at, written and renamed in batches. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { koffi, readableBy } from '../testing/attributes.ts'
import { Directory } from '../../system/files/directory.ts'
import { DiskSyncs } from '../../system/files/disk-sync.ts'
import { errnoName, OutputFailure } from '../../system/failures.ts'
import { MIN_BATCH_ENTRIES, runBatchHere, type RunBatch } from './file-batches.ts'
import { writeOutput, type OutputOptions } from '../output.ts'
import { mount, SampleHost, temporaryDirectory, treeOf, type Files } from '../testing/sample-source.ts'

const COUNT = 3 * MIN_BATCH_ENTRIES

/** The tests that look at `syncfs` need a temporary folder on which it is used. */
const skip = await (async (): Promise<string | false> => {
  const [syncs, directory] = [new DiskSyncs(() => Promise.resolve(undefined)), await Directory.open(tmpdir())]
  await syncs.add('', directory)
  const isUsed = syncs.covers('')
  await Promise.all([syncs.close(), directory.close()])
  return !isUsed && 'NOT RUN: syncfs is not used in the temporary folder'
})()

function many(text: string, count: number = COUNT): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [`d${index % 3}/${index}`, `${text} ${index}`]))
}

function makeBed(context: TestContext) {
  const root = temporaryDirectory(context)
  const site = join(root, 'site')
  const bed = { root, site, calls: [] as string[], syncError: '', before: (_name: string): void => undefined, deliver, texts }
  const runBatch: RunBatch = (name, ...args) => {
    bed.calls.push(name)
    bed.before(name)
    return name === 'sync' && bed.syncError !== '' ? Promise.resolve(bed.syncError as never) : runBatchHere(name, ...args)
  }
  const host = Object.assign(new SampleHost(temporaryDirectory(context)), { runBatch })
  async function deliver(files: Files, options: OutputOptions = {}) {
    const source = treeOf(files)
    source.onPlace = (path) =>
      assert.ok(skip !== false || bed.calls.includes('sync') || !path.includes('.polycast-'), 'a file is synced before it is named')
    bed.calls = []
    return { source, ...(await writeOutput(source, site, { overwrite: true, roots: [root], ...options }, host)) }
  }
  function texts(files: Files): Record<string, string> {
    return Object.fromEntries(Object.keys(files).map((path) => [path, fs.readFileSync(join(site, path), 'utf8')]))
  }
  return bed
}

test('new files get their bytes, holes and rights, and unchanged ones are not read', async (context) => {
  const bed = makeBed(context)
  const files = { ...many('v1'), empty: '', zeros: '\0'.repeat(100_000), large: 'x'.repeat(2_000_000) }
  const all = { ...files, 'd0/run': { mode: 0o750, text: 'run' }, d1: { directory: 0o750 }, link: { target: 'd0' } }
  await bed.deliver(all)
  assert.deepEqual(bed.texts(files), files)
  assert.deepEqual(
    ['d0/run', 'd0/0', 'd1', 'd2'].map((path) => fs.statSync(join(bed.site, path)).mode & 0o777),
    [0o750, 0o644, 0o750, 0o755],
  )
  assert.ok(fs.statSync(join(bed.site, 'zeros')).blocks < 8)
  const again = await bed.deliver(all)
  assert.deepEqual([again.files.written, again.source.readBytesCount, bed.calls], [0, 0, ['look']])
})

test('replaced files keep their rights, and a sync comes before the first rename', { skip }, async (context) => {
  const bed = makeBed(context)
  await bed.deliver(many('v1'))
  fs.chmodSync(join(bed.site, 'd1/1'), 0o600)
  const { files } = await bed.deliver(many('v2'))
  assert.deepEqual([bed.texts(many('v2')), files.written, fs.statSync(join(bed.site, 'd1/1')).mode & 0o777], [many('v2'), COUNT, 0o600])
  assert.deepEqual([...new Set(bed.calls)], ['look', 'inspect', 'create', 'sync', 'lookAlong', 'rename'])
  assert.equal((await bed.deliver(many('v2'))).source.readBytesCount, 0)
})

test('an output that ends between two batches of renames leaves whole files, and the next one finishes it', async (context) => {
  const bed = makeBed(context)
  const count = 1030
  await bed.deliver(many('v1', count))
  bed.before = () => assert.ok(bed.calls.filter((name) => name === 'rename').length < 2, 'the thread has ended')
  await assert.rejects(bed.deliver(many('v2', count)), /the thread has ended/)
  const versions = Object.values(bed.texts(many('', count))).map((text) => text.split(' ')[0])
  assert.deepEqual(
    ['v1', 'v2'].map((version) => versions.filter((one) => one === version).length),
    [6, 1024],
  )
  bed.before = () => undefined
  const { files } = await bed.deliver(many('v2', count))
  assert.deepEqual([bed.texts(many('v2', count)), files.written, files.changedHere], [many('v2', count), count, 0])
})

test('when a file changes in each of many folders, one batch of each kind is enough, and equal files stay', { skip }, async (context) => {
  const bed = makeBed(context)
  const version = (text: string): Files =>
    Object.fromEntries(
      Array.from({ length: 2 * COUNT }, (_, index) => [`${index % 7}/${index >> 1}/${index % 2}`, index % 2 ? 'same' : text]),
    )
  await bed.deliver(version('v1'))
  const { files } = await bed.deliver(version('v2'))
  assert.deepEqual([bed.texts(version('')), files.written, files.unchanged], [version('v2'), COUNT, COUNT])
  assert.equal(bed.calls.join(), 'look,look,inspect,mayChange,inheritances,create,sync,lookAlong,rename,sync')
})

test(
  'folders share a stage only if their files inherit the same attributes, and unedited stale files are removed in batches',
  { skip },
  async (context) => {
    const bed = makeBed(context)
    const version = (name: string): Files => Object.fromEntries(Array.from({ length: COUNT }, (_, index) => [`${index}/${name}`, name]))
    await bed.deliver(version('old'))
    fs.writeFileSync(join(bed.site, '9/old'), 'edited')
    const list = readableBy(33)
    const hasList = koffi?.set(join(bed.site, '7'), 'system.posix_acl_default', list) === true
    let stages = 0
    bed.before = (name) => {
      if (name === 'create')
        stages = fs.readdirSync(bed.site, { recursive: true, encoding: 'utf8' }).filter((path) => /-[0-9a-f]{8}$/.test(path)).length
    }
    const { files } = await bed.deliver(version('new'))
    assert.deepEqual(
      [bed.texts(version('new')), files.removed, fs.readdirSync(join(bed.site, '9'))],
      [version('new'), COUNT - 1, ['new', 'old']],
    )
    assert.deepEqual([stages, bed.calls.filter((name) => name === 'unlink').length], [hasList ? 2 : 1, 1])
    const listed = ['6', '7', '8'].map((folder) => koffi!.get(join(bed.site, folder, 'new'), 'system.posix_acl_access').length > 0)
    assert.deepEqual(listed, [false, hasList, false])
  },
)

test('a sync that fails ends the output before the first rename', { skip }, async (context) => {
  const bed = makeBed(context)
  await bed.deliver(many('v1'))
  bed.syncError = 'EIO'
  await assert.rejects(bed.deliver(many('v2')), (error) => errnoName(error) === 'EIO')
  assert.deepEqual(bed.texts(many('v1')), many('v1'))
})

test('a directory that has become a link out of the roots is refused, although the files behind it are unchanged', async (context) => {
  const bed = makeBed(context)
  await bed.deliver(many('v1'))
  const outside = join(temporaryDirectory(context), 'd1')
  fs.renameSync(join(bed.site, 'd1'), outside)
  fs.symlinkSync(outside, join(bed.site, 'd1'))
  await assert.rejects(bed.deliver(many('v1')), (error) => error instanceof OutputFailure && error.refusal?.code === 'dest-outside-root')
})

test('when the disk is full, the error names the file and the old version stays', async (context) => {
  const bed = makeBed(context)
  fs.mkdirSync(bed.site)
  if (!mount(context, bed.site, '-t', 'tmpfs', '-o', 'size=1200k', 'tmpfs')) return
  await bed.deliver(many('v1'))
  await assert.rejects(
    bed.deliver(many('v2')),
    (error) => errnoName(error) === 'ENOSPC' && /\/site\/d\d\/\d+$/.test((error as OutputFailure).path!),
  )
  assert.deepEqual([bed.texts(many('v1')), fs.readdirSync(join(bed.site, 'd0')).length], [many('v1'), COUNT / 3])
})

/** Long rows of files that folders, links and empty folders interrupt, with a name that is not UTF-8. */
function mixedTree(): { texts: Record<string, string>; all: Files } {
  const paths = Array.from({ length: COUNT }, (_, index) => ['a/', 'a/', 'a/5/', 'a/5/deep/er/', ''][index % 5]! + `${index}f`)
  const texts = Object.fromEntries(paths.map((path) => [path, path]))
  return { texts, all: { ...texts, 'a/3': { directory: 0o755 }, 'a/7': { target: '5' }, 'a/caf\udce9': 'latin' } }
}

test('in a new directory every file gets its own name, whatever lies between it and its siblings', async (context) => {
  const bed = makeBed(context)
  const { texts, all } = mixedTree()
  await bed.deliver(all)
  assert.deepEqual(bed.texts(texts), texts)
  assert.equal(fs.readFileSync(Buffer.from(`${bed.site}/a/caf\xe9`, 'latin1'), 'utf8'), 'latin')
  assert.equal((await bed.deliver(all)).source.readBytesCount, 0, 'the record has the stamps that the files have under their names')
})

test('when a staged file deep in a new directory is removed or edited before a batch, the directory is staged again', async (context) => {
  const { texts, all } = mixedTree()
  const disturbances = { removed: fs.rmSync, edited: (path: string) => fs.appendFileSync(path, '!') }
  for (const batch of ['name', 'lookAlong'])
    for (const [what, disturb] of Object.entries(disturbances)) {
      const bed = makeBed(context)
      bed.before = (name) => {
        if (name !== batch) return
        bed.before = () => undefined
        const stage = fs.readdirSync(bed.root).find((one) => /^\.polycast-[0-9a-f]{8}$/.test(one))!
        const folder = join(bed.root, stage, 'site/a/5/deep/er')
        disturb(join(folder, fs.readdirSync(folder).toSorted().at(-2)!))
      }
      await bed.deliver(all)
      assert.deepEqual([bed.texts(texts), bed.calls.filter((name) => name === 'name').length], [texts, 2], `${what} before ${batch}`)
    }
})
