import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fail } from '../../../system/errors.ts'
import type { HookResult } from '../../../agent/deliveries/releases/hook-result.ts'
import { ShellHooks } from '../../../agent/deliveries/releases/hooks.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { RemoteShell } from '../../shared/remote-shell.ts'
import { runHook } from './direct-hook.ts'
import { HostShell } from './host-shell.ts'
import { LocalHost, skipWithout } from './testing/local-host.ts'

const CALL = { deliveryId: 'send-1', action: 'deliver', path: '/srv/app', dest: '/srv/app' } as const
const LONG_MS = 600_000

async function logIn(t: TestContext, program: string): Promise<{ shell: HostShell; home: string }> {
  const home = mkdtempSync(join(tmpdir(), 'polycast-hook-'))
  const target = { name: 'web1', host: 'web1', user: undefined, port: undefined }
  // Killing ssh does not reach the host's processes, so the shell has a session of its own.
  const remote = new RemoteShell(target, `sh -c ${shellWord(`HOME=${shellWord(home)} setsid -w ${program}; :`)}`)
  t.after(() => remote.close().finally(() => rmSync(home, { recursive: true })))
  await remote.logIn()
  const shell = new HostShell(remote)
  shell.tools = new Set(['setsid'])
  return { shell, home }
}

function run(shell: HostShell, command: string, show?: (lines: string[]) => void, timeoutMs = LONG_MS): Promise<HookResult> {
  return runHook(shell, { name: 'then', command, timeoutMs }, CALL, show)
}

function runAsAgent(command: string): Promise<HookResult> {
  return new ShellHooks(() => ({ hooks: [`then=${command}`], timeoutMs: LONG_MS, environment: process.env })).run('then', CALL)
}

for (const program of ['dash', 'bash', 'busybox sh']) {
  const isThere = existsSync('/proc/self') && ['/bin', '/usr/bin'].some((folder) => existsSync(join(folder, program.split(' ')[0]!)))
  const options = { skip: !isThere && `NOT RUN: it needs Linux and ${program}` }

  test(`in ${program}, a hook has the result, the children, the descriptors and the signals of an agent's hook`, options, async (t) => {
    const { shell } = await logIn(t, program)
    for (const command of [
      'echo last words; kill -KILL $$',
      'kill -TERM $$',
      'echo Killed >&2; exit 137',
      'read -r children </proc/$$/task/$$/children; echo "children: $children"',
      'exec ls /proc/self/fd',
      'exec grep -e SigIgn -e SigBlk /proc/self/status',
      'seq 20000',
      'sh -c "exit 3"\necho restarted',
    ]) {
      const expected = JSON.stringify({ ...(await runAsAgent(command)), durationMs: 0 })
      for (const show of [undefined, () => undefined])
        assert.equal(JSON.stringify({ ...(await run(shell, command, show)), durationMs: 0 }), expected, command)
    }
  })

  test(`in ${program}, a progress bar is shown before its line ends`, options, async (t) => {
    const { shell, home } = await logIn(t, program)
    const shown: string[] = []
    const { output } = await run(shell, String.raw`printf '10 %%\r'; until [ -e seen ]; do sleep 0.02; done; printf full`, (lines) => {
      shown.push(...lines)
      writeFileSync(join(home, 'seen'), '')
    })
    assert.deepEqual([shown, output], [['10 %', 'full'], '10 %\rfull'])
  })

  test(`in ${program}, a hook that ignores SIGTERM is killed after its timeout`, options, async (t) => {
    const { shell } = await logIn(t, program)
    const { exitCode, signal, problem } = await run(shell, "trap '' TERM; sleep 600", undefined, 200)
    assert.deepEqual([exitCode, problem], [undefined, 'ran longer than 200 ms'])
    // On a busy machine the timeout may come before the trap.
    assert.match(signal!, /^SIG(KILL|TERM)$/)
  })

  test(`in ${program}, a hook that prints goes on after the connection is lost`, options, async (t) => {
    const { shell, home } = await logIn(t, program)
    const command = 'echo begun; until [ -e lost ]; do sleep 0.02; done; seq 100000 && : >ended'
    const losing = run(shell, command, () => shell.remote.abort(fail('ssh-lost', { host: 'web1', reason: 'it was cut' })))
    await assert.rejects(losing, { code: 'ssh-lost' })
    writeFileSync(join(home, 'lost'), '')
    while (!existsSync(join(home, 'ended'))) await sleep(20)
  })
}

for (const tools of ['gnu', 'busybox'] as const)
  test(
    `with ${tools}, a check finds the destination's siblings, but no file that it may derive`,
    { skip: skipWithout(tools) },
    async (t) => {
      const host = new LocalHost(t, tools)
      const many = Object.fromEntries(Array.from({ length: 120 }, (_, index) => [`part ${index}`, '.']))
      const files = { ...many, '.env': 'env ', conf: 'old ', 'conf.d/site': 'site ', 'conf.db': 'in use' }
      mkdirSync(host.at('etc/conf.d'), { recursive: true })
      for (const [name, text] of Object.entries(files)) writeFileSync(host.at('etc', name), text)
      writeFileSync(join(host.sources, 'conf'), 'new ')
      const names = readdirSync(host.at('etc'))
      const command = 'cd "${POLYCAST_PATH%/*}" && cat .env conf conf.d/* part* && echo derived >conf.db && rm conf.db'
      const { status, beforeHook } = await host.send('conf', 'etc/conf', {
        order: { check: { name: 'check', command, timeoutMs: LONG_MS } },
      })
      assert.deepEqual([status, beforeHook!.output], ['done', `env new site ${'.'.repeat(120)}`])
      assert.deepEqual([readdirSync(host.at('etc')), readFileSync(host.at('etc/conf.db'), 'utf8')], [names, 'in use'])
    },
  )
