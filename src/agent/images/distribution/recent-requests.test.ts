/** The mirror's memory of its last requests. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { test } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { RecentRequests } from './recent-requests.ts'

function answer(recent: RecentRequests, url: string, writableEnded = true): void {
  const response = Object.assign(new EventEmitter(), { statusCode: 200, writableEnded })
  const request = { socket: { localPort: 501 }, method: 'GET', url, headers: { authorization: 'Basic secret' } }
  recent.note(request as IncomingMessage, response as ServerResponse)
  response.emit('close')
}

test('a request is noted without its credential, and an answer that was cut short has no status', () => {
  const recent = new RecentRequests()
  answer(recent, '/v2/app/early')
  const { next } = recent.since()
  answer(recent, '/v2/app/whole')
  answer(recent, '/v2/other/whole')
  answer(recent, '/v2/app/cut', false)
  const common = { port: 501, method: 'GET', client: '' }
  assert.deepEqual(withoutUndefined(recent.since(next, '/app/').requests), [
    { ...common, target: '/v2/app/whole', status: 200 },
    { ...common, target: '/v2/app/cut' },
  ])
})

test('a list says so if requests are forgotten, or were counted before a restart', () => {
  const recent = new RecentRequests(2)
  for (const url of ['/0', '/1', '/2']) answer(recent, url)
  assert.deepEqual(
    recent.since(0).requests.map(({ target }) => target),
    ['/1', '/2'],
  )
  assert.deepEqual(
    [0, 1, 3, 4].map((from) => recent.since(from).isComplete),
    [false, true, true, false],
  )
})
