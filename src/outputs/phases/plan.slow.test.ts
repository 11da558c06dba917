/** An output that cannot do all its work either changes nothing or reports what it has left behind. Its dry run predicts which. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { OutputFailure } from '../../system/failures.ts'
import { writeOutput } from '../output.ts'
import type { Placing } from '../placing.ts'
import { asNobody, NOBODY } from '../testing/as-nobody.ts'
import { mount, previewOf, SampleHost, stagesOf, temporaryDirectory, treeOf, type Files } from '../testing/sample-source.ts'

const onlyRoot = { skip: process.getuid?.() !== 0 && 'only root can act as another user' }
const modeOf = (path: string): number => fs.statSync(path).mode & 0o7777

/** A destination of a user other than root, with the first version in place. */
function makeSite(context: TestContext, first: Files) {
  const root = temporaryDirectory(context)
  fs.chownSync(root, NOBODY, NOBODY)
  const [site, records] = [join(root, 'site'), join(root, 'records')]
  const deliver = (source: Files, placing: Placing = {}) => asNobody({ source, dest: site, records, placing })
  const foresee = (source: Files, placing: Placing = {}) => asNobody({ source, dest: site, records, placing, isDryRun: true })
  assert.equal(deliver({ index: 'v1', ...first }).error, undefined)
  const assertRefused = (source: Files, placing: Placing, reason: RegExp): void => {
    const { error = '' } = deliver({ index: 'v2', ...source }, placing)
    assert.match(error, reason)
    assert.equal(foresee({ index: 'v2', ...source }, placing).error, error)
    assert.equal(fs.readFileSync(join(site, 'index'), 'utf8'), 'v1')
  }
  return { root, site, deliver, foresee, assertRefused }
}

test("when delete would remove another user's folder, the output is refused before the first change", onlyRoot, (context) => {
  const { site, deliver, assertRefused } = makeSite(context, {})
  fs.mkdirSync(join(site, 'cache'))
  fs.writeFileSync(join(site, 'cache', 'page'), '')
  assertRefused({}, { delete: true }, /the source lacks cache\/page, and .* may not remove it/)
  fs.chmodSync(join(site, 'cache'), 0o700)
  assertRefused({}, { delete: true }, /the source lacks cache, /)
  assert.equal(deliver({ index: 'v2' }, { delete: true, spare: ['/cache'] }).files?.written, 1)
})

test("a stage that another user's killed delivery has left does not stop delete, and is reported as left", onlyRoot, (context) => {
  const { site, deliver } = makeSite(context, {})
  fs.mkdirSync(join(site, '.polycast-0123abcd', 'sub'), { recursive: true, mode: 0o700 })
  const { error, files } = deliver({ index: 'v2' }, { delete: true })
  assert.deepEqual([error, files?.written, files?.left?.count], [undefined, 1, 1])
})

test('steps that the user may not take are found before the first change', onlyRoot, (context) => {
  const { site, assertRefused } = makeSite(context, { 'theirs/a': 'v1', z: 'v1' })
  for (const name of ['theirs', 'z']) fs.chownSync(join(site, name), 0, 0)
  assertRefused({ 'theirs/new': 'v2' }, {}, /EACCES.*theirs\/new/)
  assertRefused({ theirs: 'a file now' }, {}, /EACCES.*theirs/)
  assertRefused({ z: 'v1' }, { mode: '0640' }, /site\/z.*may not change its permissions/)
})

test("bits that another user's file cannot get are refused, or left for a later output to set", onlyRoot, (context) => {
  const { site, deliver } = makeSite(context, { secret: { mode: 0o644, text: 's' }, run: { mode: 0o644, text: 'r' } })
  const paths = ['secret', 'run'].map((name) => join(site, name))
  for (const path of paths) fs.chownSync(path, 4711, NOBODY)
  for (const path of paths) fs.chmodSync(path, 0o664)
  const next = { index: 'v1', secret: { mode: 0o640, text: 's' }, run: { mode: 0o755, text: 'r' } }
  assert.match(String(deliver(next).error), /access-lost.*site\/run.*its new permissions/)
  for (let times = 0; times < 2; times++) assert.equal(deliver(next, { allow: ['access-lost'] }).error, undefined)
  assert.deepEqual(paths.map(modeOf), [0o664, 0o664])
  for (const path of paths) fs.chownSync(path, NOBODY, NOBODY)
  assert.equal(deliver(next).error, undefined)
  assert.deepEqual(paths.map(modeOf), [0o660, 0o775])
})

test('a dry run refuses an owner or a group that the user may not give new files to', onlyRoot, (context) => {
  const { root, foresee } = makeSite(context, {})
  for (const placing of [{ owner: 'root' }, { group: 'root' }]) {
    const order = { source: 'v1', dest: join(root, 'new'), records: join(root, 'records'), placing }
    const { error = '' } = asNobody(order)
    assert.match(error, /may not give files/)
    assert.equal(asNobody({ ...order, isDryRun: true }).error, error)
  }
  assert.equal(foresee({ index: 'v2' }, { owner: 'nobody' }).error, undefined)
})

test('a replaced file that cannot keep its group is closed to its new group, unless the mode is ordered', onlyRoot, (context) => {
  const { site, deliver } = makeSite(context, {})
  const index = join(site, 'index')
  const modeAfter = (version: string, placing: Placing): number => {
    fs.chownSync(index, NOBODY, 0)
    fs.chmodSync(index, 0o640)
    assert.equal(deliver({ index: version }, placing).error, undefined)
    return modeOf(index)
  }
  assert.deepEqual([modeAfter('v2', {}), modeAfter('v3', { mode: '0640' })], [0o600, 0o640])
})

test('a stale file that cannot be removed refuses the output, unless it is excluded', onlyRoot, (context) => {
  const { site, deliver, assertRefused } = makeSite(context, { 'old/page': 'v1' })
  fs.chownSync(join(site, 'old'), 0, 0)
  assertRefused({}, {}, /the source lacks old\/page, and .* may not remove it/)
  assert.deepEqual(deliver({ index: 'v2' }, { spare: ['/old/'] }).files, { written: 1, unchanged: 0, removed: 0, changedHere: 0 })
  fs.chownSync(join(site, 'old'), NOBODY, NOBODY)
  assert.deepEqual(deliver({ index: 'v2' }).files, { written: 0, unchanged: 1, removed: 1, changedHere: 0 })
  assert.deepEqual(fs.readdirSync(site), ['index'])
})

test('replace says where the files of another user are left', onlyRoot, (context) => {
  const { site, deliver, foresee } = makeSite(context, {})
  fs.mkdirSync(join(site, 'cache'))
  fs.writeFileSync(join(site, 'cache', 'page'), 'of root')
  assert.deepEqual(foresee({ index: 'v2' }, { replace: true }).preview?.left, { count: 1, paths: ['cache/page'] })
  const { paths = [] } = deliver({ index: 'v2' }, { replace: true }).files?.left ?? {}
  assert.deepEqual(
    paths.map((path) => fs.readFileSync(join(site, path), 'utf8')),
    ['of root'],
  )
  assert.deepEqual(fs.readdirSync(site), ['index'])
})

test('a read-only folder gives way to a link, and stays read-only where it is spared', onlyRoot, (context) => {
  const locked = { directory: 0o555 }
  const { site, deliver } = makeSite(context, { a: locked, 'a/file': 'v1', logs: locked, 'logs/x.log': 'v1', 'logs/other': 'v1' })
  assert.equal(deliver({ index: 'v2', a: { target: 'index' } }, { delete: true, spare: ['*.log'] }).files?.removed, 2)
  assert.equal(fs.readlinkSync(join(site, 'a')), 'index')
  assert.deepEqual([fs.readdirSync(join(site, 'logs')), modeOf(join(site, 'logs'))], [['x.log'], 0o555])
  assert.equal(deliver({ index: 'v2' }).files?.removed, 2, 'the spared file goes with a later order')
})

test('a read-only folder that the source closes to other users gets its new files in the same delivery', onlyRoot, (context) => {
  for (const mode of [0o700, 0o500]) {
    const { site, deliver } = makeSite(context, { keys: { directory: 0o555 }, 'keys/old': 'v1' })
    assert.equal(deliver({ keys: { directory: mode }, 'keys/new': 'v2' }).files?.written, 1)
    assert.deepEqual([fs.readdirSync(join(site, 'keys')), modeOf(join(site, 'keys'))], [['new'], mode])
  }
})

test('a read-only folder of the machine is written into only if the source has it read-only too', onlyRoot, (context) => {
  const { site, deliver, assertRefused } = makeSite(context, {})
  fs.mkdirSync(join(site, 'modules'), 0o555)
  fs.chownSync(join(site, 'modules'), NOBODY, NOBODY)
  assertRefused({ 'modules/new': 'v2' }, {}, /EACCES/)
  assert.equal(deliver({ index: 'v1', modules: { directory: 0o555 }, 'modules/new': 'v2' }).files?.written, 1)
  assert.equal(modeOf(join(site, 'modules')), 0o555)
})

test('a failure after the first change is reported as dest-unfinished', async (context) => {
  const [site, host] = [join(temporaryDirectory(context), 'site'), new SampleHost(temporaryDirectory(context))]
  await writeOutput(treeOf({ a: 'v1', b: 'v1' }), site, {}, host)
  const source = treeOf({ a: 'v2', b: 'v2' })
  source.onRead = () => {
    if (stagesOf(host).length === 0) return
    fs.rmSync(join(site, 'b'), { recursive: true })
    fs.mkdirSync(join(site, 'b'))
  }
  await assert.rejects(writeOutput(source, site, { overwrite: true }, host), { message: 'dest-unfinished' })
})

test('only the files that are written need room, and their zeros need none', async (context) => {
  const [site, host] = [join(temporaryDirectory(context), 'site'), new SampleHost(temporaryDirectory(context))]
  const large = Buffer.alloc(2_000_000, 'x')
  await writeOutput(treeOf({ large }), site, {}, host)
  const outcomes = async (files: Files): Promise<unknown[]> => {
    const source = Object.assign(treeOf(files), { roomAt: () => Promise.resolve(1000) })
    const { refusal } = await previewOf(source, site, {}, host)
    const failure = await writeOutput(source, site, { overwrite: true }, host).catch((error: unknown) => error)
    return [refusal?.message, failure instanceof OutputFailure ? failure.message : undefined]
  }
  assert.deepEqual(await outcomes({ large, note: 'new', image: Buffer.alloc(3_000_000) }), [undefined, undefined])
  assert.deepEqual(await outcomes({ large, copy: large }), ['no-space', 'no-space'])
  assert.deepEqual(fs.readdirSync(site), ['image', 'large', 'note'])
})

test('a shortage of inodes is reported, by a dry run too', async (context) => {
  const [disk, host] = [join(temporaryDirectory(context), 'disk'), new SampleHost(temporaryDirectory(context))]
  fs.mkdirSync(disk)
  if (!mount(context, disk, '-t', 'tmpfs', '-o', 'nr_inodes=20', 'tmpfs')) return
  const sourceOf = (count: number) => {
    const files = Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, '']))
    return Object.assign(treeOf(files), { roomAt: () => Promise.resolve(Infinity) })
  }
  const site = join(disk, 'site')
  await writeOutput(sourceOf(5), site, {}, host)
  const { refusal } = await previewOf(sourceOf(40), site, {}, host)
  const failure = await writeOutput(sourceOf(40), site, { overwrite: true }, host).catch((error: unknown) => error)
  // The numbers differ by one: the real output has already created its stage, while the dry run still counts an inode for it.
  assert.match(JSON.stringify(refusal), /no-space.*36 inodes are needed, and 1\d are free/)
  assert.match(JSON.stringify(failure), /no-space.*35 inodes are needed, and 1\d are free/)
  assert.equal(fs.readdirSync(site).length, 5)
})

test('replace names the parent directory that the agent may not write, and a plain delivery works there', onlyRoot, (context) => {
  const { root, deliver, assertRefused } = makeSite(context, {})
  fs.chownSync(root, 0, 0)
  fs.chmodSync(root, 0o755)
  assertRefused({}, { replace: true }, new RegExp(`parent directory ${root}, .*--delete updates it in place`))
  assert.equal(deliver({ index: 'v2' }, { delete: true }).files?.written, 1)
})
