/** The log of revocations, and the replacements in it. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { linesOfUse, mergeRevocations, readRevocations, replacement, revocation } from './revocations.ts'

const DAY_MS = 86_400_000

test('a replacement is no revocation, and has a line that ends the earlier certificates', () => {
  const lines = [revocation('stolen', 1000), ...replacement('web1', 2000), revocation('ci', 3000, 'ab')]
  assert.ok(lines.includes(revocation('web1', 2000)))
  const expected = { revoked: ['ab'], revokedNames: new Map([['stolen', 1000]]), replacedNames: new Map([['web1', 2000]]) }
  for (const end of ['\n', '\r\n']) assert.deepEqual(readRevocations(lines.join(end)), expected)
})

test('a log keeps every revocation and the last replacement of each name, in whatever order it hears of them', () => {
  const revoked = revocation('web0', 1)
  const changes = Array.from({ length: 100 }, (_, at) => replacement(`web${at % 4}`, 1000 + at))
  const expected = [revoked, ...changes.slice(-4).flat()].toSorted()
  for (const step of [1, 7, 99]) {
    const heard = changes.map((_, index) => changes[(index * step) % changes.length]!)
    assert.deepEqual(heard.reduce(mergeRevocations, [revoked]).toSorted(), expected)
  }
})

test('a replacement is dropped once no certificate from before it could be used', () => {
  const [revoked, replaced] = [[revocation('stolen', DAY_MS)], replacement('web1', DAY_MS)]
  const lines = [...revoked, ...replaced]
  assert.deepEqual(linesOfUse(lines, 31 * DAY_MS, 'node'), lines)
  assert.deepEqual(linesOfUse(lines, 33 * DAY_MS, 'node'), revoked)
  assert.deepEqual(linesOfUse(lines, 396 * DAY_MS, 'seed'), lines, 'a seed would still renew it')
  const later = replacement('web2', 400 * DAY_MS)
  assert.deepEqual(mergeRevocations(lines, later), [...revoked, ...later])
})
