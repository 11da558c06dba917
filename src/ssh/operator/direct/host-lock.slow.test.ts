/** Two writers at one destination: the direct way waits for a shell or an agent, and takes over from one that is dead. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { Directory } from '../../../system/files/directory.ts'
import { DestinationLock, lockNameOf, lockOwnerOf } from '../../../outputs/locks/destination-lock.ts'
import { LocalHost, NOBODY, skipWithout, type LocalWish, type Tools } from './testing/local-host.ts'

const GNU = { skip: skipWithout('gnu') }
const AS_ROOT = { skip: GNU.skip || (process.getuid!() !== 0 && 'NOT RUN: it needs root') }
const LOCK = lockNameOf('')
const PATIENT = { beatMs: 20, deadMs: 1e6, graceMs: 1e6 }
const IMPATIENT = { beatMs: 20, deadMs: 0, graceMs: 0 }

/** All builds come from one source, as if each were made in the same folder. */
class BuildHost extends LocalHost {
  override send(name: string, dest: string, wish: LocalWish = {}): ReturnType<LocalHost['send']> {
    return super.send(name, dest, { typedSource: '/build/', ...wish })
  }
}

/** A host that has the build `old` at `site`, and sources with the builds `slow` and `quick`. */
async function withBuilds(t: TestContext, tools: Tools = 'gnu', uid?: number): Promise<LocalHost> {
  const host = new BuildHost(t, tools, uid)
  for (const build of ['old', 'slow', 'quick']) {
    fs.mkdirSync(join(host.sources, build))
    for (const name of ['index', `${build}.js`]) fs.writeFileSync(join(host.sources, build, name), build)
  }
  await host.send('old', 'site')
  return host
}

function assertBuild(host: LocalHost, build: string): void {
  assert.deepEqual(fs.readdirSync(host.at('site')).toSorted(), ['index', `${build}.js`])
  assert.equal(fs.readFileSync(host.at('site/index'), 'utf8'), build)
}

/** Runs `work` once, after the first batch of a delivery. */
function midway(work: () => Promise<unknown>): NonNullable<LocalWish['watch']> {
  let working: Promise<unknown> | undefined
  return { sent: async () => void (await (working ??= work())) }
}

async function agentLock(t: TestContext, home: string, name: string, onWait?: (holder: string) => void): Promise<DestinationLock> {
  const directory = await Directory.open(home)
  t.after(() => directory.close())
  return new DestinationLock(directory, name, lockOwnerOf('agent1', ''), { onWait, times: { ...PATIENT, beatMs: 1e6 } })
}

for (const tools of ['gnu', 'busybox', 'least'] as const)
  test(`with ${tools}, a second delivery waits, says for whom, and leaves only its own build`, { skip: skipWithout(tools) }, async (t) => {
    const host = await withBuilds(t, tools)
    const holders = new Set<string | undefined>()
    let second: Promise<unknown> | undefined
    const beginSecond = (): Promise<void> =>
      new Promise((resolve) => {
        const waitsFor = (holder: string | undefined): void => resolve(void holders.add(holder))
        second = host.send('quick', 'site', { watch: { waitsFor }, order: { lockTimes: PATIENT } })
      })
    await host.send('slow', 'site', { watch: midway(beginSecond) })
    await second
    assert.deepEqual([...holders], ['ann@laptop', undefined])
    assertBuild(host, 'quick')
  })

test("a folder that another delivery makes right after the survey is not taken for the machine's own", GNU, async (t) => {
  const host = await withBuilds(t)
  fs.renameSync(join(host.sources, 'quick'), join(host.sources, 'folder'))
  fs.mkdirSync(join(host.sources, 'quick'))
  fs.renameSync(join(host.sources, 'folder'), join(host.sources, 'quick/slow.js'))
  // The watch hears of a sparse file between the survey and the plan.
  fs.truncateSync(join(host.sources, 'slow/slow.js'), 16 << 20)
  let rival: Promise<unknown> | undefined
  await host.send('slow', 'site', { watch: { prefersAgent: async () => void (await (rival ??= host.send('quick', 'site'))) } })
  assert.ok(rival)
  assertBuild(host, 'slow')
})

test('a delivery that finds its files in place still waits for a writer, and then puts them back', GNU, async (t) => {
  const host = await withBuilds(t)
  let second: Promise<unknown> | undefined
  const beginSecond = (): Promise<void> =>
    new Promise((resolve) => (second = host.send('old', 'site', { watch: { waitsFor: () => resolve() }, order: { lockTimes: PATIENT } })))
  await host.send('slow', 'site', { watch: midway(beginSecond) })
  await second
  assertBuild(host, 'old')
})

test('a whole delivery between the plan of another one and its lock leaves no mix of the two', AS_ROOT, async (t) => {
  const host = await withBuilds(t)
  fs.writeFileSync(join(host.sources, 'slow/index'), 'old')
  let overtaking: Promise<unknown> | undefined
  // In a directory that is open to all, root asks about the race after its plan and before its lock.
  fs.chmodSync(host.at('site'), 0o777)
  const avoidsRace = async (): Promise<boolean> => (await (overtaking ??= host.send('quick', 'site'))) !== undefined
  await host.send('slow', 'site', { watch: { avoidsRace } })
  assert.deepEqual(fs.readdirSync(host.at('site')).toSorted(), ['index', 'slow.js'])
  assert.equal(fs.readFileSync(host.at('site/index'), 'utf8'), 'old')
})

test('a shell and an agent wait for each other, also at a file', GNU, async (t) => {
  const host = await withBuilds(t)
  const holders: unknown[] = []
  const first = await agentLock(t, host.home, lockNameOf('file'))
  await first.take()
  const waitsFor = (holder: string | undefined): void => {
    holders[0] ??= holder
    void first.release()
  }
  let second: DestinationLock | undefined
  let taking: Promise<unknown> | undefined
  const beginAgent = async (): Promise<void> => {
    const waiting = new AbortController()
    second = await agentLock(t, host.home, lockNameOf('file'), (holder) => waiting.abort((holders[1] = holder)))
    taking = second.take()
    await new Promise((resolve) => waiting.signal.addEventListener('abort', resolve))
  }
  await host.send('slow/index', 'file', { watch: { waitsFor, ...midway(beginAgent) }, order: { lockTimes: PATIENT } })
  assert.deepEqual([await taking, holders], ['taken', ['agent1', 'ann@laptop']])
  await second!.release()
})

test('a shell renews its lock while it waits for its operator', GNU, async (t) => {
  const host = await withBuilds(t)
  const entries = new Set<string>()
  const watchBeats = async (): Promise<void> => {
    while (entries.size < 2) await new Promise((resolve) => setTimeout(resolve, 50, entries.add(fs.readdirSync(host.at('site', LOCK))[0]!)))
  }
  await host.send('slow', 'site', { watch: midway(watchBeats) })
  assertBuild(host, 'slow')
})

test('a silent writer loses the lock, and does not overwrite the next build when it goes on', GNU, async (t) => {
  const host = await withBuilds(t)
  const overtake = (): Promise<unknown> => host.send('quick', 'site', { order: { lockTimes: IMPATIENT } })
  await assert.rejects(host.send('slow', 'site', { watch: midway(overtake) }), /while this one was away/)
  assertBuild(host, 'quick')
})

test('a delivery that changes nothing does not touch the directory, and --times gives it its time in spite of the lock', GNU, async (t) => {
  const host = await withBuilds(t)
  fs.utimesSync(host.at('site'), 1, 1)
  await host.send('old', 'site')
  assert.equal(fs.statSync(host.at('site')).mtimeMs, 1000)
  fs.utimesSync(join(host.sources, 'slow'), 2, 2)
  await host.send('slow', 'site', { placing: { times: true } })
  assert.equal(fs.statSync(host.at('site')).mtimeMs, 2000)
  const early = new Date('1965-07-13T19:57:00Z')
  for (const name of ['index', '']) fs.utimesSync(join(host.sources, 'old', name), early, early)
  await host.send('old', 'site', { placing: { times: true } })
  for (const name of ['index', '']) assert.deepEqual(fs.statSync(host.at('site', name)).mtime, early, 'a time before 1970 is kept')
})

test('a link in the place of the lock is not followed, and does not block the destination', GNU, async (t) => {
  const host = await withBuilds(t)
  fs.mkdirSync(host.at('other/empty'), { recursive: true })
  fs.symlinkSync('../other', host.at('site', LOCK))
  await host.send('slow', 'site', { order: { lockTimes: IMPATIENT } })
  assert.deepEqual([fs.readdirSync(host.at('other')), fs.readFileSync(host.at('site/index'), 'utf8')], [['empty'], 'slow'])
})

test('a login clears the lock in a directory that its delivery makes read-only', AS_ROOT, async (t) => {
  const host = await withBuilds(t, 'gnu', NOBODY)
  await host.send('slow', 'site', { placing: { mode: '0444' } })
  assertBuild(host, 'slow')
  assert.equal(fs.statSync(host.at('site')).mode & 0o777, 0o555)
})

test("root's lock belongs to the directory's owner, who can then take it over", AS_ROOT, async (t) => {
  const host = await withBuilds(t)
  fs.chownSync(host.at('site'), NOBODY, NOBODY)
  let owner: number | undefined
  await host.send('slow', 'site', { watch: midway(async () => (owner = fs.statSync(host.at('site', LOCK)).uid)) })
  assert.equal(owner, NOBODY)
})

test("in a sticky directory, another user's lock blocks nobody", AS_ROOT, async (t) => {
  const host = await withBuilds(t)
  fs.mkdirSync(host.at('tmp', lockNameOf('file'), randomBytes(8).toString('hex')), { recursive: true })
  fs.chmodSync(host.at('tmp'), 0o1777)
  fs.chownSync(host.at('tmp', lockNameOf('file')), NOBODY, NOBODY)
  assert.equal((await host.send('slow/index', 'tmp/file', { order: { lockTimes: PATIENT } })).status, 'done')
  assert.equal(await (await agentLock(t, host.at('tmp'), lockNameOf('file'))).take(), 'impossible')
})
