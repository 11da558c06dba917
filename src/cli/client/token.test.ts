/** Requests to an agent that asks for tokens, in plain text and over TLS. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { ApiClient } from './api-client.ts'
import { run } from '../testing/test-cli.ts'
import { readTokenFile } from './token.ts'

const { AgentAccess } = await import('../../agent/security/access/agent-access.ts')
const { apiTokenFile, makeApiToken } = await import('../../agent/security/access/api-token.ts')
const { TrustFixture } = await import('../../agent/security/access/testing/trust-fixture.ts')
const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')

test('the command line finds the token of the agent on its machine, and knows a remote one by its certificate', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-token-'))
  t.after(() => rm(directory, { recursive: true }))
  await makeApiToken(directory)
  const trust = new TrustFixture(Date.now())
  const access = new AgentAccess(directory, trust.material('localhost'), { now: Date.now, takesFromMembers: () => false })
  const api = await TestApi.open(t, ['n1', 'n2'], access)
  const ask = async (host: string, token?: string): Promise<unknown> =>
    (await ApiClient.at(`${host}:${api.port}`, token)).json('GET /v1/members')
  const [plain, sealed] = ['http://127.0.0.1', 'https://localhost']
  const eye = trust.token({ name: 'eye', role: 'read' })

  assert.match((await run(api, 'members')).stdout, /n2/)
  await ask(plain)
  await ask(plain, eye)
  await ask(sealed, eye)
  await assert.rejects(ask(plain, 'nonsense'), /token was refused: it is not a Polycast token/)
  await assert.rejects(
    ask(sealed, new TrustFixture(Date.now()).token({ name: 'eye', role: 'read' })),
    /A server answers.*certificate is not accepted/,
  )
  await assert.rejects(ask('https://127.0.0.1', eye), /answers, but its certificate is for localhost/, 'the certificate is for a name')
  await assert.rejects(ApiClient.at('http://agent.invalid:1', eye), /in plain text; use --api https:\/\/agent\.invalid:1/)

  const file = join(directory, 'eye')
  await writeFile(file, `${eye}\n`)
  assert.equal(await readTokenFile(file), eye)
  await assert.rejects(readTokenFile(join(directory, 'none')), /none cannot be read: it does not exist/)

  // An impostor that names another file gets nothing of it.
  const token = await readFile(apiTokenFile(directory), 'utf8')
  await writeFile(apiTokenFile(directory), 'my diary')
  await assert.rejects(ask(plain), /requires a token/)
  await writeFile(apiTokenFile(directory), token)

  // Clients that connect and stay silent, or stop in the handshake, keep nobody else out.
  const silent = Array.from({ length: 200 }, () => connect(api.port, '127.0.0.1'))
  t.after(() => silent.forEach((socket) => socket.destroy()))
  for (const [index, socket] of silent.entries()) {
    socket.on('error', () => undefined)
    if (index % 2 === 0) socket.write(Buffer.of(22, 3, 1))
  }
  await ask(sealed, eye)
})

test('a request is repeated with the token that another request has found meanwhile', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-token-'))
  t.after(() => rm(directory, { recursive: true }))
  await makeApiToken(directory)
  const refusal = JSON.stringify({ error: { code: 'token-needed', message: 'no token', params: { file: apiTokenFile(directory) } } })
  const server = createServer(({ url, headers }, response) => {
    if (headers.authorization !== undefined) response.end('"answered"')
    else void (url === '/readyz' ? early : Promise.resolve()).then(() => response.writeHead(401).end(refusal))
  })
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = await ApiClient.at(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  const early: Promise<unknown> = client.json('GET /healthz')
  assert.deepEqual(await Promise.all([early, client.json('GET /readyz')]), ['answered', 'answered'])
})
