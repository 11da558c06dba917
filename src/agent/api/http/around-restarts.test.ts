/** Orders that reach an agent while it starts or stops. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { fail, type ErrorBody } from '../../../system/errors.ts'
import { gate, until } from '../../../system/testing/test-time.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import { KIB, URL_A } from '../../deliveries/orders/testing/test-bed.ts'
import { TestApi } from './testing/test-api.ts'

test('an order waits for the members that a restarted agent has not decided on', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const [decided, decide] = gate()
  const selectors: string[] = []
  api.decided = (selector) => (selectors.push(selector), decided)
  const body = { source: await api.bed.file('f', randomBytes(KIB)), selector: 'all' }
  const answer = api.ask('POST', '/v1/deliveries?reply=start', { body })
  await until(() => selectors.includes('all'))
  await api.bed.start('n3')
  api.bed.kill('n3')
  decide()
  const { members } = (await answer).json() as DeliveryInfo
  assert.deepEqual(members.map(({ name }) => name).toSorted(), ['n2', 'n3'])
})

test('an undo and the orders for images wait for those members too', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  api.decided = (selector) => Promise.reject(fail('overloaded', { reason: `it waits for ${selector}` }))
  const orders = {
    '/v1/deliveries/d1/undo': {},
    '/v1/image-pulls': { image: 'not a name' },
    '/v1/image-changes': { image: 'not a name', action: 'pin' },
  }
  for (const [path, order] of Object.entries(orders)) {
    const { error } = (await api.ask('POST', path, { body: { ...order, selector: 'role=web' } })).json() as { error: ErrorBody }
    assert.match(error.message, /it waits for role=web/, path)
  }
})

for (const [route, order] of Object.entries({ deliveries: { selector: 'all' }, gets: {} })) {
  test(`a stop while the source is being opened is reported as shutting-down: ${route}`, async (t) => {
    const api = await TestApi.open(t, ['n1', 'seed1'])
    api.bed.node('seed1').onCall('content.open', () => new Promise(() => undefined))
    const answer = api.ask('POST', `/v1/${route}?reply=end`, { body: { source: URL_A, ...order } })
    await until(() => api.bed.cluster.calls.includes('n1>seed1 content.open'))
    api.isStopping = true
    await api.bed.of('n1').close()
    api.bed.services.delete('n1')
    assert.equal(((await answer).json() as { error: ErrorBody }).error.code, 'shutting-down')
  })
}
