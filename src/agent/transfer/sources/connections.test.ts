import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { isPolycastError } from '../../../system/errors.ts'
import { createHttpSource, type HttpSourceOptions } from './http-source.ts'
import { proxySettings } from './proxies/proxy.ts'
import { CERTIFICATE } from './testing/certificate.ts'
import { ProxyServer } from './testing/proxy-server.ts'
import { readAll, rejectsWith, testBytes } from './testing/source-conformance.ts'
import { answer, serve, UnrulyServer } from './testing/unruly-server.ts'

const BYTES = testBytes(100_000)
const PATH = '/content.bin'
const QUICK: HttpSourceOptions = { retries: 1, retryPauseMs: 1 }

async function sourceFor(t: TestContext, scheme: 'http' | 'https' = 'http'): Promise<UnrulyServer> {
  const server = await UnrulyServer.start(scheme)
  t.after(() => server.close())
  server.on(PATH, serve({ bytes: BYTES }))
  return server
}

async function proxyFor(t: TestContext, scheme: 'http' | 'https' = 'http'): Promise<ProxyServer> {
  const proxy = await ProxyServer.start(scheme)
  t.after(() => proxy.close())
  return proxy
}

/** Options that send everything through this proxy, including loopback addresses. */
function through(url: string): HttpSourceOptions {
  const proxies = proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '' }, { all_proxy: url, no_proxy: '<-loopback>' })
  return { ...QUICK, proxies, authorities: [CERTIFICATE] }
}

async function fails(promise: Promise<unknown>, ...expected: RegExp[]): Promise<void> {
  await assert.rejects(promise, (error) => {
    assert.ok(isPolycastError(error), String(error))
    for (const one of expected) assert.match(error.message, one)
    assert.doesNotMatch(JSON.stringify([error.message, error.params]), /s3cr3t/)
    return true
  })
}

test('an http request goes through the proxy whole, and the proxy and the source each get their own credentials', async (t) => {
  const [server, proxy] = [await sourceFor(t), await proxyFor(t)]
  const options = { ...through(`http://ann:s3cr3t@127.0.0.1:${proxy.port}`), headers: { Authorization: 'Bearer t' } }
  assert.deepEqual(Buffer.from(await readAll(createHttpSource(server.url(PATH), options))), Buffer.from(BYTES))
  assert.deepEqual(proxy.asked, [
    { line: `GET ${server.url(PATH).href}`, authorization: `Basic ${Buffer.from('ann:s3cr3t').toString('base64')}` },
  ])
  assert.equal(server.requests[0]?.headers.authorization, 'Bearer t')
})

for (const scheme of ['http', 'https'] as const) {
  test(`https goes through a tunnel of an ${scheme} proxy, which reads nothing of it`, async (t) => {
    const [server, proxy] = [await sourceFor(t, 'https'), await proxyFor(t, scheme)]
    const options = { ...through(`${scheme}://ann:s3cr3t@127.0.0.1:${proxy.port}`), headers: { Authorization: 'Bearer t' } }
    assert.deepEqual(Buffer.from(await readAll(createHttpSource(server.url(PATH), options))), Buffer.from(BYTES))
    assert.deepEqual(proxy.asked, [
      { line: `CONNECT 127.0.0.1:${server.port}`, authorization: `Basic ${Buffer.from('ann:s3cr3t').toString('base64')}` },
    ])
    const { authorization, 'proxy-authorization': forProxy } = server.requests[0]!.headers
    assert.deepEqual([authorization, forProxy], ['Bearer t', undefined])
  })
}

test('a redirect to a host that no_proxy names leaves the proxy', async (t) => {
  const [server, proxy] = [await sourceFor(t), await proxyFor(t)]
  server.on('/start', answer(302, { location: `http://localhost:${server.port}${PATH}` }))
  const environment = { http_proxy: `127.0.0.1:${proxy.port}`, no_proxy: '<-loopback>,localhost' }
  const proxies = proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '' }, environment)
  await readAll(createHttpSource(server.url('/start'), { ...QUICK, proxies }))
  assert.deepEqual(
    proxy.asked.map(({ line }) => line),
    [`GET ${server.url('/start').href}`],
  )
})

for (const scheme of ['http', 'https'] as const) {
  test(`${scheme}: a proxy that is down, or refuses, is named in the error, without its credentials`, async (t) => {
    const [server, proxy] = [await sourceFor(t, scheme), await ProxyServer.start()]
    const name = new RegExp(`the proxy http://127\\.0\\.0\\.1:${proxy.port} \\(all_proxy\\)`)
    const source = createHttpSource(server.url(PATH), through(`http://ann:s3cr3t@127.0.0.1:${proxy.port}`))
    proxy.refuses = 403
    await fails(readAll(source), name, /HTTP 403/)
    proxy.refuses = 407
    await fails(readAll(source), name, /HTTP 407/, /refuses the user and password/)
    proxy.refuses = 502
    await fails(readAll(source), name, /HTTP 502/, /2 tries/)
    assert.equal(server.requests.length, 0)
    await proxy.close()
    await fails(readAll(source), name, /connection refused/)
  })
}

for (const [what, says, expected] of [
  ['sends a page for people', 'HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n<html>\r\n', /a page of its own/],
  ['says yes and closes', 'HTTP/1.1 200 OK\r\n\r\n', /the connection was (closed|reset)/],
  ['closes at once', '', /the connection was reset/],
  ['speaks something else', 'SSH-2.0-x\r\n', /does not speak HTTP/],
] as const) {
  test(`a proxy that ${what} is named in the error`, async (t) => {
    const proxy = await proxyFor(t)
    proxy.says = says
    const name = new RegExp(`the proxy http://127\\.0\\.0\\.1:${proxy.port} \\(all_proxy\\)`)
    for (const scheme of ['https', 'http']) {
      // With plain http, the proxy's page counts as the source's answer, as it does in curl.
      if (scheme === 'http' && says.startsWith('HTTP')) continue
      const source = createHttpSource(new URL(`${scheme}://127.0.0.1:9/x`), through(`http://127.0.0.1:${proxy.port}`))
      await fails(readAll(source), name, expected)
    }
  })
}

test('an address that the filter refuses is not requested through a proxy either', async (t) => {
  const [server, proxy] = [await sourceFor(t), await proxyFor(t)]
  const options = { ...through(`http://127.0.0.1:${proxy.port}`), allowAddress: () => false }
  await rejectsWith(readAll(createHttpSource(server.url(PATH), options)), 'source-refused')
  assert.equal(proxy.asked.length, 0)
})

test("a member's URL is not requested through a proxy if its name has an internal address", async (t) => {
  const proxy = await proxyFor(t)
  const via = { url: `http://127.0.0.1:${proxy.port}`, from: 'http_proxy' }
  const options = { proxies: { http: via, https: via, exceptions: '<-loopback>' }, retries: 0, memberSources: '' }
  await rejectsWith(readAll(createHttpSource(new URL(`http://localhost:${proxy.port}/x`), options)), 'source-refused')
  assert.equal(proxy.asked.length, 0)
})
