/** Shared paths, and the repair of the release in use. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import type { TreeEntry } from '../../../core/content/tree.ts'
import { NOBODY } from '../../../outputs/testing/as-nobody.ts'
import { mount, temporaryDirectory, treeOf } from '../../../outputs/testing/sample-source.ts'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import type { Readied, ReleaseContent, ReleaseOrder } from './releases.ts'
import { checkShared } from './shared-checks.ts'
import { Bed } from './testing/bed.ts'

const SAMPLES = { 'config/settings.env': 'password=example', 'storage/shop.db': '' }
const SEEDING = { placing: { allow: ['shared-from-source'] } }

async function release(
  bed: Bed,
  deliveryId: string,
  version: string,
  shared: string[] = [],
  more: Partial<ReleaseOrder> = {},
): Promise<Readied> {
  const source = treeOf({ version, ...SAMPLES })
  const order = { deliveryId, contentId: source.id, name: 'app', isTree: true, shared, ...more }
  const content: ReleaseContent = {
    write: bed.writer(source),
    async *samples(path) {
      if (path === 'storage') yield { kind: 'directory', path, mode: 0o750, bytes: 0, pieces: piecesOf('') }
      for (const [name, text] of Object.entries(SAMPLES))
        if (name.startsWith(path)) yield { kind: 'file', path: name, mode: 0o640, bytes: text.length, pieces: piecesOf(text) }
    },
  }
  await bed.releases.stage(bed.place, order, content.write)
  const readied = await bed.releases.ready(bed.place, order, content)
  await bed.releases.switchTo(bed.place, order)
  return readied
}

async function* piecesOf(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text)
}

function put(path: string, text: string): void {
  fs.mkdirSync(dirname(path), { recursive: true })
  fs.writeFileSync(path, text)
}

const read = (path: string): string => fs.readFileSync(path, 'utf8')

test("the machine's shared files are linked in place of the samples, and no later release changes them", async (context) => {
  const bed = new Bed(fastDirectory(context))
  put(bed.at('shared/config/settings.env'), 'password=real')
  put(bed.at('shared/storage/shop.db'), 'all orders')
  for (const [index, version] of ['v1', 'v2', 'v1', 'v1', 'v3', 'v4', 'v5'].entries()) {
    await release(bed, `d${index}`, version, ['config/settings.env', 'storage'])
    assert.deepEqual(
      [read(bed.at('current/config/settings.env')), read(bed.at('current/storage/shop.db'))],
      ['password=real', 'all orders'],
    )
  }
  await release(bed, 'narrower', 'v5', ['storage/shop.db'])
  assert.equal(read(bed.at('current/storage/shop.db')), 'all orders')
  assert.equal(fs.readlinkSync(bed.at('current/config/settings.env')), '../../../shared/config/settings.env')
})

test("the source's settings become shared only if that is allowed; a skeleton or an empty directory always does", async (context) => {
  const bed = new Bed(fastDirectory(context))
  for (const path of ['config/settings.env', 'config/'])
    await assert.rejects(release(bed, 'zero', 'v1', ['storage', path]), { code: 'shared-from-source', message: /settings\.env/ })
  assert.equal(fs.existsSync(bed.at('shared')), false)
  const skeleton = ['config/.gitkeep', 'config/app.yml.example', 'config'].map(
    (path) => ({ kind: 'file', path, mode: 0o644, bytes: 1 }) as const,
  )
  await checkShared(bed.at(), { shared: ['config/'] }, () => skeleton.slice(0, 2))
  await checkShared(bed.at(), { shared: ['uploads/'] }, () => [{ ...skeleton[0]!, path: 'uploads/logo.png' }])
  await assert.rejects(
    checkShared(bed.at(), { shared: ['config'] }, () => skeleton.slice(2)),
    { code: 'shared-from-source' },
  )
  await release(bed, 'one', 'v1', ['config/settings.env', 'storage', 'var/log/'], SEEDING)
  assert.deepEqual([read(bed.at('shared/config/settings.env')), fs.readdirSync(bed.at('current/var/log'))], ['password=example', []])
  assert.deepEqual(
    ['storage', 'storage/shop.db'].map((path) => fs.statSync(bed.at('shared', path)).mode & 0o777),
    [0o750, 0o640],
  )
  await assert.rejects(release(bed, 'two', 'v2', ['secrets.yml']), { code: 'shared-path-missing' })
  assert.equal(bed.current, 'v1')
})

test('a path that becomes shared keeps the data of the running release', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  const running = fs.realpathSync(bed.at('current'))
  put(`${running}/storage/upload`, 'a picture')
  await release(bed, 'two', 'v2', ['storage'])
  for (const folder of [running, bed.at('current'), bed.at('shared')]) assert.equal(read(`${folder}/storage/upload`), 'a picture')
})

test("a database that becomes shared keeps SQLite's write-ahead log, and gets no second name for its journal", async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  const running = fs.realpathSync(bed.at('current'))
  for (const suffix of ['-wal', '-shm', '-journal']) put(`${running}/storage/shop.db${suffix}`, 'rows')
  await release(bed, 'two', 'v2', ['storage/shop.db'])
  fs.appendFileSync(`${running}/storage/shop.db-wal`, ' and more')
  assert.deepEqual(fs.readdirSync(bed.at('shared/storage')).toSorted(), ['shop.db', 'shop.db-shm', 'shop.db-wal'])
  assert.equal(read(bed.at('shared/storage/shop.db-wal')), 'rows and more')
})

test('when several destinations fill one shared folder at the same time, all succeed and it is whole', async (context) => {
  const directory = fastDirectory(context)
  const common = join(directory, 'common')
  fs.mkdirSync(common)
  const beds = ['a', 'b', 'c'].map((name) => {
    fs.mkdirSync(join(directory, name))
    const bed = new Bed(join(directory, name))
    Object.assign(bed.place, { roots: [directory] })
    fs.mkdirSync(bed.at(), { recursive: true })
    fs.symlinkSync(common, bed.at('shared'))
    return bed
  })
  await Promise.all(beds.map((bed) => release(bed, 'one', 'v1', ['storage', 'config/settings.env'], SEEDING)))
  assert.deepEqual(fs.readdirSync(common, { recursive: true, encoding: 'utf8' }).toSorted(), [
    'config',
    'config/settings.env',
    'storage',
    'storage/shop.db',
  ])
})

test('a pattern or a list is refused, unless an entry has that very name', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1', ['pages/[id]/', 'My Files/'])
  // Version 0.6.0 has made such a directory for a pattern.
  fs.mkdirSync(bed.at('shared/modules/*/translations'), { recursive: true })
  for (const path of ['modules/*/translations/', 'storage/,uploads/', 'log?/', '{a}/', 'shard[0-9]/', 'storage/ uploads/', '.env storage/'])
    await assert.rejects(release(bed, 'two', 'v2', [path]), { code: 'shared-path-missing', message: /pattern or a list/ }, path)
  assert.equal(bed.current, 'v1')
  put(bed.at('shared/cache,v2/entry'), 'used')
  put(bed.at('current/what?/entry'), 'used')
  await checkShared(bed.at(), { shared: ['a,b/new/'] }, (path) =>
    path === 'a,b' ? [{ kind: 'directory', path, mode: 0o755, bytes: 0 }] : [],
  )
  await release(bed, 'three', 'v2', ['cache,v2/', 'what?/'])
  assert.deepEqual([read(bed.at('current/cache,v2/entry')), read(bed.at('current/what?/entry'))], ['used', 'used'])
})

test('a machine keeps the shared paths that an order omits, until an order ends one', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1', ['storage/', 'uploads/'])
  put(bed.at('current/storage/shop.db'), 'all orders')
  put(bed.at('current/uploads/picture'), 'a picture')
  await release(bed, 'two', 'v2', ['log/'])
  assert.equal(read(bed.at('current/storage/shop.db')), 'all orders')
  await release(bed, 'again', 'v2', [], { placing: { unshared: ['storage'] } })
  const texts = (): string[] =>
    ['current/storage/shop.db', 'shared/storage/shop.db', 'current/uploads/picture'].map((path) => read(bed.at(path)))
  assert.deepEqual(texts(), ['', 'all orders', 'a picture'])
  await release(bed, 'three', 'v3')
  assert.deepEqual(texts(), ['', 'all orders', 'a picture'])
})

test("the first release after Capistrano's keeps its shared paths", async (context) => {
  const bed = new Bed(fastDirectory(context))
  const theirs = bed.at('releases/20260101120000')
  put(join(theirs, 'config/routes.rb'), 'theirs')
  put(bed.at('shared/config/settings.env'), 'password=real')
  put(bed.at('shared/uploads/picture'), 'a picture')
  for (const path of ['config/settings.env', 'uploads']) fs.symlinkSync(bed.at('shared', path), join(theirs, path))
  fs.symlinkSync(bed.at('shared/uploads'), join(theirs, 'elsewhere'))
  fs.symlinkSync(theirs, bed.at('current'))
  for (const version of ['v1', 'v2']) {
    await release(bed, version, version)
    assert.deepEqual([read(bed.at('current/config/settings.env')), read(bed.at('current/uploads/picture'))], ['password=real', 'a picture'])
  }
  assert.ok(!fs.existsSync(bed.at('current/elsewhere')))
})

test('a release that would run without the database is refused, and one without other files says so', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  for (const path of ['app.log', 'tmp/x.db', 'var/cache/y']) put(bed.at('current', path), 'passing')
  assert.equal((await release(bed, 'two', 'v2')).warnings, undefined)
  put(bed.at('current/storage/shop.db'), 'all orders')
  put(bed.at('current/uploads/picture'), 'a picture')
  await assert.rejects(release(bed, 'three', 'v3'), { code: 'database-not-shared', advice: /--shared storage\/shop\.db/ })
  const { warnings } = await release(bed, 'four', 'v3', ['storage/shop.db'])
  assert.match(warnings?.join() ?? '', /not --shared: uploads\/picture$/)
  assert.equal(read(bed.at('current/storage/shop.db')), 'all orders')
  put(bed.at('current/other.sqlite3'), 'rows')
  await release(bed, 'five', 'v4', [], { placing: { allow: ['database-not-shared'] } })
  assert.equal(bed.current, 'v4')
})

test('a file in a read-only folder of the running release becomes shared, and that folder stays read-only', async (context) => {
  const directory = temporaryDirectory(context)
  const isRoot = process.geteuid?.() === 0
  if (isRoot) fs.chownSync(directory, NOBODY, NOBODY)
  const script = `
    const [{ Bed }, { treeOf }, fs] = await Promise.all(process.argv.slice(2).map((name) => import(name)))
    if (${isRoot}) process.setgid(${NOBODY}), process.setuid(${NOBODY})
    const bed = new Bed(process.argv[1])
    for (const shared of [[], ['config/settings.env']]) {
      const source = treeOf({ version: String(shared.length), 'config/settings.env': 'secret' })
      const order = { deliveryId: 'd' + shared.length, contentId: source.id, name: 'app', isTree: true, shared }
      const content = { write: bed.writer(source), async *samples() {} }
      await bed.releases.stage(bed.place, order, content.write)
      await bed.releases.ready(bed.place, order, content)
      await bed.releases.switchTo(bed.place, order)
      if (shared.length === 0) fs.chmodSync(bed.at('current/config'), 0o555), console.log(fs.realpathSync(bed.at('current/config')))
    }`
  const modules = ['./testing/bed.js', '../../../outputs/testing/sample-source.js'].map((name) => new URL(name, import.meta.url).href)
  const folder = execFileSync(process.execPath, ['--input-type=module', '-e', script, directory, ...modules, 'node:fs'], {
    encoding: 'utf8',
  }).trim()
  assert.deepEqual([fs.statSync(folder).mode & 0o777, read(join(directory, 'root/app/shared/config/settings.env'))], [0o555, 'secret'])
  fs.chmodSync(folder, 0o755)
})

test('when shared is a link that leads out of the roots, nothing is created through it', async (context) => {
  const bed = new Bed(fastDirectory(context))
  const outside = fastDirectory(context)
  fs.mkdirSync(bed.at())
  fs.symlinkSync(outside, bed.at('shared'))
  await assert.rejects(release(bed, 'one', 'v1', ['storage']), { code: 'release-in-the-way' })
  assert.deepEqual(fs.readdirSync(outside), [])
  put(`${outside}/storage/shop.db`, 'all orders')
  await release(bed, 'two', 'v1', ['storage'])
  assert.equal(read(bed.at('current/storage/shop.db')), 'all orders')
})

test("sending the running release again repairs its files, and leaves the hook's links and the application's files", async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  put(bed.at('shared/settings.env'), 'password=real')
  fs.rmSync(bed.at('current/config/settings.env'))
  fs.symlinkSync('../../../shared/settings.env', bed.at('current/config/settings.env'))
  fs.rmSync(bed.at('current/storage/shop.db'))
  put(bed.at('current/version'), 'edited')
  put(bed.at('current/app.log'), 'started')
  assert.deepEqual(withoutUndefined((await release(bed, 'two', 'v1')).files), { written: 2, unchanged: 0, removed: 0, changedHere: 1 })
  const texts = ['version', 'storage/shop.db', 'config/settings.env', 'app.log'].map((path) => read(bed.at('current', path)))
  assert.deepEqual(texts, ['v1', '', 'password=real', 'started'])
  assert.equal(read(bed.at('rescued', basename(fs.realpathSync(bed.at('current'))), 'version')), 'edited')
})

test('when a wider path becomes shared, the files in it are kept, also the delivered ones', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1', ['storage/logs/'])
  put(bed.at('current/storage/uploads/picture'), 'a picture')
  await release(bed, 'two', 'v2', ['storage/'])
  assert.deepEqual(fs.readdirSync(bed.at('shared/storage')).toSorted(), ['logs', 'shop.db', 'uploads'])
  assert.equal(read(bed.at('current/storage/uploads/picture')), 'a picture')
})

test('when a wider path becomes shared on another file system, its delivered files are copied there', async (context) => {
  const bed = new Bed(temporaryDirectory(context))
  await release(bed, 'one', 'v1')
  fs.mkdirSync(bed.at('shared'), { recursive: true })
  if (!mount(context, bed.at('shared'), '-t', 'tmpfs', 'tmpfs')) return
  await release(bed, 'two', 'v2', ['config/cache/'])
  fs.chownSync(bed.at('current/config/settings.env'), 12, 34)
  fs.chmodSync(bed.at('current/config/settings.env'), 0o660)
  await release(bed, 'three', 'v3', ['config/'])
  assert.deepEqual(fs.readdirSync(bed.at('shared/config')).toSorted(), ['cache', 'settings.env'])
  assert.equal(read(bed.at('current/config/settings.env')), 'password=example')
  const { uid, gid, mode } = fs.statSync(bed.at('shared/config/settings.env'))
  assert.deepEqual([uid, gid, mode & 0o777], [12, 34, 0o660])
})

test('when a wider path becomes shared, a broken link in it is not replaced by a delivered file', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1', ['storage/logs/'])
  fs.symlinkSync('/unmounted/shop.db', bed.at('shared/storage/shop.db'))
  await release(bed, 'two', 'v2', ['storage/'])
  assert.equal(fs.readlinkSync(bed.at('shared/storage/shop.db')), '/unmounted/shop.db')
})

test("a shared folder that the machine has prepared gets the application's files, but no delivered ones", async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  put(bed.at('current/storage/upload'), 'a picture')
  put(bed.at('shared/storage/real.db'), 'all orders')
  await release(bed, 'two', 'v2', ['storage/'])
  assert.deepEqual(fs.readdirSync(bed.at('shared/storage')).toSorted(), ['real.db', 'upload'])
})

test("a sample never takes the place of the machine's file that the running release links to", async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  put(bed.at('real.env'), 'password=real')
  fs.rmSync(bed.at('current/config/settings.env'))
  fs.symlinkSync(bed.at('real.env'), bed.at('current/config/settings.env'))
  await assert.rejects(release(bed, 'two', 'v2', ['config/settings.env']), { code: 'shared-path-missing', message: /leads to .*real\.env/ })
  assert.equal(fs.existsSync(bed.at('shared')), false)
})

test('a dry run refuses the links that the delivery refuses', async (context) => {
  const bed = new Bed(fastDirectory(context))
  const path = 'config/settings.env'
  const sample = { kind: 'file', path, mode: 0o640, bytes: 1 } as const
  const check = (...entries: TreeEntry[]): Promise<void> => checkShared(bed.place.path, { shared: [path], ...SEEDING }, () => entries)
  const refuses = async (message: RegExp): Promise<void> => {
    await assert.rejects(check(sample), { code: 'shared-path-missing', message })
    await assert.rejects(release(bed, 'two', 'v2', [path]), { code: 'shared-path-missing', message })
  }
  await release(bed, 'one', 'v1')
  await check()
  put(bed.at('real.env'), 'password=real')
  fs.rmSync(bed.at(`current/${path}`))
  await check(sample)
  const link = { ...sample, kind: 'symlink', target: '../../../real.env' } as const
  await assert.rejects(check(link), { message: /leads to .*real\.env/ })
  fs.symlinkSync(bed.at('real.env'), bed.at(`current/${path}`))
  await refuses(/leads to .*real\.env/)
  fs.mkdirSync(bed.at('shared/config'), { recursive: true })
  fs.symlinkSync('gone', bed.at(`shared/${path}`))
  await refuses(/leads nowhere/)
})

test('a move to shared that a crash has interrupted is finished', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  const running = fs.realpathSync(bed.at('current'))
  fs.mkdirSync(bed.at('shared'))
  fs.symlinkSync('../../shared/storage', `${running}/.polycast-link-storage`)
  fs.renameSync(`${running}/storage`, bed.at('shared/storage'))
  await release(bed, 'two', 'v2', ['storage'])
  assert.equal(fs.realpathSync(`${running}/storage`), bed.at('shared/storage'))
})

test('a file that is protected only by the mode of a parent directory stays private in shared', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1', ['storage/logs/'])
  put(bed.at('current/storage/private/2026/invoice'), 'secret')
  for (const path of ['config', 'storage/private']) fs.chmodSync(bed.at('current', path), 0o700)
  await release(bed, 'two', 'v2', ['config/settings.env', 'storage/'])
  const modes = ['config', 'storage/private'].map((path) => fs.statSync(bed.at('shared', path)).mode & 0o777)
  assert.deepEqual([modes, read(bed.at('shared/storage/private/2026/invoice'))], [[0o700, 0o700], 'secret'])
})

test("the application's files outlive their release if shared has others of the same names", async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  const running = fs.realpathSync(bed.at('current'))
  for (const path of ['storage/upload', 'storage/shop.db', '.env']) {
    put(join(running, path), 'old')
    put(bed.at('shared', path), 'new')
  }
  for (const folder of [running, bed.at('shared')]) put(join(folder, 'storage/equal'), 'equal')
  const { warnings } = await release(bed, 'two', 'v2', ['storage/', '.env', 'config/'])
  assert.match(warnings?.join() ?? '', /own version of \.env and 2 more; that goes to rescued/)
  put(join(running, 'storage/late'), 'old')
  for (const version of ['v3', 'v4', 'v5']) await release(bed, version, version)
  const rescued = bed.at('rescued', basename(running))
  const paths = ['.env', 'storage/late', 'storage/shop.db', 'storage/upload']
  assert.deepEqual(fs.readdirSync(bed.at('rescued')), [basename(running)])
  assert.deepEqual(fs.readdirSync(rescued, { recursive: true, encoding: 'utf8' }).toSorted(), [...paths, 'storage'].toSorted())
  for (const path of paths) assert.equal(read(join(rescued, path)), 'old')
  assert.deepEqual(
    [fs.existsSync(running), read(bed.at('shared/storage/upload')), fs.statSync(rescued).mode & 0o777],
    [false, 'new', 0o700],
  )
})

test('a file that a link has replaced in the running release outlives it, and the folder stays until it is saved', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  const running = fs.realpathSync(bed.at('current'))
  put(join(running, '.env'), 'old')
  put(bed.at('shared/.env'), 'new')
  put(bed.at('rescued'), 'in the way')
  for (const version of ['v1', 'v2', 'v3', 'v4']) await release(bed, version, version, ['.env'])
  assert.deepEqual([fs.existsSync(running), bed.warnings.at(-1)], [true, 'an old release could not be removed'])
  fs.rmSync(bed.at('rescued'))
  await release(bed, 'five', 'v5', ['.env'])
  const rescued = bed.at('rescued', basename(running))
  assert.deepEqual([fs.existsSync(running), fs.readdirSync(rescued).map((name) => read(join(rescued, name)))], [false, ['old']])
})

test('shared may be a link to a directory below the roots, but not into a release', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'one', 'v1')
  put(bed.at('current/storage/upload'), 'a picture')
  fs.symlinkSync('current/config', bed.at('shared'))
  await assert.rejects(release(bed, 'two', 'v2', ['storage/']), { code: 'release-in-the-way', message: /where releases are removed/ })
  fs.rmSync(bed.at('shared'))
  fs.mkdirSync(bed.at('../data'))
  fs.symlinkSync('../data', bed.at('shared'))
  await release(bed, 'three', 'v2', ['storage/', 'log/'])
  for (const folder of ['current', '../data']) assert.equal(read(bed.at(folder, 'storage/upload')), 'a picture')
})

test("when shared is on another file system, delivered files are copied there and the application's files are refused", async (context) => {
  const bed = new Bed(temporaryDirectory(context))
  await release(bed, 'one', 'v1')
  fs.mkdirSync(bed.at('shared'))
  if (!mount(context, bed.at('shared'), '-t', 'tmpfs', 'tmpfs')) return
  await release(bed, 'two', 'v2', ['config/'])
  assert.equal(fs.realpathSync(bed.at('current/config/settings.env')), bed.at('shared/config/settings.env'))
  put(bed.at('current/storage/shop.db'), 'all orders')
  await assert.rejects(release(bed, 'three', 'v3', ['storage/']), { code: 'shared-path-missing', message: /has written .*shop\.db/ })
  assert.deepEqual(fs.readdirSync(bed.at('current')).toSorted(), ['config', 'storage', 'version'])
  fs.cpSync(bed.at('current/storage'), bed.at('shared/storage'), { recursive: true })
  assert.equal((await release(bed, 'four', 'v3', ['storage/'])).warnings, undefined)
  assert.equal(read(bed.at('current/storage/shop.db')), 'all orders')
})

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }

function plant(path: string, target: string): void {
  fs.rmSync(path, { recursive: true, force: true })
  fs.symlinkSync(target, path)
  fs.lchownSync(path, 4321, 4321)
}

test("root follows another user's link in the place of shared only to that user's own directory", AS_ROOT, async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'd1', 'v1')
  const data = bed.at('../data')
  fs.mkdirSync(data)
  plant(bed.at('shared'), data)
  await assert.rejects(release(bed, 'd2', 'v2', ['storage']), { code: 'dest-not-writable', message: /link of the user 4321/ })
  assert.deepEqual(fs.readdirSync(data), [])
  fs.chownSync(data, 4321, 4321)
  await release(bed, 'd3', 'v2', ['storage'])
  assert.deepEqual(fs.readdirSync(data), ['storage'])
})

test("another user's link or history leads neither root's hooks nor its link current to a foreign folder", AS_ROOT, async (context) => {
  const bed = new Bed(fastDirectory(context))
  const [foreign, history] = [bed.at('../etc'), bed.at('.polycast-releases.json')]
  fs.mkdirSync(foreign)
  await bed.deliver('v1')
  plant(bed.at('current'), foreign)
  await bed.deliver('bad')
  assert.equal(fs.existsSync(bed.at('current')), false)

  await bed.deliver('v2')
  await bed.deliver('v3')
  fs.writeFileSync(history, read(history).replaceAll(`"from": "releases/${basename(bed.folderOf('v2'))}"`, `"from": "${foreign}"`))
  fs.chownSync(history, 4321, 4321)
  await assert.rejects(bed.undo('v3'), { code: 'undo-impossible' })

  plant(bed.folderOf('v3'), foreign)
  assert.equal((await bed.deliver('bad again')).rollbackHook?.problem?.includes('link of the user 4321'), true)
  assert.deepEqual(
    bed.calls.filter(({ action }) => action !== 'deliver'),
    [],
  )
})
