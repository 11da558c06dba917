import assert from 'node:assert/strict'
import { test } from 'node:test'
import { complaintsAboutComments } from './comments.ts'

function complaints(line: string): string[] {
  return complaintsAboutComments(new Map([['a.ts', `const a = 1\n${line}\n`]]))
}

test('a sentence that begins with a clause is refused, wherever in a comment it stands', () => {
  for (const line of ['/** What it can take. */', '  // It waits. Who is late loses.', ' * Whoever asks gets it'])
    assert.match(complaints(line).join(), /^a\.ts:2: .* has a clause for a subject/, line)
})

test('a question, a plain sentence and code pass', () => {
  for (const line of ['// Who has it?', '/** A peer tells what it has. */', "const text = 'What now.'", '  *items() {'])
    assert.deepEqual(complaints(line), [], line)
})

test('a comment may have 140 characters', () => {
  assert.deepEqual(complaints(`// ${'a'.repeat(137)}`), [])
  assert.match(complaints(`// ${'a'.repeat(138)}`).join(), /longer than 140/)
})
