import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { fail } from '../../../system/errors.ts'
import type { StandingEvent } from '../../credentials/rights/member-limits.ts'
import { TagGate, type TagGateParts } from './tag-gate.ts'

const OPENED = {
  type: 'standing-opened',
  link: 1,
  name: 'till',
  mark: '',
  limited: { tags: { shop: 'old' }, limits: {}, certifiedAt: 1 },
} as const
const HELLO = { type: 'standing-message', link: 1, bytes: Uint8Array.of(1) } as const

/** Feeds events to a gate, and returns all that it has passed on or closed. */
async function through(givenTags: TagGateParts['givenTags'], ...events: StandingEvent[]): Promise<unknown[]> {
  const seen: unknown[] = []
  const gate = new TagGate({ givenTags, pass: (event) => seen.push(event), close: (link, reason) => seen.push(`${link}: ${reason}`) })
  for (const event of events) gate.take(event)
  await turn()
  return seen
}

test("a limited member's link gets the tags that a seed has given, and holds up no other link", async () => {
  const other = { ...HELLO, link: 2 }
  const seen = await through(async () => ({ shop: 'new' }), OPENED, HELLO, other)
  assert.deepEqual(seen, [other, { ...OPENED, limited: { tags: { shop: 'new' }, limits: {}, certifiedAt: 1 } }, HELLO])
  assert.deepEqual(await through(async () => undefined, OPENED), [OPENED])
})

test('a link that ends during the lookup is never opened', async () => {
  const closed = { type: 'standing-closed', reason: 'the thread has ended' } as const
  assert.deepEqual(await through(async () => undefined, OPENED, HELLO, closed), [closed])
})

test('a link is closed if its tags are unknown, or if it floods the seed meanwhile', async () => {
  const silent = () => Promise.reject(fail('overloaded', { reason: 'no seed answers' }))
  assert.match(String(await through(silent, OPENED, HELLO)), /^1: .*no seed answers/)
  const flood = { ...HELLO, bytes: new Uint8Array(5_000_000) }
  assert.deepEqual(await through(async () => undefined, OPENED, flood), ['1: it has sent too much before it was welcomed'])
})
