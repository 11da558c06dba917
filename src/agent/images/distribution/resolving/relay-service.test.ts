import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { whenAborted } from '../../../../system/waiting.ts'
import type { FetchParams } from '../registry/relay-messages.ts'
import { RelayService } from './relay-service.ts'

test('a seed that stops during a fetch says so, which makes the member ask another seed', async () => {
  const open = (_: unknown, signal: AbortSignal): Promise<never> =>
    whenAborted(signal).then(() => Promise.reject(fail('cancelled', { reason: 'the caller cancelled it' })))
  const parts = {
    orders: { open },
    routes: { all: () => [{ isViaSeeds: true }] },
    own: { forMember: async () => ({}) },
    calls: { self: { isSeed: true } },
  }
  const service = new RelayService(parts as unknown as ConstructorParameters<typeof RelayService>[0])
  const fetched = service.fetch({ repository: { host: 'registry.example' }, digest: 'sha256:0' } as FetchParams)
  service.close()
  await assert.rejects(fetched, { code: 'shutting-down' })
})
