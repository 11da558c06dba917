import assert from 'node:assert/strict'
import { test } from 'node:test'
import { featuresOf } from './order-needs.ts'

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

test('a flag that is undefined keeps the order from no agent', () => {
  assert.deepEqual(featuresOf({ placing: { isPrivate: undefined, replace: true, spare: undefined } }), [])
})
