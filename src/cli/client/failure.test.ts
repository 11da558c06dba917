import assert from 'node:assert/strict'
import test from 'node:test'
import { explain, failure } from './failure.ts'

test('when the name of a member contains a terminal control sequence, the message escapes it', async () => {
  const { body } = await failure('delivery-partial', { failed: 1, members: 2, names: 'web\u001b[2J (no-space)' })
  assert.match(explain(body), /^polycast: .*web\\u001b\[2J \(no-space\).*\n {2}.+\n$/)
})

test('when a message has a newline, the next line cannot be mistaken for a receipt', () => {
  const body = { code: 'path-not-found', message: 'There is no file a\nweb1: done.', advice: '', isRetryable: false, params: {} }
  assert.equal(explain(body), 'polycast: There is no file a\n  | web1: done.\n')
})
