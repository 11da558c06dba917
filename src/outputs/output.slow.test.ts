/** Delivering a single file, and how files, mounts and rights interact. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { withoutUndefined } from '../core/lib/testing/without-undefined.ts'
import { OutputFailure } from '../system/failures.ts'
import { writeOutput, type OutputOptions, type Written } from './output.ts'
import { asNobody, NOBODY } from './testing/as-nobody.ts'
import { koffi, readableBy } from './testing/attributes.ts'
import { mount, SampleHost, SampleSource, temporaryDirectory, treeOf, type Files } from './testing/sample-source.ts'

interface Bed {
  readonly root: string
  readonly host: SampleHost
  readonly write: (source: string | Uint8Array | SampleSource, dest: string, options?: OutputOptions) => Promise<Written>
}

function makeBed(context: TestContext): Bed {
  const [root, host] = [temporaryDirectory(context), new SampleHost(temporaryDirectory(context))]
  return {
    root,
    host,
    write: (source, dest, options) => {
      const content = source instanceof SampleSource ? source : new SampleSource(Buffer.from(source))
      return writeOutput(content, dest, { overwrite: true, roots: [root], ...options }, host)
    },
  }
}

const refusedAs =
  (code: string, reason = /^/) =>
  (error: unknown) =>
    error instanceof OutputFailure && error.refusal?.code === code && reason.test(JSON.stringify(error.refusal.params))

const modeOf = (path: string): number => fs.statSync(path).mode & 0o7777
const mode = (bits: number) => ({ attributes: { mode: bits, modifiedAtMs: 1_000_000_000_123 } })
const onlyRoot = { skip: process.getuid?.() !== 0 && 'only root may do that' }

test('a new file has the mode of its source, and a replaced one keeps its read and write permissions', async (context) => {
  const { root, write } = makeBed(context)
  const path = join(root, 'tool')
  await write('v1', path, mode(0o755))
  assert.equal(modeOf(path), 0o755)
  fs.chmodSync(path, 0o700)
  await write('v2', path, mode(0o755))
  assert.equal(modeOf(path), 0o700)
  await write('v3', path, mode(0o644))
  assert.equal(modeOf(path), 0o600, 'it is no program any more')
  await write('v3', path, mode(0o755))
  assert.equal(modeOf(path), 0o700, 'the same bytes, and a program again')
  await write('v3', path, { placing: { mode: '0640' } })
  assert.equal(modeOf(path), 0o640)
})

test(
  "in a sticky directory, another user's file or directory gets no bytes, unless the order names that owner",
  onlyRoot,
  async (context) => {
    const { root, write } = makeBed(context)
    const [file, folder] = [join(root, 'app.env'), join(root, 'site')]
    fs.chmodSync(root, 0o1777)
    fs.writeFileSync(file, '')
    fs.mkdirSync(folder)
    fs.writeFileSync(join(folder, 'key'), '')
    for (const path of [file, folder, join(folder, 'key')]) fs.chownSync(path, 4321, 4321)
    const planted = refusedAs('dest-not-writable', /belongs to the user 4321/)
    for (const dest of [file, join(folder, 'key')]) await assert.rejects(write('secret', dest), planted)
    await assert.rejects(write(treeOf({ key: 'secret' }), folder), planted)
    assert.deepEqual([fs.readFileSync(file, 'utf8'), fs.readFileSync(join(folder, 'key'), 'utf8')], ['', ''])
    await write('v1', file, { placing: { owner: '4321' } })
    await write('v2', file)
    assert.deepEqual([fs.readFileSync(file, 'utf8'), fs.statSync(file).uid], ['v2', 4321])
  },
)

test('a plain delivery may not change a release in place, and a get may', async (context) => {
  const { root, write } = makeBed(context)
  fs.mkdirSync(join(root, 'releases/1'), { recursive: true })
  fs.writeFileSync(join(root, '.polycast-releases.json'), '')
  fs.symlinkSync('releases/1', join(root, 'current'))
  const deliver = (options?: OutputOptions): Promise<unknown> => write(treeOf({ index: 'new' }), join(root, 'current'), options)
  await assert.rejects(deliver(), /dest-has-releases/)
  await deliver({ isGet: true })
  // A delivery that changes nothing does no harm.
  await deliver()
})

test('a user other than root is refused when a replaced program would lose its capabilities', onlyRoot, (context) => {
  const root = temporaryDirectory(context)
  const order = { dest: join(root, 'server'), records: join(root, 'records') }
  fs.chownSync(root, NOBODY, NOBODY)
  asNobody({ ...order, source: 'v1', placing: { mode: '0755' } })
  if (koffi === undefined || spawnSync('setcap', ['cap_net_bind_service=ep', order.dest]).status !== 0)
    return context.skip('NOT RUN: it needs koffi, setcap and a file system with capabilities')
  assert.match(String(asNobody({ ...order, source: 'v2' }).error), /access-lost.*its capabilities/)
  assert.equal(asNobody({ ...order, source: 'v2', placing: { allow: ['access-lost'] } }).error, undefined)
  assert.equal(asNobody({ ...order, source: 'v3' }).error, undefined)
})

test('an unprivileged output does not inherit the set-id bits of the files that it replaces', async (context) => {
  const { root, write } = makeBed(context)
  const path = join(root, 'tool')
  const modeAfter = async (bytes: string, options: OutputOptions): Promise<number> => {
    fs.writeFileSync(path, 'old')
    fs.chmodSync(path, 0o6755)
    await write(bytes, path, { ...mode(0o755), ...options })
    return modeOf(path)
  }
  assert.equal(await modeAfter('new', {}), 0o6755)
  assert.equal(await modeAfter('newer', { placing: { isUnprivileged: true } }), 0o755)
  assert.equal(await modeAfter('old', { placing: { isUnprivileged: true } }), 0o6755, 'an unchanged file stays as it is')
})

test('a secret is readable for nobody else at any moment', async (context) => {
  const { root, write } = makeBed(context)
  const path = join(root, 'key')
  fs.writeFileSync(path, 'old', { mode: 0o600 })
  const before = process.umask(0)
  context.after(() => process.umask(before))
  const source = new SampleSource(Buffer.alloc(10_000_000, 'secret'))
  const seen = new Set<number>()
  const read = source.readBytes.bind(source)
  source.readBytes = (offset, length) => {
    for (const name of fs.readdirSync(root, { recursive: true })) {
      const found = fs.lstatSync(join(root, String(name)))
      seen.add(found.mode & 0o077)
    }
    return read(offset, length)
  }
  await write(source, path, mode(0o644))
  assert.deepEqual([...seen], [0])
  assert.equal(modeOf(path), 0o600)
  await write('public', join(root, 'page'), mode(0o644))
  await write('a secret now', join(root, 'page'), mode(0o600))
  assert.equal(modeOf(join(root, 'page')), 0o600, 'what the source hides is hidden here, too')
})

test('owner and group stay, and are set where that is asked for', onlyRoot, async (context) => {
  const { root, write } = makeBed(context)
  const owners = (name: string): number[] => [fs.statSync(join(root, name)).uid, fs.statSync(join(root, name)).gid]
  fs.writeFileSync(join(root, 'theirs'), 'old')
  fs.chownSync(join(root, 'theirs'), 1234, 4321)
  await write('new', join(root, 'theirs'))
  assert.deepEqual(owners('theirs'), [1234, 4321])
  fs.mkdirSync(join(root, 'shared'))
  fs.chownSync(join(root, 'shared'), 0, 4321)
  fs.chmodSync(join(root, 'shared'), 0o2775)
  await write(treeOf({ 'in/file': 'x' }), join(root, 'shared', 'new'))
  assert.deepEqual(owners('shared/new/in/file'), [0, 4321])
  assert.equal(modeOf(join(root, 'shared', 'new', 'in')), 0o2755)
  await write(treeOf({ 'in/file': 'x' }), join(root, 'web'), { placing: { owner: 'nobody', group: '77', mode: '0640' } })
  assert.deepEqual(owners('web/in/file'), [65534, 77])
  assert.deepEqual([modeOf(join(root, 'web', 'in')), modeOf(join(root, 'web', 'in', 'file'))], [0o750, 0o640])
})

test('an unknown user or group is refused before the first byte', async (context) => {
  const { root, write } = makeBed(context)
  for (const placing of [{ owner: 'no-such-user' }, { group: 'no-such-group' }, { owner: '-x' }, { owner: '4294967295' }]) {
    const source = new SampleSource(Buffer.from('x'))
    await assert.rejects(write(source, join(root, 'x'), { placing }), refusedAs('dest-not-writable', /this machine has no (user|group)/))
    assert.equal(source.readBytesCount, 0)
  }
  assert.deepEqual(fs.readdirSync(root), [])
})

test('times are those of the source where that is asked for', async (context) => {
  const { root, write } = makeBed(context)
  const path = join(root, 'x')
  await write('x', path, mode(0o644))
  assert.ok(fs.statSync(path).mtimeMs > 1_600_000_000_000)
  await write('x', path, { ...mode(0o644), placing: { times: true } })
  assert.equal(Math.round(fs.statSync(path).mtimeMs), 1_000_000_000_123)
  await write('y', path, { ...mode(0o644), placing: { times: true } })
  assert.equal(Math.round(fs.statSync(path).mtimeMs), 1_000_000_000_123)
})

test('an access control list and other attributes stay with a replaced file', onlyRoot, async (context) => {
  const { root, write } = makeBed(context)
  const path = join(root, 'x')
  fs.writeFileSync(path, 'old', { mode: 0o640 })
  const list = readableBy(1234)
  if (koffi === undefined || !koffi.set(path, 'system.posix_acl_access', list))
    return context.skip('no koffi, or no access control lists here')
  await write('new', path)
  assert.deepEqual(koffi.get(path, 'system.posix_acl_access'), list)
  assert.equal(modeOf(path), 0o640)
})

test('names keep their bytes, and a name as long as the file system allows arrives', async (context) => {
  const { root, write } = makeBed(context)
  const latin = Buffer.from([0x43, 0x61, 0x66, 0xe9])
  const names = ['Icon\r', 'a\nb', 'n'.repeat(255), 'Caf\udce9']
  for (const name of names) await write('x', join(root, name))
  assert.ok(fs.readdirSync(root, { encoding: 'buffer' }).some((name) => name.equals(latin)))
  assert.equal(fs.readdirSync(root).length, names.length)
})

test('blocks of zeros take no room', async (context) => {
  const { root, write } = makeBed(context)
  const image = Buffer.alloc(20_000_000)
  image.write('data', 9_000_000)
  for (const [name, source] of [
    ['image', image],
    ['tree', treeOf({ image })],
  ] as const)
    await write(source, join(root, name))
  for (const path of [join(root, 'image'), join(root, 'tree', 'image')]) {
    assert.ok(fs.readFileSync(path).equals(image))
    assert.ok(fs.statSync(path).blocks * 512 < 1_000_000)
  }
})

test('a mounted file is written to, and stays the one it is', async (context) => {
  const { root, write } = makeBed(context)
  const site = join(root, 'site')
  const [inside, outside] = [join(site, 'app.conf'), join(temporaryDirectory(context), 'host.conf')]
  fs.mkdirSync(site)
  fs.writeFileSync(outside, 'a long old text', { mode: 0o600 })
  fs.writeFileSync(inside, '')
  const { ino } = fs.statSync(outside)
  if (!mount(context, inside, '--bind', outside)) return
  assert.deepEqual(withoutUndefined((await write('new', inside)).files), { written: 1, unchanged: 0, removed: 0, changedHere: 0 })
  assert.equal(fs.readFileSync(outside, 'utf8'), 'new')
  assert.deepEqual([fs.statSync(outside).ino, modeOf(outside)], [ino, 0o600])
  await write(treeOf({ 'app.conf': 'from a directory', other: 'x' }), site)
  assert.equal(fs.readFileSync(outside, 'utf8'), 'from a directory')
  await assert.rejects(write(treeOf({ 'app.conf/x': '' }), site), refusedAs('dest-not-writable', /something is mounted there/))
})

test('volumes in a directory are entered, and stay mounted with their files', async (context) => {
  const { root, write } = makeBed(context)
  const [site, data] = [join(root, 'site'), join(root, 'site', 'data')]
  fs.mkdirSync(data, { recursive: true })
  if (!mount(context, data, '-t', 'tmpfs', '-o', 'size=1m', 'tmpfs')) return
  fs.writeFileSync(join(data, 'orders'), 'of customers')
  await write(treeOf({ 'data/new': 'x', index: 'v1' }), site)
  assert.deepEqual(fs.readdirSync(data).toSorted(), ['new', 'orders'])
  await write(treeOf({ index: 'v2' }), site, { placing: { delete: true } })
  assert.deepEqual(fs.readdirSync(data), ['orders'])
  await assert.rejects(
    write(treeOf({ index: 'v3' }), site, { placing: { replace: true } }),
    refusedAs('dest-not-writable', /something is mounted/),
  )
  await write(treeOf({ orders: 'a directory on a mount point' }), data)
  assert.equal(fs.statSync(data).dev === fs.statSync(site).dev, false)
})

test('a read-only file system inside is found before anything is written', async (context) => {
  const { root, write } = makeBed(context)
  fs.mkdirSync(join(root, 'site', 'ro'), { recursive: true })
  if (!mount(context, join(root, 'site', 'ro'), '-t', 'tmpfs', '-o', 'ro', 'tmpfs')) return
  const source = treeOf({ a: 'x', 'ro/b': 'x' })
  await assert.rejects(
    write(source, join(root, 'site')),
    (error) => error instanceof OutputFailure && error.path === join(root, 'site', 'ro', 'b'),
  )
  assert.equal(source.readBytesCount, 0)
  assert.deepEqual(fs.readdirSync(join(root, 'site')), ['ro'])
})

test('a directory of a lower layer of an overlay is filled, and replaced', async (context) => {
  const { root, write } = makeBed(context)
  const disk = join(root, 'disk')
  fs.mkdirSync(disk)
  if (!mount(context, disk, '-t', 'tmpfs', 'tmpfs')) return
  for (const name of ['lower/app/old', 'upper', 'work', 'merged']) fs.mkdirSync(join(disk, name), { recursive: true })
  fs.writeFileSync(join(disk, 'lower', 'app', 'file'), 'v1')
  const options = `lowerdir=${disk}/lower,upperdir=${disk}/upper,workdir=${disk}/work`
  if (!mount(context, join(disk, 'merged'), '-t', 'overlay', '-o', options, 'overlay')) return
  const app = join(disk, 'merged', 'app')
  await write(treeOf({ file: 'v2', 'old/new': 'x' }), app)
  assert.deepEqual(fs.readdirSync(app).toSorted(), ['file', 'old'])
  const { files } = await write(treeOf({ file: 'v3' }), app, { placing: { replace: true } })
  assert.equal(files.removed, 1)
  assert.deepEqual(fs.readdirSync(app), ['file'])
  await write(treeOf({ file: 'v3', old: 'a file now' }), app)
  assert.equal(fs.readFileSync(join(app, 'old'), 'utf8'), 'a file now')
})

test('a user who may write a file but not its directory writes into it', onlyRoot, async (context) => {
  const { root } = makeBed(context)
  fs.chmodSync(root, 0o755)
  fs.writeFileSync(join(root, 'conf'), 'old and longer')
  fs.chmodSync(join(root, 'conf'), 0o664)
  fs.chownSync(join(root, 'conf'), 0, 65534)
  fs.writeFileSync(join(root, 'root-only'), 'old', { mode: 0o644 })
  const write = (name: string) => asNobody({ source: 'new', dest: join(root, name), records: join(root, 'records') }).error ?? ''
  assert.equal(write('conf'), '')
  assert.equal(fs.readFileSync(join(root, 'conf'), 'utf8'), 'new')
  assert.match(write('root-only'), /EACCES/)
  assert.equal(fs.readFileSync(join(root, 'root-only'), 'utf8'), 'old')
  assert.deepEqual(fs.readdirSync(root).toSorted(), ['conf', 'root-only'])
})

test(
  'directories that were delivered read-only are changed by their owner, and those of the machine are not',
  onlyRoot,
  async (context) => {
    const { root } = makeBed(context)
    const [site, records] = [join(root, 'site'), join(root, 'records')]
    fs.chownSync(root, 65534, 65534)
    const deliver = (files: Files) => asNobody({ source: { d: { directory: 0o555 }, ...files }, dest: site, records }).error ?? ''
    assert.equal(deliver({ 'd/a': 'v1', 'd/old/b': 'v1' }), '')
    const { ino } = fs.statSync(join(site, 'd', 'a'))
    assert.equal(deliver({ 'd/a': 'v2', 'd/new': 'v2' }), '')
    assert.deepEqual(fs.readdirSync(join(site, 'd')), ['a', 'new'])
    assert.notEqual(fs.statSync(join(site, 'd', 'a')).ino, ino, 'it is replaced, not written to')
    assert.equal(modeOf(join(site, 'd')), 0o555)
    fs.mkdirSync(join(site, 'own'))
    fs.chownSync(join(site, 'own'), 65534, 65534)
    fs.chmodSync(join(site, 'own'), 0o555)
    assert.match(deliver({ 'own/x': 'v3' }), /EACCES/)
    assert.equal(modeOf(join(site, 'own')), 0o555)
  },
)

test('a file that is protected from changes is found before anything is written, and stays', onlyRoot, async (context) => {
  const { root, write } = makeBed(context)
  const site = join(root, 'site')
  const protect = (sign: string, name: string) => spawnSync('chattr', [sign, join(site, name)]).status === 0
  await write(treeOf({ a: 'v1', log: 'v1', z: 'v1' }), site)
  for (const sign of ['a', 'i']) {
    if (!protect(`+${sign}`, 'log')) return context.skip('NOT TESTED: chattr is not possible here')
    try {
      const next = treeOf({ a: 'v2', log: 'v2', z: 'v2' })
      await assert.rejects(write(next, site), refusedAs('dest-not-writable', /protected from changes/))
      const texts = ['a', 'log', 'z'].map((name) => fs.readFileSync(join(site, name), 'utf8'))
      assert.deepEqual(texts, ['v1', 'v1', 'v1'])
      if (sign === 'i') await assert.rejects(write(treeOf({ a: 'v2', z: 'v2' }), site), refusedAs('dest-not-writable', /lacks log/))
    } finally {
      protect(`-${sign}`, 'log')
    }
  }
  assert.deepEqual(fs.readdirSync(site), ['a', 'log', 'z'])
  assert.equal((await write(treeOf({ a: 'v2', z: 'v2' }), site)).files.removed, 1, 'it goes once it may')
})
