/** Members that share a destination take turns, and the lock of a dead one is taken over. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { clearLock, DestinationLock, LockLost, lockNameOf, lockOwnerOf, type LockWishes } from './destination-lock.ts'
import type { LockTimes } from './lock-holders.ts'
import { OutputLock } from './output-lock.ts'
import { Directory } from '../../system/files/directory.ts'
import { ownMounts, type Mount } from '../../system/mounts/mount-table.ts'
import { writeOutput } from '../output.ts'
import { outputTurns } from '../locks/place-turns.ts'
import type { Placing } from '../placing.ts'
import { SampleHost, SampleSource, temporaryDirectory, treeOf, versionFiles } from '../testing/sample-source.ts'

/** With these times no heartbeat fires during a test, so a holder behaves as if it were frozen. */
const FROZEN: LockTimes = { beatMs: 1e6, deadMs: 1e6, graceMs: 1e6 }

async function makeBed(context: TestContext) {
  const root = temporaryDirectory(context)
  const directory = await Directory.open(root)
  context.after(() => directory.close())
  const lockOf = (name: string, wishes: LockWishes = {}) =>
    new DestinationLock(directory, lockNameOf('site'), lockOwnerOf(name, ''), { times: FROZEN, ...wishes })
  return { root, lockOf }
}

test('when many members want the lock, only one holds it at a time, and it is removed afterwards', async (context) => {
  const { root, lockOf } = await makeBed(context)
  let holders = 0
  const work = async (name: string): Promise<void> => {
    const lock = lockOf(name, { times: { ...FROZEN, beatMs: 5, graceMs: 0 } })
    assert.deepEqual([await lock.take(), ++holders], ['taken', 1])
    await lock.confirm()
    holders--
    await lock.release()
  }
  await Promise.all(Array.from({ length: 20 }, (_, index) => work(`web${index}`)))
  assert.deepEqual(fs.readdirSync(root), [])
})

test('a silent holder loses the lock, and finds that out when it resumes', async (context) => {
  const { lockOf } = await makeBed(context)
  const [frozen, next] = [lockOf('wéb.1'), lockOf('web2', { times: { ...FROZEN, deadMs: 20 } })]
  assert.deepEqual([await frozen.take(), await next.take(), next.waitedFor], ['taken', 'taken', 'wéb.1'])
  await assert.rejects(frozen.confirm(), LockLost)
  await frozen.release()
  await next.confirm()
  await next.release()
})

test('a holder that renews its lock keeps it, and the waiting member can give up', async (context) => {
  const { root, lockOf } = await makeBed(context)
  const holder = lockOf('web1')
  await holder.take()
  let looks = 0
  const onWait = (): void => {
    const lock = join(root, lockNameOf('site'))
    const [entry = ''] = fs.readdirSync(lock)
    fs.renameSync(join(lock, entry), join(lock, entry.replace(/\.\d+\./, `.${++looks}.`)))
    if (looks === 4) throw new Error('cancelled')
  }
  await assert.rejects(lockOf('web2', { onWait, times: { ...FROZEN, deadMs: 1 } }).take(), /cancelled/)
  await holder.release()
})

test('an agent takes over its own lock from before a crash at once, and clears only its own', async (context) => {
  const { root, lockOf } = await makeBed(context)
  const lives = [lockOf('web1'), lockOf('web1')]
  for (const life of lives) assert.equal(await life.take(), 'taken')
  await clearLock(join(root, lockNameOf('site')), lockOwnerOf('web2', '').id)
  await lives[1]!.confirm()
  await clearLock(join(root, lockNameOf('site')), lockOwnerOf('web1', '').id)
  assert.deepEqual(fs.readdirSync(root), [])
  for (const life of lives) await life.release()
})

test('a member that is still fetching does not wait for the lock, and yields it to a member that is ready to write', async (context) => {
  const { lockOf } = await makeBed(context)
  const [early, ready] = [lockOf('web1', { givesWay: true }), lockOf('web2', { times: { ...FROZEN, graceMs: 20 } })]
  assert.deepEqual([await early.take(), await ready.take(), await lockOf('web3', { givesWay: true }).take()], ['taken', 'taken', 'busy'])
  for (const lock of [early, ready]) await lock.release()
})

test('a file with the name of the lock does not block the destination for good', async (context) => {
  const { root, lockOf } = await makeBed(context)
  fs.writeFileSync(join(root, lockNameOf('site')), 'mine')
  assert.equal(await lockOf('web1', { times: { ...FROZEN, deadMs: 20 } }).take(), 'impossible')
  assert.equal(fs.readFileSync(join(root, lockNameOf('site')), 'utf8'), 'mine')
})

/** Writes as a member on another machine would. The outputs of one process would otherwise take turns by themselves. */
function makeMembers(context: TestContext) {
  context.mock.method(outputTurns, 'at', (_: string, work: () => Promise<unknown>) => work())
  const site = join(temporaryDirectory(context), 'site')
  const members = ['web1', 'web2', 'web3'].map((name) => ({
    writer: lockOwnerOf(name, ''),
    host: new SampleHost(temporaryDirectory(context)),
  }))
  const deliver = (source: () => SampleSource, placing: Placing = {}) =>
    Promise.all(
      members.map(
        async ({ writer, host }) =>
          (await writeOutput(source(), site, { overwrite: true, placing, writer, rescueRoots: [`${site}.rescued`] }, host)).files,
      ),
    )
  return { site, members, deliver }
}

for (const placing of [{}, { delete: true }, { replace: true }]) {
  test(`when members share a directory, one writes and the others find it done, with ${JSON.stringify(placing)}`, async (context) => {
    const { site, members, deliver } = makeMembers(context)
    for (const version of [1, 2, 3]) {
      const results = await deliver(() => treeOf(versionFiles(version)), placing)
      const [writer, ...others] = results.toSorted((a, b) => b.written - a.written)
      assert.equal(writer!.written, version === 1 || 'replace' in placing ? 12 : 8)
      for (const { written, unchanged, found = 0 } of others) assert.deepEqual([written, unchanged, found >= 8], [0, 12, true])
      const names = fs.readdirSync(site, { recursive: true, encoding: 'utf8' }).filter((path) => path.includes('/'))
      assert.deepEqual(names.toSorted(), Object.keys(versionFiles(version)).toSorted())
    }
    assert.deepEqual([fs.readdirSync(join(site, '..')), members.flatMap(({ host }) => [...host.asides])], [['site'], []])
  })
}

test('when members share a file, only one of them writes it', async (context) => {
  const { deliver } = makeMembers(context)
  for (const text of ['v1', 'v2'])
    assert.deepEqual(
      (await deliver(() => new SampleSource(Buffer.from(text)))).map(({ written }) => written).toSorted((a, b) => a - b),
      [0, 0, 1],
    )
})

test('a delivery that changes nothing takes no lock, so the destination is not touched', async (context) => {
  const { site, deliver } = makeMembers(context)
  await deliver(() => treeOf({ a: 'v1' }))
  fs.utimesSync(site, 1, 1)
  await deliver(() => treeOf({ a: 'v1' }))
  assert.equal(fs.statSync(site).mtimeMs, 1000)
})

test('a member that resumes after losing its lock finds the same version done, and does not overwrite a newer one', async (context) => {
  const { site, members, deliver } = makeMembers(context)
  await deliver(() => treeOf({ a: 'v1' }))
  const { writer, host } = members[0]!
  const lostLocks = async (): Promise<Set<string>> => new Set([join(site, lockNameOf(''), writer.id)])
  const resumedFrom = Date.now()
  const resume = () => writeOutput(treeOf({ a: 'v2' }), site, { overwrite: true, writer, resumedFrom }, Object.assign(host, { lostLocks }))
  const others = (text: string) => writeOutput(treeOf({ a: text }), site, { overwrite: true, writer: members[1]!.writer }, members[1]!.host)
  await others('v2')
  assert.equal((await resume()).files.found, 1)
  await others('v3')
  await assert.rejects(resume(), (error) => /while this one was away/.test(JSON.stringify(error)))
  assert.equal(fs.readFileSync(join(site, 'a'), 'utf8'), 'v3')
})

test('a member that resumes after a power cut replaces a file that is older than its order, although its record is lost', async (context) => {
  const { site, members } = makeMembers(context)
  const { writer, host } = members[0]!
  fs.writeFileSync(site, 'v1')
  const lostLocks = async (): Promise<Set<string>> => new Set([join(site, '..', lockNameOf('site'), writer.id)])
  const resume = (resumedFrom: number) =>
    writeOutput(new SampleSource(Buffer.from('v2')), site, { overwrite: true, writer, resumedFrom }, Object.assign(host, { lostLocks }))
  await assert.rejects(resume(fs.statSync(site).ctimeMs - 1), (error) => /while this one was away/.test(JSON.stringify(error)))
  await resume(fs.statSync(site).ctimeMs + 60_000)
  assert.equal(fs.readFileSync(site, 'utf8'), 'v2')
})

test('a member that resumes without having held the lock spares a newer file on a file server, and not on its own disk', async (context) => {
  const { site, members } = makeMembers(context)
  const { writer, host } = members[0]!
  const resume = (resumedFrom: number) =>
    writeOutput(new SampleSource(Buffer.from('v2')), site, { overwrite: true, writer, resumedFrom }, host)
  const since = Date.now() - 60_000
  fs.writeFileSync(site, 'edited')
  await resume(since)
  assert.equal(fs.readFileSync(site, 'utf8'), 'v2')

  const point = fs.realpathSync(join(site, '..'))
  const mounts = ownMounts(0) as Map<string, Mount>
  mounts.set(point, { device: '0:999', root: '/', point, type: 'nfs4' })
  context.after(() => mounts.delete(point))
  fs.writeFileSync(site, 'newer')
  await assert.rejects(resume(since), (error) => /while this one was away/.test(JSON.stringify(error)))
  assert.equal(fs.readFileSync(site, 'utf8'), 'newer')
  await resume(Date.now() + 60_000)
  assert.equal(fs.readFileSync(site, 'utf8'), 'v2', 'a file from before the order is replaced')

  fs.rmSync(site)
  fs.mkdirSync(site)
  fs.writeFileSync(join(site, 'a'), 'newer')
  const replace = (resumedFrom: number) =>
    writeOutput(treeOf({ a: 'v2' }), site, { overwrite: true, placing: { replace: true }, writer, resumedFrom }, host)
  await assert.rejects(replace(since), (error) => /while this one was away/.test(JSON.stringify(error)))
  assert.equal((await replace(Date.now() + 60_000)).files.written, 1)
})

test('a replaced directory is removed even if a waiting member creates its lock in it meanwhile', async (context) => {
  const { site, members } = makeMembers(context)
  const { writer, host } = members[0]!
  const replace = (text: string) => writeOutput(treeOf({ a: text }), site, { overwrite: true, placing: { replace: true }, writer }, host)
  await replace('v1')
  const old = await Directory.open(site)
  context.after(() => old.close())
  const late = new DestinationLock(old, lockNameOf(''), members[1]!.writer, { times: FROZEN })
  const { rmdir } = fs.promises
  let state: string | undefined
  context.mock.method(fs.promises, 'rmdir', async (path: fs.PathLike) => {
    if (String(path).endsWith('/site')) state ??= await late.take()
    return rmdir(path)
  })
  const { files } = await replace('v2')
  await late.release()
  assert.deepEqual([state, files.left, fs.readdirSync(join(site, '..')), [...host.asides]], ['taken', undefined, ['site'], []])
})

test('a member does not assume that the last holder of the lock wrote the files', async (context) => {
  const { site, members } = makeMembers(context)
  const [first, holder, last] = [members[0]!, members[1]!, members[2]!]
  await writeOutput(treeOf({ a: 'v1' }), site, { writer: first.writer }, first.host)
  const directory = await Directory.open(site)
  context.after(() => directory.close())
  const lock = new DestinationLock(directory, lockNameOf(''), holder.writer, { times: FROZEN })
  await lock.take()
  const options = { overwrite: true, writer: last.writer, onWait: () => void lock.release() }
  const { files } = await writeOutput(treeOf({ a: 'v1' }), site, options, last.host)
  assert.deepEqual([files.found, files.writtenBy], [1, undefined])
})

test('a whole delivery between the plan of another one and its lock leaves no mix of the two', async (context) => {
  const { site, members } = makeMembers(context)
  const [slow, quick] = [members[0]!, members[1]!]
  const options = { overwrite: true, placing: { delete: true } }
  await writeOutput(treeOf({ kept: 'same' }), site, { ...options, writer: slow.writer }, slow.host)
  const overtake = async function (this: OutputLock): Promise<boolean> {
    await writeOutput(treeOf({ kept: 'other', quick: '' }), site, { ...options, writer: quick.writer }, quick.host)
    return this.take()
  }
  context.mock.method(OutputLock.prototype, 'take').mock.mockImplementationOnce(overtake)
  await writeOutput(treeOf({ kept: 'same', slow: '' }), site, { ...options, writer: slow.writer }, slow.host)
  assert.deepEqual([fs.readdirSync(site).toSorted(), fs.readFileSync(join(site, 'kept'), 'utf8')], [['kept', 'slow'], 'same'])
})

test('a writer waits for the one that has just created the directory', async (context) => {
  const { site, members } = makeMembers(context)
  const directory = await Directory.open(join(site, '..'))
  context.after(() => directory.close())
  const lock = new DestinationLock(directory, lockNameOf('site'), { ...members[0]!.writer, shownName: 'ann@laptop' }, { times: FROZEN })
  await lock.take()
  fs.mkdirSync(site)
  const waits = new Set<string>()
  const onWait = (holder: string): void => {
    waits.add(holder)
    void lock.release()
  }
  await writeOutput(treeOf({ a: 'v1' }), site, { overwrite: true, writer: members[1]!.writer, onWait }, members[1]!.host)
  assert.deepEqual([[...waits], fs.readdirSync(site)], [['ann@laptop'], ['a']])
})

test("--delete removes a dead writer's stage, and does not count its files as removed", async (context) => {
  const { site, members } = makeMembers(context)
  const { writer, host } = members[0]!
  fs.mkdirSync(join(site, '.polycast-0123abcd'), { recursive: true, mode: 0o700 })
  for (const path of ['old', '.polycast-0123abcd/staged']) fs.writeFileSync(join(site, path), '')
  const { files } = await writeOutput(
    treeOf({ a: 'v1' }),
    site,
    { overwrite: true, placing: { delete: true, maxDelete: '1' }, writer },
    host,
  )
  assert.deepEqual([files.removed, fs.readdirSync(site)], [1, ['a']])
})
