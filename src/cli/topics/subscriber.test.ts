import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import test from 'node:test'
import type { ApiClient } from '../client/api-client.ts'
import { failure } from '../client/failure.ts'
import { Subscriber } from './subscriber.ts'

const EPOCH = 'a'.repeat(20)
const WORKER = 'b'.repeat(16)

function frameOf(head: object, body: Buffer = Buffer.alloc(0)): Buffer {
  const text = Buffer.from(JSON.stringify(head))
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(text.length)
  lengths.writeUInt32BE(body.length, 4)
  return Buffer.concat([lengths, text, body])
}

/** An agent that hands out one message and stops. Its successor refuses each request that has a token, with a reason. */
async function replacedAgent(reasonOf: (part: string) => string): Promise<{ subscriber: Subscriber; taken: string[] }> {
  const taken: string[] = []
  let seq = 0
  const api = {
    bytes: async (_route: string, { query, headers }: Record<'query' | 'headers', Record<string, string>>) => {
      if (Object.values(query).includes(WORKER)) throw await failure('bad-request', { reason: reasonOf('its query') })
      const response = Object.assign(new PassThrough(), { socket: { setTimeout: () => ({ on: () => undefined }) } })
      const isFirst = seq++ === 0
      if (!isFirst) taken.push(`resume ${headers['last-event-id']}`)
      response.write(frameOf({ type: 'ready', position: 't1,h2', ...(isFirst && { worker: WORKER }) }))
      response.write(frameOf({ type: 'records', topic: 'T', publisher: 'a', epoch: EPOCH, firstSeq: seq, count: 1, at: 0 }, Buffer.of(0)))
      return isFirst ? response.end() : response
    },
    json: async (_route: string, { body }: { body: { after: string; worker?: string } }) => {
      if (body.worker !== undefined) throw await failure('bad-request', { reason: reasonOf('its body') })
      taken.push(`acknowledge ${body.after}`)
    },
  }
  return { subscriber: await Subscriber.open(api as unknown as ApiClient, ['T'], { as: 'worker' }), taken }
}

test('a loop gets no message that has expired while it worked on the one before', async (t) => {
  let now = 0
  t.mock.method(performance, 'now', () => now)
  const response = Object.assign(new PassThrough(), { socket: { setTimeout: () => ({ on: () => undefined }) } })
  const head = { type: 'records', topic: 'T', publisher: 'a', epoch: EPOCH, at: 0 }
  response.write(frameOf({ type: 'ready', position: 't1' }))
  response.write(frameOf({ ...head, firstSeq: 1, count: 4, expiry: { ttlMs: 3000, ageMs: 1500, sentAt: 7e6 } }, Buffer.alloc(4)))
  response.write(frameOf({ ...head, firstSeq: 5, count: 1 }, Buffer.alloc(1)))
  const seen: string[] = []
  const api = { bytes: async () => response } as unknown as ApiClient
  const subscriber = await Subscriber.open(api, ['T'], { onMissed: ({ from, to, reason }) => seen.push(`${from}-${to} ${reason}`) })
  for await (const { seq } of subscriber) {
    seen.push(String(seq))
    now += 1000
    if (seq === 5) break
  }
  assert.deepEqual(seen, ['1', '2', '3-4 expired', '5'])
})

test('a refusal ends the worker, which never gives up its token for it', async (t) => {
  const { subscriber, taken } = await replacedAgent(() => 'it names more than 64 topics')
  t.after(() => subscriber.close())
  await subscriber.next(1)
  await assert.rejects(subscriber.acknowledge(), /more than 64 topics/)
  await assert.rejects(subscriber.next(1), /more than 64 topics/)
  assert.deepEqual(taken, [])
})
