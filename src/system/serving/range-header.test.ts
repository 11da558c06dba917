import assert from 'node:assert/strict'
import test from 'node:test'
import { parseRange, parseRanges } from './range-header.ts'

test('ranges of RFC 9110 §14.1.2', () => {
  const part = (first: number, last: number): object => ({ kind: 'part', first, last })
  const whole = { kind: 'whole' }
  const none = { kind: 'unsatisfiable' }
  const cases: [header: string | undefined, totalBytes: number, expected: object][] = [
    [undefined, 10, whole],
    ['bytes=0-4', 10, part(0, 4)],
    ['bytes=5-', 10, part(5, 9)],
    ['bytes=5-99', 10, part(5, 9)],
    ['bytes=-3', 10, part(7, 9)],
    ['bytes=-99', 10, part(0, 9)],
    ['Bytes = 1 - 2', 10, part(1, 2)],
    ['bytes=10-', 10, none],
    ['bytes=-0', 10, none],
    ['bytes=-1', 0, none],
    ['bytes=0-', 0, none],
    ['bytes=4-2', 10, whole],
    ['bytes=-', 10, whole],
    ['bytes=0-1,3-4', 10, whole],
    ['lines=0-1', 10, whole],
    ['bytes=99999999999999999999-', 10, whole],
  ]
  for (const [header, totalBytes, expected] of cases)
    assert.deepEqual(parseRange(header, totalBytes), expected, `${header} of ${totalBytes}`)
})

test('several ranges, in their order', () => {
  const cases: [header: string | undefined, expected: (readonly [number, number])[] | undefined][] = [
    [undefined, undefined],
    [
      'bytes=5-6,0-1, -2',
      [
        [5, 6],
        [0, 1],
        [8, 9],
      ],
    ],
    ['bytes=0-1,99-', [[0, 1]]],
    ['bytes=, 0-1 ,', [[0, 1]]],
    ['bytes=99-', []],
    ['bytes=4-2', []],
    ['bytes=0-1,x', undefined],
    ['bytes=', undefined],
    ['lines=0-1', undefined],
  ]
  for (const [header, expected] of cases) {
    const ranges = parseRanges(header, 10)?.map(({ first, last }) => [first, last])
    assert.deepEqual(ranges, expected, header)
  }
})
