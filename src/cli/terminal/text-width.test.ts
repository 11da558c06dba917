import assert from 'node:assert/strict'
import test from 'node:test'
import { formatTable } from './formatting.ts'
import { cutTo, widthOf } from './text-width.ts'

test('East Asian letters and emoji take two columns, and combining marks none', () => {
  assert.deepEqual(['app.tar', '資料', '🎉', 'u\u0308'].map(widthOf), [7, 4, 2, 1])
})

test('a cut text never takes more columns than it is given', () => {
  assert.deepEqual(
    [7, 6, 5, 1, 0].map((columns) => cutTo('a資料集', columns)),
    ['a資料集', 'a資料…', 'a資…', '…', ''],
  )
})

test('the columns of a table stay aligned beside wide letters', () => {
  const rows = [
    ['資料', 'done'],
    ['app', 'done'],
  ]
  assert.equal(formatTable(['Name', 'State'], rows), 'Name  State\n資料  done\napp   done\n')
})
