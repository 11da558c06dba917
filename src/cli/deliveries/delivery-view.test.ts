import assert from 'node:assert/strict'
import test from 'node:test'
import type { DeliveryInfo, Receipt } from '../../agent/deliveries/orders/delivery-info.ts'
import type { Context } from '../client/context.ts'
import { receiptLines, stateText, summary, viewOf, warningLines } from './delivery-view.ts'

test('each entry that a delivery skipped gets a line, without control characters', () => {
  const delivery = { warnings: ['/srv/a\u001b[2J was left out: it is a pipe.', '3 more were left out.'] } as unknown as DeliveryInfo
  assert.equal(warningLines(delivery), 'polycast: /srv/a?[2J was left out: it is a pipe.\npolycast: 3 more were left out.\n')
  assert.equal(warningLines({} as unknown as DeliveryInfo), '')
})

test('an order that was given up as forgotten is not shown as cancelled by somebody', () => {
  const shown = (code: string): string => stateText({ state: 'cancelled', error: { code } } as DeliveryInfo)
  assert.deepEqual([shown('delivery-forgotten'), shown('cancelled')], ['forgotten', 'cancelled'])
})

test('when no member has the content, the summary does not read like a finished transfer', () => {
  const delivery = { name: 'app', totalBytes: 5, sentBytes: 0, createdAt: 0, endedAt: 20 }
  const shown = (status: string): string => summary({ ...delivery, members: [{ receipt: { status } }] } as unknown as DeliveryInfo, false)
  assert.equal(shown('done'), '1 of 1 member has app: 5 B in 20 ms\n')
  assert.equal(shown('failed'), '0 of 1 member has app: 5 B, ended in 20 ms\n')
})

test('machines that are owed the content are named, and do not count as lacking it; a sender that was left out gets no line', () => {
  const members = [{ name: 'n1', receipt: { status: 'done' } }, { name: 'n2' }]
  const delivery = { name: 'app', totalBytes: 5, sentBytes: 0, members, owed: ['n2'], leftOut: 's' } as unknown as DeliveryInfo
  assert.equal(summary(delivery, false), '1 of 1 member has app: 5 B\nowed to machines that are off, which get it when they return: n2\n')
})

const receiptLine = receiptLines(false)

test('a receipt says what somebody on the machine may miss, and nothing of the rest', () => {
  const receipt = {
    member: 'n1',
    status: 'done',
    totalBytes: 1,
    receivedBytes: 1,
    reusedBytes: 0,
    durationMs: 5,
    path: '/srv/x',
  } as Receipt
  const line = (files: Partial<NonNullable<Receipt['files']>>): string =>
    receiptLine({ ...receipt, files: { written: 9, unchanged: 3, removed: 0, changedHere: 0, ...files } })
  assert.equal(line({}), receiptLine(receipt))
  assert.match(line({ removed: 1 }), /\/srv\/x {2}1 file removed\n$/)
  assert.match(line({ removed: 20, changedHere: 2 }), / {2}2 files changed there replaced, 20 files removed\n$/)
  const left = { count: 3, paths: ['cache/page'] }
  assert.match(line({ left }), /in place, but 3 old files could not be removed:\n {2}left +cache\/page\n {2}left +… and 2 more\n$/)
})

test('where many fail for one reason, the first ones say why', () => {
  const line = receiptLines(false)
  const error = { code: 'dest-missing-directory', message: 'The directory /srv/x of the destination does not exist.' }
  const lines = Array.from({ length: 5 }, (_, n) => line({ member: `n${n}`, status: 'failed', error } as Receipt))
  assert.deepEqual(lines.slice(2), [
    'n2: failed  dest-missing-directory: The directory /srv/x of the destination does not exist.\n',
    'n3: failed  dest-missing-directory\n',
    'n4: failed  dest-missing-directory\n',
  ])
})

test("a failed hook's output is printed once and without colours, and again only if its end was not shown", () => {
  const printedAfter = (lines: string[]): string => {
    let printed = ''
    const print = (text: string): string => (printed += text)
    const show = viewOf({ print, note: print, live: { draw: () => undefined } } as unknown as Context)
    const hook = { output: '1 %\r\u001b[31mport taken\u001b[0m\n' }
    show({ event: 'progress', id: 'send-1', sentBytes: 0, members: [], output: { member: 'n1', lines } })
    show({ event: 'receipt', id: 'send-1', receipt: { member: 'n1', status: 'failed', hook } as Receipt })
    return printed
  }
  assert.equal(printedAfter(['1 %', '\u001b[31mport taken\u001b[0m']), 'n1 | 1 %\nn1 | port taken\nn1: failed\n')
  assert.equal(printedAfter(['1 %']), 'n1 | 1 %\nn1: failed\n    | 1 %\n    | port taken\n')
})
