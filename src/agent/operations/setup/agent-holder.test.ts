import assert from 'node:assert/strict'
import { test } from 'node:test'
import { agentArguments } from './agent-holder.ts'

test('a command line counts as that of an agent only if agent is its command', () => {
  for (const start of ['/usr/bin/polycast', 'node /usr/local/bin/polycast', 'node --enable-source-maps dist/cli/main.js'])
    assert.deepEqual(agentArguments(`${start} agent --name agent`.split(' ')), ['--name', 'agent'])
  for (const line of ['polycast restore agent', 'node polycast.cjs up --name agent', 'node polycast.cjs restore --data polycast agent', ''])
    assert.equal(agentArguments(line.split(' ')), undefined, line)
})
