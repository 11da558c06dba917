/** Metrics and checks for other machines, at an address that gives nothing else. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { Cluster, until } from '../testing/cluster.ts'

/** Asks as somebody who knows the machine by its name. */
async function ask(address: string, method: string, path: string): Promise<{ status: number | undefined; body: string }> {
  return new Promise((resolve, reject) => {
    const asked = request(`http://${address}${path}`, { method, headers: { host: 'web1.example:7951' } }, (response) => {
      text(response).then((body) => resolve({ status: response.statusCode, body }), reject)
    })
    asked.on('error', reject).end()
  })
}

test('a machine that only looks gets metrics and checks, and can order nothing', async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('n1', { flags: ['--metrics-bind', '127.0.0.1:0'] })
  await until('the address is logged', () => agent.logged('listening for monitoring').length > 0)
  const address = String(agent.logged('listening for monitoring')[0]?.['address'])
  const metrics = await ask(address, 'GET', '/metrics')
  assert.equal(metrics.status, 200)
  assert.match(metrics.body, /^polycast_members\{status="alive"\} 1$/m)
  assert.equal((await ask(address, 'GET', '/healthz')).status, 200)
  assert.equal((await ask(address, 'GET', '/readyz')).status, 200)
  for (const [method, path] of [
    ['GET', '/v1/agent'],
    ['GET', '/v1/keys'],
    ['GET', '/v1/openapi.json'],
    ['POST', '/v1/deliveries'],
  ] as const)
    assert.equal((await ask(address, method, path)).status, 404, path)
  assert.equal((await ask(agent.http, 'GET', '/metrics')).status, 403, 'the API itself is for this machine')
})

test('an address for monitoring that is taken is named', async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('n1')
  await assert.rejects(cluster.start('n2', { flags: ['--metrics-bind', agent.http] }), /already in use|in use/)
})
