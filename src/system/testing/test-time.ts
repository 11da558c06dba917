/** Time for tests that need both a clock that is moved by hand and turns of the event loop in which files are written. */
import type { ManualClock } from './manual-clock.ts'

/** `until` checks its condition in each of this many turns of the event loop, and less often afterwards. */
const EAGER_TURNS = 200

/** The pause between the later checks. */
const POLL_MS = 5

/** `until` fails when its pauses add up to this time. The time for which the process was starved or stopped does not count. */
const REAL_LIMIT_MS = 60_000

/** `passUntil` fails after this much time on the manual clock. The longest grace period of a delivery is only minutes. */
const CLOCK_LIMIT_MS = 3_600_000

/** Returns a promise to wait for, and the function that resolves it. */
export function gate(): [opened: Promise<void>, open: () => void] {
  let open = (): void => undefined
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return [opened, open]
}

/** Resolves when the condition holds, and fails after a minute. Slow conditions, such as a process's exit, are polled every few ms. */
export async function until(condition: () => boolean): Promise<void> {
  for (let turn = 0; !condition(); turn++) {
    if ((turn - EAGER_TURNS) * POLL_MS > REAL_LIMIT_MS)
      throw new Error(`what the test waits for did not come in ${REAL_LIMIT_MS / 1000} s: ${String(condition)}`)
    await new Promise((resolve) => {
      if (turn < EAGER_TURNS) setImmediate(resolve)
      else setTimeout(resolve, POLL_MS)
    })
  }
}

/** `passUntil` takes this many steps at full speed. Each later step also waits in real time. */
const EAGER_STEPS = 100

/** Advances the clock in small steps, with turns of the event loop between them, until the condition holds. Fails after an hour. */
export async function passUntil(clock: ManualClock, condition: () => boolean): Promise<void> {
  const end = clock.now() + CLOCK_LIMIT_MS
  for (let step = 0; !condition(); step++) {
    if (clock.now() > end) throw new Error(`what the test waits for did not come in an hour of its clock: ${String(condition)}`)
    await pass(clock, 100)
    // Processes and sockets take real time. The manual clock must not advance by hours meanwhile.
    if (step > EAGER_STEPS) await new Promise((resolve) => setTimeout(resolve, 1))
  }
}

/** Lets time pass, with turns of the event loop before and after. File operations end first, so that a slow disk causes no timeout. */
export async function pass(clock: ManualClock, ms: number): Promise<void> {
  await turns()
  await filesIdle()
  clock.advance(ms)
  await turns()
}

/** Waits until this thread has no file operation under way. */
export function filesIdle(): Promise<void> {
  return until(() => !process.getActiveResourcesInfo().some((type) => /^(FSReq|CloseReq)/.test(type)))
}

/** Waits for enough turns of the event loop that the consequences of an event have happened. */
export async function turns(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve))
}
