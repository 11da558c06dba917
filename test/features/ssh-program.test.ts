/** The program brings itself to hosts with few tools. Most cases start only the hosts' processes, and no agents. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Readable } from 'node:stream'
import { after, test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { fail } from '#src/system/errors.js'
import { ManualClock } from '#src/system/testing/manual-clock.js'
import { variation, variationIf } from '#src/core/lib/testing/sampling.js'
import { RemoteShell } from '#src/ssh/shared/remote-shell.js'
import { targetsOf } from '#src/ssh/shared/host-list.js'
import { CacheScripts, EXIT } from '#src/ssh/operator/program/cache-scripts.js'
import { needsOf } from '#src/ssh/operator/program/elf-needs.js'
import { examineHost, surveyHost } from '#src/ssh/operator/program/host-survey.js'
import { PartTransfer, type Peer } from '#src/ssh/operator/program/part-transfer.js'
import type { Part } from '#src/ssh/operator/program/program-parts.js'
import { ProgramSources } from '#src/ssh/operator/program/program-sources.js'
import { ProgramSupply, type ProgramSettings } from '#src/ssh/operator/program/program-supply.js'
import { copyRunningProgram } from '#src/ssh/host/running-program.js'
import { SendingPace } from '#src/ssh/shared/sending-pace.js'
import { STEP_MS, TimedShell } from '#src/ssh/operator/program/timed-shell.js'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { VERSION } from '../install/testing/versions.ts'
import { BareHosts, toolPath, type BareHost } from '../testing/bare-hosts.ts'
import { MAIN, MIB, sampleBytes, until } from '../testing/cluster.ts'

const operatorCache = (process.env['XDG_CACHE_HOME'] = mkdtempSync(path.join(tmpdir(), 'polycast-operator-')))
after(() => rmSync(operatorCache, { recursive: true, force: true }))

const BARE = { tools: ['gzip', 'sha256sum', 'curl'] }
const WITH_NODE = { tools: ['node', 'sha256sum', 'curl'] }
const USUAL = withTools(BARE.tools)

function withTools(tools: readonly string[]): { skip: string | false } {
  return { skip: (process.platform !== 'linux' || !tools.every(toolPath)) && `NOT RUN: needs Linux with ${tools.join(', ')}` }
}

async function logIn(t: TestContext, hosts: BareHosts, name: string): Promise<RemoteShell> {
  const shell = new RemoteShell(targetsOf([{ entry: name, where: 'the test' }])[0]!, hosts.sshCommand)
  t.after(() => shell.close())
  await shell.logIn()
  return shell
}

/** Starts and ends the process of each host. `sent` counts the parts that have gone through ssh. */
async function startAll(t: TestContext, hosts: BareHosts, names: string[], more: Partial<ProgramSettings> = {}, clock = new ManualClock()) {
  const notes: string[] = []
  const usual = { version: VERSION, relayPort: 0, cacheFolder: undefined, isCleaning: false, rateBytesPerSec: 0, programs: [] }
  const supply = new ProgramSupply({ ...usual, signal: t.signal, note: (sentence) => notes.push(sentence), ...more }, clock)
  const shells = await Promise.all(names.map((name) => logIn(t, hosts, name)))
  const runs = shells.map((shell) => t.mock.method(shell, 'run').mock)
  const results = await Promise.allSettled(shells.map((shell) => supply.start(shell)))
  for (const result of results)
    if (result.status === 'fulfilled') await result.value.call('port.probe', []).then(() => result.value.close())
  const calls = runs.flatMap((run) => run.calls)
  const errors = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error).message : []))
  return { errors, notes, scripts: calls.length, sent: calls.filter((call) => call.arguments[1] !== undefined).length }
}

async function sentTo(...args: Parameters<typeof startAll>): Promise<number> {
  const { errors, sent } = await startAll(...args)
  assert.deepEqual(errors, [])
  return sent
}

function inVersion(hosts: BareHosts, name: string, file: string): string {
  return path.join(
    hosts.root(name),
    readdirSync(hosts.root(name)).find((one) => /^[\da-f]{16}-/.test(one))!,
    file,
  )
}

test('hosts without Node get one copy, pass it on, keep it, and replace a damaged runtime', USUAL, async (t) => {
  if (!needsOf(readFileSync(process.execPath)).isPortable) return t.skip("NOT RUN: this Node needs its distribution's libraries")
  const hosts = new BareHosts(t)
  const names = [hosts.add('a', BARE), hosts.add('b', { ...BARE, fakes: { node: 'echo v22.24.0' } })]
  const first = await startAll(t, hosts, names)
  assert.deepEqual([first.errors, first.sent, first.notes.length], [[], 2, 1])
  for (const name of names) assert.deepEqual(hosts.cached(name), ['app', 'node', 'node.gz', 'version'])
  assert.notDeepEqual(readdirSync(inVersion(hosts, 'a', 'dist/bundle/cache')), [])
  assert.deepEqual(await startAll(t, hosts, names), { errors: [], notes: [], scripts: 2, sent: 0 })

  writeFileSync(inVersion(hosts, 'a', 'node'), 'exit 9')
  utimesSync(inVersion(hosts, 'a', 'node'), 0, 0)
  assert.equal(await sentTo(t, hosts, ['a']), 1)
})

test(variation("a host's own Node runs the app, and hooks get the login's environment"), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  hosts.add('a', { tools: ['node'], login: "umask 027; export NODE_OPTIONS='--require ./missing.js'" })
  await hosts.deliver(MAIN, ['a'], '--then', 'echo $(umask) $NODE_OPTIONS $LOGIN_NODE_OPTIONS >"$HOME/seen"')
  assert.equal(readFileSync(hosts.at('a', 'seen'), 'utf8'), '0027 --require ./missing.js\n')
  assert.deepEqual(hosts.cached('a'), ['app', 'version'])

  // The program would start even without this file, so only the check of the cache can notice that it is missing.
  const page = inVersion(hosts, 'a', 'dist/dashboard/page/page.js')
  rmSync(page)
  assert.equal(await sentTo(t, hosts, ['a']), 0)
  assert.ok(existsSync(page))
})

test(variation("a host's own Polycast is taken if it has this version"), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  hosts.add('same', { ...WITH_NODE, fakes: { polycast: `exec node '${MAIN}' "$@"` } })
  hosts.add('other', { ...WITH_NODE, fakes: { polycast: `exec node '${MAIN}' "$1" 0.0.1 "$3"` } })
  assert.equal(await sentTo(t, hosts, ['same', 'other']), 1)
  assert.deepEqual([hosts.cached('same'), hosts.cached('other')], [[], ['app', 'version']])
})

test(variation('hosts that share a home directory get one copy, and the last host to finish removes it'), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  const names = ['a', 'b', 'c'].map((name) => hosts.add(name, { ...WITH_NODE, fakes: { curl: 'exit 7' } }))
  const cacheFolder = path.join(hosts.folder, 'shared')
  assert.equal(await sentTo(t, hosts, names, { cacheFolder, isCleaning: true }), 1)
  assert.deepEqual(readdirSync(cacheFolder), [])
})

test(variation('hosts whose downloads fail or are wrong get the program through ssh'), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  const names = ['exit 7', 'echo wrong', 'echo wrong'].map((curl, index) => hosts.add(`h${index}`, { ...WITH_NODE, fakes: { curl } }))
  assert.equal(await sentTo(t, hosts, names), 3)
  for (const name of names) assert.deepEqual(hosts.cached(name), ['app', 'version'])
})

test(variation('when a cache folder is unusable, the reason is reported and the next folder is tried'), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  const fakes = {
    full: { df: 'echo "disk 1000 999 1 99% /"' },
    quota: { tee: 'echo "tee: $1: Disk quota exceeded" >&2; exit 1' },
    noexec: { chmod: ':' },
    link: {},
  }
  const names = Object.entries(fakes).map(([name, own]) => hosts.add(name, { ...WITH_NODE, fakes: own }))
  mkdirSync(hosts.at('link', '.cache'))
  symlinkSync(hosts.folder, hosts.root('link'))
  const { errors } = await startAll(t, hosts, names, { cacheFolder: '.cache' })
  assert.match(errors.join('\n'), /KiB are free.*\n.*cache: Disk quota exceeded.*\n.*noexec.*\n.*other users/)
  assert.deepEqual(hosts.cached('quota'), [])

  assert.equal(await sentTo(t, hosts, ['link']), 1)
  assert.equal(await sentTo(t, hosts, [hosts.add('homeless', { ...WITH_NODE, login: 'HOME=$HOME/missing' })]), 0)
})

test(variation('a host that cannot run the program fails before anything is sent'), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  const causes = {
    'it is FreeBSD on amd64': { uname: 'echo FreeBSD amd64' },
    'it is Linux on armv7l': { uname: 'echo Linux armv7l' },
    'it has musl in place of glibc, and no Node': { ldd: 'echo "musl libc (x86_64)" >&2; exit 1' },
    'it has glibc 2.17, and only Node 22.24.0': { getconf: 'echo glibc 2.17', node: 'echo v22.24.0' },
    'it has no libstdc++': { ldconfig: 'echo libc.so.6' },
  }
  const { errors, sent } = await startAll(
    t,
    hosts,
    Object.values(causes).map((fakes, index) => hosts.add(`h${index}`, { ...BARE, fakes })),
  )
  assert.deepEqual([errors, sent], [Object.keys(causes).map((cause, index) => `Polycast cannot run on h${index}: ${cause}.`), 0])
})

test(variation('a 32-bit system on a 64-bit kernel lacks the loader, and is sent nothing'), USUAL, async (t) => {
  const hosts = new BareHosts(t)
  const [machine, loader] = process.arch === 'x64' ? ['aarch64', '/lib/ld-linux-aarch64.so.1'] : ['x86_64', '/lib64/ld-linux-x86-64.so.2']
  if (existsSync(loader)) return t.skip("NOT RUN: this machine has the other processor's loader")
  const { errors, sent } = await startAll(t, hosts, [hosts.add('a', { ...BARE, fakes: { uname: `echo Linux ${machine}` } })])
  assert.deepEqual([errors, sent], [['Polycast cannot run on a: it has no loader of glibc for 64 bits, and no Node.'], 0])
})

test("a registry's package without the pinned hash is refused", USUAL, async (t) => {
  const [hosts, { PATH }] = [new BareHosts(t), process.env]
  const uname = `echo Linux ${process.arch === 'x64' ? 'aarch64' : 'x86_64'}`
  hosts.add('operator', { fakes: { npm: 'echo other >package.tgz' } })
  process.env['PATH'] = `${hosts.at('operator', 'bin')}:${PATH}`
  t.after(() => (process.env['PATH'] = PATH))
  const { errors } = await startAll(t, hosts, [hosts.add('a', { ...WITH_NODE, fakes: { uname } })])
  assert.match(errors.join(), /has no program for Linux on .* does not have the pinned hash/)
})

test(variation('a Node that needs libatomic is not sent to a host without it, which gets the pinned one'), USUAL, async (t) => {
  if (!needsOf(readFileSync(process.execPath)).needsLibatomic) return t.skip('NOT RUN: this Node does not need libatomic')
  const [hosts, { PATH }] = [new BareHosts(t), process.env]
  hosts.add('operator', { fakes: { npm: 'echo no registry >&2; exit 1' } })
  process.env['PATH'] = `${hosts.at('operator', 'bin')}:${PATH}`
  t.after(() => (process.env['PATH'] = PATH))
  const { errors, sent } = await startAll(t, hosts, [hosts.add('a', { ...BARE, fakes: { ldconfig: 'echo libc.so.6 libstdc++.so.6' } })])
  assert.match(errors.join(), /npm pack node-linux-\w+@24\.[\d.]+ failed: no registry/)
  assert.equal(sent, 0)
})

test(variation('when starting the program hangs, the host fails after the time limit'), USUAL, async (t) => {
  const [hosts, clock] = [new BareHosts(t), new ManualClock()]
  const starting = startAll(t, hosts, [hosts.add('a', { fakes: { polycast: ': >begun; read -r line' } })], {}, clock)
  await until('the start has begun', () => existsSync(hosts.at('a', 'begun')))
  clock.advance(STEP_MS)
  assert.match((await starting).errors.join(), /the start of its own polycast has hung/)
})

test('a copy of the running program includes every package that it loads', USUAL, async (t) => {
  const { folder } = new BareHosts(t)
  const [node = '', launcher = ''] = (await copyRunningProgram(path.join(folder, 'copy'))).command
  assert.equal(await runProgram(node, [launcher, '--version']), `${VERSION}\n`)
  const code = readFileSync(path.join(launcher, '../program.code'), 'latin1')
  const loads = [...code.match(/\brequire\("@[^"]+"\)/g)!, 'require("koffi")']
  await runProgram(node, ['-e', loads.join(';')], { cwd: path.dirname(launcher) })
})

const CONTENT = sampleBytes('part', MIB)
const MEMBERS = [gzipSync(CONTENT.subarray(0, 1000)), gzipSync(CONTENT.subarray(1000))]
const PART: Part = {
  kind: 'node',
  name: 'part',
  content: CONTENT,
  sha256: hash('sha256', CONTENT),
  compressed: () => Readable.from(MEMBERS),
}

/** Sets up one host and a server for `PART`. If the secret in a request is `stalls`, the server stops halfway through the body. */
async function hostAndServer(t: TestContext, host: BareHost) {
  const hosts = new BareHosts(t)
  const server = createServer(({ url = '' }, response) => {
    const body = url.endsWith('.gz') ? Buffer.concat(MEMBERS) : CONTENT
    if (url.startsWith('/stalls')) response.write(body.subarray(0, MIB / 2))
    else response.end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const shell = new TimedShell(await logIn(t, hosts, hosts.add('a', host)), new ManualClock())
  const scripts = new CacheScripts(await examineHost(shell, await surveyHost(shell, [], undefined)), hosts.root('a'))
  const place = { addresses: ['127.0.0.1'], port: (server.address() as AddressInfo).port, secret: 'whole' }
  const sources = new ProgramSources<Peer>()
  const bring = (part: Part, rateBytesPerSec = 0, onSending = (): void => undefined) =>
    new PartTransfer(shell, scripts, '', { sources, pace: new SendingPace(rateBytesPerSec), onSending, onWhole: () => undefined }).bring([
      part,
    ])
  const download = (secret: string) => shell.untimed.run(scripts.download(PART, '127.0.0.1', { ...place, secret }))
  return { hosts, shell: shell.untimed, place, sources, bring, download }
}

const TOOL_SETS: Record<string, BareHost> = {
  'curl and gzip': BARE,
  'wget and openssl': { tools: ['wget', 'openssl'] },
  'bash as its shell': { tools: ['bash', 'gzip', 'sha256sum'], fakes: { sh: 'exec bash --norc --posix "$@"' } },
  'only Node': { tools: ['node'] },
  BusyBox: { tools: ['wget', 'gzip', 'sha256sum'], isBusyBox: true },
}

for (const [name, host] of Object.entries(TOOL_SETS))
  test(
    variationIf(host !== BARE, `a host with ${name} receives a part through ssh and by download, and refuses one with a wrong hash`),
    withTools(host.isBusyBox === true ? ['busybox'] : host.tools!),
    async (t) => {
      const { hosts, bring, download } = await hostAndServer(t, { ...host, login: 'export http_proxy=no://: ALL_PROXY=no://:' })
      const file = path.join(hosts.root('a'), PART.name)
      assert.match((await bring({ ...PART, sha256: hash('sha256', 'other') })) ?? '', /wrong SHA-256/)
      assert.deepEqual(hosts.cached('a'), [])
      assert.equal(await bring(PART), undefined)
      assert.ok(readFileSync(file).equals(CONTENT))
      rmSync(file)
      // On a busy machine the first byte may come too late.
      await until('a download has begun in time', async () => (await download('whole')).code !== EXIT.noBytes)
      assert.ok(readFileSync(file).equals(CONTENT))
    },
  )

test(variation('when ssh is slow and another host is faster, the transfer switches to that host'), USUAL, async (t) => {
  const { sources, place, bring } = await hostAndServer(t, BARE)
  const serve = t.mock.fn(() => Promise.resolve(place))
  t.mock.method(sources, 'hasFaster', () => true)
  assert.equal(await bring(PART, 20_000, () => sources.expect()({ address: '', files: new Set(['part.gz']), peer: { serve } })), undefined)
  assert.equal(serve.mock.callCount(), 1)
})

for (const way of ['ssh', 'a download'])
  test(variation(`a lost connection during ${way} leaves no partial file`), USUAL, async (t) => {
    // As under sshd, no signal reaches the shell: only its pipes close.
    const { hosts, shell, bring, download } = await hostAndServer(t, { tools: [...BARE.tools, 'setsid'], login: 'exec setsid -w sh' })
    const failing = assert.rejects(way === 'ssh' ? bring(PART, 20_000) : download('stalls'), { code: 'ssh-lost' })
    await until('the transfer has begun', () => hosts.cached('a').includes('partial.gz'))
    shell.abort(fail('ssh-lost', { host: 'a', reason: 'the test has cut it' }))
    await failing
    await until('the host has cleaned up', () => hosts.cached('a').length === 0)
  })
