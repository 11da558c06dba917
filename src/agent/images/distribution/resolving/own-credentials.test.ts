import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { withDefaults } from '../../../transfer/sources/http-source.ts'
import { RegistryQueries } from '../registry/registry-queries.ts'
import { Registries, type RegistriesOptions } from '../registry/routed-registries.ts'
import { Routes } from '../settings/route-choice.ts'
import { MockRegistry } from '../testing/mock-registry.ts'
import { OwnCredentials, type OwnCredentialsParts } from './own-credentials.ts'

test('for a member, a seed asks a registry at an internal address only if its settings name it, and sends no header to others', async (t) => {
  const mock = await MockRegistry.start(t)
  mock.push('app', '1', [])
  const clock = new ManualClock()
  const askWith = async (key: string) => {
    const operator = () => ({ path: '/registries.yaml', registries: { [key]: { via: 'seeds', headers: { 'x-key': 'secret' } } as const } })
    const routes = new Routes({ operator, directory: '/none', clock, insecure: [], named: [], nodeName: 'seed', isOneMachine: true })
    const options = { ...withDefaults({}), headTimeoutMs: 60_000, routes, clock, onAnswer: () => undefined }
    const registry = new Registries({ ...options, relay: { isNeeded: () => false } } as unknown as RegistriesOptions)
    t.after(() => registry.close())
    const queries = new RegistryQueries(registry)
    const calls = { self: { isSeed: true, address: '192.0.2.1' } } as OwnCredentialsParts['calls']
    const own = new OwnCredentials({ calls, clock, queries, routes, isSecured: true, isOpen: () => false, memberSources: () => '' })
    const named = { host: mock.host, name: 'app' }
    const repository = await own.forMember(named, routes.of(named), { kind: 'manifest', reference: '1' })
    const { headers, memberSources } = await registry.blobSource(repository, 'sha256:0', undefined)
    return [(await queries.head(repository, '1', undefined, false)).status, headers['x-key'], memberSources]
  }
  assert.deepEqual(await askWith('*'), [403, undefined, ''])
  assert.deepEqual(mock.seen, [])
  assert.deepEqual(await askWith(mock.host), [200, 'secret', undefined])
})
