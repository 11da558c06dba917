import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import test from 'node:test'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { digestOfBytes, parseDigest } from './digest.ts'

test('digests of bytes that come in several reads', async () => {
  const bytes = Buffer.alloc(3 * 1024 * 1024 + 17, 'polycast ')
  const read = async (offset: number, length: number): Promise<Uint8Array> => bytes.subarray(offset, offset + length)
  assert.equal(await digestOfBytes(read, bytes.length, 'sha256'), createHash('sha256').update(bytes).digest('hex'))
  // The vector of the empty input, from the BLAKE3 specification.
  assert.equal(await digestOfBytes(read, 0, 'blake3'), 'af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262')
  const broken = (): Promise<Uint8Array> => Promise.reject(fail('content-not-found', { id: 'x', where: 'here' }))
  await assert.rejects(digestOfBytes(broken, 1, 'blake3'), (error) => isPolycastError(error, 'content-not-found'))
  await assert.rejects(digestOfBytes(read, 1, 'sha256', AbortSignal.abort()), (error) => isPolycastError(error, 'cancelled'))
})

test('digests are parsed', () => {
  assert.equal(parseDigest(`SHA256:${'AB'.repeat(32)}`).text, `sha256:${'ab'.repeat(32)}`)
  assert.equal(parseDigest(`blake3:${'ab'.repeat(32)}`).algorithm, 'blake3')
  for (const text of ['', 'sha256:', `md5:${'ab'.repeat(32)}`, 'sha256:zz', `sha256:${'ab'.repeat(33)}`]) {
    assert.throws(
      () => parseDigest(text),
      (error) => isPolycastError(error, 'usage'),
    )
  }
})
