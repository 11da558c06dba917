import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { applyPatch, makePatch } from './merge-patch.ts'

const throughJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

test('a patch has the changes and nothing else', () => {
  const before = { a: 1, same: { list: [1, 2] }, inner: { b: 1, c: 2 }, gone: 'x' }
  const after = { a: 1, same: { list: [1, 2] }, inner: { b: 1, c: 3 }, added: [] }
  const patch = makePatch(before, after)
  assert.deepEqual(patch, { inner: { c: 3 }, gone: null, added: [] })
  assert.equal((applyPatch(before, patch) as typeof after).same, before.same)
  assert.equal(makePatch(after, throughJson(after)), undefined)
})

test('a patch that has passed through JSON turns any document into any other, whatever their keys are', async () => {
  const key = fc.constantFrom('a', 'b', '1', '__proto__', 'constructor')
  const { document } = fc.letrec((tie) => ({
    document: fc.array(fc.tuple(key, tie('value')), { maxLength: 4 }).map((entries) => Object.fromEntries(entries)),
    value: fc.oneof({ maxDepth: 3 }, fc.nat(2), fc.array(fc.nat(1), { maxLength: 2 }), tie('document')),
  }))
  await fc.assert(
    fc.property(document, document, (before, after) => {
      assert.deepEqual(applyPatch(before, throughJson(makePatch(before, after) ?? {})), after)
    }),
    { seed: 1, numRuns: 500 },
  )
})
