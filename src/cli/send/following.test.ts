/** `polycast send` after it has given its order, in the test's own process and with an agent that is a stub. */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { follow, send } from './send.ts'

const CONTENT_ID = 'ab'.repeat(32)

/** A context with these methods of the API, and the texts that it was given for standard error. */
function stubContext(api: object, isJson: boolean): { context: Context; notes: string[] } {
  const notes: string[] = []
  const ignore = (): void => undefined
  const context = {
    api: { url: 'http://127.0.0.1:1', json: async () => ({ apis: [] }), ...api },
    isJson,
    interrupted: new AbortController().signal,
    live: { clear: ignore },
    note: (text: string) => notes.push(text),
    print: ignore,
    printJson: ignore,
    close: ignore,
  }
  return { context: context as unknown as Context, notes }
}

/** Gives an order to an agent that refuses the first connection. */
async function followAfterRefusal(t: TestContext, fields: object): Promise<number> {
  t.mock.method(globalThis, 'setTimeout', (callback: () => void) => setImmediate(callback))
  const refusals = [await failure('api-unreachable', { url: 'the agent', reason: 'connection refused' })]
  async function* lines(): AsyncGenerator<object> {
    for (const refusal of refusals.splice(0)) throw refusal
    yield { event: 'done' }
  }
  const order: SendOrder = { source: CONTENT_ID, selector: 'all', ...fields }
  return follow(stubContext({ lines }, true).context, 'd1', order)
}

test('an agent that refuses the order is waited for if it has just taken the upload', async (t) => {
  assert.equal(await followAfterRefusal(t, { uploaded: {} }), 0)
})

test('an agent that refuses the order is not waited for if it has never answered', async (t) => {
  await assert.rejects(followAfterRefusal(t, {}), /connection refused/)
})

test('a detached delivery prints its notice', async (t) => {
  const { context, notes } = stubContext({ json: async () => ({ id: 'd1', notice: 'Waiting for the source to answer.' }) }, false)
  t.mock.method(Context, 'open', async () => context)
  assert.equal(await send(CONTENT_ID, { to: 'all', detach: true }), 0)
  assert.equal(notes.join(''), 'polycast: Waiting for the source to answer.\n')
})
