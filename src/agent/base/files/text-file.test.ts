import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lenientTextOf, textOf } from './text-file.ts'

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
    wide.subarray(2),
    Buffer.from(wide.subarray(2)).swap16(),
  ]
  for (const bytes of saved) assert.equal(textOf(bytes), TEXT)
  assert.equal(textOf(new Uint8Array(0)), '')
})

test('when a file is not valid UTF-8, the error names the line', () => {
  assert.throws(() => textOf(Buffer.from('a\nb\ncity: Z\xfcrich\nc\n', 'latin1')), /^Error: line 3 is not UTF-8: save the file as UTF-8$/)
  assert.throws(() => textOf(Buffer.from('Z\xfcrich', 'latin1')), /line 1 /)
  assert.throws(() => textOf(Buffer.from('\uFEFFa\nbc', 'utf16le').subarray(0, -1)), /line 2 ends in the middle of a character/)
  assert.throws(() => textOf(Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0)), /UTF-32/)
})

test('lenientTextOf decodes like textOf, and keeps the ASCII parts of a file that is not UTF-8', () => {
  assert.equal(lenientTextOf(Buffer.from('\uFEFFkey\r\n', 'utf16le')), 'key\n')
  assert.equal(lenientTextOf(Buffer.from('# caf\u00e9\nkey', 'latin1')), '# caf\uFFFD\nkey')
})
