import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutDetails } from './limited-view.ts'

test('a readiness without details keeps the code of a failure, and loses its path', () => {
  const reasonOf = (reason: string): string | undefined => withoutDetails({ status: 'not-ready', reason }).reason
  assert.equal(reasonOf('disk-stalled: /srv/secret has not answered'), 'disk-stalled')
  assert.equal(reasonOf('it is starting'), 'it is starting')
})
