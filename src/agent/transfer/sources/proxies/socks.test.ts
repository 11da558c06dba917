import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { inspect } from 'node:util'
import { isPolycastError } from '../../../../system/errors.ts'
import { createHttpSource } from '../http-source.ts'
import { proxySettings } from './proxy.ts'
import { openSocks } from './socks.ts'
import { CERTIFICATE } from '../testing/certificate.ts'
import { readAll, testBytes } from '../testing/source-conformance.ts'
import { serve, UnrulyServer } from '../testing/unruly-server.ts'

const BYTES = testBytes(100_000)

/** A proxy that answers in this order, byte by byte, and keeps what it was sent. */
async function proxyThat(t: TestContext, answers: Buffer[]): Promise<{ port: number; asked: string[] }> {
  const asked: string[] = []
  const server = createServer((socket) => {
    t.after(() => socket.destroy())
    socket.on('error', () => undefined)
    socket.on('data', (bytes) => {
      asked.push(bytes.toString('hex'))
      for (const byte of answers[asked.length - 1] ?? []) socket.write(Buffer.from([byte]))
    })
  })
  t.after(() => server.close())
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { port: (server.address() as AddressInfo).port, asked }
}

async function connected(t: TestContext, port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1')
  t.after(() => socket.destroy())
  await once(socket, 'connect')
  return socket
}

const OPEN = Buffer.from('05000001000000000000', 'hex')
const TARGET = { host: 'h', port: 80, user: '', password: '', timeoutMs: 600_000 }
const { signal } = new AbortController()

test('the host name is sent to the proxy, after user and password (RFC 1928, RFC 1929)', async (t) => {
  const { port, asked } = await proxyThat(t, [Buffer.from('0502', 'hex'), Buffer.from('0100', 'hex'), OPEN])
  await openSocks(await connected(t, port), { ...TARGET, host: 'h.io', port: 443, user: 'ann', password: 'pw' }, signal)
  assert.deepEqual(asked, ['05020002', '0103616e6e027077', `0501000304${Buffer.from('h.io').toString('hex')}01bb`])
})

for (const [host, address] of [
  ['10.0.0.1', '010a000001'],
  ['2001:db8::1', '0420010db8000000000000000000000001'],
  ['::ffff:10.0.0.1', '0400000000000000000000ffff0a000001'],
  ['::', '0400000000000000000000000000000000'],
] as const) {
  test(`the address ${host} is encoded as ${address}`, async (t) => {
    const { port, asked } = await proxyThat(t, [Buffer.from('0500', 'hex'), OPEN])
    await openSocks(await connected(t, port), { ...TARGET, host }, signal)
    assert.deepEqual(asked, ['050100', `050100${address}0050`])
  })
}

for (const [answers, reason] of [
  [['05ff'], /asks for a user and password/],
  [['4854'], /invalid socks version/],
  [['0500', '05020001000000000000'], /NotAllowed/],
] as const) {
  test(`an answer ${answers.join(', ')} is an error: ${reason.source}`, async (t) => {
    const { port } = await proxyThat(
      t,
      answers.map((one) => Buffer.from(one, 'hex')),
    )
    await assert.rejects(openSocks(await connected(t, port), TARGET, signal), reason)
  })
}

test('when the server speaks first, its bytes wait for a reader that comes late', async (t) => {
  const { port } = await proxyThat(t, [Buffer.from('0500', 'hex'), Buffer.concat([OPEN, Buffer.from('220 ready\n')])])
  const socket = await connected(t, port)
  await openSocks(socket, TARGET, signal)
  await nextTurn()
  let text = ''
  await new Promise<void>((resolve) => socket.on('data', (bytes: Buffer) => (text += bytes.toString()).endsWith('\n') && resolve()))
  assert.equal(text, '220 ready\n')
})

test('a password that is refused or too long gives an error that does not hold it', async (t) => {
  for (const [password, reason] of [
    ['hunter2', /Authentication failed/],
    ['hunter2'.repeat(40), /at most 255 bytes/],
  ] as const) {
    const { port } = await proxyThat(t, [Buffer.from('0502', 'hex'), Buffer.from('0101', 'hex')])
    await assert.rejects(
      openSocks(await connected(t, port), { ...TARGET, user: 'ann', password }, signal),
      (error: Error) => reason.test(error.message) && !inspect(error, { depth: 5 }).includes('hunter2'),
    )
  }
})

test('a reset keeps its code, and an abort closes the socket', async (t) => {
  const { port } = await proxyThat(t, [])
  const [reset, aborted] = [await connected(t, port), await connected(t, port)]
  const opening = openSocks(reset, TARGET, signal)
  reset.destroy(Object.assign(new Error('reset'), { code: 'ECONNRESET' }))
  await assert.rejects(opening, { code: 'ECONNRESET' })
  await assert.rejects(openSocks(aborted, TARGET, AbortSignal.abort(new Error('too late'))), /too late/)
  assert.ok(aborted.destroyed)
})

/** A SOCKS proxy that connects to a server of the test, whatever it is asked for. */
async function socksTo(t: TestContext, target: UnrulyServer): Promise<number> {
  const server = createServer((socket) => {
    t.after(() => socket.destroy())
    socket.on('error', () => undefined)
    socket.once('data', () => {
      socket.write(Buffer.from('0500', 'hex'))
      socket.once('data', () => {
        const onward = connect(target.port, '127.0.0.1')
        t.after(() => onward.destroy())
        onward.on('error', () => undefined)
        onward.once('connect', () => {
          socket.write(OPEN)
          onward.pipe(socket).pipe(onward)
        })
      })
    })
  })
  t.after(() => server.close())
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

for (const scheme of ['http', 'https'] as const) {
  for (const kind of ['socks5', 'socks5h']) {
    test(`${scheme} goes through a ${kind} proxy`, async (t) => {
      const server = await UnrulyServer.start(scheme)
      t.after(() => server.close())
      server.on('/a', serve({ bytes: BYTES }))
      const environment = { all_proxy: `${kind}://127.0.0.1:${await socksTo(t, server)}`, no_proxy: '<-loopback>' }
      const proxies = proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '' }, environment)
      // Only the proxy knows how to get to the name.
      const url = kind === 'socks5h' && scheme === 'http' ? new URL('http://only.the.proxy.knows.invalid/a') : server.url('/a')
      const source = createHttpSource(url, { proxies, authorities: [CERTIFICATE] })
      assert.deepEqual(Buffer.from(await readAll(source)), Buffer.from(BYTES))
      assert.equal(server.requests[0]?.headers.host, url.host)
    })
  }
}

test('when a SOCKS proxy refuses, the error names it', async (t) => {
  const { port } = await proxyThat(t, [Buffer.from('0500', 'hex'), Buffer.from('05050001000000000000', 'hex')])
  const proxies = proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '' }, { all_proxy: `socks5h://127.0.0.1:${port}` })
  await assert.rejects(
    readAll(createHttpSource(new URL('http://h.invalid/'), { proxies, retries: 0 })),
    (error) => isPolycastError(error, 'source-failed') && /the proxy socks5h:.* \(all_proxy\) .*ConnectionRefused/.test(error.message),
  )
})
