/** No secret of a command or an agent is in the list of processes, and a restart keeps the agent's arguments. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { findAgentHolder } from '#src/agent/operations/setup/agent-holder.js'
import { Cluster, MAIN, watchCli } from '../testing/cluster.ts'

const PROXY = 'http://ann:s3cr3t@proxy.test:3128'

test('the list of processes shows no secret', { skip: process.platform !== 'linux' && 'NOT RUN: it needs /proc' }, async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('a', { flags: ['--https-proxy', PROXY] })
  const shownOf = (pid: number | undefined): Promise<string> => readFile(`/proc/${pid}/cmdline`, 'latin1')
  assert.match(await shownOf(agent.pid), /\0agent\0$/)
  assert.ok(findAgentHolder(agent.dataDirectory)?.args?.includes(PROXY))

  const server = createServer()
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://ann:s3cr3t@127.0.0.1:${(server.address() as AddressInfo).port}/a?token=s3cr3t`
  const asked = once(server, 'request')
  const args = [MAIN, 'get', url, '--header', 'X-Key: s3cr3t', '-o', '-', '--api', agent.http]
  const command = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const { result } = watchCli(command)
  const [, response] = (await asked) as [unknown, ServerResponse]
  const shown = await shownOf(command.pid)
  response.setHeader('connection', 'close').end('page')
  assert.match(shown, /^polycast get\0*$/)
  assert.equal((await result).stdout, 'page')
})
