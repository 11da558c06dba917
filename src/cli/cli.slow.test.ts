/** Runs the commands as separate processes, against the API of a node on the fake cluster. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import test from 'node:test'
import type { Command } from 'commander'
import { createProgram } from './program.ts'

const { TestApi } = await import('../agent/api/http/testing/test-api.ts')
const { jsonLines, MAIN, run, start } = await import('./testing/test-cli.ts')
const { until } = await import('../system/testing/test-time.ts')
const { fail } = await import('../system/errors.ts')
const { URL_A } = await import('../agent/deliveries/orders/testing/test-bed.ts')

const KIB = 1024

test('get writes a URL to a file, to standard output, or keeps it', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  const bytes = randomBytes(7 * KIB)
  api.bed.cluster.source(URL_A, bytes)
  const output = join(api.bed.directory, 'out.bin')
  const first = await run(api, 'get', URL_A, '-o', output)
  assert.equal(first.code, 0, first.stderr)
  assert.match(first.stdout, /out\.bin: 7\.0 KiB in .*from the cluster/)
  assert.equal(first.stderr, '', 'no progress without a terminal')
  assert.deepEqual(await readFile(output), bytes)

  const piped = start(api, ['get', URL_A, '-o', '-'])
  const pieces: Buffer[] = []
  piped.child.stdout?.on('data', (piece: Buffer) => pieces.push(piece))
  assert.equal((await piped.result).code, 0)
  assert.deepEqual(Buffer.concat(pieces), bytes)

  const kept = await run(api, 'get', URL_A, '--json')
  const events = jsonLines(kept.stdout)
  assert.deepEqual([events[0]?.event, events.at(-1)?.event], ['started', 'done'])
})

test('send shows a receipt from each member, and its exit code reflects the outcome', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2', 'n3'])
  const file = await api.bed.file('app.bin', randomBytes(5 * KIB))
  const sent = await run(api, 'send', file, '--to', 'all', '--dest', 'app.bin')
  assert.equal(sent.code, 0, sent.stderr)
  assert.match(sent.stdout, /^n2: done {2}5\.0 KiB/m)
  assert.match(sent.stdout, /^n3: done {2}5\.0 KiB/m)
  assert.match(sent.stdout, /^2 of 2 members have app\.bin/m)

  const partial = await run(api, 'send', file, '--to', 'all', '--dest', '../x')
  assert.equal(partial.code, 3)
  assert.match(partial.stdout, /^n2: failed {2}dest-outside-root: /m)
  assert.match(partial.stderr, /2 of 2 members do not have it/)

  const json = await run(api, 'send', file, '--to', 'name=n2', '--json')
  assert.deepEqual(
    jsonLines(json.stdout)
      .map(({ event }) => event)
      .filter((event) => event !== 'progress'),
    ['started', 'receipt', 'done'],
  )
})

test('when another program listens on the API port, send fails instead of waiting for an agent', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const other = createServer((socket) => void socket.on('error', () => undefined).once('data', () => socket.end()))
  await once(other.listen(0, '127.0.0.1'), 'listening')
  t.after(() => other.close())
  const { port } = other.address() as AddressInfo
  const sent = await run(api, 'send', MAIN, '--to', 'all', '--api', `http://127.0.0.1:${port}`)
  assert.equal(sent.code, 4, sent.stderr)
  assert.match(sent.stderr, /No agent answers at/)
  other.removeAllListeners('connection').on(
    'connection',
    (socket) =>
      void socket
        .on('error', () => undefined)
        .resume()
        .end('not HTTP'),
  )
  const garbled = await run(api, 'send', MAIN, '--to', 'all', '--api', `http://127.0.0.1:${port}`)
  assert.match(garbled.stderr, /^polycast: No agent answers at .* not an agent's API, whose port is 7948/)
})

test('delivery ls lists transfers to and from other machines, wherever they were ordered', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const empty = await run(api, 'delivery', 'ls')
  assert.doesNotMatch(empty.stdout, /transferred/)
  const rates = { sentBytesPerSec: 2 * 2 ** 20, receivedBytesPerSec: 0 }
  api.bed.node('n1').swarms = [
    { swarmId: 'ab'.repeat(32), name: 'app.tar', haveBytes: 50, totalBytes: 100, ...rates, leftMs: 61_500 },
    { swarmId: 'cd'.repeat(32), name: 'new', haveBytes: 0, ...rates, sentBytesPerSec: 0 },
  ]
  const { stdout } = await run(api, 'delivery', 'ls')
  assert.match(stdout, /^Being transferred now:\nWHAT +NAME +HERE +RECEIVING +SENDING +TIME LEFT/m)
  assert.match(stdout, /^passed on +app\.tar +50 % +2\.0 MiB\/s +1 min 2 s$/m)
  assert.match(stdout, /^passed on +new$/m)
  const json = JSON.parse((await run(api, 'delivery', 'ls', '--json')).stdout) as { deliveries: unknown[]; transfers: unknown[] }
  assert.deepEqual([json.deliveries.length, json.transfers.length], [0, 2])
})

test('send --detach, delivery ls, show, follow and cancel', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  let release = (): void => undefined
  api.bed.cluster.source(
    URL_A,
    randomBytes(2 * KIB),
    new Promise((resolve) => {
      release = resolve
    }),
  )
  const detached = await run(api, 'send', URL_A, '--to', 'all', '--detach')
  assert.equal(detached.code, 0, detached.stderr)
  const id = detached.stdout.trim()
  assert.match((await run(api, 'delivery', 'ls')).stdout, new RegExp(`^${id} +running +0/1`, 'm'))
  const following = start(api, ['delivery', 'follow', id])
  release()
  assert.equal((await following.result).code, 0)
  assert.match((await run(api, 'delivery', 'show', id)).stdout, /^n2: done/m)

  api.bed.cluster.source(`${URL_A}2`, randomBytes(KIB), new Promise(() => undefined))
  const second = (await run(api, 'send', `${URL_A}2`, '--to', 'all', '--detach')).stdout.trim()
  assert.match((await run(api, 'delivery', 'cancel', second)).stdout, /^cancelled/)
  assert.equal((await run(api, 'delivery', 'show', second)).code, 1)
  assert.equal((await run(api, 'delivery', 'show', 'none')).code, 1)
})

test('members lists the cluster, and content lists, shows and pins contents', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  api.bed.cluster.source(URL_A, randomBytes(2 * KIB))
  const { contentId } = await api.bed.of('n1').get({ source: URL_A }).done
  assert.match((await run(api, 'members')).stdout, /^seed1 +alive .*role=seed$/m)
  assert.equal((JSON.parse((await run(api, 'members', '--json')).stdout) as { members: unknown[] }).members.length, 2)
  assert.match((await run(api, 'content', 'ls')).stdout, new RegExp(`^${contentId.slice(0, 16)} +complete +2\\.0 KiB .*a\\.bin$`, 'm'))
  const short = contentId.slice(0, 12)
  assert.match((await run(api, 'content', 'show', short)).stdout, new RegExp(`^content +${contentId}$`, 'm'))
  assert.equal((await run(api, 'content', 'pin', short)).code, 0)
  const refused = await run(api, 'content', 'rm', short)
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /is pinned/)
  assert.match((await run(api, 'content', 'verify')).stdout, /good, 2 chunks/)
  assert.equal((await run(api, 'content', 'unpin', short)).code, 0)
  const info = (await api.bed.node('n1').content(contentId))!
  const needed = t.mock.method(api.bed.node('n1'), 'content', async () => ({ ...info, kept: 'in-use' }))
  const removed = await run(api, 'content', 'rm', short)
  needed.mock.restore()
  assert.equal(removed.code, 0)
  assert.match(removed.stderr, /was in use/)
  assert.match((await run(api, 'content', 'gc')).stdout, /^0 contents removed, 0 B freed/)
  assert.deepEqual(JSON.parse((await run(api, 'content', 'show', short, '--json')).stdout), {
    error: {
      code: 'content-not-found',
      message: `There is no content ${short} here.`,
      advice:
        'List the contents of a node with: polycast content ls; list the members with: polycast members. In a secured cluster, a delivered content is hidden from members that no delivery of it was for.',
      exitCode: 1,
      isRetryable: false,
      params: { id: short, where: 'here' },
    },
  })
})

test('each kind of failure has its exit code and its message', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const joinToken = await api.bed.file('join-token', Buffer.from('pc1.abc'))
  const cutToken = await api.bed.file('cut-token', Buffer.from('pca1.abc'))
  const cases: [args: string[], code: number, stderr: RegExp][] = [
    [['get', URL_A], 1, /does not exist \(HTTP 404\)/],
    [['get', 'nonsense'], 2, /neither a URL nor a content id/],
    [['get', URL_A, '--digest', 'md5:1'], 2, /is not sha256: or blake3:/],
    [['get', URL_A, '--header', 'nonsense'], 2, /not of the form/],
    [['get', URL_A, '--header', '@/nothing/there'], 1, /no file or directory/],
    [['get', URL_A, '--header', 'a: 1', '--header', 'A: 2'], 2, /gives A several values/],
    [['get', URL_A, '--s3-region', 'a'], 2, /only for an s3:/],
    [['get'], 2, /missing required argument/],
    [['get', URL_A, '--unknown'], 2, /unknown option/],
    [['send', '/none'], 2, /--to/],
    [['send', '/none', '--to', 'all'], 1, /no file or directory \/none/],
    [['send', '/none', '--to', 'role='], 2, /selector/],
    [['send', '/none', '--to', ''], 2, /--to is empty/],
    [['send', '/none', '--to', 'name=n1', '--to', 'name=n2'], 2, /--to takes one value.* --to A,B/],
    [['token', 'create', '--role', 'deliver', '--to', 'role=web', '--to', 'zone=eu'], 2, /--to takes one value/],
    [['members', '--api', 'https://127.0.0.1:1', '--token-file', joinToken], 2, /token for joining/],
    [['members', '--api', 'https://127.0.0.1:1', '--token-file', cutToken], 2, /cut off/],
    [['send', '/none', '--to', 'all', '--timeout', 'soon'], 2, /--timeout soon/],
    [['members', '--api', '127.0.0.1:1'], 4, /No agent answers at http:\/\/127\.0\.0\.1:1: connection refused/],
    [['members', '--api', 'ftp://x'], 2, /is not an address/],
    [['members', '--token-file', '/none\nn1: done'], 2, /--token-file \/none\\nn1: done cannot be read/],
    [['members', '--x\nn1: done'], 2, /unknown option '--x\\nn1: done'\n/],
    [['members', 'a', 'secret.\nword'], 2, /Expected 0 arguments but got 2\.\n\(see/],
    [['unknown'], 2, /unknown command/],
    [['content'], 2, /Usage: polycast content/],
    [[], 2, /Usage: polycast/],
  ]
  for (const [args, code, stderr] of cases) {
    const result = await run(api, ...args)
    assert.equal(result.code, code, `${args.join(' ')}: ${result.stderr}`)
    assert.match(result.stderr, stderr)
  }
  assert.equal((await run(api, '--help')).code, 0)
  assert.equal((await run(api, 'send', '--help')).code, 0)
  // Service units and scripts start the program by this path.
  const version = execFileSync(process.execPath, [join(import.meta.dirname, 'main.js'), '--version'], { encoding: 'utf8' })
  assert.match(version, /^\d+\.\d+\.\d+/)
})

test('--help lists every command in a group, begins with send, up and get, and has an example of each', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const { stdout } = await run(api, '--help')
  assert.match(stdout, /\n\nGetting started:\n {2}send .*\n {2}up .*\n {2}get .*\n\n/)
  assert.doesNotMatch(stdout, /^Commands:/m)
  for (const name of ['up', 'send', 'get']) {
    const example = new RegExp(`^Examples:\\n(?: {2}.*\\n)* {2}polycast ${name}\\b`, 'm')
    assert.match(stdout, example)
    assert.match((await run(api, name, '--help')).stdout, example)
  }
})

test('send -h shows a dozen flags, and the flags of scp and rsync get a hint', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const { code, stdout } = await run(api, 'send', '-h')
  assert.deepEqual([code, stdout.match(/^ {2}-/gm)?.length], [0, 13])
  assert.match((await run(api, 'undo', '-h')).stdout, /--to-release/)
  for (const flag of ['-r', '-avz']) assert.match((await run(api, 'send', flag, 'site')).stderr, /\nA directory is sent whole/)
})

test('commands that are written as for scp, but cannot work, say how to go on', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  for (const [args, code, advice] of [
    [['rollback', 'web1:/srv/app', '--api', '127.0.0.1:1'], 4, /needs no agent: polycast undo \/srv\/app --ssh web1,web2\n$/],
    [['releases', '/srv/app', '--api', '127.0.0.1:1'], 4, /needs no agent: polycast releases /],
    [['send', 'web1:/etc/hostname', '.'], 2, /fetches no files/],
    [['send', MAIN, 'web1:/srv/', 'web2:/srv/'], 1, /no file or directory web1:\/srv\/\.\n.*one destination/],
  ] as const) {
    const result = await run(api, ...args)
    assert.equal(result.code, code, result.stderr)
    assert.match(result.stderr, advice)
  }
})

test('polycast -h fits on a screen, --help has every command, and rollback is undo', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const lines = (await run(api, '-h')).stdout.trimEnd().split('\n')
  assert.ok(lines.length <= 23 && lines.every((line) => line.length <= 80), lines.join('\n'))
  assert.ok(lines.some((line) => line.startsWith('  send ')) && lines.some((line) => line.startsWith('  --help ')))
  const { stdout } = await run(api, '--help')
  for (const command of (await createProgram(false)).commands) assert.match(stdout, new RegExp(`^ {2}${command.name()} `, 'm'))
  assert.deepEqual(await run(api, 'rollback', '/srv/app'), await run(api, 'undo', '/srv/app'))
})

test('the help of a command with many flags begins with examples, and has its flags in groups', async () => {
  const withMany = (command: Command): Command[] => [
    ...(command.options.length > 10 ? [command] : []),
    ...command.commands.flatMap(withMany),
  ]
  const commands = withMany(await createProgram(true))
  assert.ok(commands.length > 0)
  for (const command of commands) {
    let help = ''
    command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp()
    assert.match(help, /^Examples:\n {2}polycast /, command.name())
    assert.doesNotMatch(help, /^Options:/m, command.name())
    if (command.name() === 'send') assert.equal(/^ {2}(--[a-z-]+)/m.exec(help)?.[1], '--to')
  }
})

test('a server that is not an agent is not mistaken for one', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const { createServer } = await import('node:http')
  const other = createServer((_request, response) => response.writeHead(404).end('<html>'))
  await new Promise<void>((resolve) => {
    other.listen(0, '127.0.0.1', resolve)
  })
  t.after(() => {
    other.close()
  })
  const { port } = other.address() as { port: number }
  const result = await run(api, 'members', '--api', `http://127.0.0.1:${port}`)
  assert.equal(result.code, 4)
  assert.match(result.stderr, /not a Polycast agent \(HTTP 404\)/)
})

test('headers from a file reach the source', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const source = api.bed.cluster.source(URL_A, randomBytes(KIB))
  const file = join(api.bed.directory, 'headers')
  await writeFile(file, '# for the mirror\nAuthorization: Bearer abc\n\n')
  assert.equal((await run(api, 'get', URL_A, '--header', `@${file}`, '--header', 'X-A: b')).code, 0)
  assert.deepEqual(source.headers, { authorization: 'Bearer abc', 'x-a': 'b' })
})

test('get and send honour --source-key, --fresh and --stale-if-error', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const source = api.bed.cluster.source(URL_A, randomBytes(KIB))
  const commands = [['get'], ['send', '--to', 'name=n2', '--dest', 'a.bin']]
  const runAll = async (...args: string[]): Promise<(number | null)[]> => {
    const codes = []
    for (const command of commands) {
      // An answer from the source also serves orders that were given before it but arrived late, so time must pass between commands.
      api.bed.clock.advance(30_000)
      codes.push((await run(api, ...command, ...args)).code)
    }
    return codes
  }
  assert.deepEqual(await runAll(URL_A, '--source-key', 'release 7'), [0, 0])
  assert.equal(source.fetches, 1)
  assert.deepEqual(await runAll(URL_A, '--source-key', 'release 7', '--fresh'), [0, 0])
  assert.equal(source.fetches, 3)
  source.failure = fail('source-failed', { url: URL_A, reason: 'connection refused' })
  assert.deepEqual(await runAll(URL_A, '--source-key', 'release 7', '--no-stale-if-error'), [1, 1])
  assert.deepEqual(await runAll(URL_A, '--source-key', 'release 7'), [1, 1])
  assert.deepEqual(await runAll(URL_A, '--source-key', 'release 7', '--stale-if-error'), [0, 0])
  assert.deepEqual(await runAll(URL_A, '--stale-if-error'), [1, 1], 'without the key it is another source')
})

test('Ctrl-C ends a get, and the agent cancels it', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  api.bed.cluster.source(URL_A, randomBytes(8 * KIB), new Promise(() => undefined))
  const output = join(api.bed.directory, 'never')
  const getting = start(api, ['get', URL_A, '-o', output])
  await until(() => api.bed.of('n1').gets()[0]?.haveBytes === 3 * KIB)
  getting.child.kill('SIGINT')
  const result = await getting.result
  assert.equal(result.code, 130)
  assert.match(result.stderr, /interrupted; received data is kept/)
  await until(() => api.bed.of('n1').gets()[0]?.state === 'cancelled')
  await assert.rejects(readFile(output))
})

test('Ctrl-C ends a delivery whose source has not answered yet', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const source = api.bed.cluster.source(URL_A, randomBytes(KIB))
  let answer = (): void => undefined
  source.answers = new Promise((resolve) => {
    answer = resolve
  })
  const sending = start(api, ['send', URL_A, '--to', 'all'])
  await until(() => api.bed.node('n1').publishes === 1)
  sending.child.kill('SIGINT')
  const result = await sending.result
  assert.equal(result.code, 130, result.stderr)
  answer()
  const [sent] = [await run(api, 'send', URL_A, '--to', 'all', '--dest', 'next')]
  assert.equal(sent.code, 0, sent.stderr)
  assert.equal(api.bed.of('n1').list().length, 1)
  await assert.rejects(api.bed.delivered('n2', 'a.bin'))
})

test('Ctrl-C ends a delivery; a CLI that is killed leaves it running', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  api.bed.cluster.source(URL_A, randomBytes(8 * KIB), new Promise(() => undefined))
  const stateOf = (id: string): string | undefined => api.bed.of('n1').find(id)?.info().state
  const interrupted = start(api, ['send', URL_A, '--to', 'all', '--id', 'interrupted'])
  await until(() => stateOf('interrupted') === 'running')
  // The command knows its delivery from the first event on.
  await until(() => api.bed.node('n2').transfers.size > 0)
  interrupted.child.kill('SIGINT')
  const result = await interrupted.result
  assert.equal(result.code, 130, result.stderr)
  await until(() => stateOf('interrupted') === 'cancelled')

  const killed = start(api, ['send', URL_A, '--to', 'all', '--id', 'killed'])
  await until(() => stateOf('killed') === 'running')
  killed.child.kill('SIGKILL')
  await killed.result
  await until(() => api.requests.filter(({ route }) => route === '/v1/deliveries').length === 2)
  assert.equal(stateOf('killed'), 'running')
})

test('send with the id of a delivery that has ended says that nothing was sent', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const order = ['send', await api.bed.file('f', Buffer.from('first')), '--to', 'all', '--id', 'once']
  assert.doesNotMatch((await run(api, ...order)).stderr, /Nothing was sent/)
  for (const flags of [[], ['--detach']]) {
    const again = await run(api, ...order, ...flags)
    assert.equal(again.code, 0, again.stderr)
    assert.match(again.stderr, /^polycast: Nothing was sent: the delivery once has already ended/)
  }
  assert.equal(String(await api.bed.delivered('n2', 'f')), 'first')
})

test('send with the id of a running delivery joins that delivery', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const bytes = randomBytes(8 * KIB)
  let finish = (): void => undefined
  api.bed.cluster.source(URL_A, bytes, new Promise<void>((resolve) => (finish = resolve)))
  const order = ['send', URL_A, '--to', 'all', '--id', 'once']
  const first = start(api, order)
  await until(() => api.bed.of('n1').find('once')?.info().state === 'running')
  const second = start(api, [...order, '--json'])
  await new Promise((resolve) => second.child.stdout?.once('data', resolve))
  finish()
  const [begun, again] = await Promise.all([first.result, second.result])
  assert.deepEqual([begun.code, again.code], [0, 0])
  assert.match(again.stdout, /"event":"done".*"id":"once"/)
})

test('a used id gives the earlier result only while that is true, at any node', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const { bed } = api
  const send = (source: string, ...flags: string[]) => start(api, ['send', source, '--to', 'all', ...flags]).result
  const refuses = async (source: string, id: string, reason: RegExp): Promise<void> => {
    const { code, stderr } = await send(source, '--id', id)
    assert.deepEqual([code, reason.test(stderr)], [2, true], stderr)
  }
  const file = await bed.file('app', Buffer.from('build 1'))
  await bed.send('n1', { source: file, selector: 'all', id: 'file' })
  await bed.file('app', Buffer.from('build 2, with the fix'))
  await refuses(file, 'file', /another content than the delivery file/)
  await bed.file('app', Buffer.from('build 1'))
  assert.match((await send(file, '--id', 'file')).stderr, /its earlier result/)
  await bed.send('n1', { source: await bed.file('other', Buffer.from('other')), selector: 'all', dest: 'app', id: 'later' })
  await refuses(file, 'file', /the delivery later has replaced file on n2/)

  await bed.send('n2', { source: file, selector: 'all', id: 'elsewhere' })
  assert.equal((await send(file, '--id', 'elsewhere')).code, 0)
  await refuses(await bed.file('third', Buffer.from('third')), 'elsewhere', /belongs to another delivery/)
  await bed.start('n3')
  await refuses(file, 'elsewhere', /has ended without n3/)
  await bed.file('app', Buffer.from('build 3, from another machine'))
  await refuses(file, 'elsewhere', /another content/)

  bed.cluster.source(URL_A, Buffer.from('build 1'))
  await bed.send('n1', { source: URL_A, selector: 'all', id: 'url' })
  bed.cluster.source(URL_A, Buffer.from('build 2, with the fix'))
  bed.clock.advance(1)
  await refuses(URL_A, 'url', /another content/)
})

test('--detach with a used id waits until the first delivery has read its source, and is true to it', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const { bed } = api
  const asked = t.mock.method(bed.of('n1').orders, 'findSame')
  const detach = (source: string, id: string, ...flags: string[]) =>
    run(api, 'send', source, '--to', 'name=n2', '--id', id, '--detach', ...flags)
  for (const [from, build, code] of [
    ['n1', 'build 1', 0],
    ['n1', 'build 22', 2],
    ['n2', 'build 22', 2],
  ] as const) {
    const id = `${from}-${code}`
    const url = `${URL_A}.${id}`
    let finish = (): void => undefined
    bed.cluster.source(url, Buffer.from('build 1'), new Promise<void>((resolve) => (finish = resolve)))
    await bed.of(from).send({ source: url, selector: 'name=n2', id })
    bed.cluster.source(url, Buffer.from(build))
    bed.clock.advance(1)
    const calls = asked.mock.callCount()
    const repeated = detach(url, id)
    await until(() => asked.mock.callCount() > calls)
    await asked.mock.calls.at(-1)!.result
    finish()
    const result = await bed.awaited(repeated)
    assert.deepEqual([result.code, /another content/.test(result.stderr)], [code, code !== 0], `${id}: ${result.stderr}`)
  }
  const source = await bed.file('app', Buffer.from('build 1'))
  await bed.send('n1', { source, selector: 'name=n2', dest: 'missing/app', id: 'failed' })
  assert.equal((await detach(source, 'failed', '--dest', 'missing/app')).code, 3)
})

test('a used id is compared with an order that is not recorded yet', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const { orders } = api.bed.of('n1')
  let answer = (): void => undefined
  Object.assign(api.bed.cluster.source(URL_A, Buffer.from('build 1')), { answers: new Promise<void>((resolve) => (answer = resolve)) })
  const order = { source: URL_A, selector: 'name=n2', id: 'opening' }
  const first = orders.send(order)
  const [sent, checked] = [t.mock.method(orders, 'send'), t.mock.method(orders, 'checkRepeated')]
  const repeated = api.ask('POST', '/v1/deliveries?reply=end', { body: order })
  await until(() => sent.mock.callCount() > 0)
  answer()
  await first
  assert.deepEqual([(await repeated).status, checked.mock.callCount()], [200, 1])
})

test('when the reader closes standard output early, the command prints no error', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const listing = start(api, ['content', 'ls'])
  listing.child.stdout?.destroy()
  assert.equal((await listing.result).stderr, '')
})

test('a send whose reader has gone still waits for the result, and exits with it', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  api.bed.cluster.source(URL_A, randomBytes(8 * KIB), new Promise<void>(() => undefined))
  const sending = start(api, ['send', URL_A, '--to', 'name=n2', '--id', 'unread', '--json'])
  sending.child.stdout?.destroy()
  await until(() => api.bed.of('n1').find('unread')?.info().state === 'running')
  await run(api, 'deliveries', 'cancel', 'unread')
  assert.equal((await sending.result).code, 1)
})

test('until something fails, commands other than agent load no agent code except the helpers for waiting and for the local time', async () => {
  const seen = new Set<string>()
  const walk = async (file: string): Promise<void> => {
    if (seen.has(file)) return
    seen.add(file)
    const text = await readFile(file, 'utf8')
    for (const [, specifier = ''] of text.matchAll(/^(?:import|export) [^'"\n(]*['"](\.[^'"]+)['"]/gm))
      await walk(join(file, '..', specifier))
  }
  for (const name of [
    'main',
    'get/get',
    'send/send',
    'deliveries/content-commands',
    'deliveries/delivery-commands',
    'cluster/members',
    'cluster/cluster-commands',
    'messages/event-commands',
    'messages/state-commands',
    'security/key-commands',
  ])
    await walk(join(import.meta.dirname, `${name}.js`))
  const others = [...seen].filter((file) => !file.startsWith(import.meta.dirname))
  assert.deepEqual(
    others.toSorted(),
    [
      'system/time/local-time',
      'system/waiting',
      'core/lib/difference-terms',
      'core/lib/escaped-text',
      'core/lib/hazards/hazard-table',
      'core/lib/hazards/idle-fields',
      'core/lib/json/optional-fields',
      'core/lib/multimaps',
      'core/lib/quantities',
      'core/lib/transfer-pace',
      'core/lib/yielding-words',
      'system/native/addons',
      'system/native/native-calls',
    ]
      .toSorted()
      .map((name) => join(import.meta.dirname, `../${name}.js`)),
  )
  assert.ok(seen.size > 8, 'the walk found what is there')
})

test('-o accepts file descriptors, pipes, and a directory with a trailing slash', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  api.bed.cluster.source(URL_A, Buffer.from('hello\n'))
  const [folder, file, pipe] = ['folder', 'file', 'pipe'].map((name) => join(api.bed.directory, name)) as [string, string, string]
  await mkdir(folder)
  const shell = async (command: string): Promise<string> => {
    const child = spawn('sh', ['-c', command], {
      env: { ...process.env, get: `${process.execPath} ${MAIN} get ${URL_A} --api 127.0.0.1:${api.port}` },
    })
    const pieces: Buffer[] = []
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (piece: Buffer) => pieces.push(piece))
    await once(child, 'close')
    return Buffer.concat(pieces).toString()
  }
  for (const output of ['/dev/stdout', '/dev/fd/1', '-']) assert.equal(await shell(`$get -o ${output}`), 'hello\n', output)
  await writeFile(file, 'first\n')
  await shell(`$get -o /dev/stdout >>${file}; $get -o /dev/fd/3 3>>${file}`)
  assert.equal(await readFile(file, 'utf8'), 'first\nhello\nhello\n')
  assert.equal(await shell(`mkfifo ${pipe}; $get -o ${pipe} >/dev/null & cat ${pipe}`), 'hello\n')
  assert.match(await shell(`$get -o ${folder}`), /is a directory, but the source is a file/)
  assert.match(await shell(`$get -o ${folder}/`), /folder\/a\.bin: 6 B/)
  assert.equal(await readFile(join(folder, 'a.bin'), 'utf8'), 'hello\n')
  assert.match(await shell(`$get -o ${folder}/none/`), /The directory .*folder\/none.* does not exist/)
  assert.match(await shell(`$get -o ${file}/x`), /file is on the way to the destination, but .* not a directory/)
  assert.match(await shell('$get -o ""'), /--output is empty/)
  assert.match(
    await shell('$get -o - >/dev/full; echo $?'),
    /^polycast: Writing to standard output failed: no space .*\n.*redirect.*\n1\n$/,
  )
  assert.deepEqual(
    (await readdir(api.bed.directory)).filter((name) => name.startsWith('.polycast')),
    [],
  )
})

test('deliveries and contents can be looked up by file name, and ids are printed only on request', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const sent = await run(api, 'send', await api.bed.file('app.bin', randomBytes(5 * KIB)), '--to', 'all')
  assert.doesNotMatch(sent.stdout, /send-|[0-9a-f]{64}/)
  await run(api, 'send', await api.bed.file('other.bin', randomBytes(5 * KIB)), '--to', 'all')
  const shown = await run(api, 'delivery', 'show', 'app.bin', '--verbose')
  const [, id = ''] = /^delivery (send-\S+)\ncontent [0-9a-f]{64}$/m.exec(shown.stdout) ?? []
  assert.match((await run(api, 'delivery', 'show', id)).stdout, /app\.bin to all: done/)
  assert.match((await run(api, 'delivery', 'show')).stdout, /other\.bin to all: done/)
  assert.equal((await run(api, 'delivery', 'follow', 'app.bin')).code, 0)
  assert.match((await run(api, 'delivery', 'show', 'nothing')).stderr, /There is no delivery nothing/)
  assert.match((await run(api, 'content', 'show', 'app.bin')).stdout, /^name +app\.bin$/m)
  assert.match((await run(api, 'content', 'show', 'nothing')).stderr, /There is no content nothing/)
  await run(api, 'send', await api.bed.file('other.bin', randomBytes(6 * KIB)), '--to', 'all')
  assert.match((await run(api, 'content', 'rm', 'other.bin')).stderr, /2 contents are called other\.bin: give one of \S+, \S+\./)
  assert.equal((await run(api, 'content', 'pin', 'app.bin')).code, 0)
  assert.match((await run(api, 'content', 'rm', 'app.bin', '--force')).stdout, /^[0-9a-f]{64} removed$/m)

  api.bed.cluster.source(URL_A, randomBytes(8 * KIB), new Promise(() => undefined))
  const order = ['send', URL_A, '--to', 'all', '--name', 'twice', '--detach']
  const [first, second] = [await run(api, ...order), await run(api, ...order)]
  const which = await run(api, 'delivery', 'cancel', 'twice')
  assert.equal(which.code, 2)
  assert.match(which.stderr, new RegExp(`${first.stdout.trim()}, ${second.stdout.trim()}`))
  assert.equal((await run(api, 'delivery', 'cancel', first.stdout.trim())).code, 0)
  assert.match((await run(api, 'delivery', 'cancel', 'twice')).stdout, /^cancelled/)
})
