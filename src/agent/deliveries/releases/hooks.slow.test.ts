import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { ShellHooks } from './hooks.ts'
import type { HookCall } from './hooks.ts'
import type { HookResult } from './hook-result.ts'

const CALL: HookCall = { deliveryId: 'send-1', action: 'deliver', dest: '/srv/app', path: '/srv/app/releases/a' }

function hooksWith(command: string, timeoutMs = 0): ShellHooks {
  return new ShellHooks(() => ({ hooks: [`it=${command}`], timeoutMs, environment: { ...process.env, POLYCAST_CONTENT_ID: 'inherited' } }))
}

async function run(command: string, call: Partial<HookCall> = {}, timeoutMs = 0): Promise<Omit<HookResult, 'durationMs'>> {
  const { durationMs: _, ...result } = await hooksWith(command, timeoutMs).run('it', { ...CALL, ...call })
  return result
}

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await delay(10)
}

/** A zombie has ended, too: in a container nobody may reap it. */
function isRunning(pid: number): boolean {
  try {
    return !/\) Z /.test(fs.readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

/** The process whose id a hook printed first; it is ended after the test. */
function started(context: TestContext, output: string): number {
  const pid = Number.parseInt(output, 10)
  assert.ok(pid > 1, output)
  context.after(() => isRunning(pid) && process.kill(pid, 'SIGKILL'))
  return pid
}

describe('hooks', { concurrency: true }, () => {
  test('a hook gets its call as variables, which the shell does not read as code', async () => {
    const deliveryId = '$(echo no); `echo no` "\''
    const command = 'printf "%s|" "$POLYCAST_ACTION" "$POLYCAST_DELIVERY_ID" "$POLYCAST_DEST" "$POLYCAST_PATH" "$POLYCAST_PREVIOUS_PATH"'
    const { output } = await run(`${command} "$POLYCAST_CONTENT_ID"`, { deliveryId, previousPath: '/old one' })
    assert.equal(output, `deliver|${deliveryId}|/srv/app|/srv/app/releases/a|/old one||`)
  })

  test('a result has the exit code or the signal, and both outputs in their order', async () => {
    assert.deepEqual(withoutUndefined(await run('echo a; echo b >&2; cat; echo c')), { name: 'it', exitCode: 0, output: 'a\nb\nc\n' })
    assert.deepEqual(withoutUndefined(await run('exit 3')), { name: 'it', exitCode: 3, output: '', problem: 'exited with 3' })
    assert.deepEqual(withoutUndefined(await run('kill -9 $$')), {
      name: 'it',
      signal: 'SIGKILL',
      output: '',
      problem: 'was ended by SIGKILL',
    })
    assert.match((await run('/no/such/program')).output, /not found|No such file/)
    assert.match((await run('if then')).output, /syntax error/i)
    assert.match((await run('true', { deliveryId: 'a\0b' })).problem ?? '', /^could not be started/)
  })

  test('a hook that is not configured is refused with the names of those that are; settings are read at each use', async () => {
    let configured: string[] = []
    const hooks = new ShellHooks(() => ({ hooks: configured, timeoutMs: 0, environment: {} }))
    assert.throws(() => hooks.check('a'), { code: 'hook-unknown', message: 'This agent has no hook a; its hooks: none.' })
    configured = ['a=true', 'b=true']
    hooks.check('a')
    assert.throws(() => hooks.check('constructor'), { message: /its hooks: a, b\.$/ })
    assert.equal((await hooks.run('c', CALL)).problem, 'is not in the configuration any more')
  })

  test('a hook that hangs is ended with what it started, even if that ignores SIGTERM or has left with the output', async (context) => {
    const directory = temporaryDirectory(context)
    const script = `trap '' TERM; sleep 600 & echo $! >${directory}/child; setsid sleep 600 & echo $! >${directory}/left; wait`
    assert.equal((await run(script, {}, 2000)).problem, 'ran longer than 2 s')
    started(context, fs.readFileSync(join(directory, 'left'), 'utf8'))
    const child = started(context, fs.readFileSync(join(directory, 'child'), 'utf8'))
    await until(() => !isRunning(child))
  })

  test('a daemon that keeps the output is a success, and goes on writing after the agent has ended', async (context) => {
    const beats = join(temporaryDirectory(context), 'beats')
    const command = `(while :; do head -c 300000 /dev/zero | tr '\\0' '\\n' >&2 || exit; echo >>${beats}; sleep 0.05; done) & echo $! >${beats}.pid`
    const agent = `
    const { ShellHooks } = await import(${JSON.stringify(new URL('hooks.js', import.meta.url).href)})
    const hooks = new ShellHooks(() => ({ hooks: [${JSON.stringify(`it=${command}`)}], timeoutMs: 0, environment: process.env }))
    const { exitCode, problem } = await hooks.run('it', {})
    await hooks.close()
    console.log(exitCode, problem)`
    const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', agent], { encoding: 'utf8' })
    const daemon = started(context, fs.readFileSync(`${beats}.pid`, 'utf8'))
    assert.equal(stdout, '0 undefined\n', stderr)
    const count = (): number => fs.statSync(beats, { throwIfNoEntry: false })?.size ?? 0
    const before = count()
    await until(() => count() > before + 2 || !isRunning(daemon))
    assert.ok(isRunning(daemon))
    process.kill(daemon, 'SIGKILL')
    await until(() => !isRunning(daemon))
  })

  test('of 1 GB of output the last 4 KiB are kept, as whole characters', async () => {
    const { output, problem } = await run("head -c 1000000000 /dev/zero; yes € | head -n 2000 | tr -d '\\n'; printf end")
    assert.deepEqual([output, problem], [`${'€'.repeat(1364)}end`, undefined])
    assert.ok(Buffer.byteLength((await run("head -c 9000 /dev/zero | tr '\\0' '\\377'")).output) <= 4096)
  })

  for (const [last, expected] of [
    ['exit 0', 'done'],
    ['kill $$', 'shutting-down'],
  ]) {
    test(`a hook that has ended by "${last}" just before the agent stops gives ${expected}`, async (context) => {
      const file = join(temporaryDirectory(context), 'pid')
      const hooks = hooksWith(`echo $$ >${file}.new; mv ${file}.new ${file}; ${last}`)
      const outcome = hooks.run('it', CALL).then(
        ({ problem }) => problem ?? 'done',
        (error: unknown) => asPolycastError(error).code,
      )
      // The event loop stands still meanwhile, so the agent does not hear of the end.
      while (!fs.existsSync(file) || isRunning(Number(fs.readFileSync(file, 'utf8')))) spawnSync('sleep', ['0.01'])
      await hooks.close()
      assert.equal(await outcome, expected)
    })
  }

  test('the end of the agent ends a hook, and that is no failure of the hook', async () => {
    const hooks = hooksWith('sleep 600')
    const refused = assert.rejects(hooks.run('it', CALL), { code: 'shutting-down' })
    await hooks.close()
    await refused
    await assert.rejects(hooks.run('it', CALL), { code: 'shutting-down' })
  })
})
