import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import type { ErrorBody } from '../../system/errors.ts'
import { ApiClient, ConnectionLost, HEALTH_MS } from './api-client.ts'
import { failure, type Failure } from './failure.ts'

test('a watched stream lasts while the agent answers for its health, and is lost when it is frozen', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const nextResponse = async (): Promise<ServerResponse> => ((await once(server, 'request')) as [IncomingMessage, ServerResponse])[1]
  t.mock.timers.enable({ apis: ['setInterval'] })
  const api = await ApiClient.at(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  const json = t.mock.method(api, 'json')
  const lines = api.lines('GET /v1/events', { isWatched: true })
  const [first, stream] = [lines.next(), await nextResponse()]

  t.mock.timers.tick(HEALTH_MS)
  ;(await nextResponse()).end('{}')
  await json.mock.calls[0]!.result
  await new Promise(setImmediate)
  t.mock.timers.tick(HEALTH_MS)
  await nextResponse()
  stream.write('1\n')
  assert.equal((await first).value, 1)

  t.mock.timers.tick(HEALTH_MS)
  await assert.rejects(lines.next(), ConnectionLost)
})

test('when an agent does not know a field, the failure says that it is older, and keeps its code', async (t) => {
  let error: ErrorBody
  const server = createServer((_, response) => response.writeHead(400).end(JSON.stringify({ error })))
  t.after(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const api = await ApiClient.at(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  const refusalOf = async (reason: string): Promise<ErrorBody> => {
    error = (await failure('bad-request', { reason })).body
    return api.json('GET /healthz').then(
      () => assert.fail('it was accepted'),
      (thrown: unknown) => (thrown as Failure).body,
    )
  }
  const reason = 'its body: Unrecognized keys: "priority", "requireAll"'
  const { code, exitCode, params, message } = await refusalOf(reason)
  assert.deepEqual([code, exitCode, params], ['bad-request', 2, { reason }])
  assert.match(message, /is an older version than this command, and does not know "priority", "requireAll"\.$/)
  assert.match((await refusalOf('its body is no JSON')).message, /^The request cannot be understood/)
})
