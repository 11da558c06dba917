/**
 * Keeps a test process from hanging on a lost wake-up of Node's thread pool.
 *
 * On rare occasions `pthread_cond_signal` of glibc 2.36 wakes no thread. A call of `fs` then stays in libuv's queue while all threads of
 * the pool sleep, until the next job arrives. An agent gets one from the heartbeat of its lock, but a test may wait for just that call.
 */
import { access } from 'node:fs'
import { setInterval } from 'node:timers'

const EVERY_MS = 5000

/** Gives the pool a trivial job every few seconds. The timer does not keep the process alive. */
export function keepThreadPoolAwake(): void {
  setInterval(access, EVERY_MS, '.', () => undefined).unref()
}
