import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { DurableTable } from './durable-table.ts'

function pathFor(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-table-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return join(folder, 'sub', 'table')
}

function tableAt(path: string) {
  const rows = new Map<string, number>()
  return { rows, table: new DurableTable<[string, number]>(path, { apply: (row) => void rows.set(...row), records: () => rows }) }
}

test('the file is made by the first change, and has those that were under way at the close', async (t) => {
  const path = pathFor(t)
  const { table } = tableAt(path)
  await table.load()
  assert.equal(existsSync(path), false)
  await Promise.all([table.change(['a', 1]), table.change(['a', 2]), table.close()])
  await assert.rejects(table.change(['b', 3]), { code: 'shutting-down' })
  const next = tableAt(path)
  await next.table.load()
  await next.table.close()
  assert.deepEqual([...next.rows], [['a', 2]])
})

test('a table whose file cannot be read takes changes in memory, and writes none', async (t) => {
  const path = pathFor(t)
  mkdirSync(path, { recursive: true })
  const { rows, table } = tableAt(path)
  await assert.rejects(table.load(), { code: 'data-dir-unusable' })
  rmSync(path, { recursive: true })
  await assert.rejects(table.change(['a', 1]), { code: 'data-dir-unusable' })
  await table.close()
  assert.deepEqual([rows.get('a'), existsSync(path)], [1, false])
})
