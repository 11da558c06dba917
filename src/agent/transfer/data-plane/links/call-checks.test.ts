/** The timeout of a call. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asPolycastError } from '../../../../system/errors.ts'
import { makeCall, type CalledNode } from './call-checks.ts'

test('a call that times out says whether the port of the member is open', async () => {
  const portAfter = (reach: () => Promise<CalledNode>): Promise<unknown> =>
    makeCall({ address: 'b:1', method: 'do', params: null, timeoutMs: 1 }, reach, undefined).catch(
      (error: unknown) => asPolycastError(error).params['port'],
    )
  const send = (signal: AbortSignal): Promise<never> =>
    new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)))
  assert.equal(await portAfter(() => Promise.resolve({ name: 'b', identity: undefined, send })), 'open')
  assert.equal(await portAfter(() => new Promise(() => undefined)), undefined)
})
