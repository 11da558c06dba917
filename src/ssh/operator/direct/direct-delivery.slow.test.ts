/** The direct way where something is in its way, or goes wrong. one-meaning.slow.test.ts has the ordinary deliveries. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import type { Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import { mayBeOverwritten } from '../sending/overlap.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { fail } from '../../../system/errors.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { LinkPaces } from '../../../agent/deliveries/contents/updates/link-paces.ts'
import { NeedsAgent } from './needs-agent.ts'
import { LocalHost, NOBODY, skipWithout, type LocalWish, type Tools } from './testing/local-host.ts'

const GNU = { skip: skipWithout('gnu') }
const AS_ROOT = { skip: GNU.skip || (process.getuid!() !== 0 && 'NOT RUN: it needs root') }
const MIB = 1024 * 1024

function put(root: string, files: Record<string, string | Buffer>): void {
  for (const [path, bytes] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(root, path)), { recursive: true })
    fs.writeFileSync(join(root, path), bytes)
  }
}

/** A host that has the first version of `app`, and a source with the second. */
async function updating(t: TestContext, tools: Tools = 'gnu', uid?: number): Promise<LocalHost> {
  const host = new LocalHost(t, tools, uid)
  put(host.sources, { 'app/index': 'one', 'app/lib/old': 'old' })
  await host.send('app', 'app')
  fs.rmSync(join(host.sources, 'app/lib/old'))
  put(host.sources, { 'app/index': 'two!', 'app/lib/large': randomBytes(2 * MIB) })
  return host
}

function namesAt(host: LocalHost): string[] {
  return fs.readdirSync(host.at('app'), { recursive: true, encoding: 'utf8' }).toSorted()
}

function assertOld(host: LocalHost): void {
  assert.deepEqual([namesAt(host), fs.readFileSync(host.at('app/index'), 'utf8')], [['index', 'lib', 'lib/old'], 'one'])
}

async function until(isSo: () => boolean): Promise<void> {
  for (const endsAt = performance.now() + 180_000; !isSo(); await sleep(20)) assert.ok(performance.now() < endsAt, `never: ${String(isSo)}`)
}

for (const tools of ['gnu', 'busybox'] as const)
  test(
    `with ${tools}, large files arrive in ranges, text is compressed, and a second run sends nothing`,
    { skip: skipWithout(tools) },
    async (t) => {
      const host = new LocalHost(t, tools)
      const small = Object.fromEntries(Array.from({ length: 400 }, (_, at) => [`app/small/file number ${at}`, `${at}\n`.repeat(at)]))
      put(host.sources, { ...small, 'app/noise': randomBytes(MIB), 'app/text': 'a line of text\n'.repeat(200_000) })
      const first = await host.send('app', './')
      execFileSync('diff', ['-r', join(host.sources, 'app'), host.at('app')])
      assert.ok(first.wireBytes! > MIB && first.wireBytes! < 1.5 * MIB && first.reusedBytes === 0, JSON.stringify(first))
      const second = await host.send('app', './')
      assert.deepEqual(withoutUndefined([second.receivedBytes, second.files]), [
        0,
        { written: 0, unchanged: 402, removed: 0, changedHere: 0 },
      ])
    },
  )

test('texts are compressed although the first file of their batch is not compressible', GNU, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { 'app/a.png': randomBytes(20_000), 'app/b.txt': 'b'.repeat(115_000), 'app/c.txt': 'c'.repeat(115_000) })
  const { wireBytes = Infinity } = await host.send('app', 'app')
  assert.ok(wireBytes < 40_000, String(wireBytes))
})

test('a large file of the right size is hashed whole only if it begins with the right bytes', GNU, async (t) => {
  const host = new LocalHost(t)
  const bytes = Buffer.alloc(16 * MIB, 'a')
  put(host.sources, { 'app/same': bytes, 'app/start': bytes, 'app/end': bytes })
  put(host.home, { 'app/same': bytes, 'app/start': Buffer.from(bytes).fill('b', 0, 1), 'app/end': Buffer.from(bytes).fill('b', MIB) })
  host.fake('b2sum', `echo "$@" >>"${host.at('hashed')}"; real "$@"`)
  const { rescued, ...counts } = (await host.send('app', 'app')).files!
  assert.deepEqual(withoutUndefined([counts, rescued?.paths]), [
    { written: 2, unchanged: 1, found: 1, removed: 0, changedHere: 0 },
    ['end', 'start'],
  ])
  execFileSync('diff', ['-r', join(host.sources, 'app'), host.at('app')])
  assert.deepEqual(fs.readFileSync(host.at('hashed'), 'utf8').match(/\.\/app\/\w+/g), ['./app/end', './app/same'])
})

test('a file goes through a link, keeps the mode that the host has chosen, and may be empty', GNU, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { conf: '' })
  put(host.home, { 'etc/real': 'old' })
  fs.chmodSync(host.at('etc/real'), 0o600)
  fs.symlinkSync('etc/real', host.at('link'))
  assert.equal((await host.send('conf', 'link', { allow: ['source-empty'] })).path, host.at('etc/real'))
  assert.deepEqual([fs.statSync(host.at('link')).size, fs.statSync(host.at('link')).mode & 0o777], [0, 0o600])
  assert.deepEqual(fs.readdirSync(host.at('etc')), ['real'])
})

test('a wrong destination gets the error that an agent gives, and --mkdir makes a missing one', GNU, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { conf: 'new', 'app/index': 'one' })
  put(host.home, { 'folder/own': '', 'site/.polycast-releases.json': '', 'site/current': '' })
  execFileSync('mkfifo', [host.at('pipe')])
  const refusals = [
    ['conf', 'missing/conf', 'dest-missing-directory'],
    ['conf', 'folder/own/conf', 'dest-missing-directory'],
    ['conf', 'folder', 'dest-exists-as-directory'],
    ['conf', 'folder/../conf', 'dest-outside-root'],
    ['conf', 'pipe', 'dest-not-writable'],
    ['app', 'folder/own', 'dest-not-writable'],
    ['app', 'site', 'dest-has-releases'],
  ] as const
  for (const [name, dest, code] of refusals) await assert.rejects(host.send(name, dest), { code }, dest)
  await assert.rejects(host.send('conf', 'conf', { placing: { owner: 'no such $(user)' } }), /this machine has no user no such \$\(user\)/)
  await host.send('conf', 'missing/deep/', { createDirectories: true, order: { isDryRun: true } })
  assert.deepEqual(fs.readdirSync(host.home).toSorted(), ['folder', 'pipe', 'site'])
  await host.send('conf', 'missing/deep/', { createDirectories: true })
  assert.equal(fs.readFileSync(host.at('missing/deep/conf'), 'utf8'), 'new')
})

test('a dry run lists the changes, and makes none', GNU, async (t) => {
  const host = await updating(t)
  const { preview } = await host.send('app', 'app', { order: { isDryRun: true } })
  assert.deepEqual([preview!.written.paths, preview!.replaced.paths, preview!.removed.paths], [['lib/large'], ['index'], ['lib/old']])
  assertOld(host)
})

test('a full disk or a damaged file fails the delivery, and leaves the old version', GNU, async (t) => {
  const host = await updating(t)
  host.fake('df', 'echo /dev/sda 1000 900 100 90% /')
  await assert.rejects(host.send('app', 'app'), { code: 'no-space', message: /2\.0 MiB are needed, and 100 KiB are free/ })
  host.fake('df', 'exit 1')
  host.fake('dd', '[ ! -f /proc/$$/fd/1 ] || { echo "dd: error writing: No space left on device" >&2; exit 1; }; real "$@"')
  await assert.rejects(host.send('app', 'app'), { code: 'no-space' })
  assertOld(host)
  host.fake('dd', 'real "$@"; [ ! -f /proc/$$/fd/1 ] || echo more')
  await assert.rejects(host.send('app', 'app'), { code: 'dest-not-writable', message: /has arrived with another hash/ })
  assertOld(host)
})

test('after a lost connection the shell removes its stages, and after a crash the next delivery does', GNU, async (t) => {
  const host = await updating(t)
  const cut = async (): Promise<void> => host.shell!.abort(fail('ssh-lost', { host: 'web1', reason: 'cut' }))
  await assert.rejects(host.send('app', 'app', { watch: { sent: cut } }), { code: 'ssh-lost' })
  await until(() => namesAt(host).length === 3)
  assertOld(host)

  let login = 0
  const crash = async (): Promise<void> => {
    login = Number((await host.shell!.run('echo $$')).output)
    process.kill(-login, 'SIGKILL')
    await until(() => host.shell!.ended.aborted)
  }
  await assert.rejects(host.send('app', 'app', { watch: { sent: crash } }), { code: 'ssh-lost' })
  assert.match(namesAt(host).join(), /\.polycast-/)
  await host.send('app', 'app')
  assert.deepEqual(namesAt(host), ['index', 'lib', 'lib/large'])
})

test('a host that changes its way halfway is left as it was, with a usable shell', GNU, async (t) => {
  const host = await updating(t)
  await assert.rejects(host.send('app', 'app', { watch: { sent: () => Promise.reject(new NeedsAgent('quicker')) } }), NeedsAgent)
  assertOld(host)
})

test('files of an interrupted commit count as delivered, so the next version removes them', GNU, async (t) => {
  const host = await updating(t)
  host.fake('mv', 'case $2 in */index) [ "$3" != ./app/ ] || { echo "mv: Input/output error" >&2; exit 1; } ;; esac; real "$@"')
  await assert.rejects(host.send('app', 'app'), { code: 'dest-unfinished', message: /Input\/output error/ })
  assert.deepEqual(namesAt(host), ['index', 'lib', 'lib/large', 'lib/old'])
  host.fake('mv', 'real "$@"')
  fs.rmSync(join(host.sources, 'app/lib'), { recursive: true })
  await host.send('app', 'app')
  assert.deepEqual(namesAt(host), ['index'])
})

test('a file that another writer replaces meanwhile is written again, and an old one that is edited meanwhile stays', GNU, async (t) => {
  const host = await updating(t)
  put(host.sources, { 'app/index': 'one' })
  let isDone = false
  const meddle = async (): Promise<void> => {
    if (isDone) return
    isDone = true
    put(host.home, { other: 'of another writer', 'app/lib/old': 'edited' })
    fs.renameSync(host.at('other'), host.at('app/index'))
  }
  await host.send('app', 'app', { watch: { sent: meddle } })
  assert.deepEqual(
    ['index', 'lib/old'].map((path) => fs.readFileSync(host.at('app', path), 'utf8')),
    ['one', 'edited'],
  )
})

test('a file that a program takes from its place at once is not delivered twice', GNU, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { job: 'once\n' })
  host.fake('mv', 'real "$@" && if [ -f ~/job ]; then cat ~/job >>~/taken; rm ~/job; fi')
  assert.equal((await host.send('job', 'job')).status, 'done')
  assert.equal(fs.readFileSync(host.at('taken'), 'utf8'), 'once\n')
})

test('a file that a cleaner removes from a staged directory is sent again', GNU, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { 'app/index': 'one' })
  const staged = '~/.polycast-*/app/index'
  host.fake('stat', `real "$@"; code=$?; if [ ! -e ~/cleaned ] && [ -f ${staged} ]; then rm ${staged}; : >~/cleaned; fi; exit $code`)
  await host.send('app', 'app')
  assert.deepEqual([namesAt(host), fs.existsSync(host.at('cleaned'))], [['index'], true])
})

test('hosts that share a destination all get their receipt', GNU, async (t) => {
  const hosts = [new LocalHost(t), new LocalHost(t), new LocalHost(t)]
  for (const host of hosts) put(host.sources, { 'app/index': 'one', 'app/lib/large': Buffer.alloc(MIB, 'x') })
  const outcomes = await Promise.all(hosts.map((host) => host.send('app', hosts[0]!.at('app'), { placing: { delete: true } })))
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['done', 'done', 'done'],
  )
  assert.deepEqual(
    [namesAt(hosts[0]!), fs.readdirSync(hosts[0]!.home).toSorted()],
    [
      ['index', 'lib', 'lib/large'],
      ['app', 'cache'],
    ],
  )
})

test('a host whose tool hangs, or prints nonsense, fails with that cause', GNU, async (t) => {
  const [host, clock] = [await updating(t), new ManualClock()]
  host.fake('mkdir', `case $* in *'-m 700 ./'*) : >~/hangs; exec sleep 600 ;; esac; real "$@"`)
  const sending = host.send('app', 'app', { order: { clock } })
  await until(() => fs.existsSync(host.at('hangs')))
  clock.advance(120_000)
  await assert.rejects(sending, { code: 'ssh-lost', message: /the making of directories has hung for 1/ })
  host.fake('stat', 'real "$@" | sed s/look/look\\ x/')
  await assert.rejects(host.send('app', 'app'), { code: 'ssh-lost', message: /is malformed/ })
})

test("in a sticky directory, another user's file or link is neither filled nor followed", AS_ROOT, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { secret: 'password' })
  put(host.home, { 'tmp/file': '', 'etc/passwd': 'root' })
  fs.chmodSync(host.at('tmp'), 0o1777)
  fs.symlinkSync('../etc', host.at('tmp/link'))
  fs.symlinkSync('tmp/link', host.at('own-link'))
  for (const name of ['file', 'link']) fs.lchownSync(host.at('tmp', name), NOBODY, NOBODY)
  for (const dest of ['tmp/file', 'tmp/link/passwd', 'own-link/passwd'])
    await assert.rejects(host.send('secret', dest), /belongs to the user 65534, and other users can create names/, dest)
})

test('a login that is not root is refused what it may not do, and leaves the rest to an agent', AS_ROOT, async (t) => {
  const host = await updating(t, 'gnu', NOBODY)
  await assert.rejects(host.send('app', join(host.sources, 'elsewhere')), { code: 'dest-not-writable', message: /permission denied/i })
  await assert.rejects(host.send('app', 'app', { placing: { owner: 'root' } }), /may not give files to that owner/)
  fs.chmodSync(host.at('app/lib'), 0o555)
  await assert.rejects(host.send('app', 'app'), NeedsAgent)
  assertOld(host)
  fs.chmodSync(join(host.sources, 'app'), 0o555)
  await host.send('app', 'read-only')
  assert.equal(fs.statSync(host.at('read-only')).mode & 0o777, 0o555)
})

const HAS_ATTRIBUTES = ['setfacl', 'setcap'].every((tool) => spawnSync(tool).error === undefined)

test(
  'a replaced file keeps its capabilities, and one with an access control list is left to an agent',
  { skip: AS_ROOT.skip || (!HAS_ATTRIBUTES && 'NOT RUN: setfacl or setcap is missing') },
  async (t) => {
    const host = await updating(t)
    execFileSync('setcap', ['cap_net_bind_service=ep', host.at('app/index')])
    await host.send('app', 'app', { placing: { owner: 'nobody' } })
    assert.match(execFileSync('getcap', [host.at('app/index')], { encoding: 'utf8' }), /cap_net_bind_service/)
    execFileSync('setfacl', ['-m', 'u:4711:r', host.at('app/index')])
    await host.send('app', 'app')
    put(host.sources, { 'app/index': 'three' })
    await assert.rejects(host.send('app', 'app'), /index has an access control list/)
  },
)

for (const tools of ['gnu', 'busybox'] as const)
  test(
    `with ${tools}, a stage is private even under a default access control list`,
    { skip: skipWithout(tools) || (!HAS_ATTRIBUTES && 'NOT RUN: setfacl or setcap is missing') },
    async (t) => {
      const host = await updating(t, tools)
      execFileSync('setfacl', ['-d', '-m', 'o::rwx', host.at('app/lib')])
      const modes = new Set<number>()
      const sent = async (): Promise<void> => {
        for (const name of namesAt(host)) if (/\.polycast-\w+$/.test(name)) modes.add(fs.statSync(host.at('app', name)).mode & 0o777)
      }
      await host.send('app', 'app', { watch: { sent } })
      assert.deepEqual([...modes], [0o700])
    },
  )

for (const tools of ['gnu', 'busybox'] as const)
  test(
    `with ${tools}, a hook gets its variables, leaves its daemon running, and has a time limit`,
    { skip: skipWithout(tools) },
    async (t) => {
      const host = new LocalHost(t, tools)
      put(host.sources, { conf: 'new' })
      const run = (command: string, timeoutMs = 600_000) =>
        host.send('conf', 'conf', { order: { hook: { name: 'then', command, timeoutMs } } })
      const daemon = `(until [ -e go ] || [ ! -e conf ]; do sleep 0.05; done; echo late; : >alive) &`
      const { status, hook } = await run(`cat "$POLYCAST_PATH"; echo " $TZ$POLYCAST_ACTION in $PWD" >&2; ${daemon}`)
      await host.shell!.close()
      put(host.home, { go: '' })
      await until(() => fs.existsSync(host.at('alive')))
      assert.deepEqual([status, hook!.output], ['done', `new deliver in ${host.home}\n`])
      const failed = await run(`printf %05000d 7; exit 3`)
      assert.deepEqual([failed.error!.code, failed.hook!.exitCode, failed.hook!.output], ['hook-failed', 3, '7'.padStart(4096, '0')])
      assert.equal((await run('sleep 600; echo never', 200)).hook!.problem, 'ran longer than 200 ms')
    },
  )

test('when only the mode of a file changes, a check sees the new mode, and a failed check changes nothing', GNU, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { conf: 'same' })
  await host.send('conf', 'etc/conf', { placing: { mode: '0644' }, createDirectories: true })
  const run = async (exitCode: number): Promise<unknown[]> => {
    const command = `cat "$POLYCAST_PATH"; stat -c ' %a' "$POLYCAST_PATH"; exit ${exitCode}`
    const check = { name: 'check', command, timeoutMs: 600_000 }
    const { status, beforeHook } = await host.send('conf', 'etc/conf', { placing: { mode: '0600' }, order: { check } })
    return [status, beforeHook!.output, fs.statSync(host.at('etc/conf')).mode & 0o777, fs.readdirSync(host.at('etc'))]
  }
  assert.deepEqual(await run(1), ['failed', 'same 600\n', 0o644, ['conf']])
  assert.deepEqual(await run(0), ['done', 'same 600\n', 0o600, ['conf']])
})

const NO_ROOM = 'echo "write error: No space left on device" >&2; exit 1'
const NO_COPY: Record<string, (host: LocalHost) => void> = {
  'df shows too little room': (host) => host.fake('df', 'echo /dev/sda 1000 900 100 90% /'),
  'the disk fills up': (host) => host.fake('cat', `case $(readlink /proc/$$/fd/1) in */conf) echo part; ${NO_ROOM} ;; esac; real "$@"`),
  'the login may not write the directory': (host) => fs.chownSync(host.at('etc'), 0, 0),
}

for (const [situation, prevent] of Object.entries(NO_COPY))
  test(`when only the mode of a file changes and ${situation}, a check tests the file in place, with a warning`, AS_ROOT, async (t) => {
    const host = new LocalHost(t, 'gnu', NOBODY)
    put(host.sources, { conf: 'same'.repeat(300_000) })
    await host.send('conf', 'etc/conf', { placing: { mode: '0644' }, createDirectories: true })
    prevent(host)
    const command = `stat -c %a "$POLYCAST_PATH"; [ ! -e etc/.polycast-*/conf ]`
    const check = { name: 'check', command, timeoutMs: 600_000 }
    const { status, beforeHook, files } = await host.send('conf', 'etc/conf', { placing: { mode: '0600' }, order: { check } })
    assert.deepEqual([status, beforeHook!.output], ['done', '644\n'])
    assert.deepEqual([fs.statSync(host.at('etc/conf')).mode & 0o777, fs.readdirSync(host.at('etc'))], [0o600, ['conf']])
    assert.match(files!.warnings!.join(), /etc\/conf was checked with its old owner and mode/)
  })

test('the list of delivered files and its twin have the sticky bit, so that systemd-tmpfiles spares them', GNU, async (t) => {
  const host = await updating(t)
  const folders = [host.records, host.at('cache', `polycast-lists-${process.getuid!()}`)]
  const modes = (): number[] => folders.flatMap((one) => fs.readdirSync(one).map((name) => fs.statSync(join(one, name)).mode & 0o7777))
  assert.deepEqual(modes(), [0o1600, 0o1644])
  await host.send('app', 'app')
  assert.deepEqual(modes(), [0o1600, 0o1644])
})

test('a host that cannot save the list of delivered files gets them with a warning', GNU, async (t) => {
  const host = await updating(t)
  host.fake('mv', 'case $3 in */placed/*) exit 1 ;; esac; real "$@"')
  const { status, files } = await host.send('app', 'app')
  assert.deepEqual([status, namesAt(host)], ['done', ['index', 'lib', 'lib/large']])
  assert.match(files!.warnings!.join(), /list of delivered files could not be saved/)
})

test('a folder that the login may not write is named, and not the destination', AS_ROOT, async (t) => {
  const host = await updating(t, 'gnu', NOBODY)
  fs.chownSync(host.at('app/lib'), 0, 0)
  put(host.sources, { 'app/lib/old': 'old' })
  await assert.rejects(host.send('app', 'app'), { code: 'dest-not-writable', message: /app\/lib\/large/ })
  assert.match((await host.send('app', 'app', { order: { isDryRun: true } })).error!.message, /app\/lib\/large/)
})

test("another user's files in a directory that the source has dropped are refused too", AS_ROOT, async (t) => {
  const [login, root] = [await updating(t, 'gnu', NOBODY), new LocalHost(t)]
  const send = (host: LocalHost, wish: LocalWish = {}): Promise<unknown> =>
    host.send('app', login.at('app'), { order: { cacheFolder: login.at('cache') }, ...wish })
  fs.rmSync(login.at('app/lib'), { recursive: true })
  put(root.sources, { 'app/index': 'one', 'app/lib/old': '' })
  await send(root, { placing: { delete: true } })
  fs.chownSync(login.at('app/lib'), NOBODY, NOBODY)
  await send(login, { placing: { delete: true } })
  fs.rmSync(join(root.sources, 'app/lib'), { recursive: true })
  await assert.rejects(send(root), /keeps another list. The source lacks .*app\/lib\/large/)
})

test("after another user's delivery, the next one is refused if old files could stay, and the one after it is not", AS_ROOT, async (t) => {
  const [login, root] = [await updating(t, 'gnu', NOBODY), new LocalHost(t)]
  const order = { cacheFolder: login.at('cache') }
  put(root.sources, { 'app/index': 'one', 'app/of-root': '' })
  const send = (host: LocalHost, wish: LocalWish = {}): Promise<unknown> => host.send('app', login.at('app'), { order, ...wish })
  await assert.rejects(send(root), /the user 65534 has delivered there since, and keeps another list. The source lacks .*app\/lib/)
  await send(root, { allow: ['old-files-stay'] })
  await assert.rejects(send(login), /root, as with --sudo, has delivered there since/)
  await send(login, { allow: ['old-files-stay'] })
  await send(login)
})

test('with --ssh-clean nothing but the delivery stays', GNU, async (t) => {
  const host = await updating(t)
  await host.send('app', 'app', { order: { isCleaning: true } })
  assert.deepEqual([fs.readdirSync(host.at('cache')), namesAt(host)], [[], ['index', 'lib', 'lib/large']])
})

test('with --ssh-clean, a record that is needed later stays until the login ends', GNU, async (t) => {
  const host = await updating(t)
  const hook = { name: 'then-1', command: `cat cache/*/*/data/placed/* >seen`, timeoutMs: 60_000 }
  const { contentId } = await host.send('app', 'app', { order: { isCleaning: true, needsRecord: true, hook } })
  assert.deepEqual([fs.readFileSync(host.at('seen'), 'utf8').includes(contentId!), fs.readdirSync(host.at('cache'))], [true, []])
})

test("another user's delivery of a single file is a sign of an overlap, also with a hook", AS_ROOT, async (t) => {
  const [login, root] = [new LocalHost(t, 'gnu', NOBODY), new LocalHost(t)]
  const order = { cacheFolder: login.at('cache') }
  fs.mkdirSync(order.cacheFolder)
  fs.chownSync(order.cacheFolder, NOBODY, NOBODY)
  put(root.sources, { conf: 'of root' })
  put(login.sources, { conf: 'of the login' })
  const receipt = (await root.send('conf', login.at('conf'), { order })) as Receipt
  const run = async (script: string): Promise<string> => execFileSync('sh', ['-c', script], { encoding: 'utf8' })
  const look = (): Promise<boolean> => mayBeOverwritten(receipt, { ...order, hasHook: true }, run)
  assert.equal(await look(), false)
  fs.chownSync(login.at('conf'), NOBODY, NOBODY)
  await login.send('conf', 'conf', { order, allow: ['own-files'] })
  assert.equal(await look(), true)
})

const canMount = spawnSync('unshare', ['--mount', 'test', '-f', '/etc/fstab']).status === 0

test(
  'a mount point that /etc/fstab lists is refused while nothing is mounted there',
  { skip: GNU.skip || (!canMount && 'NOT RUN: it needs root') },
  () => {
    // The script runs in a mount namespace of its own, where it can cover /etc/fstab.
    const script = String.raw`
    import { execFileSync } from 'node:child_process'
    import { mkdirSync, writeFileSync } from 'node:fs'
    import { LocalHost } from ${JSON.stringify(new URL('./testing/local-host.js', import.meta.url).href)}
    const host = new LocalHost({ after: (clear) => process.on('exit', clear) })
    const [disk, fstab] = [host.at('disk'), host.sources + '/fstab']
    mkdirSync(disk)
    writeFileSync(fstab, '/dev/sdx ' + disk.replaceAll(' ', '\\040') + ' ext4')
    execFileSync('mount', ['--bind', fstab, '/etc/fstab'])
    const send = async () => console.log(await host.send('fstab', 'disk/file').then(() => 'none', (error) => error.message))
    await send()
    execFileSync('mount', ['-t', 'tmpfs', 'none', disk])
    await send()
    execFileSync('umount', ['--lazy', disk])`
    const printed = execFileSync('unshare', ['--mount', process.execPath, '--input-type=module', '-e', script], { encoding: 'utf8' })
    assert.match(printed, /^Nothing is mounted at .*it's home\/disk, which \/etc\/fstab lists\..*\nnone\n$/)
  },
)

test('a host remembers its lessons for the next delivery, until --ssh-clean', { skip: skipWithout('gnu') }, async (t) => {
  const host = new LocalHost(t)
  const told: number[] = []
  const send = (text: string, isCleaning: boolean) => {
    fs.writeFileSync(join(host.sources, 'file'), text)
    const lessons = () => ({ forgoneMs: 1234.5, bytesPerSec: 1000 })
    return host.send('file', 'file', { order: { isCleaning }, watch: { lessons, planned: async (need) => void told.push(need.forgoneMs) } })
  }
  await send('one', false)
  assert.equal(await new LinkPaces(join(host.records, '../paces')).of('operator'), 1000)
  await send('two', true)
  assert.deepEqual([told, fs.readdirSync(host.at('cache'))], [[0, 1235], []])
})
