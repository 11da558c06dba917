import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runScript } from './script.ts'
import type { ScriptEnd, ScriptRun } from './script.ts'

const MONTH_MS = 30 * 86_400_000

function run(script: string, options: Partial<ScriptRun> = {}): Promise<ScriptEnd> {
  const common = { environment: process.env, input: new Uint8Array(0), timeoutMs: 0, signal: new AbortController().signal }
  return runScript({ script, ...common, ...options })
}

test('a timeout beyond the 24.8-day limit of timers does not end the command early', async () => {
  const { result, output } = await run('sleep 0.1; echo over', { timeoutMs: MONTH_MS })
  assert.deepEqual([result, String(output)], ['done', 'over\n'])
})

test('a command that starts a daemon is done when its shell ends, and the daemon lives on', async () => {
  const { result, output } = await run('sleep 600 & echo $!', { timeoutMs: 300_000 })
  assert.equal(result, 'done')
  // This throws if the daemon is gone.
  process.kill(Number(String(output)), 'SIGKILL')
})

test('when the caller waits for the output, it has the lines of processes that outlive the shell', async () => {
  let shellEnds = 0
  const { result, output } = await run('echo shell; (sleep 0.5; echo later) &', { outputWaitMs: MONTH_MS, onShellEnd: () => shellEnds++ })
  assert.deepEqual([result, String(output), shellEnds], ['done', 'shell\nlater\n', 1])
})

test('when a daemon keeps the output open, the wait for it ends without a failure, and the daemon lives on', async () => {
  const { result, output } = await run('sleep 600 & echo $!', { outputWaitMs: 500 })
  assert.equal(result, 'done')
  process.kill(Number(String(output)), 'SIGKILL')
})
