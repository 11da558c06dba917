import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { FRAME_TYPES } from '../../../../core/swarm/frames.ts'
import { Writer } from '../../../../core/wire/writer.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import { LinkCalls } from './link-calls.ts'
import type { Link } from './link.ts'
import { LinksNode, until } from '../testing/links-node.ts'

const signal = new AbortController().signal

/** A node that answers calls with its name. */
async function open(t: TestContext, name: string): Promise<{ node: LinksNode; calls: LinkCalls; called: string[] }> {
  const node = await LinksNode.open(t, name)
  const called: string[] = []
  const calls = new LinkCalls(name, (method, _params, from) => {
    called.push(`${method} by ${from.name}`)
    return Promise.resolve(name)
  })
  node.onCall = (link, frameType, body) => calls.receive(link, frameType, body)
  return { node, calls, called }
}

function callBody(id: number, meant: string): Uint8Array {
  const body = new Writer(64)
  body.varint(id)
  body.text('do')
  body.text('null')
  body.text(meant)
  return body.finish()
}

test('a call names its recipient, and any other node refuses it', async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const link = await a.node.links.dial(b.node.address, 'b')
  assert.equal(await a.calls.call(link, 'do', null, signal), 'b')
  const replies: Buffer[] = []
  a.node.onCall = (_link, _frameType, body) => replies.push(body)
  link.sendCall(FRAME_TYPES.call, callBody(7, 'c'))
  await until('b answers', () => replies.length === 1)
  assert.match(replies[0]!.toString('latin1'), /member-unreachable.*this is b, not c/)
  assert.deepEqual(b.called, ['do by a'], 'it was not carried out')
})

test('a call that is for nobody any more ends with its link', async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  b.node.onCall = () => undefined
  const link = await a.node.links.dial(b.node.address, 'b')
  const answer = a.calls.call(link, 'do', null, signal)
  a.calls.linkClosed(link, 'it is gone')
  await assert.rejects(answer, (error) => isPolycastError(error, 'member-unreachable'))
})

test('a call of the data plane that gets no answer names the member that is silent', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const link = { name: 'b', remote: { address: 'b:1' }, sendCall: () => undefined } as unknown as Link
  const asked = new LinkCalls('a', () => Promise.resolve()).ask(link, 'swarm.close', { frames: 0 })
  t.mock.timers.tick(10_000)
  t.mock.timers.reset()
  await assert.rejects(asked, { code: 'member-unreachable', message: /b:1.*no answer to swarm\.close/ })
})
