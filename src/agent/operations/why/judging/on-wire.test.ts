import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sampleLink, sampleWitness } from '../testing/sample-evidence.ts'
import { onWire } from './on-wire.ts'

const LINK = sampleLink('b', { receivedBytes: 600 })
const PLAIN = sampleWitness('a', { receivedBytes: 1000, multicastBytes: 400, sentBytes: 2000, links: [LINK] })

test("a witness's counts shrink by what compression has saved, and the bytes that its links have sent stay", () => {
  const witness = { ...PLAIN, saved: { receivedBytes: 750, sentBytes: 1500 } }
  const counts = { receivedBytes: 250, multicastBytes: 100, sentBytes: 500, links: [{ ...LINK, receivedBytes: 150 }] }
  assert.deepEqual(onWire(witness), { ...witness, ...counts })
})

test('counts without saved bytes stay as they are', () => {
  assert.deepEqual(onWire(PLAIN), PLAIN)
})
