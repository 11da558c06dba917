import assert from 'node:assert/strict'
import test from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { turns } from '../../../../system/testing/test-time.ts'
import { failsWith, URL_A } from '../testing/test-bed.ts'
import { TicketSupplier } from './ticket-supplier.ts'

test('a source that fails before its supply is used causes no unhandled rejection', async () => {
  const locator = {
    url: async () => ({ ticket: { swarmId: 'aa', trackers: [], name: 'f' }, provider: { name: 'seed1' } }),
    sealed: () => Promise.reject(fail('source-forbidden', { url: URL_A, status: 403 })),
  }
  const parts = { locator, time: { now: () => 0 }, listings: { listerOf: () => undefined } }
  const supplier = new TicketSupplier(parts as unknown as ConstructorParameters<typeof TicketSupplier>[0])
  const supply = await supplier.open({ kind: 'url', url: URL_A, headers: {} }, { signal: new AbortController().signal })
  await turns()
  await assert.rejects(supply.sealed, failsWith('source-forbidden'))
})
