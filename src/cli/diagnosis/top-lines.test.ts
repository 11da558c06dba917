import assert from 'node:assert/strict'
import test from 'node:test'
import { viewOf } from '../../dashboard/model/board-view.ts'
import { boardWith, sampleBoard } from '../../dashboard/model/testing/sample-board.ts'
import { lineText, topLines } from './top-lines.ts'

function textOf(suffix: string, columns: number, hasColours: boolean): string[] {
  return topLines(viewOf(sampleBoard(suffix)), columns).map((line) => lineText(line, columns, hasColours))
}

test('top has every part of the page, the failures before the rest', () => {
  const text = textOf('', 100, false).join('\n')
  const parts = ['0 of 3 have it', '1 node, no-space: web10', 'The disk is full.', 'gone (down for', 'Batch 1 of 2', '| line two']
  parts.push(
    'Gets from: multicast (1.0 KiB), web2 (512 B)',
    'Chunks: 2 of 4 ##..',
    '\n  ?6X\n',
    '>  app',
    'Saved at the source',
    'cam: waits',
  )
  let from = 0
  for (const part of parts) {
    from = text.indexOf(part, from)
    assert.ok(from >= 0, `${part} is missing, or too early:\n${text}`)
  }
})

test('when a delivery has a long name, the list shortens it and keeps the later columns', () => {
  assert.match(textOf('x'.repeat(70), 80, false).join('\n'), /Delivery +State +Done +Failed.*\n> {2}appx+… /)
})

test('top shows an undo as one, and the failures of a batch', () => {
  const board = sampleBoard()
  Object.assign(board.shown!, { undoes: 'old' })
  const lines = topLines(viewOf(board), 100).map((line) => lineText(line, 100, false))
  assert.match(
    lines.join('\n'),
    /^undo of app {2}running {2}rolls back old on all, at app\nUndo .*\n0 of 3 rolled back$[^]*1: stopped, 1 failed/m,
  )
})

test('no name or message brings a control character into the terminal', () => {
  const lines = textOf('\u001B]0;title\u0007\u001B[2J\u009B31m\r\n\u202E', 200, true)
  assert.ok(lines.some((line) => line.includes('?]0;title??[2J')))
  // oxlint-disable-next-line no-control-regex -- these are the codes that top writes itself
  for (const line of lines) assert.doesNotMatch(line.replaceAll(/\u001B\[[\d;]*m/g, ''), /[\p{Cc}\p{Cf}]/u)
})

test('no line is wider than the terminal', () => {
  for (const columns of [20, 21, 80]) for (const line of textOf('x'.repeat(300), columns, false)) assert.ok(line.length <= columns, line)
})

test('while a delivery runs, top leads with the share of bytes and the time left, then the bar, then the receivers that are done', () => {
  const lines = topLines(viewOf(boardWith({ states: 'dr', percents: [100, 99], leftMs: 4000 })), 32).map((line) =>
    lineText(line, 32, false),
  )
  assert.deepEqual(lines.slice(3, 6), ['99 % of the bytes   4 s left', `[${'#'.repeat(29)}-]`, '1 of 2 has it'])
})

test('with 5,000 members at 500 sites, top lists the most urgent sites and that of the chosen node, with printable names', () => {
  const board = boardWith({ states: `${'d'.repeat(4999)}f`, percents: [] }, (index) => `shop\u001B${Math.floor(index / 10)}`)
  const lines = topLines(viewOf({ ...board, node: { name: 'n3000', tags: [] } }), 100).map((line) => lineText(line, 100, false))
  assert.match(lines.join('\n'), /^Sites .*\n {2}shop\?499 {2}90 % {2}9 of 10 done, 1 failed\n {2}#{9}X\n/m)
  assert.match(lines.join('\n'), /shop\?300 .*\n.*\n {2}and 479 more sites\n/)
})
