import assert from 'node:assert/strict'
import { mkdtemp, open, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { withEachFlip } from '../testing/rot.ts'
import { RecordLog } from './record-log.ts'

async function inTemp(t: { after: (clean: () => Promise<void>) => void }): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-log-'))
  t.after(() => rm(directory, { recursive: true, force: true }))
  return join(directory, 'log')
}

async function read(path: string): Promise<unknown[]> {
  const records: unknown[] = []
  const log = await RecordLog.open(path, (record) => records.push(record))
  await log.close()
  return records
}

const RECORDS = [{ a: 1 }, { text: 'ü'.repeat(100) }, { list: [1, 2, 3] }]

test('appended records are replayed in order', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => assert.fail('it is new'))
  await Promise.all(RECORDS.map((record) => log.append(record)))
  await log.sync()
  await log.close()
  assert.deepEqual(await read(path), RECORDS)
  assert.equal((await stat(path)).mode & 0o777, 0o600)
})

for (const [harm, lose] of Object.entries({ removed: (path: string) => rm(path), truncated: (path: string) => truncate(path, 5) }))
  test(`an open log that is ${harm} is written anew before the next record`, async (t) => {
    const path = await inTemp(t)
    const log = await RecordLog.open(path, () => undefined)
    log.keepShort(() => RECORDS.slice(0, 1))
    await log.append(RECORDS[0])
    await lose(path)
    await log.append(RECORDS[1], true)
    await log.close()
    assert.deepEqual(await read(path), RECORDS.slice(0, 2))
  })

test('a log cut at any byte gives the records before the cut, and can be appended to', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined)
  const ends = [0]
  for (const record of RECORDS) {
    await log.append(record)
    ends.push(log.bytes)
  }
  await log.close()
  const whole = await readFile(path)
  for (let bytes = 0; bytes <= whole.length; bytes++) {
    await writeFile(path, whole)
    await truncate(path, bytes)
    const kept = ends.filter((end) => end <= bytes).length - 1
    const cut = await RecordLog.open(path, () => undefined)
    await cut.append({ next: true })
    await cut.close()
    assert.deepEqual(await read(path), [...RECORDS.slice(0, kept), { next: true }], `cut at ${bytes}`)
  }
})

test('a record whose bytes changed ends the replay', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined)
  await log.append(RECORDS[0])
  const end = log.bytes
  await log.append(RECORDS[1])
  await log.close()
  const bytes = await readFile(path)
  bytes[end + 10]! ^= 1
  await writeFile(path, bytes)
  assert.deepEqual(await read(path), [RECORDS[0]])
  assert.equal((await stat(path)).size, end)
})

test('a rewrite replaces all records and goes on', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined)
  for (const record of RECORDS) await log.append(record)
  await log.rewrite([{ only: 1 }])
  await log.append({ next: 2 })
  await log.close()
  assert.deepEqual(await read(path), [{ only: 1 }, { next: 2 }])
})

test('a log that keeps itself short holds what is, and what was appended meanwhile', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined)
  const state = new Map<number, string>()
  log.keepShort(() => [...state].map(([key, value]) => ({ key, value })))
  const text = 'x'.repeat(100_000)
  const pending: Promise<void>[] = []
  for (let count = 0; count < 500; count++) {
    state.set(count % 10, `${count}${text}`)
    pending.push(log.append({ key: count % 10, value: `${count}${text}` }))
    if (count % 50 === 0) await pending.at(-1)
  }
  await Promise.all(pending)
  await log.close()
  assert.ok((await stat(path)).size < 25_000_000, 'all that was appended is 50 MB')
  const found = new Map((await read(path)).map((record) => Object.values(record as object) as [number, string]))
  assert.deepEqual(found, state)
})

test('a record that goes over the pieces in which a log is read is whole', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined)
  const records = [1, 2, 3].map((count) => ({ count, text: String(count).repeat(3 * 1024 * 1024) }))
  for (const record of records) await log.append(record)
  await log.close()
  assert.deepEqual(await read(path), records)
})

test('appends never get stuck, whenever they come', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined)
  const pending: Promise<void>[] = []
  for (let count = 0; count < 200; count++) {
    pending.push(log.append({ count }))
    if (count % 7 === 0) await pending.at(-1)
    for (let tick = 0; tick < count % 5; tick++) await Promise.resolve()
  }
  await Promise.all(pending)
  await log.close()
  assert.equal((await read(path)).length, 200)
})

test('a closed log refuses', async (t) => {
  const log = await RecordLog.open(await inTemp(t), () => undefined)
  await log.close()
  await assert.rejects(log.append({}))
  await assert.rejects(log.sync())
})

test('after a failed sync a log is written anew, and one that cannot be refuses further records', async (t) => {
  const [path, other] = [await inTemp(t), await inTemp(t)]
  const [log, plain] = [await RecordLog.open(path, () => undefined), await RecordLog.open(other, () => undefined)]
  log.keepShort(() => [{ state: 1 }])
  const handle = await open(path)
  await handle.close()
  const failure = Object.assign(new Error('input/output error'), { code: 'EIO', errno: -5, syscall: 'fdatasync' })
  t.mock.method(Object.getPrototypeOf(handle), 'datasync', () => Promise.reject(failure), { times: 2 })
  for (const one of [log, plain]) await assert.rejects(one.append({ lost: 1 }, true), { code: 'data-dir-unusable' })
  await log.append({ next: 2 }, true)
  await assert.rejects(plain.append({ next: 2 }), { code: 'data-dir-unusable' })
  await Promise.all([log.close(), plain.close()])
  assert.deepEqual(await read(path), [{ state: 1 }, { next: 2 }])
})

test('a changed bit anywhere in a marked log costs one record, and counts as damage until the log is rewritten', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined, { isMarked: true })
  const ends: number[] = []
  for (const record of RECORDS) await log.append(record).then(() => ends.push(log.bytes))
  await log.close()
  const reopen = async (): Promise<[RecordLog, unknown[]]> => {
    const records: unknown[] = []
    return [await RecordLog.open(path, (record) => records.push(record), { isMarked: true }), records]
  }
  for (const [bytes, at] of withEachFlip(await readFile(path))) {
    await writeFile(path, bytes)
    const [damaged, records] = await reopen()
    await damaged.close()
    const lost = ends.findIndex((end) => at < end)
    assert.deepEqual([damaged.flaw, records], ['damaged', RECORDS.toSpliced(lost, 1)], `at ${at}`)
  }
  const [damaged, records] = await reopen()
  damaged.keepShort(() => records)
  await damaged.append({ next: true })
  await damaged.close()
  const [healed, all] = await reopen()
  await healed.close()
  assert.deepEqual([healed.flaw, all], [undefined, [...records, { next: true }]])
})

test('a marked log that is cut or removed is damaged only if the lost records were synced', async (t) => {
  const path = await inTemp(t)
  const log = await RecordLog.open(path, () => undefined, { isMarked: true })
  await log.append(RECORDS[0])
  await log.close()
  const [synced, unmarked] = [log.bytes, await RecordLog.open(path, () => undefined)]
  await unmarked.append(RECORDS[1])
  await unmarked.close()
  for (const [bytes, flaw] of [
    [synced + 9, 'torn'],
    [synced, undefined],
    [synced - 1, 'damaged'],
    [0, 'damaged'],
  ] as const) {
    await truncate(path, bytes)
    const cut = await RecordLog.open(path, () => undefined, { isMarked: true })
    await cut.close()
    assert.equal(cut.flaw, flaw, `cut at ${bytes}`)
  }
  await rm(path)
  const lost = await RecordLog.open(path, () => undefined, { isMarked: true })
  await lost.close()
  assert.equal(lost.flaw, 'damaged')
})
