import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import type { TestContext } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { mount, SampleSource, temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { fail } from '../../../system/errors.ts'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { MAX_STAGED } from './history.ts'
import { Bed, versionIn, versionOf } from './testing/bed.ts'

async function bedWith(context: TestContext, ...versions: string[]): Promise<Bed> {
  const bed = new Bed(fastDirectory(context))
  for (const version of versions) await bed.deliver(version)
  bed.calls.length = 0
  return bed
}

function callsOf({ calls }: Bed): string[] {
  return calls.splice(0).map(({ action, path }) => `${action} ${versionIn(path)}`)
}

function listing(directory: string): string[] {
  return fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted()
}

test('staging leaves current alone; the switch sets a relative link and tells the hook both folders', async (context) => {
  const bed = await bedWith(context, 'v1')
  const [path, previousPath, contentId] = [bed.folderOf('v2'), bed.folderOf('v1'), versionOf('v2').id]
  const staged = { path, files: { written: 2, unchanged: 0, removed: 0, changedHere: 0 } }
  assert.deepEqual(withoutUndefined(await bed.stage('v2')), staged)
  assert.deepEqual([bed.current, bed.calls], ['v1', []])
  const switched = { path, contentId, previousPath, hook: { name: 'restart', exitCode: 0, output: 'deliver', durationMs: 1 } }
  assert.deepEqual(withoutUndefined(await bed.switchTo('v2')), switched)
  assert.equal(fs.readlinkSync(bed.at('current')), `releases/${contentId.slice(0, 12)}`)
  assert.deepEqual([await bed.stage('v2'), await bed.switchTo('v2')], [staged, switched])
  assert.deepEqual(bed.calls, [{ deliveryId: 'v2', action: 'deliver', isRelease: true, dest: bed.at(), path, previousPath, contentId }])
})

test('a member switches to a release even if it has switched to an older one with the same id, and can undo it', async (context) => {
  const bed = await bedWith(context, 'v1')
  const again = { deliveryId: 'v1' }
  await bed.releases.forget(bed.place, bed.order('v2', again), false)
  await bed.deliver('v2', again)
  assert.deepEqual([bed.current, callsOf(bed)], ['v2', ['deliver v2']])
  await bed.undo('v1')
  assert.equal(bed.current, 'v1')
})

test('a single file lies in its folder under its plain name, and the folders can be entered whatever the umask', async (context) => {
  const bed = await bedWith(context)
  const umask = process.umask(0o077)
  context.after(() => process.umask(umask))
  const source = new SampleSource(Buffer.from('jar'))
  const order = { deliveryId: 'one', contentId: source.id, name: '../../app.jar', isTree: false, placing: { mode: '0440' } }
  const { path } = await bed.releases.stage(bed.place, order, bed.writer(source, order))
  assert.deepEqual(await bed.releases.switchTo(bed.place, order), { path, contentId: source.id })
  assert.equal(fs.readFileSync(bed.at('current/app.jar'), 'utf8'), 'jar')
  const modes = [bed.at(), bed.at('releases'), path, join(path, 'app.jar')].map((one) => fs.statSync(one).mode & 0o777)
  assert.deepEqual(modes, [0o755, 0o755, 0o750, 0o440])
})

test('the folder in use is never written to; other rights get a folder of their own; an unused folder is repaired', async (context) => {
  const bed = await bedWith(context, 'v1')
  fs.writeFileSync(bed.at('current/pid'), '1')
  await bed.deliver('v1', { deliveryId: 'again', placing: { replace: true, delete: true } })
  assert.deepEqual([listing(bed.at('current')), bed.kept, callsOf(bed)], [['lib', 'lib/same', 'pid', 'version'], ['v1'], ['deliver v1']])

  const { path } = await bed.deliver('v1', { deliveryId: 'private', placing: { mode: '0600' } })
  assert.equal(path, `${bed.folderOf('v1')}-2`)
  assert.equal(fs.statSync(join(bed.folderOf('v1'), 'version')).mode & 0o777, 0o644)
  assert.equal(fs.statSync(bed.at('current/version')).mode & 0o777, 0o600)

  fs.rmSync(join(bed.folderOf('v1'), 'version'))
  assert.equal((await bed.deliver('v1', { deliveryId: 'back' })).path, bed.folderOf('v1'))
  assert.equal(bed.current, 'v1')
})

test("the repair of a folder replaces its links, and leaves the machine's files behind them alone", async (context) => {
  for (const placing of [{}, { delete: true }, { replace: true }]) {
    const bed = await bedWith(context, 'v1', 'v2')
    fs.mkdirSync(bed.at('shared'))
    fs.writeFileSync(bed.at('shared/same'), 'precious')
    for (const [name, target] of [
      ['version', '../../shared/same'],
      ['lib', bed.at('shared')],
    ] as const) {
      fs.rmSync(join(bed.folderOf('v1'), name), { recursive: true })
      fs.symlinkSync(target, join(bed.folderOf('v1'), name))
    }
    await bed.deliver('v1', { deliveryId: 'back', placing })
    const texts = ['shared/same', 'current/lib/same', 'current/version'].map((path) => fs.readFileSync(bed.at(path), 'utf8'))
    assert.deepEqual(texts, ['precious', 'always', 'v1'])
  }
})

test('a single file replaces a link that has its name in its folder', async (context) => {
  const bed = await bedWith(context)
  const source = new SampleSource(Buffer.from('sample'))
  const stage = (deliveryId: string): Promise<{ path: string }> =>
    bed.releases.stage(bed.place, { deliveryId, contentId: source.id, name: 'app.conf', isTree: false }, bed.writer(source))
  const file = join((await stage('first')).path, 'app.conf')
  fs.writeFileSync(bed.at('own.conf'), 'precious')
  fs.rmSync(file)
  fs.symlinkSync('../../own.conf', file)
  await stage('second')
  assert.deepEqual([fs.readFileSync(bed.at('own.conf'), 'utf8'), fs.readFileSync(file, 'utf8')], ['precious', 'sample'])
})

test('a failed hook switches back and runs again for the old release; without one the link is removed', async (context) => {
  const bed = await bedWith(context)
  const first = await bed.deliver('bad1')
  assert.match(first.error?.message ?? '', /^The hook restart exited with 1; there was no release before/)
  assert.deepEqual([first.path, fs.readdirSync(bed.at()).includes('current'), callsOf(bed)], [undefined, false, ['deliver bad1']])

  await bed.deliver('v1')
  const { path, contentId, hook, rollbackHook, error } = await bed.deliver('bad2')
  assert.deepEqual([path, contentId, hook?.exitCode, rollbackHook?.exitCode], [bed.folderOf('v1'), versionOf('v1').id, 1, 0])
  assert.equal(error?.message, `The hook restart exited with 1; the node switched back to ${bed.folderOf('v1')}.`)
  assert.equal(bed.calls.at(-1)?.previousPath, bed.folderOf('bad2'))
  assert.deepEqual(callsOf(bed), ['deliver v1', 'deliver bad2', 'rollback v1'])

  bed.hook = () => 7
  assert.match((await bed.deliver('v2')).error?.message ?? '', /switched back to .*, and there the hook exited with 7\.$/)
  assert.equal(bed.current, 'v1')
})

test('an unknown hook is refused before anything is written or switched', async (context) => {
  const bed = await bedWith(context, 'v1')
  await assert.rejects(bed.stage('v2', { hook: 'other' }), { code: 'hook-unknown' })
  assert.deepEqual(bed.kept, ['v1'])
  await bed.stage('v2')
  await assert.rejects(bed.switchTo('v2', { hook: 'other' }), { code: 'hook-unknown' })
  assert.equal(bed.current, 'v1')
})

test('a hook that ends the agent each time is given up, and the node switches back', async (context) => {
  const bed = await bedWith(context, 'v1')
  bed.hook = ({ action }) => (action === 'deliver' ? Promise.reject(fail('shutting-down', {})) : 0)
  for (let start = 0; start < 5; start++) await assert.rejects(bed.deliver('v2'), { code: 'shutting-down' })
  assert.match((await bed.deliver('v2')).error?.message ?? '', /was cut off 5 times/)
  assert.equal(bed.current, 'v1')
})

test('undo after one failed delivery, and after two, goes back past the release in use', async (context) => {
  for (const failed of [['bad1'], ['bad1', 'bad2']]) {
    const bed = await bedWith(context, 'v1', 'v2', 'v3', ...failed)
    const unchanged = { path: bed.folderOf('v3'), contentId: versionOf('v3').id }
    for (const id of [...failed, 'never here']) assert.deepEqual(await bed.undo(id), unchanged)
    assert.deepEqual(callsOf(bed), [])
    const { path, previousPath } = await bed.undo('v3')
    assert.deepEqual([path, previousPath], [bed.folderOf('v2'), bed.folderOf('v3')])
    await bed.undo('v3')
    await bed.undo('v3', 'another undo')
    await bed.undo('v2')
    assert.deepEqual([bed.current, callsOf(bed)], ['v1', ['undo v2', 'undo v1']])
  }
})

test('an undo that cannot be done says why and leaves the link', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2', 'v3')
  const refused = async (id: string, message: RegExp, current: string): Promise<void> => {
    await assert.rejects(bed.undo(id), { code: 'undo-impossible', message })
    assert.equal(bed.current, current)
  }
  await refused('v2', /the newer release v3 has been deployed since/, 'v3')
  await bed.undo('v3')
  await refused('undo v3', /it is an undo itself/, 'v2')
  fs.renameSync(bed.folderOf('v1'), bed.at('away'))
  await refused('v2', /the folder of the release before it, .*, is gone/, 'v2')
  fs.renameSync(bed.at('away'), bed.folderOf('v1'))
  await bed.undo('v2')
  await refused('v1', /there was no release before it/, 'v1')
  fs.unlinkSync(bed.at('current'))
  fs.symlinkSync(bed.folderOf('v2'), bed.at('current'))
  await refused('v1', /somebody has pointed current to/, 'v2')
})

test('an undo whose hook fails switches back, and can be tried again', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  bed.hook = ({ action }) => (action === 'undo' ? 1 : 0)
  assert.equal((await bed.undo('v2')).error?.code, 'hook-failed')
  assert.deepEqual([bed.current, callsOf(bed)], ['v2', ['undo v1', 'rollback v2']])
  bed.hook = () => 0
  await bed.undo('v2', 'second try')
  assert.equal(bed.current, 'v1')
})

test('check, undo and abandon make nothing where no release has been', async (context) => {
  const bed = await bedWith(context)
  await bed.releases.check(bed.place)
  assert.deepEqual(await bed.undo('v1'), {})
  await bed.releases.abandon(bed.place, 'v1')
  await assert.rejects(bed.switchTo('v1'), { code: 'release-missing' })
  assert.deepEqual([fs.existsSync(bed.at()), bed.warnings], [false, []])
})

test('keep counts releases that worked; the one in use, the one before and those that wait always stay', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2', 'v3', 'v4', 'bad1', 'bad2', 'bad3')
  assert.deepEqual(bed.kept, ['bad3', 'v2', 'v3', 'v4'])
  await bed.stage('w1')
  await bed.stage('w2')
  await bed.stage('w2', { deliveryId: 'w2 too' })
  await bed.deliver('v5', { keep: 1 })
  await bed.deliver('v5', { keep: 1, deliveryId: 'v5 again' })
  assert.deepEqual(bed.kept, ['v4', 'v5', 'w1', 'w2'])
  for (const id of ['w1', 'w2', 'v5']) await bed.releases.abandon(bed.place, id)
  assert.deepEqual(bed.kept, ['v4', 'v5', 'w2'])
  await bed.switchTo('w2', { deliveryId: 'w2 too', keep: 5 })
  await bed.deliver('v6', { keep: 5 })
  assert.deepEqual(bed.kept, ['v4', 'v5', 'v6', 'w2'])
})

test('the oldest of too many waiting deliveries loses its folder, and its switch says so', async (context) => {
  const bed = await bedWith(context)
  for (let count = 0; count <= MAX_STAGED; count++) await bed.stage(`w${count}`)
  assert.equal(bed.kept.length, MAX_STAGED)
  await assert.rejects(bed.switchTo('w0'), { code: 'release-missing' })
  await bed.switchTo('w1')
  assert.equal(bed.current, 'w1')
})

test('the history stays small, and many failures do not make it forget the release in use', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  await bed.stage('bad')
  for (let count = 0; count < 50; count++) await bed.switchTo('bad', { deliveryId: `try ${count}` })
  assert.doesNotMatch(fs.readFileSync(bed.at('.polycast-releases.json'), 'utf8'), /"try 0"/)
  await bed.undo('v2')
  assert.equal(bed.current, 'v1')
})

test('the release before stays, however often the one in use is delivered again', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  for (let count = 0; count < 110; count++) await bed.switchTo('v2', { deliveryId: `again ${count}` })
  assert.deepEqual(bed.kept, ['v1', 'v2'])
})

test('a write that fails leaves no folder, and nothing can switch to it', async (context) => {
  const bed = await bedWith(context, 'v1')
  const write = (path: string): Promise<never> => {
    fs.mkdirSync(path)
    return Promise.reject(fail('no-space', { path }))
  }
  await assert.rejects(bed.releases.stage(bed.place, bed.order('v2'), write), { code: 'no-space' })
  await assert.rejects(bed.switchTo('v2'), { code: 'release-missing' })
  assert.deepEqual([bed.current, bed.kept], ['v1', ['v1']])
})

test('calls for one place run one after the other', async (context) => {
  const bed = await bedWith(context)
  const versions = ['v1', 'v2', 'bad', 'v3']
  await Promise.all(versions.map((version) => bed.stage(version)))
  await Promise.all(versions.map((version) => bed.switchTo(version)))
  assert.deepEqual(
    bed.calls.map(({ deliveryId, action }) => `${action} ${deliveryId}`),
    ['deliver v1', 'deliver v2', 'deliver bad', 'rollback bad', 'deliver v3'],
  )
})

test("Capistrano's release is the one before the first, and no folder of others is written to or removed", async (context) => {
  const bed = await bedWith(context)
  const theirs = bed.at('releases/20260101120000')
  for (const folder of [theirs, bed.folderOf('v1'), bed.at('shared')]) {
    fs.mkdirSync(folder, { recursive: true })
    fs.writeFileSync(join(folder, 'version'), 'theirs')
  }
  fs.symlinkSync(theirs, bed.at('current'))
  assert.equal((await bed.deliver('bad')).path, theirs)
  assert.equal((await bed.deliver('v1')).previousPath, theirs)
  const undone = await bed.undo('v1')
  assert.deepEqual([undone.path, undone.contentId, fs.readlinkSync(bed.at('current'))], [theirs, undefined, theirs])
  await bed.deliver('v2')
  fs.symlinkSync(bed.at('shared'), bed.at('current/shared'))
  for (const version of ['v3', 'v4', 'v5']) await bed.deliver(version)
  assert.deepEqual([bed.kept, versionIn(bed.at('shared'))], [['theirs', 'theirs', 'v3', 'v4', 'v5'], 'theirs'])
})

test('a file or directory in the way is refused and left alone', async (context) => {
  for (const path of ['current/index.html', 'current', 'releases', '']) {
    const bed = await bedWith(context)
    fs.mkdirSync(dirname(bed.at(path)), { recursive: true })
    fs.writeFileSync(bed.at(path), 'mine')
    const before = listing(dirname(bed.at()))
    await assert.rejects(bed.releases.check(bed.place), { code: 'release-in-the-way' })
    await assert.rejects(bed.stage('v1'), { code: 'release-in-the-way' })
    assert.deepEqual(await bed.undo('v1'), {})
    await bed.releases.abandon(bed.place, 'v1')
    assert.deepEqual([listing(dirname(bed.at())), fs.readFileSync(bed.at(path), 'utf8')], [before, 'mine'])
  }
  const bed = await bedWith(context)
  await bed.stage('v1')
  fs.writeFileSync(bed.at('current'), 'mine')
  await assert.rejects(bed.switchTo('v1'), { message: /current is a file, but releases need a symbolic link/ })
})

test('a damaged history is refused; one that an editor saved is read; without one the old folders stay', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  const path = bed.at('.polycast-releases.json')
  const text = fs.readFileSync(path, 'utf8')
  for (const damaged of [
    '',
    text.slice(0, 99),
    text.replace(/"name": "\w+"/, '"name": "../../x"'),
    text.replace('"version": 1', '"version": 2'),
  ]) {
    fs.writeFileSync(path, damaged)
    await assert.rejects(bed.releases.check(bed.place), { code: 'release-history-unreadable' })
    await assert.rejects(bed.stage('v3'), { code: 'release-history-unreadable' })
  }
  fs.writeFileSync(path, `\ufeff${text.replaceAll('\n', '\r\n')}`)
  await bed.undo('v2')
  fs.rmSync(path)
  for (const version of ['v3', 'v4', 'v5', 'v6']) await bed.deliver(version)
  assert.deepEqual(bed.kept, ['v1', 'v2', 'v4', 'v5', 'v6'])
})

test('a link that is swapped in leads no write and no removal out of the roots', async (context) => {
  for (const swapped of ['root', 'root/app', 'root/app/releases', `root/app/releases/${versionOf('v1').id.slice(0, 12)}`]) {
    const bed = await bedWith(context, 'v1', 'v2', 'v3')
    const top = dirname(dirname(bed.at()))
    const place = { path: bed.at(), roots: [top] }
    const outside = fastDirectory(context)
    await bed.stage('v4')
    fs.cpSync(join(top, 'root'), join(outside, 'root'), { recursive: true, verbatimSymlinks: true })
    const look = (): unknown => [listing(outside), fs.readFileSync(join(outside, 'root/app/.polycast-releases.json'), 'utf8')]
    const before = look()
    // The hook runs after the checks, and before v1 is removed.
    bed.hook = () => {
      fs.renameSync(join(top, swapped), join(top, 'moved'))
      fs.symlinkSync(join(outside, swapped), join(top, swapped))
      bed.hook = () => 0
      return 0
    }
    await bed.releases.switchTo(place, bed.order('v4'))
    const again = bed.order('v1', { deliveryId: 'again' })
    await Promise.allSettled([
      bed.releases.stage(place, again, bed.writer(versionOf('v1'))),
      bed.releases.switchTo(place, again),
      bed.releases.undo(place, { deliveryId: 'undo', undoes: 'v3' }),
    ])
    assert.deepEqual([look(), versionIn(join(outside, 'root/app/current'))], [before, 'v3'], swapped)
  }
})

test('an old release with a mount in it does not fail the delivery, and no undo goes back to its rest', async (context) => {
  const bed = new Bed(temporaryDirectory(context))
  for (const version of ['v1', 'v2', 'v3']) await bed.deliver(version)
  const point = join(bed.folderOf('v1'), 'lib')
  if (!mount(context, point, '-t', 'tmpfs', 'none')) return
  fs.writeFileSync(join(point, 'upload'), 'mine')
  const { error, warnings = [] } = await bed.deliver('v4')
  assert.equal(error, undefined)
  assert.match(warnings.join(), /^The old release \w+ in .*app could not be removed: /)
  assert.deepEqual([fs.readFileSync(join(point, 'upload'), 'utf8'), bed.warnings.at(-1)], ['mine', 'an old release could not be removed'])
  await bed.undo('v4')
  await bed.undo('v3')
  await assert.rejects(bed.undo('v2'), { message: /is gone/ })
})

test('on a full disk a failed hook still switches back, and a new switch is refused with the link as it was', async (context) => {
  const directory = temporaryDirectory(context)
  const bed = new Bed(directory)
  if (!mount(context, dirname(bed.at()), '-t', 'tmpfs', '-o', 'size=256k', 'none')) return
  await bed.deliver('v1')
  await bed.stage('v2')
  await bed.stage('v3')
  bed.hook = ({ action }) => {
    if (action === 'rollback') return 0
    assert.throws(() => fs.writeFileSync(bed.at('log'), Buffer.alloc(1 << 20)), { code: 'ENOSPC' })
    return 1
  }
  assert.equal((await bed.switchTo('v2')).error?.code, 'hook-failed')
  await assert.rejects(bed.switchTo('v3'), { code: 'no-space' })
  assert.equal(bed.current, 'v1')
  fs.rmSync(bed.at('log'))
  bed.hook = () => 0
  assert.equal((await bed.switchTo('v3')).previousPath, bed.folderOf('v1'))
})
