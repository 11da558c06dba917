/** Makes real threads hang. The inspector brings the loop into them, so the product needs no switch for it. */
import type { TestContext } from 'node:test'
import type { ManualClock } from '../../testing/manual-clock.ts'
import { until } from '../../testing/test-time.ts'
import { evaluateIn, ThreadProbe } from '../thread-probe.ts'
import { onThreadReport, type ThreadReport } from '../thread-reports.ts'

export const LOOP = 'for (;;);'
export const PROMISE_LOOP = 'for (;;) await Promise.all([])'

/** Resolves once the thread runs `code`, in a function called `hang`. */
export async function hang(threadId: number, code: string): Promise<void> {
  const begin = `globalThis.isPlanned ??= setImmediate(async function hang() { globalThis.hangs = true; ${code} }); globalThis.hangs`
  while ((await evaluateIn(threadId, begin)) !== true);
}

/** Moves the clock until a thread's watch gives it up. The thread seems to have had a whole core meanwhile. */
export async function untilGivenUp(t: TestContext, clock: ManualClock, threadId: number): Promise<ThreadReport & { state: 'given-up' }> {
  const reports: ThreadReport[] = []
  t.after(onThreadReport((report) => reports.push(report)))
  const stack = t.mock.method(ThreadProbe.prototype, 'stack')
  const usage = t.mock.method(ThreadProbe.prototype, 'usage', function (this: ThreadProbe) {
    return { cpuMs: this.threadId === threadId ? clock.now() : 0, sleepsIn: undefined }
  })
  await until(() => {
    clock.advance(1000)
    return stack.mock.callCount() > 0
  })
  for (const { mock } of [stack, usage]) mock.restore()
  const find = () => reports.find((report) => report.state === 'given-up')
  await until(() => find() !== undefined)
  return find()!
}
