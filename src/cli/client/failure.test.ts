import assert from 'node:assert/strict'
import test from 'node:test'
import { explain, failure } from './failure.ts'

test('a member that is called by a command for terminals is named without it', async () => {
  const { body } = await failure('delivery-partial', { failed: 1, members: 2, names: 'web\u001b[2J (no-space)' })
  assert.match(explain(body), /^polycast: .*web\\u001b\[2J \(no-space\).*\n {2}.+\n$/)
})

test('a line end in the message of an older agent does not begin a line that reads like a receipt', () => {
  const body = { code: 'path-not-found', message: 'There is no file a\nweb1: done.', advice: '', isRetryable: false, params: {} }
  assert.equal(explain(body), 'polycast: There is no file a\n  | web1: done.\n')
})
