import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

const options = { skip: process.platform === 'win32' }

/** Runs `before`, the guard and `after` in a new process, and returns whether its debugger is open then. */
function hasDebugger(flags: string[], before: string, after = '', NODE_OPTIONS = ''): boolean {
  const script = `
    import { once } from 'node:events'
    import { url } from 'node:inspector'
    import { setTimeout as delay } from 'node:timers/promises'
    import { guardAgainstEarlySignals } from '${new URL('./early-signals.js', import.meta.url).href}'
    ${before}
    guardAgainstEarlySignals()
    ${after}
    process.stdout.write(String(url() !== undefined))
    process.exit()`
  const env = { ...process.env, NODE_OPTIONS }
  const args = [...flags, '--input-type=module', '-e', script]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', env, timeout: 60_000 })
  assert.equal(status, 0, stderr)
  return stdout === 'true'
}

test('a debugger that a signal has opened is closed, and later signals neither open it nor end the process', options, () => {
  const before = "process.kill(process.pid, 'SIGUSR1'); while (url() === undefined) await delay(5)"
  const after = `
    setInterval(() => undefined, 1000)
    // Node acts twice on one signal, so the debugger may open again until the guard's next look.
    do await delay(200)
    while (url() !== undefined)
    for (const signal of ['SIGHUP', 'SIGUSR1', 'SIGUSR2']) {
      process.kill(process.pid, signal)
      await once(process, signal)
    }`
  assert.equal(hasDebugger(['--inspect-port=0'], before, after), false)
})

test('a debugger that the user has asked for stays open', options, () => {
  assert.equal(hasDebugger(['--inspect=0'], ''), true)
  assert.equal(hasDebugger([], '', '', '--inspect=0'), true)
})
