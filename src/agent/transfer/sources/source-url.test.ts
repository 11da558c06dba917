import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPolycastError } from '../../../system/errors.ts'
import { createSource } from './http-source.ts'

test('a source is made for http and https', () => {
  assert.equal(createSource('http://host/a').location, 'http://host/a')
  assert.equal(createSource('HTTPS://me:pw@Host/a?b').location, 'https://host/a?…')
})

for (const location of ['ftp://host/a', 'host/a', '', 'file:///a', 'javascript:alert(1)']) {
  test(`"${location}" is refused as a source`, () => {
    assert.throws(
      () => createSource(location),
      (error) => isPolycastError(error, 'source-unsupported'),
    )
  })
}
