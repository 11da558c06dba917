import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, get } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { EventStream, QUIET_MS } from './event-stream.ts'

test('a client hears something while nothing happens, and its lines stay JSON', async (t) => {
  const clock = new ManualClock()
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const answered = once(get({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', agent: false }), 'response')
  const [, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
  const stream = new EventStream(response, new AbortController().signal, clock)
  stream.write({ event: 'started' })
  const [answer] = (await answered) as [IncomingMessage]
  answer.setEncoding('utf8')
  const next = async (): Promise<unknown> => ((await once(answer, 'data')) as unknown[])[0]
  assert.equal(await next(), '{"event":"started"}\n')

  clock.advance(2 * QUIET_MS)
  assert.equal(await next(), ' ')
  stream.write({ event: 'done' })
  const line = await next()
  assert.deepEqual(JSON.parse(` ${String(line)}`), { event: 'done' })
  // It was not silent since the last look.
  clock.advance(QUIET_MS)
  const over = once(answer, 'close')
  stream.end()
  const rest: unknown[] = []
  answer.on('data', (piece) => rest.push(piece))
  await stream.closed
  await over
  assert.deepEqual(rest, [])
  assert.equal(clock.pending, 0)
})
