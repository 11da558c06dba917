import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { ManualClock } from './testing/manual-clock.ts'
import { onAbort, pause, unlessAborted, within } from './waiting.ts'

const never = (): Promise<never> => new Promise(() => undefined)

test('a listener is called once, at once for a signal that has aborted, and not after its removal', () => {
  const abort = new AbortController()
  let calls = 0
  const count = (): void => void calls++
  onAbort(abort.signal, count)
  onAbort(abort.signal, count)()
  abort.abort()
  assert.equal(calls, 1)
  onAbort(abort.signal, count)
  assert.equal(calls, 2)
})

test('an abort ends the wait for work, and a later failure of the work harms nobody', async () => {
  const abort = new AbortController()
  let failLater = (_error: Error): void => undefined
  const waiting = unlessAborted(new Promise((_resolve, reject) => (failLater = reject)), abort.signal)
  abort.abort(new Error('enough'))
  await assert.rejects(waiting, /enough/)
  failLater(new Error('too late'))
  await assert.rejects(
    unlessAborted(Promise.resolve(1), abort.signal, () => new Error('own words')),
    /own words/,
  )
})

test('a pause and a timeout end on time or at the abort', async () => {
  const clock = new ManualClock()
  const abort = new AbortController()
  const timed = [pause(clock, 10), within(clock, 10, never())]
  const cut = [pause(clock, 99, abort.signal), within(clock, 99, never(), abort.signal)]
  clock.advance(10)
  assert.deepEqual(await Promise.all(timed), [undefined, undefined])
  assert.equal(clock.pending, 2)
  abort.abort()
  await Promise.all([...cut, pause(clock, 99, abort.signal), within(clock, 99, never(), abort.signal)])
  assert.equal(clock.pending, 0)
})

test('no wait leaves a listener or a timer behind', async () => {
  const clock = new ManualClock()
  const { signal } = new AbortController()
  assert.equal(await unlessAborted(Promise.resolve(1), signal), 1)
  await assert.rejects(unlessAborted(Promise.reject(new Error('failed')), signal), /failed/)
  assert.equal(await within(clock, 10, Promise.resolve(2), signal), 2)
  await assert.rejects(within(clock, 10, Promise.reject(new Error('failed')), signal), /failed/)
  assert.equal(clock.pending, 0)
  const paused = pause(clock, 10, signal)
  clock.advance(10)
  await paused
  assert.deepEqual(getEventListeners(signal, 'abort'), [])
})

test('many waits share a signal without a warning', (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => undefined)
  const { signal } = new AbortController()
  for (let count = 0; count < 20; count++) onAbort(signal, () => undefined)
  assert.equal(warn.mock.callCount(), 0)
})
