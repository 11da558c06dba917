import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { FileCalls, FileSystem } from './file-calls.ts'
import { WINDOW_BYTES, WriteBack } from './write-back.ts'

const HALF = WINDOW_BYTES / 2

interface Disk {
  readonly fileSystem?: FileSystem
  readonly hasLibrary?: boolean
  readonly keptWindows?: number
  /** Decides how a call ends. */
  readonly answer?: (call: string) => Promise<void> | undefined
}

/** A `WriteBack` on a disk that lists its calls, each with its window. */
function follow({ fileSystem = 'ext4', hasLibrary = true, keptWindows = Infinity, answer }: Disk = {}) {
  const made: string[] = []
  const failures: unknown[] = []
  const make = async (call: string): Promise<void> => {
    made.push(call)
    await answer?.(call)
  }
  const ranged = (name: string) => (_fd: number, position: number) => make(`${name} ${position / WINDOW_BYTES}`)
  const calls = { startWriting: ranged('start'), writeAndWait: ranged('wait'), dropPages: ranged('drop') } as unknown as FileCalls
  const writeBack = new WriteBack(
    {
      use: (work) => work(3),
      keptBytes: () => keptWindows * WINDOW_BYTES,
      drop: (given, position, bytes) => given.dropPages(3, position, bytes),
      failed: (error) => failures.push(error),
    },
    { fileCalls: () => (hasLibrary ? calls : undefined), fileSystemOf: async () => fileSystem, syncData: () => make('fdatasync') },
  )
  const write = async (...windows: number[]): Promise<void> => {
    for (const window of windows) {
      writeBack.wrote(window * WINDOW_BYTES, WINDOW_BYTES)
      await turn()
    }
  }
  return { writeBack, made, failures, write, sync: () => writeBack.sync(() => make('fsync')) }
}

const errno = (code: string): Promise<never> => Promise.reject(Object.assign(new Error(code), { code }))

test('a window is written back once it is full, in whatever order its parts come', async () => {
  const { writeBack, made } = follow()
  writeBack.wrote(HALF, WINDOW_BYTES)
  await turn()
  assert.deepEqual(made, [])
  writeBack.wrote(3 * HALF, HALF)
  writeBack.wrote(0, HALF)
  await turn()
  assert.deepEqual(made, ['start 1', 'start 0'])
})

test('windows that never fill are written back too, the oldest first', async () => {
  const { writeBack, made } = follow()
  for (let window = 0; window < 18; window++) writeBack.wrote(window * WINDOW_BYTES, HALF)
  await turn()
  assert.deepEqual(made, ['start 0', 'start 1'])
})

test("the disk's own cache is flushed now and then", async () => {
  const { write, made } = follow()
  await write(...Array.from({ length: 17 }, (_, window) => window))
  assert.deepEqual(made.slice(14), ['start 14', 'fdatasync', 'start 16'])
})

test('fdatasync serves without the C library, on other file systems and in a sandbox; memory needs nothing', async () => {
  const cases: [Disk, string[]][] = [
    [{ hasLibrary: false, keptWindows: 1 }, ['fdatasync', 'fdatasync']],
    [{ fileSystem: 'other' }, ['fdatasync', 'fdatasync']],
    [{ answer: (call) => (call.startsWith('start') ? errno('ENOSYS') : undefined) }, ['start 0', 'fdatasync']],
    [{ fileSystem: 'memory' }, []],
  ]
  for (const [disk, expected] of cases) {
    const { write, made, sync } = follow(disk)
    await write(0, 1)
    await sync()
    assert.deepEqual(made, [...expected, 'fsync'])
  }
})

test('the least recently used window is dropped, after it has reached the disk', async () => {
  const { writeBack, write, made } = follow({ keptWindows: 2 })
  await write(0, 1)
  writeBack.used(0, 1)
  await write(2)
  assert.deepEqual(made, ['start 0', 'start 1', 'start 2', 'wait 1', 'drop 1'])
})

test('a file that is only read is never synced', async () => {
  const { writeBack, made } = follow({ keptWindows: 1 })
  writeBack.used(0, 2 * WINDOW_BYTES)
  await turn()
  assert.deepEqual(made, ['drop 0'])
})

test('every later sync reports the error of an early one, also of one that is still running', async () => {
  const { promise: held, resolve: release } = Promise.withResolvers<void>()
  const { write, sync, made, failures } = follow({ hasLibrary: false, answer: () => held.then(() => errno('EIO')) })
  await write(0)
  const synced = sync()
  release()
  await assert.rejects(synced, { code: 'EIO' })
  await assert.rejects(sync(), { code: 'EIO' })
  assert.deepEqual([made, failures.length], [['fdatasync'], 1])
})

test('hanging disks take two threads at most, and hold up no sync of another file', async () => {
  const { promise: held, resolve: release } = Promise.withResolvers<void>()
  const files = [follow({ answer: () => held }), follow({ answer: () => held }), follow(), follow()] as const
  for (const { write } of files) await write(0)
  await files[2].sync()
  assert.deepEqual([files[2].made, files[3].made], [['fsync'], []])
  release()
  await turn()
  assert.deepEqual([files[2].made, files[3].made], [['fsync'], ['start 0']])
})
