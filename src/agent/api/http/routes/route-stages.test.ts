import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Router } from '../router.ts'
import { ROUTE_STAGES, stagedRouters, TEMPORARY_STAGES } from './route-stages.ts'
import { ROUTES } from './routes.ts'

test('the stages find the same routes and methods as the whole table', async () => {
  const whole = new Router(ROUTES)
  for (const routerFor of [ROUTE_STAGES, TEMPORARY_STAGES].map((stages) => stagedRouters(stages, () => true)))
    for (const { method, path } of [...ROUTES, { method: 'GET', path: '/v1/nothing' }]) {
      const router = await routerFor(path)
      assert.equal(router.find(method, path)?.route, whole.find(method, path)?.route, path)
      assert.deepEqual(router.methods(path), whole.methods(path), path)
    }
})

test('the first stage has all routes for monitoring', async () => {
  const first = await ROUTE_STAGES[0]!()
  assert.deepEqual(
    ROUTES.filter((route) => route.isForMonitoring && !first.includes(route)),
    [],
  )
})
