/** Orders that go on without their client: when they are answered, and how they end if the client leaves earlier. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { request as httpRequest } from 'node:http'
import test from 'node:test'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import { KIB } from '../../deliveries/orders/testing/test-bed.ts'
import { turns, until } from '../../../system/testing/test-time.ts'
import { fail } from '../../../system/errors.ts'
import { TestApi } from './testing/test-api.ts'

const ROUTE = '/v1/deliveries?reply=start'

test('the answer comes when the source was read to its end; the delivery runs before that', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  let release = (): void => undefined
  api.bed.cluster.readGate = new Promise((resolve) => {
    release = resolve
  })
  let isAnswered = false
  const answer = api.ask('POST', ROUTE, { body: { source: await api.bed.file('f', randomBytes(8 * KIB)), selector: 'all' } })
  void answer.then(() => (isAnswered = true))
  await until(() => api.bed.node('n2').transfers.size === 1)
  await turns()
  assert.equal(isAnswered, false)
  release()
  const delivery = (await answer).json() as DeliveryInfo
  assert.equal((await answer).status, 202)
  await until(() => api.bed.of('n1').find(delivery.id)?.info().state === 'done')
})

test('an error of the source is returned as the answer', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  api.bed.cluster.readGate = Promise.reject(fail('path-not-readable', { path: '/srv/f', reason: 'permission denied' }))
  api.bed.cluster.readGate.catch(() => undefined)
  const answer = await api.ask('POST', ROUTE, { body: { source: await api.bed.file('f', randomBytes(8 * KIB)), selector: 'all' } })
  assert.equal(answer.status, 403)
  assert.equal((answer.json() as { error: { code: string } }).error.code, 'path-not-readable')
})

test('a client that leaves before it is told the id cancels the delivery, unless the id is its own', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  api.bed.cluster.readGate = new Promise(() => undefined)
  const source = await api.bed.file('f', randomBytes(8 * KIB))
  for (const id of ['mine', undefined]) {
    const request = httpRequest({
      port: api.port,
      host: '127.0.0.1',
      method: 'POST',
      path: ROUTE,
      headers: { 'content-type': 'application/json' },
    })
    request.on('error', () => undefined)
    request.end(JSON.stringify({ source, selector: 'all', ...(id === undefined ? {} : { id }) }))
    const count = id === undefined ? 2 : 1
    await until(() => api.bed.of('n1').list().length === count)
    request.destroy()
    if (id === undefined) await until(() => api.bed.of('n1').list()[1]?.state === 'cancelled')
  }
  assert.equal(api.bed.of('n1').list()[0]?.state, 'running')
})
