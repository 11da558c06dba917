import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { turns } from '../../../system/testing/test-time.ts'
import { newRecord, OwnParts, type OwnHost } from './own-parts.ts'

test('writes that come during a sync share the next one, and a failed sync is made again', async () => {
  const syncs: { resolve: () => void; reject: (error: Error) => void }[] = []
  const done = (): Promise<void> => Promise.resolve()
  const sync = (): Promise<void> => new Promise((resolve, reject) => syncs.push({ resolve, reject }))
  const live = { open: () => Promise.resolve('part'), append: done, sync }
  const table = { set: done, sync: done }
  const host = {
    live,
    records: table,
    written: table,
    time: new ManualClock(),
    calls: { selfName: 'a' },
    keepBytes: 2 ** 30,
  } as unknown as OwnHost
  const record = newRecord(host, { kind: 'topic', name: 'T' }, 60_000)
  const parts = new OwnParts(host, record, { valueBytes: () => 0, saveValues: done, note: () => undefined })
  await parts.roll(false)
  const results: string[] = []
  for (let number = 0; number < 3; number++) {
    await parts.append([{ isStart: true, number, firstSeq: number + 1, count: 1, time: 0, at: 0, ttlMs: 0, body: new Uint8Array(1) }])
    void parts.sync().then(
      () => results.push('synced'),
      () => results.push('failed'),
    )
    await turns()
  }
  assert.deepEqual([syncs.length, results], [1, []])
  syncs[0]!.resolve()
  await turns()
  assert.deepEqual([syncs.length, results], [2, ['synced']])
  syncs[1]!.reject(new Error('the disk has failed'))
  await turns()
  void parts.sync()
  await turns()
  assert.deepEqual([syncs.length, results], [3, ['synced', 'failed', 'failed']])
})
