import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { fileOf, packArchive, unpackArchive } from './tar-gzip.ts'

const MIB = 1024 * 1024

test("the system's tar reads an archive, with long names and private modes", async () => {
  const name = `contents/${'a'.repeat(120)}/größe`
  const input = await buffer(packArchive([fileOf('empty', ''), fileOf(name, 'some bytes')]))
  assert.match(execFileSync('tar', ['-tvzf', '-'], { input }).toString(), /^-rw------- .* empty\n-rw------- .*\n$/)
  assert.equal(execFileSync('tar', ['-xzOf', '-', name], { input }).toString(), 'some bytes')
})

test('a failure of a body reaches the reader of the archive', async () => {
  const failure = new Error('the disk is gone')
  function* body(): Generator<Buffer> {
    yield Buffer.alloc(10)
    throw failure
  }
  await assert.rejects(buffer(packArchive([{ name: 'a', bytes: 20, body: body() }])), failure)
})

test('the writer is never far ahead of the reader, so memory does not grow with the size', async () => {
  const piece = randomBytes(MIB)
  const bytes = 40 * MIB
  let [written, read, mostAhead] = [0, 0, 0]
  function* body(): Generator<Buffer> {
    for (; written < bytes; written += MIB) {
      mostAhead = Math.max(mostAhead, written - read)
      yield piece
    }
  }
  for await (const entry of unpackArchive(packArchive([{ name: 'large', bytes, body: body() }])))
    for await (const { length } of entry.body) read += length
  assert.equal(read, bytes)
  assert.ok(mostAhead <= 20 * MIB, `${mostAhead} bytes ahead`)
})
