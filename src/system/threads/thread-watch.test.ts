/** The watch's verdicts on made-up threads. `on-demand-thread.test.ts` has real ones. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { BroadcastChannel } from 'node:worker_threads'
import type { PolycastError } from '../errors.ts'
import { ManualClock } from '../testing/manual-clock.ts'
import type { ThreadReport } from './thread-reports.ts'
import { ThreadWatch } from './thread-watch.ts'

class FakeThread {
  readonly name = 'data'
  readonly signs = { beats: 1, running: 0, path: '/mnt/a' }
  readonly probe = {
    threadId: 1,
    idleMs: () => this.idleMs,
    usage: () => ({ cpuMs: this.cpuMs, sleepsIn: this.sleepsIn }),
    stack: () => Promise.resolve(['spin (a.js:1:1)']),
  }
  readonly reports: string[] = []
  readonly #clock = new ManualClock()
  readonly watch: ThreadWatch
  idleMs = 0
  cpuMs = 0
  sleepsIn: string | undefined
  pings = 0
  error: PolycastError | undefined
  isToldToEnd = false

  constructor(t: TestContext) {
    t.mock.method(BroadcastChannel.prototype, 'postMessage', ({ state }: ThreadReport) => this.reports.push(state))
    this.watch = new ThreadWatch(this, { clock: this.#clock })
  }

  ping(): void {
    this.pings++
  }

  isEnding(): boolean {
    return this.isToldToEnd || this.error !== undefined
  }

  giveUp(error: PolycastError): void {
    this.error = error
  }

  /** Calls `each` once a second. */
  async pass(seconds: number, each: () => unknown = () => undefined): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      each()
      this.#clock.advance(1000)
      await new Promise(setImmediate)
    }
  }
}

test('an idle thread is never woken, and a busy one that takes its messages or calls the disk is left alone', async (t) => {
  const thread = new FakeThread(t)
  await thread.pass(100, () => (thread.idleMs += 1000))
  assert.equal(thread.pings, 0)
  await thread.pass(100, () => {
    thread.cpuMs += 1000
    thread.signs.beats = 1 + thread.pings
  })
  await thread.pass(100, () => {
    thread.cpuMs += 1000
    thread.signs.running = ++thread.signs.beats
  })
  assert.deepEqual(thread.reports, [])
})

for (const [what, share, sleepsIn, reason] of [
  ['loops', 1, undefined, /endless loop/],
  ['loops on half a core', 0.5, undefined, /endless loop/],
  ['waits for a lock', 0, '__futex_wait', /deadlocked/],
] as const) {
  test(`a thread that ${what} is given up within 30 s`, async (t) => {
    const thread = new FakeThread(t)
    thread.sleepsIn = sleepsIn
    await thread.pass(28, () => (thread.cpuMs += 1000 * share))
    assert.match(thread.error!.message, reason)
    thread.watch.end()
    assert.deepEqual(thread.reports.slice(-2), ['given-up', 'exited'])
  })
}

test('a thread that gets no CPU is reported and kept, even if a suspension is charged to it', async (t) => {
  const thread = new FakeThread(t)
  await thread.pass(30)
  assert.deepEqual(thread.reports, ['slow'])
  thread.cpuMs += 3_600_000
  await thread.pass(300, () => (thread.cpuMs += 10))
  await thread.pass(1, () => thread.signs.beats++)
  assert.deepEqual([thread.reports, thread.error], [['slow', 'answers'], undefined])
})

test('a thread in a slow system call is blocked until the call returns', async (t) => {
  const thread = new FakeThread(t)
  thread.sleepsIn = 'io_schedule'
  await thread.pass(50)
  assert.match(thread.watch.blockage!.message, /one system call for \d+ s \(io_schedule\)/)
  await thread.pass(1, () => thread.signs.beats++)
  assert.deepEqual([thread.reports, thread.error, thread.watch.blockage], [['blocked', 'answers'], undefined, undefined])
})

test('a thread on a dead disk is given up after the stall timeout, and stays blocked until it exits', async (t) => {
  const thread = new FakeThread(t)
  thread.signs.running = 7
  await thread.pass(300)
  assert.deepEqual([thread.error?.code, thread.error?.params], ['disk-stalled', { path: '/mnt/a', seconds: 60, mount: '' }])
  assert.deepEqual([thread.reports, thread.watch.blockage?.code], [['blocked', 'given-up'], 'disk-stalled'])
  thread.watch.end()
  assert.deepEqual([thread.reports.at(-1), thread.watch.blockage], ['exited', undefined])
})

test('a thread that was told to end and does not exit is blocked', async (t) => {
  const thread = new FakeThread(t)
  thread.isToldToEnd = true
  thread.sleepsIn = '__futex_wait'
  await thread.pass(100, () => (thread.idleMs += 1000))
  assert.deepEqual(thread.reports, ['blocked'])
})
