/** Sources as agents reach them: proxies and authorities of the machine, and new versions behind a URL. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { CERTIFICATE } from '#src/agent/transfer/sources/testing/certificate.js'
import { ProxyServer } from '#src/agent/transfer/sources/testing/proxy-server.js'
import { answer, serve, UnrulyServer } from '#src/agent/transfer/sources/testing/unruly-server.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, nextAddress, sampleBytes } from '../testing/cluster.ts'

const BYTES = sampleBytes('source', 300_000)

async function sourceFor(t: TestContext, scheme: 'http' | 'https', address?: string): Promise<UnrulyServer> {
  const server = await UnrulyServer.start(scheme, address)
  t.after(() => server.close())
  server.on('/app.bin', serve({ bytes: BYTES, etag: '"1"' }))
  return server
}

test('the proxy of the environment is used, and its password is in no log', async (t) => {
  const cluster = await Cluster.open(t)
  const server = await sourceFor(t, 'http', nextAddress())
  const proxy = await ProxyServer.start()
  t.after(() => proxy.close())
  const launcher = ['env', `http_proxy=http://ann:s3cr3t@127.0.0.1:${proxy.port}`]
  const agent = await cluster.start('s', { launcher, flags: ['--log-level', 'debug', '--source-retries', '0'] })
  const output = path.join(cluster.directory, 'got.bin')
  const got = await agent.cli('get', server.url('/app.bin').href, '-o', output)
  assert.equal(got.code, 0, got.stderr)
  assert.deepEqual(await readFile(output), BYTES)
  assert.deepEqual(
    proxy.asked.map(({ line }) => line),
    [`GET ${server.url('/app.bin').href}`],
  )
  proxy.refuses = 407
  const refused = await agent.cli('get', server.url('/app.bin').href, '--fresh')
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /the proxy http:\/\/127\.0\.0\.1:\d+ \(http_proxy\): it refuses the user and password/)
  assert.deepEqual(agent.logged('s3cr3t'), [])
  assert.ok(agent.logged('http_proxy').length > 0)
})

test(variation('an authority that is missing is named, and ca-file adds it'), async (t) => {
  const cluster = await Cluster.open(t)
  const server = await sourceFor(t, 'https')
  const url = server.url('/app.bin').href
  const stranger = await cluster.start('a')
  const refused = await stranger.cli('get', url)
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /the authority "polycast tests".*--ca-file/s)
  const caFile = await cluster.file('company.pem', Buffer.from(CERTIFICATE))
  const friend = await cluster.start('b', { flags: ['--ca-file', caFile] })
  const got = await friend.cli('get', url)
  assert.equal(got.code, 0, got.stderr)
  await assert.rejects(cluster.start('c', { flags: ['--ca-file', path.join(cluster.directory, 'missing.pem')] }), /ca-file.*missing\.pem/s)
})

test(variation('an answer that makes no sense fails its order, and the agent goes on'), async (t) => {
  const cluster = await Cluster.open(t)
  const server = await sourceFor(t, 'http')
  const agent = await cluster.start('s', { flags: ['--source-retries', '0'] })
  for (const status of [204, 205, 206, 300, 302, 304, 416, 999]) {
    server.on(`/${status}`, answer(status))
    for (const flags of [[], ['--fresh']]) {
      const { code, stderr } = await agent.cli('get', server.url(`/${status}`).href, ...flags)
      assert.equal(code, 1, stderr)
      assert.match(stderr, new RegExp(`it answered with HTTP ${status}`))
    }
  }
  server.on('/endless', (_, response) => void response.writeHead(200, { 'content-length': '1000000000000000' }).write('hello'))
  const tooLong = await agent.cli('get', server.url('/endless').href)
  assert.match(tooLong.stderr, /it has 1000000000000000 bytes, and a content may have 281474976710656/)
  assert.equal((await agent.get(server.url('/app.bin').href)).state, 'done')
})

test('the current version of a URL is delivered, and is read only when it has changed', async (t) => {
  const cluster = await Cluster.open(t)
  const server = await sourceFor(t, 'http')
  const url = server.url('/app.bin').href
  const [seed, member, other] = await cluster.startAll(['s', 'n1', 'n2'], (name) => ({
    flags: name === 's' ? ['--seed', '--source-retries', '0'] : [],
  }))
  const deliver = async (expected: Buffer): Promise<void> => {
    const sent = await member!.cli('send', url, '--to', 'name=n2', '--dest', 'app.bin')
    assert.equal(sent.code, 0, sent.stderr)
    assert.deepEqual(await readFile(other!.received('app.bin')), expected)
  }
  await deliver(BYTES)
  await deliver(BYTES)
  assert.equal(await seed!.metric('polycast_source_received_bytes_total'), BYTES.length)
  assert.deepEqual(
    server.requests.map(({ headers }) => headers['if-none-match']),
    [undefined, '"1"'],
  )
  const newer = sampleBytes('newer', 200_000)
  server.on('/app.bin', serve({ bytes: newer, etag: '"2"' }))
  await deliver(newer)
  assert.equal(server.requests.length, 3)

  server.on('/cut.bin', (_request, response) => void response.socket?.end('HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nhalf'))
  assert.match((await member!.cli('send', server.url('/cut.bin').href, '--to', 'name=n2')).stderr, /cut\.bin was sent without a length/)

  server.on('/app.bin', answer(503))
  const served = await member!.cli('send', url, '--to', 'name=n2', '--stale-if-error')
  assert.equal(served.code, 0)
  assert.match(served.stderr, /This is the last known content .*HTTP 503/s)
  const failed = await member!.cli('send', url, '--to', 'name=n2')
  assert.equal(failed.code, 1)
  assert.match(failed.stderr, /HTTP 503.*Its last content is still on .*--stale-if-error/s)
})
