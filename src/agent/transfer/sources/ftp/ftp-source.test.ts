import assert from 'node:assert/strict'
import { networkInterfaces } from 'node:os'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { withDateBelieved } from '../fixed-dates.ts'
import type { HttpSourceOptions } from '../http-source.ts'
import { proxySettings } from '../proxies/proxy.ts'
import { CERTIFICATE } from '../testing/certificate.ts'
import { ProxyServer } from '../testing/proxy-server.ts'
import { describeSource, readAll, testBytes } from '../testing/source-conformance.ts'
import { createFtpSource } from './ftp-source.ts'
import { FtpServer, type Fault, type Reply } from './testing/ftp-server.ts'

const BYTES = Buffer.from(testBytes(300_000))
const OTHER = Buffer.from(testBytes(300_000, 'b'))
const LATER = '20210102030405'
const QUICK: HttpSourceOptions = { retries: 2, retryPauseMs: 1, longestPauseMs: 5, authorities: [CERTIFICATE] }
const LOGIN = { headers: { authorization: `Basic ${Buffer.from('alice:s3cret').toString('base64')}` } }
const UNKNOWN = '502 Not implemented'
const CUT: Fault = { at: 90_000, says: '426 Aborted' }
const RESUMED = 90_000 - 1024
const { signal } = new AbortController()

type Replies = FtpServer['replies']

async function serverFor(t: TestContext, replies: Replies = {}, options?: Parameters<typeof FtpServer.start>[0]): Promise<FtpServer> {
  const server = await FtpServer.start(options)
  t.after(() => server.close())
  server.put('a.bin', BYTES)
  Object.assign(server.replies, replies)
  return server
}

async function fetchFrom(url: URL, options: HttpSourceOptions = {}): Promise<Buffer> {
  return Buffer.from(await readAll(createFtpSource(url, { ...QUICK, ...options })))
}

async function assertGives(url: URL, options: HttpSourceOptions = {}): Promise<void> {
  assert.ok((await fetchFrom(url, options)).equals(BYTES))
}

/** Gives these replies, and then leaves the command to the server. */
function first(...replies: string[]): Reply {
  return () => replies.shift()
}

for (const scheme of ['ftp', 'ftps']) {
  describeSource({
    name: scheme,
    codes: { missing: 'source-not-found', changed: 'source-changed' },
    create: async (bytes) => {
      const server = await FtpServer.start({ isImplicit: scheme === 'ftps' })
      server.put('pub/content.bin', bytes)
      return {
        source: createFtpSource(server.url('pub/content.bin', scheme), QUICK),
        name: 'content.bin',
        change: async (other) => server.put('pub/content.bin', other, LATER),
        remove: async () => server.put('pub/content.bin', undefined),
        released: () => server.deserted(),
        close: () => server.close(),
      }
    },
  })
}

test('the client logs in anonymously, changes folders one by one, and reads in binary mode', async (t) => {
  const server = await serverFor(t)
  server.put('/srv/a b/ü.bin', BYTES)
  await assertGives(server.url('%2Fsrv/a b/ü.bin'))
  const facts = ['SIZE Ã¼.bin', 'MDTM Ã¼.bin']
  const login = ['USER anonymous', 'PASS polycast@example.com', 'OPTS UTF8 ON', 'TYPE I']
  assert.deepEqual(server.commands, [...login, 'CWD /srv', 'CWD a b', ...facts, 'EPSV', 'RETR Ã¼.bin', ...facts])
  await assertGives(server.url('a.bin'), LOGIN)
  assert.ok(server.commands.includes('USER alice') && server.commands.includes('PASS s3cret'))
})

const survived: Record<string, { replies?: Replies; faults?: Fault[]; offsets: number[] }> = {
  'a cut': { faults: [CUT], offsets: [0, RESUMED] },
  'more cuts than retries': {
    faults: [2000, 3000, 4000, 5000].map((at) => ({ ...CUT, at })),
    offsets: [0, 976, 1976, 2976, 3976],
  },
  'an early end that the server confirms': { faults: [{ at: 90_000 }], offsets: [0, RESUMED] },
  'a control connection that is lost during the transfer': { faults: [{ says: '', hangsUp: true }], offsets: [0, 300_000 - 1024] },
  'a server that hangs up after its 226': { faults: [{ hangsUp: true }], offsets: [0] },
  'a cut without REST': { replies: { REST: UNKNOWN }, faults: [CUT], offsets: [0, 0] },
  'a cut with a REST that is accepted and ignored': { replies: { REST: '350 Sure' }, faults: [CUT], offsets: [0, 0, 0] },
  'a cut without SIZE': { replies: { SIZE: UNKNOWN }, faults: [CUT], offsets: [0, 0] },
  'a cut without MDTM': { replies: { MDTM: UNKNOWN }, faults: [CUT, { ...CUT, at: 50_000 }], offsets: [0, 0, 0] },
  '421 in place of the greeting': { replies: { HELLO: first('421 Busy', '421 Busy') }, offsets: [0] },
  'too many connections': { replies: { PASS: first('530 Sorry, the maximum number of clients (2) are connected') }, offsets: [0] },
  'a busy file': { replies: { RETR: first('450 Busy'), SIZE: first('421 Going down') }, offsets: [0] },
  'a login without a password': { replies: { USER: '230 Welcome', PASS: '503 No', OPTS: UNKNOWN }, offsets: [0] },
  'an EPSV answer without a port': { replies: { EPSV: '229 Passive' }, offsets: [0] },
}
for (const [name, { replies, faults = [], offsets }] of Object.entries(survived)) {
  test(`a fetch survives ${name}`, async (t) => {
    const server = await serverFor(t, replies)
    server.faults.push(...faults)
    await assertGives(server.url('a.bin'))
    assert.deepEqual(server.offsets, offsets)
    await server.deserted()
  })
}

test('a server that refuses RETR after REST is read from the beginning', async (t) => {
  const server = await serverFor(t)
  server.replies['RETR'] = () => (server.commands.at(-2)!.startsWith('REST') ? '554 No restart' : undefined)
  server.faults.push(CUT)
  await assertGives(server.url('a.bin'))
  assert.deepEqual(server.offsets, [0, 0])
})

const failed: Record<string, { file?: string; replies?: Replies; fault?: Fault; code: string; message: RegExp }> = {
  'a missing file': { file: 'b', code: 'source-not-found', message: /\/b does not exist \(FTP 550\): No such file\.$/ },
  'a missing folder': { file: 'b/a.bin', code: 'source-not-found', message: /No such folder/ },
  'a folder': { file: '%2Fhome', code: 'source-unsupported', message: /is a folder/ },
  'an unreadable file': { replies: { RETR: '550 Failed to open file.' }, code: 'source-forbidden', message: /FTP 550/ },
  'a wrong password': { replies: { PASS: '530 Login incorrect.' }, code: 'source-forbidden', message: /\(FTP 530\): Login incorrect\.$/ },
  'a repeated password': { replies: { PASS: '530 Not s3cret' }, code: 'source-forbidden', message: /\(FTP 530\)\.$/ },
  'a repeated user': { replies: { USER: '530 No alice here' }, code: 'source-forbidden', message: /\(FTP 530\)\.$/ },
  'a login that needs TLS': { replies: { USER: '530 Must use encryption' }, code: 'source-forbidden', message: /write ftps:\/\/127/ },
  'a server that stays full': { replies: { HELLO: '421 Too many users' }, code: 'source-failed', message: /Too many users \(3 tries\)/ },
  'a server of another protocol': { replies: { HELLO: 'SSH-2.0-x' }, code: 'source-failed', message: /does not speak FTP/ },
  'no binary mode': { replies: { TYPE: '504 No' }, code: 'source-failed', message: /TYPE with FTP 504/ },
  'no passive mode': { replies: { EPSV: UNKNOWN, PASV: UNKNOWN }, code: 'source-failed', message: /PASV with FTP 502/ },
  'a transfer that is always short': { fault: { at: 90_000 }, code: 'source-short', message: /announced/ },
  'more bytes than announced': { replies: { SIZE: '213 1000' }, code: 'source-short', message: /sent more/ },
  'all bytes without 226': { fault: { says: '', hangsUp: true }, code: 'source-failed', message: /control connection/ },
  'a cut without a size': { replies: { SIZE: UNKNOWN }, fault: CUT, code: 'source-failed', message: /FTP 426/ },
  'an error after the last byte': { fault: { says: '551 Disk error' }, code: 'source-failed', message: /FTP 551: Disk error\.$/ },
}
for (const [name, { file = 'a.bin', replies, fault = {}, code, message }] of Object.entries(failed)) {
  test(`${name} is an error`, async (t) => {
    const server = await serverFor(t, replies)
    server.faults.push(fault, fault, fault)
    await assert.rejects(fetchFrom(server.url(file), LOGIN), { code, message })
    await server.deserted()
  })
}

test('a silent server times out: in the data, before its 226, and at the login', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const outlast = async (work: Promise<unknown>, message: RegExp): Promise<void> => {
    const rejected = assert.rejects(work, { code: 'source-failed', message })
    await new Promise(setImmediate)
    t.mock.timers.tick(30_000)
    await rejected
  }
  const server = await serverFor(t)
  const source = createFtpSource(server.url('a.bin'), { retries: 0 })
  server.faults.push({ at: 0, stalls: true })
  await outlast(buffer((await source.open({ signal })).chunks), /sent nothing for 30 s/)
  const sent = new Promise<void>((afterwards) => server.faults.push({ says: '', afterwards }))
  const reading = buffer((await source.open({ signal })).chunks)
  await sent
  await outlast(reading, /did not confirm the transfer for 30 s/)
  const asked = new Promise<void>((resolve) => (server.replies['USER'] = () => (resolve(), '')))
  const opening = source.open({ signal })
  await asked
  await outlast(opening, /did not answer for 30 s/)
})

test('when a file changes during a fetch, bytes of the two versions are never joined', async (t) => {
  for (const [replies, fault, modified] of [
    [{}, CUT, LATER],
    [{}, {}, LATER],
    [{ SIZE: UNKNOWN }, {}, LATER],
    [{ SIZE: UNKNOWN, MDTM: UNKNOWN }, CUT, LATER],
    [{}, CUT, undefined],
  ] as const) {
    const server = await serverFor(t, replies)
    server.faults.push({ ...fault, meanwhile: () => server.put('a.bin', OTHER, modified) })
    await assert.rejects(fetchFrom(server.url('a.bin')), { code: 'source-changed' })
  }
})

test('a fetch succeeds if the file is removed after its transfer, and fails if it is removed midway', async (t) => {
  const removing = async (fault: Fault): Promise<URL> => {
    const server = await serverFor(t)
    server.faults.push({ ...fault, meanwhile: () => void Object.assign(server.replies, { SIZE: '550 Gone', MDTM: '550 Gone' }) })
    return server.url('a.bin')
  }
  await assertGives(await removing({}))
  await assert.rejects(fetchFrom(await removing(CUT)), { code: 'source-changed' })
})

test('a second reading is compared with all bytes of the first', async (t) => {
  const server = await serverFor(t, { MDTM: UNKNOWN })
  server.faults.push({ ...CUT, meanwhile: () => server.put('a.bin', Buffer.from(BYTES).fill(0, 0, 10)) })
  await assert.rejects(fetchFrom(server.url('a.bin')), { code: 'source-changed' })
})

test('a file has a version only with both SIZE and MDTM', async (t) => {
  for (const verb of ['SIZE', 'MDTM']) {
    const server = await serverFor(t, { [verb]: UNKNOWN })
    const { validator, totalBytes, chunks } = await createFtpSource(server.url('a.bin')).open({ signal })
    assert.deepEqual([validator, totalBytes], [undefined, verb === 'SIZE' ? undefined : BYTES.length])
    assert.ok((await buffer(chunks)).equals(BYTES))
  }
})

test('a young file is read only after the second of its last change has passed', async (t) => {
  const server = await serverFor(t)
  const sourceThat = (meanwhile: () => void): ReturnType<typeof createFtpSource> => {
    const schedule = (delayMs: number, callback: () => void): (() => void) => {
      assert.ok(delayMs > 1000)
      meanwhile()
      setImmediate(callback)
      return () => undefined
    }
    return createFtpSource(server.url('a.bin'), {}, { schedule })
  }
  server.put('a.bin', OTHER, '22000101000100')
  const { validator, chunks } = await sourceThat(() => server.put('a.bin', BYTES, '22000101000100')).open({ signal })
  assert.ok((await buffer(chunks)).equals(BYTES))
  assert.equal(await sourceThat(assert.fail).openIfChanged(validator!, { signal }), undefined)
  let second = 0
  const growing = sourceThat(() => server.put('a.bin', BYTES, `2200010100000${++second}`))
  await assert.rejects(growing.open({ signal }), { code: 'source-changed', message: /still being written/ })
})

test('the data connection goes to the address of the control connection, through the address filter', async (t) => {
  const server = await serverFor(t, { EPSV: UNKNOWN })
  server.passiveAddress = '127,0,0,2'
  const asked: string[] = []
  await assertGives(server.url('a.bin'), { allowAddress: (address) => asked.push(address) > 0 && address === '127.0.0.1' })
  assert.deepEqual(asked, ['127.0.0.1', '127.0.0.1'])
  let allowed = 1
  await assert.rejects(fetchFrom(server.url('a.bin'), { allowAddress: () => allowed-- > 0 }), { code: 'source-refused' })
  server.commands.length = 0
  await assert.rejects(fetchFrom(new URL(`ftps://localhost:${server.port}/a.bin`), { allowAddress: () => false }), {
    code: 'source-refused',
  })
  assert.deepEqual(server.commands, [])
})

const hasIpv6 = Object.values(networkInterfaces()).some((addresses) => addresses?.some(({ address }) => address === '::1'))
test('IPv6 works with EPSV and with PASV', { skip: !hasIpv6 && 'NOT RUN: this machine has no IPv6' }, async (t) => {
  for (const replies of [{}, { EPSV: UNKNOWN }] as Record<string, string>[])
    await assertGives((await serverFor(t, replies, { host: '::1' })).url('a.bin'))
})

for (const isImplicit of [true, false]) {
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    test(`${isImplicit ? 'implicit' : 'explicit'} ${maxVersion} protects both connections with one session, also after a cut`, async (t) => {
      const server = await serverFor(t, {}, { isImplicit, maxVersion })
      server.faults.push(CUT)
      await assertGives(server.url('a.bin', 'ftps'), LOGIN)
      assert.equal(server.commands[0], isImplicit ? 'USER alice' : 'AUTH TLS')
      assert.deepEqual([server.commands.includes('PROT P'), server.offsets], [true, [0, RESUMED]])
    })
  }

  test(`${isImplicit ? 'implicit' : 'explicit'} TLS sends no login to an unknown authority's server`, async (t) => {
    const server = await serverFor(t, {}, { isImplicit })
    const fetched = fetchFrom(server.url('a.bin', 'ftps'), { ...LOGIN, authorities: [] })
    await assert.rejects(fetched, { code: 'source-failed', message: /"polycast tests".*--ca-file/ })
    assert.deepEqual(server.commands, isImplicit ? [] : ['AUTH TLS'])
  })
}

test('ftps never falls back to clear text', async (t) => {
  for (const [verb, last] of [
    ['AUTH', 'AUTH TLS'],
    ['PROT', 'PROT P'],
  ] as const) {
    const server = await serverFor(t, { [verb]: '534 No' })
    await assert.rejects(fetchFrom(server.url('a.bin', 'ftps'), LOGIN), { code: 'source-failed', message: new RegExp(verb) })
    assert.equal(server.commands.at(-1), last)
  }
})

test('both connections go through the proxy of ftp_proxy, and not through that of http_proxy', async (t) => {
  const [server, proxy] = await Promise.all([serverFor(t), ProxyServer.start()])
  t.after(() => proxy.close())
  const through = (variable: string): HttpSourceOptions => ({
    proxies: proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '<-loopback>' }, { [variable]: `127.0.0.1:${proxy.port}` }),
  })
  await assertGives(server.url('a.bin'), through('http_proxy'))
  assert.equal(proxy.asked.length, 0)
  await assertGives(server.url('a.bin'), through('ftp_proxy'))
  assert.equal(proxy.asked.filter(({ line }) => line.startsWith('CONNECT 127.0.0.1:')).length, 2)
  await assertGives(server.url('a.bin', 'ftps'), through('all_proxy'))
  proxy.says = 'HTTP/1.1 200 OK\r\n\r\n554 Greeted in the same packet\r\n'
  await assert.rejects(fetchFrom(server.url('a.bin'), through('ftp_proxy')), { message: /Greeted in the same packet/ })
})

test('a file with a fixed date is read again, since a new build may have the same length', async (t) => {
  const server = await serverFor(t)
  server.put('a.bin', BYTES, '19800101000000')
  const source = createFtpSource(server.url('a.bin'), QUICK)
  const old = await source.open({ signal })
  await buffer(old.chunks)
  server.put('a.bin', OTHER, '19800101000000')
  assert.equal(await source.openIfChanged(withDateBelieved(old.validator!), { signal }), undefined)
  const changed = await source.openIfChanged(old.validator!, { signal })
  const parts = []
  for await (const part of changed!.chunks) parts.push(Buffer.from(part))
  assert.ok(Buffer.concat(parts).equals(OTHER))
})
