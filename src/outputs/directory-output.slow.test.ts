/** Delivering a directory onto an existing one. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import builtinFs, * as fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { withoutUndefined } from '../core/lib/testing/without-undefined.ts'
import { OutputFailure } from '../system/failures.ts'
import { writeOutput, type OutputOptions, type Written } from './output.ts'
import { Sweep } from './phases/sweep.ts'
import { koffi } from './testing/attributes.ts'
import { mount, SampleHost, stagesOf, temporaryDirectory, treeOf, type Files, type SampleSource } from './testing/sample-source.ts'

interface Bed {
  readonly root: string
  readonly site: string
  readonly records: string
  readonly host: SampleHost
  /** Delivers a directory to `site`. */
  readonly deliver: (files: Files | SampleSource, options?: OutputOptions) => Promise<Written>
}

function makeBed(context: TestContext): Bed {
  const root = temporaryDirectory(context)
  const records = temporaryDirectory(context)
  const [site, host] = [join(root, 'site'), new SampleHost(records)]
  const deliver = (files: Files | SampleSource, options: OutputOptions = {}): Promise<Written> =>
    writeOutput('places' in files ? (files as SampleSource) : treeOf(files), site, { overwrite: true, roots: [root], ...options }, host)
  context.after(() => {
    assert.deepEqual([...host.asides], [], 'nothing is left aside')
  })
  return { root, site, records, host, deliver }
}

/**
 * All files and links below a directory, with their text or target. Directories end in a slash. It recurses by hand, because the recursive
 * listing of newer Node versions follows links.
 */
function listed(directory: string, below = ''): Record<string, string> {
  const found: Record<string, string> = {}
  for (const entry of fs.readdirSync(directory, { withFileTypes: true }).toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(directory, entry.name)
    const name = `${below}${entry.name}`
    if (entry.isDirectory()) Object.assign(found, { [`${name}/`]: '' }, listed(path, `${name}/`))
    else found[name] = entry.isSymbolicLink() ? `-> ${fs.readlinkSync(path)}` : fs.readFileSync(path, 'utf8')
  }
  return found
}

const refused = (reason: RegExp) => (error: unknown) =>
  error instanceof OutputFailure && error.refusal?.code === 'dest-not-writable' && reason.test(error.refusal.params.reason)

function look(path: string): [inode: number, mtimeMs: number, ctimeMs: number] {
  const { ino, mtimeMs, ctimeMs } = fs.lstatSync(path)
  return [ino, mtimeMs, ctimeMs]
}

test('files of the machine stay, and those of earlier deliveries go when the new version lacks them', async (context) => {
  const { site, deliver } = makeBed(context)
  fs.mkdirSync(join(site, 'uploads'), { recursive: true })
  fs.writeFileSync(join(site, 'uploads', 'photo'), 'customer')
  fs.writeFileSync(join(site, 'index'), 'by hand')
  const first = await deliver({ index: 'v1', 'old/page': 'v1', 'old/deep/page': 'v1', link: { target: 'index' } })
  assert.deepEqual(withoutUndefined(first.files), { written: 4, unchanged: 0, removed: 0, changedHere: 0 })
  fs.writeFileSync(join(site, 'old', 'notes'), 'mine')
  const second = await deliver({ index: 'v2', 'new/page': 'v2' })
  assert.deepEqual(withoutUndefined(second.files), { written: 2, unchanged: 0, removed: 3, changedHere: 0 })
  assert.deepEqual(listed(site), {
    index: 'v2',
    'new/': '',
    'new/page': 'v2',
    'old/': '',
    'old/notes': 'mine',
    'uploads/': '',
    'uploads/photo': 'customer',
  })
})

test('when a new version drops many directories, they are all removed', async (context) => {
  const { site, deliver } = makeBed(context)
  const names = Array.from({ length: 100 }, (_, i) => `${i}`)
  await deliver(Object.fromEntries(names.map((name) => [`${name}/file`, 'v1'])))
  const { files } = await deliver({ '1/file': 'v1' })
  assert.deepEqual(withoutUndefined(files), { written: 0, unchanged: 1, removed: 99, changedHere: 0 })
  assert.deepEqual(listed(site), { '1/': '', '1/file': 'v1' })
})

test('a locally edited file is kept if the new version lacks it, and is otherwise replaced and counted', async (context) => {
  const { site, host, deliver } = makeBed(context)
  await deliver({ gone: 'v1', here: 'v1', same: 'v1' })
  for (const name of ['gone', 'here']) fs.writeFileSync(join(site, name), 'edited')
  const { files } = await deliver({ here: 'v1', same: 'v1' })
  assert.deepEqual(withoutUndefined(files), { written: 1, unchanged: 1, removed: 0, changedHere: 1 })
  assert.deepEqual(listed(site), { gone: 'edited', here: 'v1', same: 'v1' })
  assert.deepEqual(host.events, [{ what: 'kept', path: site, files: 1 }])
  await deliver({ here: 'v1' })
  assert.equal(fs.readFileSync(join(site, 'gone'), 'utf8'), 'edited', 'it belongs to the machine from then on')
})

test('an unchanged directory is not touched, nor are its bytes read again', async (context) => {
  const { site, records, deliver } = makeBed(context)
  const files = { a: 'one', 'b/c': 'two', 'b/link': { target: 'c' } }
  await deliver(files)
  const before = ['.', 'a', 'b', 'b/c', 'b/link'].map((name) => look(join(site, name)))
  const source = treeOf(files)
  const { files: counts } = await deliver(source)
  assert.deepEqual(withoutUndefined(counts), { written: 0, unchanged: 3, removed: 0, changedHere: 0 })
  assert.deepEqual(
    ['.', 'a', 'b', 'b/c', 'b/link'].map((name) => look(join(site, name))),
    before,
  )
  assert.equal(source.readBytesCount, 0)
  assert.deepEqual(source.places, [[join(site, 'a'), join(site, 'b/c')]], 'the store is told of the files that are there already')
  fs.rmSync(records, { recursive: true })
  const again = await deliver(files)
  assert.equal(again.files.unchanged, 3)
  assert.deepEqual(
    ['.', 'a', 'b', 'b/c', 'b/link'].map((name) => look(join(site, name))),
    before,
    'nor without a record',
  )
})

test('a changed file is replaced by rename in a directory that stays the same', async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ 'app/config': 'v1', 'app/data': 'as it was' })
  const directory = fs.openSync(join(site, 'app'), 'r')
  context.after(() => {
    fs.closeSync(directory)
  })
  const reader = fs.openSync(join(site, 'app', 'config'), 'r')
  const data = look(join(site, 'app', 'data'))
  await deliver({ 'app/config': 'v2', 'app/data': 'as it was' })
  assert.equal(fs.readFileSync(reader, 'utf8'), 'v1', 'who has the old one open reads it to its end')
  fs.closeSync(reader)
  assert.equal(fs.fstatSync(directory).ino, fs.statSync(join(site, 'app')).ino)
  assert.deepEqual(look(join(site, 'app', 'data')), data)
})

test('when the record is lost, damaged or from another machine, no file is removed', async (context) => {
  const { site, records, deliver } = makeBed(context)
  await deliver({ a: 'v1', b: 'v1' })
  fs.rmSync(records, { recursive: true })
  await deliver({ b: 'v2' })
  assert.deepEqual(listed(site), { a: 'v1', b: 'v2' })
  const [name = ''] = fs.readdirSync(records)
  fs.truncateSync(join(records, name), fs.statSync(join(records, name)).size - 10)
  await assert.rejects(deliver({ c: 'v3' }), /old-files-stay/)
  await deliver({ c: 'v3' }, { placing: { allow: ['old-files-stay'] } })
  assert.deepEqual(listed(site), { a: 'v1', b: 'v2', c: 'v3' })
  // Now the record is intact but describes other files, as on a machine that was cloned from an image.
  fs.rmSync(join(site, 'c'))
  fs.writeFileSync(join(site, 'c'), 'of this machine')
  await deliver({ d: 'v4' })
  assert.equal(fs.readFileSync(join(site, 'c'), 'utf8'), 'of this machine')
})

test('a delivery with delete that is interrupted does not hide the files which another user has delivered', async (context) => {
  const { site, host, deliver } = makeBed(context)
  fs.mkdirSync(site)
  fs.writeFileSync(join(site, 'dropped'), 'v1')
  const sweep = context.mock.method(Sweep.prototype, 'run', () =>
    Promise.reject(Object.assign(new Error('EIO'), { code: 'EIO', errno: -5, syscall: 'unlink' })),
  )
  await assert.rejects(deliver({ a: 'v2' }, { placing: { delete: true }, otherUsers: [0] }))
  sweep.mock.restore()
  // The stage is gone, and an agent would forget its name at the next start.
  host.asides.clear()
  await assert.rejects(deliver({ a: 'v3' }), /old-files-stay/)
  await deliver({ a: 'v3' }, { placing: { delete: true } })
  fs.writeFileSync(join(site, 'own'), 'own')
  await deliver({ a: 'v4' })
  assert.deepEqual(listed(site), { a: 'v4', own: 'own' })
})

test('with delete, everything that the source lacks is removed', async (context) => {
  const { site, deliver } = makeBed(context)
  fs.mkdirSync(join(site, 'a', 'b'), { recursive: true })
  for (const name of ['x', 'a/y', 'a/b/z']) fs.writeFileSync(join(site, name), '')
  const { files } = await deliver({ 'a/new': 'v1' }, { placing: { delete: true, maxDelete: '100%' } })
  assert.deepEqual(withoutUndefined(files), { written: 1, unchanged: 0, removed: 3, changedHere: 0 })
  assert.deepEqual(listed(site), { 'a/': '', 'a/new': 'v1' })
})

test('with replace, the directory is swapped for a new one, and the number of removed files is reported', async (context) => {
  const { site, host, deliver } = makeBed(context)
  fs.mkdirSync(join(site, 'uploads'), { recursive: true })
  fs.writeFileSync(join(site, 'uploads', 'photo'), '')
  fs.writeFileSync(join(site, 'key'), 'old', { mode: 0o600 })
  const { ino } = fs.statSync(site)
  const { files } = await deliver({ key: 'new' }, { placing: { replace: true } })
  assert.deepEqual(withoutUndefined(files), { written: 1, unchanged: 0, removed: 1, changedHere: 0 })
  assert.deepEqual(host.events, [{ what: 'replacing', path: site, removes: 1 }])
  assert.deepEqual(listed(site), { key: 'new' })
  assert.notEqual(fs.statSync(site).ino, ino)
  assert.equal(fs.statSync(join(site, 'key')).mode & 0o777, 0o600, 'a secret stays one')
})

test('with replace the directory is never missing', async (context) => {
  const { site, deliver } = makeBed(context)
  if (koffi === undefined) return context.skip('NOT TESTED: there is no koffi')
  await deliver({ index: 'v1' })
  const { rename } = fs.promises
  context.mock.method(fs.promises, 'rename', async (from: fs.PathLike, to: fs.PathLike) => {
    await rename(from, to)
    assert.ok(fs.existsSync(join(site, 'index')))
  })
  await deliver({ index: 'v2' }, { placing: { replace: true } })
  assert.deepEqual(listed(site), { index: 'v2' })
})

test('spared paths are kept, whatever the source contains and whoever wrote them', async (context) => {
  const { site, deliver } = makeBed(context)
  const newer = { 'conf/app': 'newer', 'data/deep/a': 'newer', gone: 'newer' }
  for (const placing of [{}, { delete: true }, { replace: true }]) {
    await deliver({ ...newer, other: 'v1' })
    const spared = ['conf/app', 'data/deep', 'gone']
    const { files } = await deliver({ conf: 'a file now', 'data/deep': 'another', index: 'v2' }, { spared, placing })
    assert.deepEqual(withoutUndefined(files), { written: 1, unchanged: 0, removed: 1, changedHere: 0 }, JSON.stringify(placing))
    const expected = { 'conf/': '', 'data/': '', 'data/deep/': '', ...newer, index: 'v2' }
    assert.deepEqual(listed(site), Object.fromEntries(Object.entries(expected).toSorted(([a], [b]) => (a < b ? -1 : 1))))
    fs.rmSync(site, { recursive: true })
  }
})

test("when a file would replace a directory with the machine's own files, the output is refused and writes nothing", async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ 'theirs/v1': 'v1', 'mixed/v1': 'v1' })
  fs.writeFileSync(join(site, 'mixed', 'mine'), 'mine')
  const source = treeOf({ before: 'x', mixed: 'a file now', theirs: 'a file now' })
  await assert.rejects(
    deliver(source),
    refused(/it is a directory with files of this machine \(.*site\/mixed\/mine\), and the source has a file/),
  )
  assert.equal(source.readBytesCount, 0)
  assert.deepEqual(listed(site), { 'mixed/': '', 'mixed/mine': 'mine', 'mixed/v1': 'v1', 'theirs/': '', 'theirs/v1': 'v1' })
  await deliver({ theirs: 'a file now', 'mixed/v1': 'v1' })
  assert.equal(fs.readFileSync(join(site, 'theirs'), 'utf8'), 'a file now')
  await deliver({ 'theirs/again': 'a directory again' })
  assert.deepEqual(listed(site), { 'mixed/': '', 'mixed/mine': 'mine', 'theirs/': '', 'theirs/again': 'a directory again' })
})

test("a subdirectory replaces one of the machine's own files only with delete", async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ index: 'v1' })
  fs.writeFileSync(join(site, 'conf'), 'mine')
  await assert.rejects(deliver({ index: 'v2', 'conf/a': 'v2' }), refused(/there is a file of this machine, and the source is a directory/))
  assert.deepEqual(listed(site), { conf: 'mine', index: 'v1' })
  await deliver({ 'conf/a': 'v2' }, { placing: { delete: true } })
  assert.deepEqual(listed(site), { 'conf/': '', 'conf/a': 'v2' })
})

test('new rights do not reach the other hard links of a file', async (context) => {
  const { root, site, deliver } = makeBed(context)
  await deliver({ run: 'same' })
  fs.linkSync(join(site, 'run'), join(root, 'snapshot'))
  assert.equal((await deliver({ run: 'same' })).files.written, 0)
  await deliver({ run: { mode: 0o755, text: 'same' } })
  assert.deepEqual(
    [join(site, 'run'), join(root, 'snapshot')].map((path) => fs.statSync(path).mode & 0o777),
    [0o755, 0o644],
  )
})

test('a pipe or device is never replaced', { skip: process.getuid?.() !== 0 && 'only root makes devices' }, async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ a: 'v1' })
  assert.equal(spawnSync('mkfifo', [join(site, 'pipe')]).status, 0)
  await assert.rejects(deliver({ a: 'v2', pipe: 'x' }), refused(/a device, a pipe or a socket/))
  assert.ok(fs.lstatSync(join(site, 'pipe')).isFIFO())
  assert.equal(fs.readFileSync(join(site, 'a'), 'utf8'), 'v1')
})

test('an empty source removes the delivered files, unless that would exceed maxDelete', async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ 'assets/logo': 'v1' })
  for (const placing of [{}, { delete: true }, { replace: true }])
    for (const source of [{}, { assets: 'a file' }] as Record<string, string>[])
      await assert.rejects(deliver(source, { placing: { ...placing, maxDelete: '0' } }), { message: 'too-many-removals' })
  assert.deepEqual(listed(site), { 'assets/': '', 'assets/logo': 'v1' })
  assert.equal((await deliver({})).files.removed, 1)
  assert.deepEqual(listed(site), {})
})

test('an excluded file stays until an order includes it again, and its directory does not give way to a file', async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ 'logs/a.log': 'v1' })
  await assert.rejects(deliver({ logs: 'a file' }, { placing: { delete: true, spare: ['*.log'] } }), refused(/a\.log/))
  await deliver({ index: 'v2' }, { placing: { spare: ['*.log'] } })
  assert.deepEqual(listed(site), { index: 'v2', 'logs/': '', 'logs/a.log': 'v1' })
  assert.equal((await deliver({ index: 'v2' })).files.removed, 1)
})

test('a plain delivery into a release neither writes nor removes through its links', async (context) => {
  const { root, site, deliver } = makeBed(context)
  const [folder, shared] = [join(root, 'releases/r1'), join(root, 'shared')]
  for (const directory of [folder, shared]) fs.mkdirSync(directory, { recursive: true })
  fs.symlinkSync('releases/r1', site)
  fs.symlinkSync('../../shared', join(folder, 'data'))
  fs.symlinkSync('../../shared/db', join(folder, 'db'))
  // Until a history of releases exists, these folders count as the machine's own, whatever their names.
  await deliver({ 'data/db': 'rows' })
  fs.writeFileSync(join(root, '.polycast-releases.json'), '{}')
  for (const path of ['data/db', 'db']) await assert.rejects(deliver({ [path]: 'sample' }), { message: 'dest-behind-release-link' })
  await deliver({ index: 'v2' }, { placing: { allow: ['dest-has-releases'] } })
  assert.deepEqual(listed(shared), { db: 'rows' })
})

test("the machine's links are followed below the roots, refused elsewhere, and replaced inside the destination", async (context) => {
  const { root, site, host, deliver } = makeBed(context)
  const outside = temporaryDirectory(context)
  fs.mkdirSync(join(root, 'shared', 'uploads'), { recursive: true })
  fs.mkdirSync(site)
  fs.writeFileSync(join(root, 'shared', 'uploads', 'photo'), 'customer')
  fs.writeFileSync(join(root, 'shared', 'conf'), 'old')
  fs.writeFileSync(join(site, 'b'), 'b')
  fs.symlinkSync('../shared/uploads', join(site, 'uploads'))
  fs.symlinkSync('../shared/conf', join(site, 'conf'))
  fs.symlinkSync('b', join(site, 'a'))
  const files = { a: 'a', conf: 'new', 'uploads/.keep': '' }
  await deliver(files)
  assert.deepEqual(listed(site), { a: 'a', b: 'b', conf: '-> ../shared/conf', uploads: '-> ../shared/uploads' })
  assert.deepEqual(listed(join(root, 'shared')), { conf: 'new', 'uploads/': '', 'uploads/.keep': '', 'uploads/photo': 'customer' })
  await deliver({ a: 'a' }, { placing: { delete: true } })
  assert.deepEqual(
    listed(join(root, 'shared')),
    { conf: 'new', 'uploads/': '', 'uploads/photo': 'customer' },
    'what lies behind a link stays',
  )
  for (const name of ['uploads', 'conf']) {
    fs.rmSync(join(site, name), { force: true })
    fs.symlinkSync(outside, join(site, name))
    await assert.rejects(deliver(files), (error) => error instanceof OutputFailure && error.refusal?.code === 'dest-outside-root', name)
    fs.rmSync(join(site, name))
  }
  assert.deepEqual(fs.readdirSync(outside), [])
  fs.symlinkSync('../shared/uploads', join(site, 'uploads'))
  await writeOutput(treeOf({ 'uploads/new': '' }), site, { overwrite: true }, host)
  assert.ok(fs.existsSync(join(root, 'shared', 'uploads', 'new')), 'without roots, within the directory that holds it')
  fs.rmSync(join(site, 'uploads'))
  fs.symlinkSync(outside, join(site, 'uploads'))
  await assert.rejects(writeOutput(treeOf({ 'uploads/new': '' }), site, { overwrite: true }, host), refused(/leads out of/))
})

test('a link of the machine that leads to itself is replaced', async (context) => {
  const { site, deliver } = makeBed(context)
  fs.mkdirSync(site)
  fs.symlinkSync('loop', join(site, 'loop'))
  await deliver({ 'loop/a': 'v1' })
  assert.deepEqual(listed(site), { 'loop/': '', 'loop/a': 'v1' })
})

test('when an output is interrupted between renames, the next one finishes it and counts the changes of both', async (context) => {
  const { site, host, deliver } = makeBed(context)
  await deliver({ a: 'v1', b: 'v1', gone: 'v1', same: 'same' })
  fs.writeFileSync(join(site, 'a'), 'edited')
  const next: Files = { a: 'v2', b: 'v2', new: 'v2', same: 'same' }
  const source = treeOf(next)
  source.onRead = () => {
    if (stagesOf(host).length === 0) return
    // Another process makes a directory at the name that a file is about to get.
    fs.rmSync(join(site, 'b'), { recursive: true, force: true })
    fs.mkdirSync(join(site, 'b', 'full'), { recursive: true })
  }
  await assert.rejects(deliver(source))
  assert.deepEqual(listed(site), { a: 'v2', 'b/': '', 'b/full/': '', gone: 'v1', new: 'v2', same: 'same' })
  fs.rmSync(join(site, 'b'), { recursive: true })
  const { files } = await deliver(next)
  assert.deepEqual(withoutUndefined(files), { written: 3, unchanged: 1, removed: 1, changedHere: 1 })
  assert.deepEqual(listed(site), { a: 'v2', b: 'v2', new: 'v2', same: 'same' })
  assert.deepEqual(withoutUndefined((await deliver(next)).files), { written: 0, unchanged: 4, removed: 0, changedHere: 0 })
})

test('when a first output is interrupted after its rename, only the next output counts its files as written', async (context) => {
  const { deliver } = makeBed(context)
  const files: Files = { a: 'v1', 'b/c': 'v1' }
  const source = treeOf(files)
  source.onPlace = (path) => assert.match(path, /\.polycast-/, 'the agent was killed')
  await assert.rejects(deliver(source), /the agent was killed/)
  assert.deepEqual(withoutUndefined((await deliver(files)).files), { written: 2, unchanged: 0, removed: 0, changedHere: 0 })
  assert.deepEqual(withoutUndefined((await deliver(files)).files), { written: 0, unchanged: 2, removed: 0, changedHere: 0 })
})

test('files of an interrupted output are removed when the next version lacks them', async (context) => {
  const { site, deliver } = makeBed(context)
  await deliver({ a: 'v1' })
  const source = treeOf({ a: 'v2', new: 'v2' })
  source.onPlace = (path) => {
    if (path === join(site, 'new')) throw new Error('the store is gone')
  }
  await assert.rejects(deliver(source), /the store is gone/)
  assert.deepEqual(listed(site), { a: 'v2', new: 'v2' })
  await deliver({ a: 'v3' })
  assert.deepEqual(listed(site), { a: 'v3' })
})

test('on a nearly full disk, the source is told of the staged files from last to first, and then of their final paths', async (context) => {
  const { root, site, deliver } = makeBed(context)
  fs.mkdirSync(site)
  if (!mount(context, site, '-t', 'tmpfs', '-o', 'size=8m', 'tmpfs')) return
  const source = treeOf({ 'a/b': new Uint8Array(5 * 1024 * 1024), 'a/c': 'two', d: 'three' })
  await deliver(source)
  const names = source.places.map((paths) => paths.map((path) => path.slice(root.length).replace(/-[0-9a-f]{8}/, '')))
  assert.deepEqual(names, [['/site/.polycast/a/c', '/site/.polycast/d'], ['/site/.polycast/a/b'], ['/site/a/b', '/site/a/c', '/site/d']])
})

test('when the file system treats two names as the same, the output is refused before anything changes', async (context) => {
  const { site, host, deliver } = makeBed(context)
  await deliver({ a: 'v1' })
  const source = treeOf({ a: 'v2', b: 'v2' })
  source.onRead = () => {
    for (const stage of stagesOf(host)) fs.writeFileSync(join(stage, 'b'), '') // as if another file had a name with this spelling
  }
  await assert.rejects(deliver(source), refused(/takes the name for that of another/))
  assert.deepEqual(listed(site), { a: 'v1' })
})

test('on a case-insensitive file system, a file survives a change of case, and two colliding names are refused', async (context) => {
  const { root, site, deliver } = makeBed(context)
  const [image, disk] = [join(root, 'image'), join(root, 'site')]
  fs.mkdirSync(disk)
  fs.writeFileSync(image, '')
  fs.truncateSync(image, 16 * 1024 * 1024)
  const { status } = spawnSync('mkfs.exfat', [image])
  if (status !== 0) return context.skip('NOT TESTED: there is no mkfs.exfat')
  if (!mount(context, disk, '-t', 'exfat-fuse', '-o', 'loop', image)) return
  await deliver({ README: 'same', 'Docs/a': 'same' })
  const { files } = await deliver({ readme: 'same', 'docs/a': 'same' })
  assert.deepEqual(files, { written: 0, unchanged: 2, removed: 0, changedHere: 0, found: 2 })
  assert.deepEqual(listed(site), { 'docs/': '', 'docs/a': 'same', readme: 'same' })
  await deliver({ Readme: 'new', 'docs/A': 'same' }, { placing: { delete: true } })
  assert.deepEqual(listed(site), { 'docs/': '', 'docs/A': 'same', Readme: 'new' })
  await assert.rejects(deliver({ README: 'one', readme: 'other' }), refused(/takes the name for that of another/))
  assert.deepEqual(listed(site), { 'docs/': '', 'docs/A': 'same', Readme: 'new' })
})

test('new directories keep an inherited set-gid bit, and still get their other bits if chmod refuses set-gid', async (context) => {
  const { root, site, deliver } = makeBed(context)
  const modeOf = (name: string): string => (fs.statSync(join(site, name)).mode & 0o7777).toString(8)
  fs.chmodSync(root, 0o2775)
  await deliver({ 'allowed/page': 'v1' })
  assert.deepEqual(['', 'allowed'].map(modeOf), ['2755', '2755'])

  const { fchmodSync } = builtinFs
  context.mock.method(builtinFs, 'fchmodSync', (fd: number, mode: number) => {
    if ((mode & 0o6000) !== 0)
      throw Object.assign(new Error('refused as by RestrictSUIDSGID'), { code: 'EPERM', errno: -1, syscall: 'fchmod' })
    fchmodSync(fd, mode)
  })
  // A folder that is not on the root file system is written through the thread pool.
  context.mock.method(builtinFs, 'fchmod', (fd: number, mode: number, done: (error: unknown) => void) => {
    try {
      builtinFs.fchmodSync(fd, mode)
      done(null)
    } catch (error) {
      done(error)
    }
  })
  syncBuiltinESMExports()
  context.after(() => {
    context.mock.restoreAll()
    syncBuiltinESMExports()
  })
  // With this umask, `made` is created with its final mode, while `refused` needs a chmod.
  const umask = process.umask(0o022)
  context.after(() => process.umask(umask))
  await deliver({ 'allowed/page': 'v1', 'made/page': 'v1', refused: { directory: 0o775 } })
  assert.deepEqual(['allowed', 'made', 'refused'].map(modeOf), ['2755', '2755', '775'])
})
