/** A command whose own agent is away, against two mock agents. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { run } from '../testing/test-cli.ts'

const { gate } = await import('../../system/testing/test-time.ts')

async function serve(t: TestContext, listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

test('image pull follows at another agent, and gives its login again to its own agent alone', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-pull-'))
  t.after(() => rm(directory, { recursive: true }))
  const authfile = join(directory, 'auth.json')
  await writeFile(authfile, JSON.stringify({ auths: { 'registry.test': { auth: btoa('user:secret') } } }))
  const line = (event: string): string => `${JSON.stringify({ event, delivery: {} })}\n`
  const [repeated, markRepeated] = gate()
  const methodsAtOther: unknown[] = []
  const other = await serve(t, ({ method }, response) => {
    methodsAtOther.push(method)
    response.write(line('started'))
    void repeated.then(() => response.end(line('done')))
  })
  const logins: unknown[] = []
  let breakOff = (): unknown => undefined
  const port = await serve(t, (request, response) => {
    if (request.url?.endsWith('/apis') === true) return void response.end(JSON.stringify({ apis: [`http://127.0.0.1:${other}`] }), breakOff)
    // The agent is back only after the command has turned to the other one.
    if (logins.length > 0 && methodsAtOther.length === 0) return void request.socket.destroy()
    void json(request).then((order) => {
      if (logins.push((order as { login: unknown }).login) > 1) return void response.end('{}', markRepeated)
      breakOff = () => request.socket.destroy()
      response.write(line('started'))
    })
  })
  const { code, stderr } = await run({ port }, 'image', 'pull', 'registry.test/app:v1', '--to', 'all', '--json', '--authfile', authfile)
  assert.equal(code, 0, stderr)
  const login = { user: 'user', password: 'secret' }
  assert.deepEqual([logins.slice(0, 2), methodsAtOther], [[login, login], ['GET']])
})
