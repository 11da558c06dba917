import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../../../core/lib/random.ts'
import { chooserOf } from './file-patterns.ts'

test('a pattern matches as in Python: the whole path, across slashes, in its letter case', () => {
  for (const [pattern, matching, others] of [
    ['*.json', ['a.json', 'onnx/a.json', '.json'], ['a.JSON', 'a.jsonl']],
    ['a.json', ['a.json'], ['onnx/a.json', 'axjson']],
    ['onnx/', ['onnx/a', 'onnx/b/c'], ['onnx', 'x/onnx/a']],
    ['onnx\\*', ['onnx/a'], ['onnx*']],
    ['a?c', ['abc', 'a/c', 'a😀c'], ['ac']],
    ['m-[0-2x]', ['m-1', 'm-x'], ['m-3', 'm--']],
    ['[!a]', ['b', '!'], ['a']],
    ['[]a][a-][^b]', [']-^', 'aab'], ['aac']],
    ['[z-a]', [], ['m', 'z']],
    ['[!]', ['[!]'], ['!', 'a']],
    ['a[', ['a['], ['a']],
  ] as const) {
    assert.deepEqual([...matching, ...others].filter(chooserOf([pattern], [])), matching, pattern)
  }
})

test('an exclusion wins, and without an inclusion all other files are chosen', () => {
  const paths = ['a.bin', 'a.json', 'old/a.json']
  assert.deepEqual(paths.filter(chooserOf(['*.json'], ['old/'])), ['a.json'])
  assert.deepEqual(paths.filter(chooserOf([], ['*.bin'])), ['a.json', 'old/a.json'])
})

test('stars match as in a regular expression, and many of them cost no backtracking', () => {
  const random = new Random('patterns')
  const textOf = (letters: string): string => Array.from({ length: random.below(8) }, () => letters[random.below(letters.length)]).join('')
  for (let round = 0; round < 5000; round++) {
    const [pattern, path] = [textOf('ab*?'), textOf('ab/')]
    const expected = new RegExp(`^${pattern.replaceAll('?', '.').replaceAll('*', '.*')}$`).test(path)
    assert.equal(chooserOf([pattern], [])(path), expected, `${pattern} ${path}`)
  }
  assert.equal(chooserOf([`${'*a'.repeat(100)}b`], [])('a'.repeat(1000)), false)
})
