import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { DeliveredRecords, formatLine, formatRecord, parseRecord, type RecordLine } from './delivered.ts'

test('a record that cannot be written is kept in memory until the next one is written', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'polycast-records-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  const records = new DeliveredRecords(directory)
  const write = (content: string): Promise<void> => records.write('/dest', { content, isBegun: false, at: 0 }, () => [], false)
  await write('first')
  const rename = t.mock.method(fs.promises, 'rename', () => Promise.reject(new Error('the disk is full')))
  await assert.rejects(write('second'), /the disk is full/)
  assert.equal((await records.read('/dest'))?.content, 'second')
  rename.mock.restore()
  await write('third')
  assert.equal((await records.read('/dest'))?.content, 'third')
})

const LINUX = { skip: process.platform !== 'linux' && 'NOT RUN: it needs Linux' }

test('a record has the sticky bit, so that systemd-tmpfiles spares it in /var/tmp', LINUX, async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'polycast-records-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  await new DeliveredRecords(directory).write('/dest', { content: 'id', isBegun: false, at: 0 }, () => [], false)
  assert.equal(fs.statSync(join(directory, fs.readdirSync(directory)[0]!)).mode & 0o7777, 0o1600)
})

test('a long record passes its lines on, and one that is cut off is not trusted', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'polycast-records-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  const records = new DeliveredRecords(directory)
  const head = { content: 'id', isBegun: false, at: 0 }
  const paths = Array.from({ length: 3000 }, (_, index) => `${'ü'.repeat(index % 300)}${index}`)
  const text = paths.map((path) => `${formatLine(path, { kind: 'directory', mode: 0o755 })}\n`).join('')
  for (const isDropped of [(index: number) => index % 7 === 0, (index: number) => index > 5]) {
    await records.write('/dest', head, () => [Buffer.from(text)], false)
    const [record, lines] = [(await records.open('/dest'))!, [] as RecordLine[]]
    assert.equal(await record.forEach((line) => lines.push(line)), true)
    await records.write('/dest', head, () => record.without(lines.filter((_, index) => isDropped(index))), false)
    await record.close()
    assert.deepEqual(
      [...(await records.read('/dest'))!.entries.keys()],
      paths.filter((_, index) => !isDropped(index)),
    )
  }
  const file = join(directory, fs.readdirSync(directory)[0]!)
  fs.truncateSync(file, fs.readFileSync(file).lastIndexOf('['))
  assert.equal(await records.read('/dest'), undefined)
})

test('a long record is given in parts that keep the lines of a path together, and is not kept in memory', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'polycast-records-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  const records = new DeliveredRecords(directory)
  const lineOf = (index: number): string => `${formatLine(String(index).padStart(300, 'x'), { kind: 'directory', mode: 0o755 })}\n`
  const piece = Buffer.from(Array.from({ length: 1000 }, (_, index) => lineOf(index).repeat(3)).join(''))
  await records.write('/dest', { content: 'first', isBegun: false, at: 0 }, () => [piece], false)
  const [record, parts] = [(await records.open('/dest'))!, [] as number[][]]
  assert.ok(await record.inParts(async ({ entries }) => void parts.push([...entries.values()].map(({ length }) => length))))
  await record.close()
  assert.ok(parts.every(({ length }) => length < 500))
  assert.deepEqual(
    parts.flat(),
    Array.from({ length: 1000 }, () => 3),
  )

  t.mock.method(fs.promises, 'mkdir', () => Promise.reject(new Error('the disk is full')))
  const lines = (): Buffer[] => Array.from({ length: 20 }, () => piece)
  await assert.rejects(records.write('/dest', { content: 'second', isBegun: false, at: 0 }, lines, false), /the disk is full/)
  assert.equal((await records.read('/dest'))?.content, 'first')
})

test('a record with a changed bit is not trusted or means the same, and one without a checksum is trusted', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'polycast-records-'))
  t.after(() => fs.rmSync(directory, { recursive: true }))
  const [head, line] = [{ content: 'id', isBegun: false, at: 10 }, formatLine('logs1', { kind: 'directory', mode: 0o750 })]
  await new DeliveredRecords(directory).write('/dest', head, () => [Buffer.from(`${line}\n`)], false)
  const bytes = fs.readFileSync(join(directory, fs.readdirSync(directory)[0]!))
  const whole = await parseRecord(bytes, '/dest')
  assert.deepEqual(await parseRecord(Buffer.from(formatRecord('/dest', head, [line])), '/dest'), whole)
  assert.equal(whole?.entries.size, 1)
  for (const [at, byte] of bytes.entries())
    assert.deepEqual((await parseRecord(Buffer.from(bytes).fill(byte ^ 1, at, at + 1), '/dest')) ?? whole, whole, `at ${at}`)
})
