import assert from 'node:assert/strict'
import { createCipheriv, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { canEncryptRecords, KEY_BYTES, RecordCipher, TAG_BYTES } from './record-cipher.ts'

const skip = canEncryptRecords() ? false : 'NOT RUN: koffi cannot call the OpenSSL of this Node'
const KEY = new Uint8Array(randomBytes(KEY_BYTES))
const TEXTS = [16, 1, 70_001, 16].map((bytes) => new Uint8Array(randomBytes(bytes)))

function sealAll(): Buffer[] {
  const cipher = new RecordCipher(KEY, 'sender')
  const records = TEXTS.map((text) => {
    const record = Buffer.alloc(text.length + TAG_BYTES)
    cipher.seal(text, record)
    return record
  })
  cipher.free()
  return records
}

function openAll(records: readonly Buffer[], key: Uint8Array = KEY): boolean[] {
  const cipher = new RecordCipher(key, 'receiver')
  const results = records.map((record) => cipher.open(record))
  cipher.free()
  return results
}

test("a record is AES-128-GCM with its number as the nonce, as Node's own cipher computes it", { skip }, () => {
  for (const [number, record] of sealAll().entries()) {
    const cipher = createCipheriv('aes-128-gcm', KEY, Buffer.from([...Array<number>(11).fill(0), number]))
    assert.deepEqual(record, Buffer.concat([cipher.update(TEXTS[number]!), cipher.final(), cipher.getAuthTag()]))
  }
})

test('records are opened in place', { skip }, () => {
  const records = sealAll()
  assert.deepEqual(openAll(records), [true, true, true, true])
  for (const [index, record] of records.entries()) assert.ok(record.subarray(0, -TAG_BYTES).equals(TEXTS[index]!))
})

test('a changed, moved or repeated record is refused, and so is one under another key', { skip }, () => {
  const changed = sealAll()
  changed[2]![70_000]! ^= 1
  assert.deepEqual(openAll(changed), [true, true, false, true])
  assert.deepEqual(openAll(sealAll().toReversed()), [false, false, false, false])
  assert.deepEqual(openAll([sealAll()[0]!, sealAll()[0]!]), [true, false])
  assert.deepEqual(openAll(sealAll(), new Uint8Array(randomBytes(KEY_BYTES))), [false, false, false, false])
})
