import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { appendFile, mkdtemp, open, readdir, readlink, rename, rm, stat, truncate, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { describeWholeSource, readAll, rejectsWith, testBytes, type WholeSource } from './testing/source-conformance.ts'
import { openFileSource } from './file-source.ts'

async function folderFor(t: TestContext): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), 'polycast-test-'))
  t.after(() => rm(folder, { recursive: true, force: true }))
  return folder
}

async function writeAt(file: string, position: number, text: string): Promise<void> {
  const handle = await open(file, 'r+')
  await handle.write(text, position)
  await handle.close()
}

/** How often this process has the file open. */
async function timesOpen(file: string): Promise<number> {
  const links = await Promise.all(
    (await readdir('/proc/self/fd')).map((fd) => readlink(`/proc/self/fd/${fd}`).catch(() => 'closed meanwhile')),
  )
  return links.filter((link) => link === file).length
}

function sourceAt(file: string): WholeSource {
  return { open: ({ signal }) => openFileSource(file, signal) }
}

describeWholeSource({
  name: 'file',
  codes: { missing: 'path-not-found', changed: 'path-changed' },
  create: async (bytes) => {
    const folder = await mkdtemp(path.join(tmpdir(), 'polycast-test-'))
    const file = path.join(folder, 'content.bin')
    await writeFile(file, bytes)
    return {
      source: sourceAt(file),
      name: 'content.bin',
      change: async (other) => {
        await writeFile(file, other)
        await utimes(file, 1, 1) // the clock of a file system may not have moved on since the first version
      },
      remove: () => rm(file),
      released: async () => {
        while (process.platform === 'linux' && (await timesOpen(file)) > 0) await new Promise(setImmediate)
      },
      close: () => rm(folder, { recursive: true }),
    }
  },
})

/** Reads a file and does something to it after the first part. */
async function readWhile(file: string, change: () => Promise<void>): Promise<Buffer> {
  const { chunks } = await openFileSource(file, new AbortController().signal)
  const parts: Uint8Array[] = []
  for await (const chunk of chunks) if (parts.push(Uint8Array.from(chunk)) === 1) await change()
  return Buffer.concat(parts)
}

const changes: { name: string; change: (file: string) => Promise<void> }[] = [
  { name: 'is replaced by a longer version', change: (file) => writeFile(file, testBytes(3_500_000, 'b')) },
  { name: 'grows and is written to before that', change: (file) => writeAt(file, 100_000, 'x').then(() => appendFile(file, 'more')) },
  {
    name: 'is written to where it was not read yet, and grows',
    change: (file) => writeAt(file, 2_999_990, 'x').then(() => appendFile(file, 'more')),
  },
  { name: 'becomes shorter', change: (file) => truncate(file, 2_000_000) },
  { name: 'is written to', change: (file) => writeFile(file, testBytes(3_000_000, 'b')).then(() => utimes(file, 1, 1)) },
]

for (const { name, change } of changes) {
  test(`a file that ${name} while it is read is an error`, async (t) => {
    const file = path.join(await folderFor(t), 'f')
    await writeFile(file, testBytes(3_000_000))
    await rejectsWith(
      readWhile(file, () => change(file)),
      'path-changed',
    )
  })
}

test('a file that only grows while it is read, as a log does, is read as long as it was', async (t) => {
  const file = path.join(await folderFor(t), 'log')
  await writeFile(file, testBytes(3_000_000))
  const bytes = await readWhile(file, () => appendFile(file, 'more'))
  assert.deepEqual(bytes, Buffer.from(testBytes(3_000_000)))
})

test('a file whose time changes while it is read, and nothing else, is whole', async (t) => {
  const file = path.join(await folderFor(t), 'f')
  await writeFile(file, testBytes(3_000_000))
  const bytes = await readWhile(file, () => utimes(file, 1, 1))
  assert.deepEqual(bytes, Buffer.from(testBytes(3_000_000)))
})

test('a file whose writer pauses in a part that was not read yet is an error', async (t) => {
  const file = path.join(await folderFor(t), 'f')
  await writeFile(file, testBytes(3_000_000))
  await utimes(file, 1, 1)
  const writer = await open(file, 'r+')
  t.after(() => writer.close())
  await rejectsWith(
    readWhile(file, async () => void (await writer.write('half', 2_000_000))),
    'path-changed',
  )
})

test('a log that was at rest for long and grows while it is read is read as long as it was', async (t) => {
  const file = path.join(await folderFor(t), 'log')
  await writeFile(file, testBytes(3_000_000))
  await utimes(file, 1, 1)
  const bytes = await readWhile(file, () => appendFile(file, 'more'))
  assert.deepEqual(bytes, Buffer.from(testBytes(3_000_000)))
})

test('a file whose system does not tell its length is read to its end', { skip: process.platform !== 'linux' }, async () => {
  for (const file of ['/proc/version', '/proc/sys/kernel/pid_max', '/sys/kernel/mm/transparent_hugepage/enabled']) {
    if (!existsSync(file)) continue
    const { totalBytes, files, chunks } = await openFileSource(file, new AbortController().signal)
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) parts.push(Uint8Array.from(chunk))
    assert.equal(Buffer.concat(parts).toString(), readFileSync(file, 'utf8'))
    assert.equal(totalBytes, Buffer.concat(parts).length)
    assert.deepEqual(files, [], 'a delivery cannot rely on finding the bytes there again')
  }
  // This file has hundreds of kilobytes, which differ at each read.
  const { totalBytes, chunks } = await openFileSource('/proc/self/smaps', new AbortController().signal)
  let text = ''
  for await (const chunk of chunks) text += Buffer.from(chunk).toString('latin1')
  assert.equal(totalBytes, undefined)
  assert.match(text, /\nVmFlags:[^\n]*\n$/)
})

test('a file that is replaced by a rename while it is read is read to its end as it was', async (t) => {
  const folder = await folderFor(t)
  const file = path.join(folder, 'f')
  await writeFile(file, testBytes(3_000_000))
  await writeFile(path.join(folder, 'new'), testBytes(10, 'b'))
  const bytes = await readWhile(file, () => rename(path.join(folder, 'new'), file))
  assert.deepEqual(bytes, Buffer.from(testBytes(3_000_000)))
})

test('the stream tells which file it is', async (t) => {
  const file = path.join(await folderFor(t), 'f')
  await writeFile(file, 'abc')
  const { files, chunks } = await openFileSource(file, new AbortController().signal)
  for await (const _ of chunks);
  const { dev, ino, size, mtimeNs, ctimeNs } = await stat(file, { bigint: true })
  assert.deepEqual(files, [{ path: file, offset: 0, bytes: 3, stamp: { dev, ino, size, mtimeNs, ctimeNs } }])
})

test('a directory is refused', async (t) => {
  await rejectsWith(readAll(sourceAt(await folderFor(t))), 'path-not-readable')
})

test('a pipe is refused and does not hang', async (t) => {
  const file = path.join(await folderFor(t), 'pipe')
  execFileSync('mkfifo', [file])
  await rejectsWith(readAll(sourceAt(file)), 'path-not-readable')
})
