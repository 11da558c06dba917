/** Requests that are still open when their token ends. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { connect, type Socket } from 'node:net'
import test, { type TestContext } from 'node:test'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { readAccessToken } from '../../security/access/access-token.ts'
import { AgentAccess } from '../../security/access/agent-access.ts'
import { apiTokenFile, makeApiToken } from '../../security/access/api-token.ts'
import { TrustFixture } from '../../security/access/testing/trust-fixture.ts'
import { until } from '../../../system/testing/test-time.ts'
import { TestApi } from './testing/test-api.ts'

const WITHIN_MS = 2000
const WEB_SOCKET = ['connection: upgrade', 'upgrade: websocket', 'sec-websocket-version: 13', `sec-websocket-key: ${'A'.repeat(22)}==`]
/** The first line and the headers of each kind of request that stays open. */
const LASTING = [
  ['GET /v1/events'],
  ['GET /v1/topics/news'],
  ['GET /v1/topics/news', 'accept: text/event-stream'],
  ['GET /v1/topics/news', ...WEB_SOCKET],
  ['PUT /v1/streams/camera', 'content-type: video/mp2t', 'transfer-encoding: chunked', 'expect: 100-continue'],
]

/** Resolves when the agent has begun to answer. */
async function open(t: TestContext, api: TestApi, token: string, [line, ...headers]: string[]): Promise<Socket> {
  const socket = connect(api.port, '127.0.0.1').on('error', () => undefined) // a cut may come as a reset
  t.after(() => socket.destroy())
  socket.write([`${line} HTTP/1.1`, 'host: localhost', `authorization: Bearer ${token}`, ...headers, '', ''].join('\r\n'))
  assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 (100|101|200)/, line)
  return socket
}

test('a token that is removed, expires or is replaced loses its open requests, and other tokens keep theirs', async (t) => {
  const directory = temporaryDirectory(t)
  await makeApiToken(directory)
  const file = apiTokenFile(directory)
  const trust = new TrustFixture(Date.now())
  let { now } = trust
  const access = new AgentAccess(directory, trust.material('n1'), { now: () => now, takesFromMembers: () => false })
  const api = await TestApi.open(t, ['n1'], access)
  const [removed, expiring] = [trust.token({ name: 'a', role: 'admin' }), trust.token({ name: 'b', role: 'admin' })]
  const tokens = [removed, expiring, (await readFile(file, 'utf8')).trim()]
  const sockets: Socket[][] = []
  for (const [index, token] of tokens.entries())
    sockets.push(
      await Promise.all(
        LASTING.map(([line = '', ...rest]) => open(t, api, token, [`${line}${line.includes('events') ? '' : index}`, ...rest])),
      ),
    )
  const assertOpen = async (counts: number[]): Promise<void> => {
    const counted = (): number[] => sockets.map((some) => some.filter(({ closed }) => !closed).length)
    api.bed.clock.advance(WITHIN_MS)
    await until(() => counted().every((count, index) => count <= counts[index]!))
    await api.ask('GET', '/healthz')
    assert.deepEqual(counted(), counts)
  }
  const all = LASTING.length
  await assertOpen([all, all, all])

  const finished = await open(t, api, removed, ['GET /v1/agent'])
  trust.revoked.push(readAccessToken(removed)!.certificate.serialNumber.toLowerCase())
  access.use(trust.material('n1'))
  await assertOpen([0, all, all])
  assert.equal(finished.closed, false, 'a proxy may use that connection for other callers')
  now += 2 * 86_400_000
  await assertOpen([0, 0, all])

  // A file that cannot be read for a moment has not been replaced.
  await rm(file)
  await mkdir(file)
  await assertOpen([0, 0, all])
  await rm(file, { recursive: true })
  await writeFile(file, 'pcl1.another\n')
  await assertOpen([0, 0, 0])
})
