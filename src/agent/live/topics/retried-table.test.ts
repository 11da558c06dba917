import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { pass, until } from '../../../system/testing/test-time.ts'
import type { ChainHost } from '../chains/chain.ts'
import { KeptTable } from '../chains/kept-table.ts'
import { RetriedTable } from './retried-table.ts'

for (const moment of ['by itself', 'when it is closed'])
  test(`failed writes are logged once a minute, and the table makes up for them ${moment}`, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'polycast-table-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const [folder, path] = [join(directory, 'chains'), join(directory, 'chains', 'table')]
    const clock = new ManualClock()
    const warnings: string[] = []
    const log = { warn: ({ logCode }: { logCode: string }) => warnings.push(logCode) } as unknown as ChainHost['log']
    const table = new RetriedTable({ clock, time: clock, log }, await KeptTable.open<number>(path))
    const failRetries = async (count: number): Promise<void> => {
      for (let round = 0; round < count; round++) await pass(clock, 10_000).then(() => until(() => clock.pending > 0))
    }
    // First the file cannot be made, and then it cannot be rewritten.
    writeFileSync(folder, '')
    for (const name of ['a', 'b']) await assert.rejects(table.set(name, 1), { code: 'data-dir-unusable' })
    await failRetries(3)
    rmSync(folder)
    mkdirSync(`${path}.new`, { recursive: true })
    await failRetries(3)
    assert.deepEqual(warnings, ['subscriptions-not-written', 'subscriptions-not-written'])
    rmSync(`${path}.new`, { recursive: true })
    if (moment === 'by itself') {
      await pass(clock, 10_000)
      assert.equal(clock.pending, 0)
    }
    await table.close()
    const again = await KeptTable.open<number>(path)
    await again.close()
    assert.deepEqual([Object.fromEntries(again.values), clock.pending], [{ a: 1, b: 1 }, 0])
  })
