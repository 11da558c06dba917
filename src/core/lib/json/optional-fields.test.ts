import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { defined, isSameData, unlessEmpty } from './optional-fields.ts'

test('an undefined field leaves the default in place, and every other falsy value replaces it', () => {
  const given = { a: undefined, b: 0, c: '', d: false, e: null }
  assert.deepEqual({ ...{ a: 1, b: 1, c: 1, d: 1, e: 1 }, ...defined(given) }, { ...given, a: 1 })
  assert.equal(defined(undefined), undefined)
})

test('an object whose fields are all undefined counts as empty', () => {
  assert.equal(unlessEmpty({ a: undefined }), undefined)
  assert.deepEqual(unlessEmpty({ a: undefined, b: false }), { b: false })
})

test('two values are the same data exactly if their copies through JSON are equal', async () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof({ maxDepth: 3 }, fc.constantFrom(0, 1, '', null, false), fc.array(tie('value'), { maxLength: 2 }), tie('object')),
    object: fc.dictionary(fc.constantFrom('a', '0'), fc.option(tie('value'), { nil: undefined, freq: 2 })),
  }))
  const copyOf = (one: unknown): unknown => JSON.parse(JSON.stringify(one))
  const sorted = (one: unknown): string => JSON.stringify(one, ['0', 'a'])
  const agrees = (a: unknown, b: unknown): boolean => isSameData(a, copyOf(a)) && isSameData(a, b) === (sorted(a) === sorted(b))
  await fc.assert(fc.property(value, value, agrees), { seed: 1, numRuns: 2000 })
})
