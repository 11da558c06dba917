/** The last answers that an agent finds at its start. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { mkdir, mkdtemp, rm, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { until } from '../../../../system/testing/test-time.ts'
import type { ReplicasParts } from './answer-replicas.ts'
import { startReplicas } from './start-replicas.ts'

const DAY_MS = 86_400_000

/** Starts in a data directory that has answers of these ages, by their names. */
async function start(t: TestContext, staleMs: number, agesMs: Record<string, number>) {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'polycast-answers-'))
  t.after(() => rm(dataDirectory, { recursive: true }))
  const [clock, directory] = [new ManualClock(1_700_000_000_000), join(dataDirectory, 'answers')]
  for (const [name, ageMs] of Object.entries(agesMs)) {
    await mkdir(directory, { recursive: true })
    await writeFile(join(directory, name), name)
    await utimes(join(directory, name), 0, (clock.now() - ageMs) / 1000)
  }
  const calls = { handleOnceLoaded: () => undefined, handle: t.mock.fn() }
  const load = startReplicas({ dataDirectory, clock, staleMs, calls } as unknown as ReplicasParts)
  return { load, names: () => readdirSync(directory), isLoaded: () => calls.handle.mock.callCount() > 0 }
}

test('a start removes expired answers, with stale-tags 0 all of them, and loads nothing if there are none', async (t) => {
  const without = await start(t, DAY_MS, {})
  const some = await start(t, DAY_MS, { expired: 9 * DAY_MS, recent: DAY_MS })
  await until(() => !some.names().includes('expired'))
  await (await some.load()).store.idle()
  assert.deepEqual(some.names(), ['recent'])
  const off = await start(t, 0, { recent: 0 })
  await until(() => off.names().length === 0)
  assert.equal(without.isLoaded(), false)
})
