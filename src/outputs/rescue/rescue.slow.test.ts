/** An output saves the bytes that no delivery has written, and nothing else. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { OutputFailure } from '../../system/failures.ts'
import { writeOutput, type OutputOptions } from '../output.ts'
import { Staging } from '../phases/staging.ts'
import type { Rescued } from '../placing.ts'
import { mount, previewOf, SampleHost, SampleSource, temporaryDirectory, treeOf, type Files } from '../testing/sample-source.ts'

function makeBed(context: TestContext) {
  const top = temporaryDirectory(context)
  const [site, root, host] = [join(top, 'site'), join(top, 'rescued'), new SampleHost(join(top, 'records'))]
  const sourceOf = (files: Files | string) => (typeof files === 'string' ? new SampleSource(Buffer.from(files)) : treeOf(files))
  const deliver = async (files: Files | string, options: OutputOptions = {}) =>
    (await writeOutput(sourceOf(files), site, { overwrite: true, rescueRoots: [root], ...options }, host)).files
  const foresee = (files: Files, options: OutputOptions = {}) => previewOf(treeOf(files), site, { rescueRoots: [root], ...options }, host)
  const put = (path: string, text: string): void => {
    fs.mkdirSync(join(site, path, '..'), { recursive: true })
    fs.writeFileSync(join(site, path), text)
  }
  const read = (path: string): string => (fs.lstatSync(path).isFile() ? fs.readFileSync(path, 'utf8') : `-> ${fs.readlinkSync(path)}`)
  /** The texts of the rescued files of a directory. */
  const saved = ({ rescued }: { rescued?: Rescued }) =>
    Object.fromEntries(rescued?.paths.map((path) => [path, read(join(rescued.folder, site, path))]) ?? [])
  return { top, site, root, deliver, foresee, put, saved }
}

const isUnrescuable = (error: unknown): boolean => error instanceof OutputFailure && error.refusal?.code === 'own-files'

test('the files of another project are rescued, and those of another checkout are not', async (context) => {
  const { deliver, saved } = makeBed(context)
  await deliver({ 'index.html': 'shop' }, { placing: { sourceId: 'shop' } })
  assert.deepEqual(saved(await deliver({ 'index.html': 'v1', 'blog.js': 'v1' }, { placing: { sourceId: 'blog' } })), {
    'index.html': 'shop',
  })
  assert.deepEqual(saved(await deliver({ 'index.html': 'v2', 'blog.js': 'v2' }, { placing: { sourceId: 'checkout' } })), {})
})

for (const placing of [{}, { replace: true }]) {
  test(`with ${JSON.stringify(placing)}, own and edited files are rescued, also when their kind changes`, async (context) => {
    const { site, root, deliver, foresee, put, saved } = makeBed(context)
    put('foreign', 'own')
    put('equal', 'v1')
    const first = { foreign: 'v1', equal: 'v1', edited: 'v1', grows: 'v1', 'shrinks/a': 'v1', 'shrinks/b': 'v1', link: { target: 'a' } }
    assert.deepEqual(saved(await deliver(first, { placing })), { foreign: 'own' })
    const own = { edited: 'e1', grows: 'e2', 'shrinks/a': 'e3', 'shrinks/own': 'e4', taken: 'e5' }
    for (const [path, text] of Object.entries(own)) put(path, text)
    fs.rmSync(join(site, 'link'))
    fs.symlinkSync('mine', join(site, 'link'))
    const next = { foreign: 'v2', equal: 'v2', edited: 'v2', 'grows/a': 'v2', shrinks: 'v2', 'taken/a': 'v2', link: { target: 'b' } }
    const { preview } = await foresee(next, { placing })
    assert.equal(fs.readdirSync(root).length, 1)
    const files = await deliver(next, { placing })
    assert.deepEqual(saved(files), { ...own, link: '-> mine' })
    assert.deepEqual(preview.rescued, { ...files.rescued, folder: root })
    assert.equal(fs.statSync(root).mode & 0o777, 0o700)
  })

  test(`with ${JSON.stringify(placing)}, a redeploy rescues no file that was only touched or given other rights`, async (context) => {
    const { site, root, deliver } = makeBed(context)
    const version = (text: string): Files => Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`d${i % 3}/${i}`, text]))
    await deliver({ ...version('v1'), dropped: 'v1', link: { target: 'a' } }, { placing })
    fs.utimesSync(join(site, 'd0/0'), 5, 5)
    fs.chmodSync(join(site, 'd1/1'), 0o600)
    await deliver({ ...version('v2'), link: { target: 'b' } }, { placing })
    await deliver(version('v3'), { placing })
    assert.equal(fs.existsSync(root), false)
  })
}

test('a single file is rescued, and the same bytes are kept only once', async (context) => {
  const { site, root, deliver } = makeBed(context)
  const folders = []
  for (const text of ['own', 'own', 'new', 'own']) {
    fs.writeFileSync(site, text)
    const { rescued } = await deliver('v1')
    assert.equal(fs.readFileSync(join(rescued!.folder, site), 'utf8'), text)
    folders.push(rescued!.folder)
  }
  assert.deepEqual([new Set(folders).size, fs.readdirSync(root).length], [2, 2])
})

test('an edit that is made while the new files are staged is rescued', async (context) => {
  const { deliver, put, saved } = makeBed(context)
  await deliver({ a: 'v1' })
  context.mock.method(Staging.prototype, 'complete').mock.mockImplementationOnce(function (this: Staging) {
    put('a', 'late')
    put('new', 'late too')
    return this.complete()
  })
  assert.deepEqual(saved(await deliver({ a: 'v2', new: 'v2' })), { a: 'late', new: 'late too' })
})

test('a file that is written in place, or has another name, is rescued by a copy', async (context) => {
  const { top, site, deliver, put, saved } = makeBed(context)
  put('linked', 'own')
  put('mounted', '')
  fs.linkSync(join(site, 'linked'), join(top, 'other'))
  fs.writeFileSync(join(top, 'volume'), 'own')
  if (!mount(context, join(site, 'mounted'), '--bind', join(top, 'volume'))) return
  const files = await deliver({ linked: 'v1', mounted: 'v1' })
  fs.writeFileSync(join(top, 'other'), 'later')
  assert.deepEqual([saved(files), fs.readFileSync(join(top, 'volume'), 'utf8')], [{ linked: 'own', mounted: 'own' }, 'v1'])
})

test('without room for the rescue, the output and its dry run refuse, unless another root has room', async (context) => {
  const { top, site, root, deliver, foresee, put, saved } = makeBed(context)
  const big = 'x'.repeat(200_000)
  put('a', big)
  fs.mkdirSync(root)
  if (!mount(context, root, '-t', 'tmpfs', '-o', 'size=64k', 'tmpfs')) return
  assert.ok(isUnrescuable((await foresee({ a: 'v1', b: 'v1' })).refusal))
  await assert.rejects(deliver({ a: 'v1', b: 'v1' }), isUnrescuable)
  assert.deepEqual([fs.readdirSync(site), fs.readdirSync(root)], [['a'], []])
  const files = await deliver({ a: 'v1' }, { rescueRoots: [join(site, 'inside'), root, join(top, 'roomy')] })
  assert.deepEqual([saved(files), fs.readdirSync(site)], [{ a: big }, ['a']])
})

test('replace keeps excluded paths in place, and rescues the other files of the machine', async (context) => {
  const { site, deliver, put, saved } = makeBed(context)
  const placing = { replace: true, spare: ['/uploads/', '*.log'] }
  await deliver({ index: 'v1', old: 'v1' })
  const { ino } = fs.statSync(site)
  await deliver({ index: 'v2', old: 'v2' }, { placing })
  assert.notEqual(fs.statSync(site).ino, ino, 'nothing excluded is there, so it is replaced in one step')
  for (const path of ['uploads/a', 'var/x.log', 'var/own']) put(path, path)
  assert.deepEqual(saved(await deliver({ index: 'v3' }, { placing })), { 'var/own': 'var/own' })
  assert.deepEqual(fs.readdirSync(site, { recursive: true, encoding: 'utf8' }).toSorted(), [
    'index',
    'uploads',
    'uploads/a',
    'var',
    'var/x.log',
  ])
})

test('a directory that the machine has made does not give way to a link, although its files could be rescued', async (context) => {
  const { deliver, put } = makeBed(context)
  put('uploads/a', 'own')
  await assert.rejects(deliver({ uploads: { target: 'elsewhere' } }), (error) => /files of this machine/.test(JSON.stringify(error)))
})

test('a dropped file that turns out not to be removable fails the output, and stays in the record', async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ a: 'v1', old: 'v1' })
  const { unlink } = fs.promises
  const failing = context.mock.method(fs.promises, 'unlink', (path: fs.PathLike) =>
    String(path).endsWith('/old') ? Promise.reject(Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'unlink' })) : unlink(path),
  )
  await assert.rejects(deliver({ a: 'v2' }), (error) => (error as OutputFailure).refusal?.code === 'dest-unfinished')
  failing.mock.restore()
  assert.deepEqual([(await deliver({ a: 'v2' })).removed, fs.readdirSync(site)], [1, ['a']])
})
