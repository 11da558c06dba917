/** Each route of the document without a token, and with tokens of each role. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { AgentAccess } from '../../security/access/agent-access.ts'
import { API_ROLES } from '../../security/access/api-access.ts'
import { apiTokenFile, makeApiToken } from '../../security/access/api-token.ts'
import { TrustFixture } from '../../security/access/testing/trust-fixture.ts'
import { openapiDocument } from './openapi.ts'
import { ROUTES } from './routes/routes.ts'
import { TestApi } from './testing/test-api.ts'

interface Operation {
  readonly operationId: string
  readonly security: readonly { readonly token: readonly string[] }[]
}

/** The only routes that may be open. They say that the agent is well, or give a file of the page, which has no data. */
const OPEN = ['checkHealth', 'checkReadiness', 'showDashboard', 'showDashboardFile']

test('no route of the document answers without a token, nor to a role that is too small', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-roles-'))
  t.after(() => rm(directory, { recursive: true }))
  await makeApiToken(directory)
  const trust = new TrustFixture(Date.now())
  const access = new AgentAccess(directory, trust.material('n1'), { now: Date.now, takesFromMembers: () => false })
  const api = await TestApi.open(t, ['n1', 'n2'], access)
  const tokens = {
    none: undefined,
    read: trust.token({ name: 'eye', role: 'read' }),
    deliver: trust.token({ name: 'ci', role: 'deliver' }),
    admin: (await readFile(apiTokenFile(directory), 'utf8')).trim(),
  }
  const everything = { publish: ['**'], subscribe: ['**'], sendStreams: ['*'], playStreams: ['*'] }
  const asLive = { authorization: `Bearer ${trust.token({ name: 'tv', role: 'live', ...everything })}` }
  const { paths } = openapiDocument('0') as { paths: Record<string, Record<string, Operation>> }
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, { operationId, security }] of Object.entries(operations)) {
      const needed = security[0]?.token[0] ?? 'none'
      assert.equal(needed === 'none', OPEN.includes(operationId), operationId)
      const live = await api.ask(method === 'get' ? 'HEAD' : method.toUpperCase(), path.replace(/\{\w+\}/g, 'none0000'), {
        headers: asLive,
      })
      const isOpenToLive = needed === 'none' || security.some(({ token }) => token.includes('live'))
      assert.equal(live.status === 403, !isOpenToLive, `${operationId} with live: ${live.status}`)
      for (const role of API_ROLES) {
        const token = tokens[role]
        const isEnough = API_ROLES.indexOf(role) >= API_ROLES.findIndex((one) => one === needed)
        // Endless streams are checked by their head.
        const asked = isEnough && method === 'get' ? 'HEAD' : method.toUpperCase()
        const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` }
        const answer = await api.ask(asked, path.replace(/\{\w+\}/g, 'none0000'), { headers })
        const what = `${operationId} with ${role}: ${answer.status} ${answer.bytes.toString().slice(0, 200)}`
        if (isEnough) assert.ok(answer.status !== 401 && answer.status !== 403, what)
        else assert.equal(answer.status, token === undefined ? 401 : 403, what)
      }
    }
  }
  assert.equal(api.leaves, 1)
})

test("the specification's table of roles agrees with the table of routes", async () => {
  const page = await readFile(new URL('../../../../docs/specs/14-access.md', import.meta.url), 'utf8')
  const rows = page.split('\n').flatMap((line) => {
    const [, , routes = '', ...cells] = line.split('|').map((cell) => cell.trim())
    const patterns = [...routes.matchAll(/`([A-Z*]+) (\/\S*)`/g)].map(([, method, path = '']) => ({ method, path }))
    return patterns.length === 0 ? [] : { patterns, allowed: cells.slice(0, 4).map((cell) => cell !== 'no') }
  })
  for (const { method, path, role, isOpenToLive = false } of ROUTES.filter((route) => route.role !== 'none')) {
    const isMeant = (one: { method: string | undefined; path: string }): boolean =>
      [method, '*'].includes(one.method ?? '') && (one.path.endsWith('*') ? path.startsWith(one.path.slice(0, -1)) : path === one.path)
    const row = rows.find(({ patterns }) => patterns.some(isMeant))
    assert.deepEqual(row?.allowed, [role === 'read', role !== 'admin', isOpenToLive, true], `${method} ${path}`)
  }
})
