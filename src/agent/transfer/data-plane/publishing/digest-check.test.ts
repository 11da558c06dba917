import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { DigestCheck, type Digests } from './digest-check.ts'

const WHOLE = 'treehello\nlarge'
/** The ids in Git are those that `git hash-object` gives. */
const STRETCHES = [
  { name: 'tree', bytes: 4, digest: undefined },
  { name: 'small', bytes: 6, digest: 'git:ce013625030ba8dba906f756967f9e9ca394464a' },
  { name: 'empty', bytes: 0, digest: 'git:e69de29bb2d1d6434b8b29ae775ad8c2e48c5391' },
  { name: 'large', bytes: 5, digest: `sha256:${hash('sha256', 'large')}` },
]

function check(digests: Digests, text: string, step: number): void {
  const digest = new DigestCheck('whole', digests)
  for (let at = 0; at < text.length; at += step) digest.update(Buffer.from(text.slice(at, at + step)))
  digest.require()
}

test('each stretch is checked by itself, however the bytes are cut', () => {
  for (let step = 1; step <= WHOLE.length; step++) {
    check(STRETCHES, WHOLE, step)
    assert.throws(() => check(STRETCHES, WHOLE.replace('h', 'j'), step), { code: 'digest-mismatch', message: /of small / })
    assert.throws(() => check(STRETCHES, WHOLE.slice(0, -1), step), { code: 'digest-mismatch', message: /of large / })
  }
})

test('a wrong stretch is refused at its end, before the rest is read', () => {
  assert.throws(() => new DigestCheck('whole', STRETCHES).update(Buffer.from('treejello\n')), { code: 'digest-mismatch' })
})

test('a digest of the whole may be in upper case', () => {
  check(`sha256:${hash('sha256', WHOLE).toUpperCase()}`, WHOLE, 4)
  assert.throws(() => check(`sha256:${hash('sha256', WHOLE)}`, `${WHOLE}!`, 4), { message: /of whole / })
})
