import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { wholeLines } from './line-batches.ts'

/** Takes a first line, lets the writes come while the caller is busy, and gives the pieces that follow. */
async function piecesAfter(writes: readonly string[], aheadBytes: number): Promise<string[]> {
  const input = new PassThrough()
  const pieces = wholeLines(input, aheadBytes)
  input.write('first\n')
  assert.equal(String((await pieces.next()).value), 'first\n')
  for (const text of writes) input.write(text)
  input.end()
  await turn()
  return Array.fromAsync(pieces, String)
}

test('when several writes come while the caller is busy, their lines are one piece', async () => {
  assert.deepEqual(await piecesAfter(['a\n', 'b', 'c\n', 'd\n'], 100), ['\na\nbc\nd\n'])
})

test('when more waits than may be read ahead, it comes in pieces of that size, and no line is lost', async () => {
  const lines = Array.from({ length: 9 }, (_, index) => `line ${index}...\n`)
  const thirds = [0, 3, 6].map((from) => `\n${lines.slice(from, from + 3).join('')}`)
  assert.deepEqual(await piecesAfter(lines, 3 * lines[0]!.length), thirds)
})
