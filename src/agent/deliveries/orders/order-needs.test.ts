import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { featuresOf, shunsOlderStandbys } from './order-needs.ts'

test('an order that replaces a directory and excludes paths is kept from agents that would remove them', () => {
  const placings = [{ replace: true, spare: ['/uploads/'] }, { replace: true }, { delete: true, spare: ['/uploads/'] }]
  assert.deepEqual(
    placings.map((placing) => featuresOf({ placing })),
    [['replace-spares'], [], []],
  )
})

test('a source with credentials and a sticky directory are kept from agents that would deliver them more open', () => {
  const orders = [
    { placing: { isPrivate: true } },
    { placing: { hasNoModes: true } },
    { attributes: { mode: 0o1777, modifiedAtMs: 0 } },
  ] as const
  assert.deepEqual(orders.map(featuresOf), [['isPrivate'], [], ['sticky-directories']])
})

test("an older seed may take over an outbound member's order only if it is a rollout that includes an older agent", () => {
  const shuns = (seed: string, member: string, rollout?: object): boolean => {
    const calls = { self: { outbound: {} }, seeds: () => [{ name: seed }], isLive: () => true, supports: (name: string) => name === 'new' }
    return shunsOlderStandbys(calls as unknown as Calls, { rollout, members: { [member]: null } })
  }
  assert.deepEqual(
    [shuns('old', 'old', {}), shuns('old', 'old'), shuns('old', 'new', {}), shuns('new', 'old', {})],
    [false, true, true, true],
  )
})
