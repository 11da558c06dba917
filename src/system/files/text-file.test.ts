import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { asUtf8, lenientTextOf, textOf } from './text-file.ts'

const TEXT = 'city: Zürich\nname: 東京\n'

test('a text is the same however it was saved', () => {
  const wide = Buffer.from(`\uFEFF${TEXT}`, 'utf16le')
  const saved = [
    Buffer.from(TEXT),
    Buffer.from(`\uFEFF${TEXT}`),
    Buffer.from(TEXT.replaceAll('\n', '\r\n')),
    Buffer.from(TEXT.replaceAll('\n', '\r')),
    wide,
    Buffer.from(wide).swap16(),
  ]
  for (const bytes of saved) assert.equal(textOf(bytes), TEXT)
  assert.equal(textOf(new Uint8Array(0)), '')
})

test('when a file is not valid UTF-8, the error names the line', () => {
  assert.throws(() => textOf(Buffer.from('a\nb\ncity: Z\xfcrich\nc\n', 'latin1')), /^Error: line 3 is not UTF-8: save the file as UTF-8$/)
  assert.throws(() => textOf(Buffer.from('Z\xfcrich', 'latin1')), /line 1 /)
  assert.throws(() => textOf(Buffer.from('\uFEFFa\nbc', 'utf16le').subarray(0, -1)), /line 2 is not UTF-8/)
  assert.throws(() => textOf(Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0)), /UTF-32/)
})

test('lenientTextOf decodes like textOf, and keeps the ASCII parts of a file that is not UTF-8', () => {
  assert.equal(lenientTextOf(Buffer.from('\uFEFFkey\r\n', 'utf16le')), 'key\n')
  assert.equal(lenientTextOf(Buffer.from('# caf\u00e9\nkey', 'latin1')), '# caf\uFFFD\nkey')
})

test('UTF-16 without a byte-order mark is not guessed, and a written replacement character is no fault', () => {
  assert.throws(() => textOf(Buffer.from(TEXT, 'utf16le')), /line 1 has a NUL byte, as in UTF-16 without a byte-order mark/)
  assert.equal(textOf(Buffer.from('a\uFFFD')), 'a\uFFFD')
})

test('a stream of single bytes becomes UTF-8 if it is marked as UTF-16, and otherwise keeps its bytes', async () => {
  const converted = (bytes: Buffer): Promise<Buffer> => buffer(asUtf8(Readable.from(Array.from(bytes, (byte) => Buffer.of(byte)))))
  const wide = Buffer.from(`\uFEFF${TEXT}😀`, 'utf16le')
  for (const bytes of [wide, Buffer.from(wide).swap16()]) assert.equal(String(await converted(bytes)), `${TEXT}😀`)
  for (const bytes of [Buffer.of(), Buffer.of(0xff), Buffer.of(0xff, 0, 0xfe), Buffer.from(`\uFEFF${TEXT}`)])
    assert.deepEqual(await converted(bytes), bytes)
})
