import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPolycastError } from '../../../../system/errors.ts'
import { parseProxy, proxyFor, proxySettings, type ProxyOptions } from './proxy.ts'

const NOTHING: ProxyOptions = { httpProxy: '', httpsProxy: '', noProxy: '' }

/** Host and port of the proxy for a URL in an environment, or `directly`. */
function way(url: string, environment: Record<string, string>, options: Partial<ProxyOptions> = {}): string {
  const proxy = proxyFor(new URL(url), proxySettings({ ...NOTHING, ...options }, environment))
  return proxy === undefined ? 'directly' : `${proxy.host}:${proxy.port}`
}

test("curl's variables name the proxy, lower-case names win, and an empty variable counts as unset", () => {
  const both = { http_proxy: 'http://plain:1', https_proxy: 'http://secure:2', all_proxy: 'http://any:3' }
  assert.equal(way('http://h/', both), 'plain:1')
  assert.equal(way('https://h/', both), 'secure:2')
  assert.equal(way('https://h/', { http_proxy: 'http://plain:1' }), 'directly')
  assert.equal(way('https://h/', { http_proxy: 'http://plain:1', ALL_PROXY: 'http://any:3' }), 'any:3')
  assert.equal(way('https://h/', { https_proxy: 'lower:1', HTTPS_PROXY: 'upper:2' }), 'lower:1')
  assert.equal(way('https://h/', { https_proxy: '', HTTPS_PROXY: 'upper:2' }), 'upper:2')
  assert.equal(way('http://h/', {}), 'directly')
})

test('HTTP_PROXY counts for a service, and not in a CGI script, where a client sets it', () => {
  assert.equal(way('http://h/', { HTTP_PROXY: 'http://p:1' }), 'p:1')
  assert.equal(way('http://h/', { HTTP_PROXY: 'http://evil:1', REQUEST_METHOD: 'GET' }), 'directly')
})

test('options take precedence over the environment', () => {
  const environment = { http_proxy: 'http://p:1', https_proxy: 'http://p:1', no_proxy: 'h' }
  assert.equal(way('http://h/', environment, { httpProxy: 'http://own:2', noProxy: 'other' }), 'own:2')
  assert.equal(way('https://other/', environment, { noProxy: 'other' }), 'directly')
})

for (const [exceptions, url, expected] of [
  ['*', 'http://h.example/', 'directly'],
  ['a,*', 'http://h.example/', 'directly'],
  ['example.com', 'http://example.com/', 'directly'],
  ['example.com', 'http://www.example.com/', 'directly'],
  ['.example.com', 'http://example.com/', 'directly'],
  ['.example.com', 'http://WWW.example.com./', 'directly'],
  ['*.Example.com.', 'http://www.example.com/', 'directly'],
  ['example.com', 'http://nonexample.com/', 'p:1'],
  ['localhost .example.com', 'http://www.example.com/', 'directly'],
  ['a, b,, example.com ', 'http://example.com/', 'directly'],
  ['example.com:8080', 'http://example.com:8080/', 'directly'],
  ['example.com:8080', 'http://example.com/', 'p:1'],
  ['example.com:443', 'https://www.example.com/', 'directly'],
  ['10.0.0.0/8', 'http://10.1.2.3/', 'directly'],
  ['10.0.0.0/8', 'http://11.1.2.3/', 'p:1'],
  ['0.0.0.0/0', 'http://11.1.2.3/', 'directly'],
  ['10.0.0.0/33', 'http://10.1.2.3/', 'p:1'],
  ['10.0.0.0/a8', 'http://10.1.2.3/', 'p:1'],
  ['10.1.2.3', 'http://10.1.2.3/', 'directly'],
  ['10.1.2.3:80', 'http://10.1.2.3/', 'directly'],
  ['2001:db8::/32', 'http://[2001:db8:1::1]/', 'directly'],
  ['[2001:db8::1]', 'http://[2001:db8:0::1]/', 'directly'],
  ['[2001:db8::1]:81', 'http://[2001:db8::1]/', 'p:1'],
  ['1.2.3', 'http://10.1.2.3/', 'p:1'],
  ['', 'http://h/', 'p:1'],
] as const) {
  test(`no_proxy "${exceptions}" and ${url}: ${expected}`, () => {
    assert.equal(way(url, { all_proxy: 'http://p:1', NO_PROXY: exceptions }), expected)
  })
}

test('this machine is asked directly, unless no_proxy says otherwise', () => {
  for (const url of ['http://localhost:1/', 'http://a.localhost/', 'https://127.0.0.1/', 'http://[::1]/']) {
    assert.equal(way(url, { all_proxy: 'http://p:1' }), 'directly', url)
    assert.equal(way(url, { all_proxy: 'http://p:1', no_proxy: '<-loopback>' }), 'p:1', url)
  }
  assert.equal(way('http://127.3.2.1/', { all_proxy: 'http://p:1' }), 'p:1')
})

test("a proxy's URL is read as curl reads it", () => {
  const at = (text: string): unknown => {
    const proxy = parseProxy(text)
    return typeof proxy === 'string' ? proxy : [proxy.kind, proxy.host, proxy.port]
  }
  assert.deepEqual(at('proxy.corp'), ['http', 'proxy.corp', 1080])
  assert.deepEqual(at('10.0.0.1:3128/'), ['http', '10.0.0.1', 3128])
  assert.deepEqual(at('http://u:p@proxy:80'), ['http', 'proxy', 80])
  assert.deepEqual(at('https://proxy'), ['https', 'proxy', 443])
  assert.deepEqual(at('http://[::1]:3128'), ['http', '::1', 3128])
  assert.deepEqual(at('socks5h://proxy'), ['socks5h', 'proxy', 1080])
  assert.match(String(at('socks4://proxy:1080')), /socks4 are not known/)
  assert.match(String(at('http://')), /not a URL/)
})

test("a proxy's credentials are sent to it, and appear in no message", () => {
  const environment = { http_proxy: 'http://ann:p%40ss@proxy:3128' }
  const proxy = proxyFor(new URL('http://h/'), proxySettings(NOTHING, environment))
  assert.deepEqual([proxy?.user, proxy?.password], ['ann', 'p@ss'])
  assert.equal(proxy?.name, 'http://proxy:3128 (http_proxy)')
  assert.throws(
    () => proxyFor(new URL('http://h/'), proxySettings(NOTHING, { http_proxy: 'http://ann:s3cr3t@proxy:99999' })),
    (error) => isPolycastError(error, 'source-failed') && /http_proxy/.test(error.message) && !/s3cr3t/.test(error.message),
  )
})

test("a backslash in a proxy's user is part of the name, as for curl", () => {
  const { host, port, user } = proxyFor(new URL('http://h/'), proxySettings(NOTHING, { http_proxy: String.raw`SHOP\till:pw@proxy:3128` }))!
  assert.deepEqual([host, port, user], ['proxy', 3128, String.raw`SHOP\till`])
})

test('a password that breaks the URL gets a hint, and is not quoted', () => {
  const problem = 'it is not a URL such as http://HOST:PORT'
  for (const text of ['http://ann:se#same@proxy:3128', 'http://ann:se/same@proxy:3128', 'ann:se?same@proxy:3128', 'ann:p@ss#w@proxy:3128'])
    assert.equal(parseProxy(text), `${problem}; in a password, write # as %23, / as %2F and ? as %3F`)
  assert.equal(parseProxy('http://ann:sesame@proxy:99999'), problem)
  assert.equal(proxyFor(new URL('http://h/'), proxySettings(NOTHING, { http_proxy: 'ann:se%23same@proxy:3128' }))?.password, 'se#same')
})
