/** The owner of a URL is killed: real agents still give its content, with the source running and without it. */
import assert from 'node:assert/strict'
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { serve, UnrulyServer } from '#src/agent/transfer/sources/testing/unruly-server.js'
import { Cluster, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

test('after kill -9 of its owner a source sends no second body; when it has stopped too, members give the last content', async (t) => {
  const cluster = await Cluster.open(t)
  const bytes = sampleBytes('lost owner', 2 * MIB)
  const server = await UnrulyServer.start('http')
  let closing: Promise<void> | undefined
  t.after(() => closing ?? server.close())
  server.on('/app.bin', serve({ bytes, etag: '"1"' }))
  const url = server.url('/app.bin').href
  const agents = await cluster.startAll(['n1', 's1', 's2', 'n2', 'n3'], (name) => ({
    flags: name.startsWith('s') ? ['--seed', '--source-retries', '0'] : [],
  }))
  const [n1, s1, s2, n2, n3] = agents as [Agent, Agent, Agent, Agent, Agent]
  const contentId = (await n1.get(url)).result!.contentId
  const [owner, standby] = (await s1.contents()).length > 0 ? [s1, s2] : [s2, s1]
  await until('the standby has the record', async () => (await readFile(path.join(standby.dataDirectory, 'records'))).includes(contentId))
  await owner.end('SIGKILL')
  await rm(owner.dataDirectory, { recursive: true })

  const sent = await standby.send(url, { selector: 'name=n2', dest: 'app' })
  assert.deepEqual([sent.state, await hashOf(n2.received('app'))], ['done', sha256(bytes)])
  assert.equal((await n2.get(url)).result?.contentId, contentId)
  assert.deepEqual(
    server.requests.map(({ headers }) => headers['if-none-match']),
    [undefined, '"1"', '"1"'],
  )

  await (closing = server.close())
  const output = path.join(cluster.directory, 'got')
  const refused = await n3.cli('get', url, '-o', output)
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /is still on n[12], and may be old: --stale-if-error takes it/)
  const got = await n3.cli('get', url, '-o', output, '--stale-if-error')
  assert.deepEqual([got.code, await hashOf(output)], [0, sha256(bytes)], got.stderr)
  assert.match(got.stderr, /^polycast: This is the last known content of .*app\.bin, because the source could not be fetched: /m)
})
