import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import test from 'node:test'
import { MAX_BODY_BYTES, readBody } from './request-body.ts'

test('a body that announces a length which nobody could send is refused before a byte of it is kept', async () => {
  const request = Object.assign(Readable.from([Buffer.from('{}')]), { headers: { 'content-length': String(2 ** 53) } })
  assert.equal(await readBody(request as IncomingMessage, MAX_BODY_BYTES), undefined)
  assert.equal(request.readableDidRead, false)
})
