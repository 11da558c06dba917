import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { DeliveredRecords } from './delivered.ts'

test('a record that cannot be written is kept in memory until the next one is written', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'polycast-records-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  const records = new DeliveredRecords(directory)
  const write = (content: string): Promise<void> => records.write('/dest', { content, isBegun: false, at: 0, lines: [] }, false)
  await write('first')
  const rename = t.mock.method(fs.promises, 'rename', () => Promise.reject(new Error('the disk is full')))
  await assert.rejects(write('second'), /the disk is full/)
  assert.equal((await records.read('/dest'))?.content, 'second')
  rename.mock.restore()
  await write('third')
  assert.equal((await records.read('/dest'))?.content, 'third')
})
