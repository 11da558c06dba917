import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import test from 'node:test'
import { TrustFixture } from '../../../security/access/testing/trust-fixture.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import { realPlane } from '../testing/real-plane.ts'

test('an address that a ticket or a call names is dialled only once gossip has it for a member', async (t) => {
  let connections = 0
  const server = createServer((socket) => {
    connections++
    socket.destroy()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  t.after(() => server.close())
  const dataPlane = await realPlane(t, 'n1', new TrustFixture(Date.now()).material('n1'))
  const call = (): Promise<unknown> => dataPlane.call(address, 'x', {}, { timeoutMs: 600_000, member: 'n2' })
  const transfer = dataPlane.fetch({ swarmId: 'a'.repeat(64), trackers: [address], name: 'x' })
  const isUnknown = (error: unknown): boolean => isPolycastError(error, 'member-unreachable') && error.message.includes('no member has')
  await Promise.all([assert.rejects(call(), isUnknown), assert.rejects(transfer.done, isUnknown)])
  assert.equal(connections, 0)
  const later = call()
  dataPlane.noteMembers([{ name: 'n2', address }])
  await assert.rejects(later, (error) => isPolycastError(error, 'member-unreachable') && !isUnknown(error))
  assert.equal(connections, 1)
})
