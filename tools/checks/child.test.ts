import assert from 'node:assert/strict'
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { runChild } from './child.ts'

for (const [stalledSecs, isOverLimit] of [
  [25, false],
  [35, true],
] as const)
  test(`when a long-running child makes no progress for ${stalledSecs} s and the limit is 30 s, it ${isOverLimit ? 'is' : 'is not'} killed`, async (t) => {
    const cwd = mkdtempSync(path.join(tmpdir(), 'polycast-test-'))
    t.after(() => rmSync(cwd, { recursive: true, force: true }))
    t.mock.timers.enable({ apis: ['setInterval'] })
    const progress = { file: path.join(cwd, 'records'), limitMs: 30_000 }
    const running = runChild('sh', ['-c', 'until [ -e done ]; do sleep 0.1; done'], { cwd, limitMs: 2 ** 30, progress })
    await new Promise(setImmediate)
    for (const secs of [20, 20, 20, stalledSecs]) {
      appendFileSync(progress.file, 'a test has ended\n')
      for (let sec = 0; sec < secs; sec++) t.mock.timers.tick(1000)
    }
    appendFileSync(path.join(cwd, 'done'), '')
    assert.equal((await running).isOverLimit, isOverLimit)
  })

test('when a child leaves a process running, that process is killed and reported', async () => {
  const run = async (script: string): Promise<boolean> =>
    (await runChild('sh', ['-c', script], { cwd: '/', limitMs: 2 ** 30 })).leftProcesses
  assert.deepEqual([await run('sleep 3600 &'), await run('true & wait')], [true, false])
})
