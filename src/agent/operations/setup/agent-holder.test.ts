import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { agentArguments, findOrphan, isStartedWith } from './agent-holder.ts'
import { logFileIn } from '../startup/background-log.ts'

test('a command line counts as that of an agent only if agent is its command', () => {
  for (const start of ['/usr/bin/polycast', 'node /usr/local/bin/polycast', 'node --enable-source-maps dist/cli/main.js'])
    assert.deepEqual(agentArguments(`${start} agent --name agent`.split(' ')), ['--name', 'agent'])
  for (const line of ['polycast restore agent', 'node polycast.cjs up --name agent', 'node polycast.cjs restore --data polycast agent', ''])
    assert.equal(agentArguments(line.split(' ')), undefined, line)
})

test('an agent counts as started with a file only if its arguments name that file', { skip: process.platform !== 'linux' }, () => {
  const file = import.meta.filename
  const named = (...args: string[]): boolean => isStartedWith({ pid: process.pid, args }, file)
  assert.deepEqual([named('--config', file), named('--config', relative('.', file))], [true, true])
  assert.deepEqual([named(), named('--config', ''), named('--config', process.execPath)], [false, false, false])
})

test(
  'an agent is an orphan when its data directory is removed, but not when only its log is',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const directory = realpathSync(temporaryDirectory(t))
    const [program, log] = [join(directory, 'polycast.mjs'), openSync(logFileIn(directory), 'a')]
    writeFileSync(
      program,
      `const { lockDirectory } = await import(${JSON.stringify(import.meta.resolve('../../transfer/store/lock.js'))})
    await lockDirectory(import.meta.dirname, () => {})
    process.on('message', () => {}).send('locked')`,
    )
    const agent = spawn(process.execPath, [program, 'agent'], { stdio: ['ignore', log, 'inherit', 'ipc'] })
    t.after(() => agent.kill())
    closeSync(log)
    await once(agent, 'message')
    rmSync(logFileIn(directory))
    assert.equal(findOrphan(directory), undefined)
    rmSync(directory, { recursive: true })
    assert.equal(findOrphan(directory)?.pid, agent.pid)
  },
)
