import assert from 'node:assert/strict'
import test from 'node:test'
import { mountOf } from './mount-table.ts'
import { hasPoolCalls, inPool, MAX_CALLS } from './pool-calls.ts'

const skip = (mountOf('/proc') === undefined || mountOf('/dev') === undefined) && 'NOT RUN: it needs /proc and /dev as mounts'

test('calls that hang at one file system take only a few threads, and hold up neither its looks nor another one', { skip }, async () => {
  let [begun, answer] = [0, (): void => undefined]
  const hang = new Promise<void>((resolve) => (answer = resolve))
  const call = async (): Promise<void> => {
    begun++
    await hang
    throw new Error('EIO')
  }
  const calls = Promise.allSettled(Array.from({ length: 100 }, () => inPool('/proc/hung', call)))
  await inPool('/dev/healthy', () => Promise.resolve())
  await inPool('/proc/hung', () => Promise.resolve(), 'look')
  assert.deepEqual([begun, hasPoolCalls()], [MAX_CALLS, true])
  answer()
  await calls
  assert.deepEqual([begun, hasPoolCalls()], [100, false])
})
