/** Releases whose process is killed between any two steps, and whose calls are then repeated. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { TestContext } from 'node:test'
import { sampled, sampleOf } from '../../../core/lib/testing/sampling.ts'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import type { History } from './history.ts'
import { Bed, versionIn } from './testing/bed.ts'
import type { Job } from './testing/until-killed.worker.ts'

const WORKER = join(import.meta.dirname, 'testing', 'until-killed.worker.js')

function runUntilKilled(jobs: readonly Job[]): number[] {
  const { signal, stdout, stderr } = spawnSync(process.execPath, [WORKER], { input: JSON.stringify(jobs), encoding: 'utf8' })
  assert.equal(signal, 'SIGKILL', stderr)
  return JSON.parse(stdout) as number[]
}

/** A destination with the releases `before` for each step of the job, as the kill at that step left it. */
async function killedAtEachStep(context: TestContext, before: string[], job: Pick<Job, 'action' | 'version'>): Promise<string[]> {
  const top = fastDirectory(context)
  const model = new Bed(join(top, 'model'))
  // The model is dated ahead of its copies, whose files would otherwise count as written by the machine, and be rescued.
  const later = Date.now() + 3_600_000
  const clock = context.mock.method(Date, 'now', () => later)
  for (const version of before) await model.deliver(version)
  clock.mock.restore()
  const jobAt = (haltAt: number): Job => {
    const directory = join(top, String(haltAt))
    fs.cpSync(join(top, 'model/root'), join(directory, 'root'), { recursive: true, verbatimSymlinks: true })
    fs.writeFileSync(join(directory, 'hooks'), '')
    return { ...job, directory, haltAt }
  }
  const [steps = 0] = runUntilKilled([jobAt(0)])
  assert.ok(steps >= 10, `${steps} steps`)
  context.diagnostic(`${steps} steps`)
  const jobs = sampleOf(Array.from({ length: steps }, (_, step) => step + 1)).map(jobAt)
  runUntilKilled(jobs)
  return jobs.map(({ directory }) => directory)
}

/** The hooks of a delivery whose end the history has. */
function recordedHooks(bed: Bed, deliveryId: string): number {
  const path = bed.at('.polycast-releases.json')
  const { switches = [] } = fs.existsSync(path) ? (JSON.parse(fs.readFileSync(path, 'utf8')) as History) : {}
  const { hook, rollbackHook } = switches.find((one) => one.deliveryId === deliveryId) ?? {}
  return [hook, rollbackHook].filter((result) => result !== undefined).length
}

/** The agent's store removes at its start what an output left aside. */
function restart(directory: string): Bed {
  const bed = new Bed(directory)
  const names = fs.existsSync(bed.at('releases')) ? fs.readdirSync(bed.at('releases')) : []
  for (const name of names) if (name.startsWith('.polycast-')) fs.rmSync(bed.at('releases', name), { recursive: true })
  return bed
}

const THREE = ['v1', 'v2', 'v3']
const CASES = [
  { before: [], action: 'deliver', version: 'v1', hooks: ['deliver v1'], current: 'v1', kept: ['v1'] },
  { before: [], action: 'deliver', version: 'bad', hooks: ['deliver bad'], current: 'none', kept: ['bad'] },
  { before: THREE, action: 'deliver', version: 'v4', hooks: ['deliver v4'], current: 'v4', kept: ['v2', 'v3', 'v4'] },
  { before: THREE, action: 'deliver', version: 'bad', hooks: ['deliver bad', 'rollback v3'], current: 'v3', kept: ['bad', ...THREE] },
  { before: THREE, action: 'undo', version: 'v3', hooks: ['undo v2'], current: 'v2', kept: THREE },
] as const

for (const { before, action, version, hooks, current, kept } of CASES) {
  test(
    sampled(`${action} ${version} after ${before.length} releases: killed at any step and repeated, it comes to the same end`),
    async (context) => {
      const directories = await killedAtEachStep(context, [...before], { action, version })
      const repeat = async (directory: string): Promise<void> => {
        const bed = restart(directory)
        assert.ok([before.at(-1) ?? 'none', version, current].includes(bed.current), directory)
        if (bed.current !== 'none') assert.equal(fs.readFileSync(bed.at('current/lib/same'), 'utf8'), 'always', directory)
        const recorded = recordedHooks(bed, action === 'undo' ? `undo ${version}` : version)
        const ran = fs.readFileSync(join(directory, 'hooks'), 'utf8').split('\n')
        assert.deepEqual(ran.slice(0, recorded), hooks.slice(0, recorded), directory)

        const { error, hook } = await (action === 'undo' ? bed.undo(version) : bed.deliver(version))
        assert.deepEqual([error?.code, hook?.output], [version === 'bad' ? 'hook-failed' : undefined, action], directory)
        const again = bed.calls.map((call) => `${call.action} ${versionIn(call.path)}`)
        assert.deepEqual(again, hooks.slice(recorded), directory)
        assert.deepEqual([bed.current, bed.kept], [current, kept], directory)
        const names = ['.polycast-releases.json', ...(current === 'none' ? [] : ['current']), 'releases']
        assert.deepEqual(fs.readdirSync(bed.at()).toSorted(), names, directory)
      }
      await Promise.all(directories.map(repeat))
    },
  )
}

test(
  sampled('a later delivery that comes before the repeated call never takes a failed release for the one before it'),
  async (context) => {
    const overtake = async (directory: string): Promise<void> => {
      const bed = restart(directory)
      assert.equal((await bed.deliver('v2')).previousPath, bed.folderOf('v1'), directory)
      await bed.releases.abandon(bed.place, 'bad')
      await bed.undo('v2')
      assert.deepEqual([bed.current, bed.kept], ['v1', ['v1', 'v2']], directory)
    }
    await Promise.all((await killedAtEachStep(context, ['v1'], { action: 'deliver', version: 'bad' })).map(overtake))
  },
)
