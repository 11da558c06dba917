/** Timeouts of the probes of an upstream (`outages.ts`) that expire when a test says so, and never because the machine is busy. */
import type { TestContext } from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import type { UnrulyServer } from '../../../transfer/sources/testing/unruly-server.ts'

const PROBE_MS = 600_000

/** The settings of such a test's cache. Its requests outlast the probes. */
export const PATIENT_SOURCE: HttpSourceOptions = { connectTimeoutMs: PROBE_MS, idleTimeoutMs: 100 * PROBE_MS }

/** Takes over the timers of requests. The returned function waits until the server has had `probes` probes, and lets the last time out. */
export function holdProbeTimeouts(t: TestContext): (server: UnrulyServer, probes: number) => Promise<void> {
  const now = performance.now.bind(performance)
  let skippedMs = 0
  t.mock.method(performance, 'now', () => now() + skippedMs)
  t.mock.timers.enable({ apis: ['setInterval'] })
  return async (server, probes) => {
    await until(() => server.requestsFor('/').length >= probes)
    skippedMs += PROBE_MS
    t.mock.timers.tick(PROBE_MS)
  }
}
