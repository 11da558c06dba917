import assert from 'node:assert/strict'
import test from 'node:test'
import { patternOf, sourceNamesOf } from './source-names.ts'

const attributes = { hasSeveralSources: true } as const

test('the names of several sources are read back from their rules, also where a watch has added its own', () => {
  const names = ['a', ' b ', 'c[?]', '*', '\\?', '!d']
  const spare = ['!keep', '/*', ...names.map((name) => `!${patternOf(name)}`), '/a/open']
  assert.deepEqual(sourceNamesOf({ attributes, placing: { spare } }), names)
})

test('an order that could change other entries of its destination has no names', () => {
  for (const spare of [[], ['/*'], ['!/a'], ['/*', '!/*'], ['/*', '!a'], ['/*', '!/a', '!/b?'], ['/*', '!/..'], ['/*', '!/a/b']])
    assert.equal(sourceNamesOf({ attributes, placing: { spare } }), undefined, spare.join(' '))
  const spare = ['/*', '!/a']
  assert.equal(sourceNamesOf({ placing: { spare } }), undefined)
  assert.equal(sourceNamesOf({ attributes, placing: { spare, replace: true } }), undefined)
  assert.equal(sourceNamesOf({ attributes, placing: { spare }, steps: { isRelease: true } }), undefined)
})
