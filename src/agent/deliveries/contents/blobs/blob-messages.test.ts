/** The vectors of docs/specs/03-deliveries.md §10, and what is refused. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { z } from 'zod'
import {
  askParams,
  askResult,
  beginParams,
  beginResult,
  differenceParams,
  differenceResult,
  statusParams,
  statusResult,
} from './blob-messages.ts'
import { checked } from '../../../cluster/calls/call-fields.ts'
import { rendezvousOrder } from '../../../cluster/membership/rendezvous.ts'

const DIGEST = `sha256:${'0'.repeat(64)}`
const CONTENT = 'c'.repeat(64)
const SPEC = readFileSync(join(import.meta.dirname, '../../../../../docs/specs/03-deliveries.md'), 'utf8')
const SECTION = SPEC.slice(SPEC.indexOf('## §10'), SPEC.indexOf('## §11'))

const MESSAGES: Readonly<Record<string, z.ZodType>> = {
  'blob.ask': askParams,
  'blob.ask answers': askResult,
  'blob.begin': beginParams,
  'blob.begin answers': beginResult,
  'blob.difference': differenceParams,
  'blob.difference answers': differenceResult,
  'blob.standing': statusParams,
  'blob.standing answers': statusResult,
}

test('each message of the page is understood, with all that is in it', () => {
  const seen = new Set<string>()
  for (const [, name = '', text = ''] of SECTION.matchAll(/^(blob\.[a-z]+(?: answers)?) +(\{.*\})$/gm)) {
    seen.add(name)
    const message: unknown = JSON.parse(text.replaceAll('"D"', `"${DIGEST}"`).replaceAll('"C"', `"${CONTENT}"`))
    assert.deepEqual(checked(MESSAGES[name]!, message), message, text)
  }
  assert.deepEqual([...seen].toSorted(), Object.keys(MESSAGES).toSorted())
})

test('the coordinators are in the order of the page', () => {
  const members = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'].map((name) => ({ name }))
  const order = rendezvousOrder(members, DIGEST).map(({ name }) => name)
  assert.ok(SECTION.replaceAll('\n', ' ').includes(`in this order, ${order.join(', ')}.`), order.join(', '))
})

test('invalid digests, states and times are refused, and unknown fields are ignored', () => {
  const refused: [schema: z.ZodType, message: unknown][] = [
    [askParams, { digest: DIGEST.slice(1), mayRead: true }],
    [askParams, { digest: DIGEST.toUpperCase(), mayRead: true }],
    [askParams, { digest: DIGEST }],
    [askParams, { digest: DIGEST, mayRead: true, lost: { swarmId: CONTENT, giver: '' } }],
    [beginParams, { digest: DIGEST, gone: 'c' }],
    [differenceParams, { digest: DIGEST, older: [DIGEST, DIGEST, DIGEST, DIGEST, DIGEST] }],
    [statusParams, { digest: DIGEST, known: 'asleep', waitMs: 0 }],
    [statusParams, { digest: DIGEST, known: 'none', waitMs: 60_001 }],
    [askResult, { state: 'come', giver: 'n1' }],
    [statusResult, { state: 'whole', contentId: CONTENT, totalBytes: -1 }],
  ]
  for (const [schema, message] of refused) assert.throws(() => checked(schema, message), JSON.stringify(message))
  assert.deepEqual(checked(askParams, { digest: DIGEST, mayRead: true, later: 1 }), { digest: DIGEST, mayRead: true })
})
