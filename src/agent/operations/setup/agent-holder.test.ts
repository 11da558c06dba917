import assert from 'node:assert/strict'
import { relative } from 'node:path'
import { test } from 'node:test'
import { agentArguments, isStartedWith } from './agent-holder.ts'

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
