import assert from 'node:assert/strict'
import { endianness } from 'node:os'
import test from 'node:test'
import { findInTable } from './socket-table.ts'

const row = (from: string, to: string, uid: number, inode = 4711): string =>
  `   1: ${from} ${to} 01 00000000:00000000 00:00000000 00000000  ${uid}        0 ${inode} 1`

test('a table gives the socket with exactly two ends, or else the one that listens there', { skip: endianness() !== 'LE' }, () => {
  const find = (table: string, address = '::ffff:127.0.0.1') => findInTable(table, { address, port: 0xc000 }, { address, port: 0x1f0c })
  const others = [row('0100007F:1F0C', '0100007F:C000', 0), row('0200007F:C000', '0100007F:1F0C', 0)].join('\n')
  assert.equal(find(others), undefined)
  assert.deepEqual(find(`${others}\n${row('0100007F:C000', '0100007F:1F0C', 1000)}`), { uid: 1000, isHeld: true, isConnected: true })
  assert.equal(find(row('0100007F:C000', '0100007F:1F0C', 0, 0))?.isHeld, false)
  const mapped = '0000000000000000FFFF00000100007F'
  assert.equal(find(row(`${mapped}:C000`, `${mapped}:1F0C`, 1001), '127.0.0.1')?.uid, 1001)
  const six = '00000000000000000000000001000000'
  assert.equal(find(row(`${six}:C000`, `${six}:1F0C`, 1002), '::1')?.uid, 1002)
  const anywhere = row('00000000:C000', '00000000:0000', 1003)
  assert.deepEqual(find(anywhere), { uid: 1003, isHeld: true, isConnected: false })
  assert.equal(find(`${anywhere}\n${row('0100007F:C000', '00000000:0000', 1004)}`)?.uid, 1004)
})
