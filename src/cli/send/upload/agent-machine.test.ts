/** `send` without a token, against a mock agent at a loopback address. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { MAIN, run } from '../../testing/test-cli.ts'

const { findPath } = await import('../../../agent/deliveries/orders/uploading/found-path.ts')

const skip = process.platform !== 'linux' && 'NOT RUN: only Linux identifies files'

/** Sends a file that the agent sees as `find` says. Returns the command's errors, and whether it gave an order. */
async function sendTo(t: TestContext, find: typeof findPath): Promise<{ stderr: string; isOrdered: boolean }> {
  let isOrdered = false
  const server = createServer((request, response) => {
    isOrdered ||= request.url?.startsWith('/v1/deliveries') === true
    if (request.url === '/v1/agent') return void response.end(JSON.stringify({ dataDirectory: '/' }))
    if (request.url !== '/v1/path-facts') return void response.writeHead(404).end()
    void json(request)
      .then((body) => find((body as { path: string }).path))
      .then((found) => response.end(JSON.stringify({ node: 'far', mayRead: true, found })))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const { stderr } = await run(server.address() as AddressInfo, 'send', MAIN, '--to', 'all')
  return { stderr, isOrdered }
}

test("through a tunnel, the agent's other file of the same path is not sent", { skip }, async (t) => {
  const { stderr, isOrdered } = await sendTo(t, (path) => Promise.resolve({ isTree: path === '/', bytes: 0, fileId: 'another' }))
  assert.match(stderr, /exists on this machine and on the agent's machine, far.*--upload/s)
  assert.equal(isOrdered, false)
})

test("this machine's agent gets the order after one question, which is not about the source", async (t) => {
  const asked: string[] = []
  const { isOrdered } = await sendTo(t, (path) => (asked.push(path), findPath(path)))
  assert.deepEqual([isOrdered, asked], [true, ['/']])
})
