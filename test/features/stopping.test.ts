/** Machines that stop, restart and retire, and the commands for that: `down`, `restart`, `leave`, `up` and `status`. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { Status } from '#src/cli/up/status-report.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, freePort, nextAddress, runCli, until, type Agent, type CliResult } from '../testing/cluster.ts'

async function statusOf(...flags: string[]): Promise<Status & { code: CliResult['code'] }> {
  const { code, stdout } = await runCli('status', '--json', ...flags)
  return { ...(JSON.parse(stdout) as Status), code }
}

async function seesAs(agent: Agent, name: string, state: string): Promise<void> {
  await until(`${agent.name} sees ${name} as ${state}`, async () => {
    const member = (await agent.members()).find((one) => one.name === name)
    return (member?.isStopped === true ? 'stopped' : member?.status) === state
  })
}

function holderOf(directory: string): number | undefined {
  const lock = path.join(directory, 'lock')
  return existsSync(lock) ? (JSON.parse(readFileSync(lock, 'utf8')) as { pid: number }).pid : undefined
}

/** Ends the agent that a command has left in the background. */
function killHolder(directory: string): void {
  const pid = holderOf(directory)
  if (pid !== undefined) process.kill(pid, 'SIGKILL')
}

test('a stopped member is named after a restart of the sender, is waited for on request, and is retired by forget', async (t) => {
  const cluster = await Cluster.open(t)
  const calls = path.join(cluster.directory, 'calls')
  const handlers = ['user:reload', 'query:load'].map((filter) => `${filter}=echo $SERF_SELF_NAME $(cat) | tee -a ${calls}`)
  const config = await cluster.file('web.yaml', Buffer.from(JSON.stringify({ tags: { role: 'web' }, 'event-handlers': handlers })))
  const agents = await cluster.startAll(['s', 'n1', 'n2'], (name) => ({ flags: name === 's' ? [] : ['--config', config] }))
  const [s, n1, n2] = agents as [Agent, Agent, Agent]
  const commands = [
    ['send', config],
    ['event', 'reload'],
    ['query', 'load'],
  ]
  const runAll = (...flags: string[]): Promise<CliResult[]> =>
    Promise.all(commands.map((words) => s.cli(...words, '--to', 'role=web', ...flags)))

  assert.equal((await n2.cli('down')).code, 0)
  await n2.exited()
  await seesAs(s, 'n2', 'stopped')
  await s.end('SIGTERM')
  await s.start()
  await cluster.joined(s, n1)
  for (const { code, stdout, stderr } of await runAll('--no-require-all', '--timeout', '2m'))
    assert.deepEqual([code, /\bn2\b/.test(stdout + stderr)], [0, true], stderr)
  for (const flags of [[], ['--require-all']])
    for (const { code, stdout } of await runAll(...flags, '--timeout', '2s'))
      assert.deepEqual([code, /^n2.*stopped/m.test(stdout)], [3, true], stdout)
  const status = await statusOf('--api', s.http)
  assert.deepEqual([status.code, status.cluster?.alive, status.cluster?.stopped], [0, ['n1', 's'], ['n2']])

  const count = (name: string): number => readFileSync(calls, 'utf8').split(`${name} awaited`).length - 1
  // A starting agent may still receive the earlier event and query, so these get a payload that tells them apart.
  for (const words of commands.slice(1)) words.push('awaited')
  const waiting = runAll('--require-all', '--timeout', '2m')
  await until('n1 has the event and the query', () => count('n1') >= 2)
  await n2.start()
  assert.deepEqual(
    (await waiting).map(({ code }) => code),
    [0, 0, 0],
  )
  await until('n2 has both', () => count('n2') >= 2)
  assert.equal(count('n2'), 2)

  await n2.end('SIGTERM')
  await seesAs(n1, 'n2', 'stopped')
  await n1.cli('forget', 'n2')
  await seesAs(s, 'n2', 'left')
  assert.deepEqual(
    (await runAll('--require-all', '--timeout', '2m')).map(({ code }) => code),
    [0, 0, 0],
  )
})

test(variation('a member in the background restarts, stays away once it is retired, and comes back by up'), async (t) => {
  const data: string[] = []
  t.after(() => data.forEach(killHolder))
  const cluster = await Cluster.open(t)
  const [address, seedData] = [nextAddress(), path.join(cluster.directory, 'data-s')]
  await runCli('init', '--data', seedData, '--name', 's', '--address', address)
  const s = await cluster.start('s', { address })
  const made = await s.cli('token', 'create')
  const token = made.stdout.trim()
  assert.match(made.stderr, new RegExp(`echo ${token} \\| (?:sudo )?polycast up --join \\S+ --token -\\n`))

  data.push(path.join(cluster.directory, 'data-n1'))
  const ports = { 'gossip-port': await freePort(), 'swarm-port': await freePort(), 'http-port': await freePort() }
  const settings = JSON.stringify({ name: 'n1', data: data[0], bind: nextAddress(), ...ports })
  const config = ['--config', await cluster.file('n1.yaml', Buffer.from(settings))]
  const succeed = async (...words: string[]): Promise<void> => {
    const { code, stdout, stderr } = await runCli(...words, ...config)
    assert.equal(code, 0, stdout + stderr)
  }
  await succeed('up', '--join', s.swarm, '--token', token)
  await succeed('up', '--join', 'localhost:9')
  assert.deepEqual(JSON.parse(readFileSync(path.join(data[0]!, 'trust/given-seeds'), 'utf8')), ['localhost:9', s.swarm])

  const { agent } = await statusOf(...config)
  writeFileSync(config[1]!, 'bind: [')
  assert.equal((await runCli('restart', '--data', data[0]!)).code, 2)
  writeFileSync(config[1]!, settings)
  assert.equal((await statusOf(...config)).agent?.pid, agent!.pid, 'an invalid configuration leaves the agent running')
  assert.equal((await runCli('restart', '--data', data[0]!)).code, 0)
  assert.notEqual((await statusOf(...config)).agent!.pid, agent!.pid)

  // Each receiver checks the signed selector, which has no room for so many names.
  const names = ['N1', ...Array.from({ length: 2500 }, (_, index) => `host-${index}.zone.example.test`)]
  await seesAs(s, 'n1', 'alive')
  const list = await cluster.file('hosts', Buffer.from(names.join('\r\n')))
  assert.match((await s.cli('send', list, '--to', `@${list}`)).stderr, /No machine has name=host-0\.zone.* and others/)
  const sending = s.startCli('send', list, '--to', `@${list}`, '--allow', 'selector-unmatched')
  await until('n1 has the file', () => existsSync(path.join(data[0]!, 'files/hosts')))
  sending.kill('SIGINT')
  await sending.result

  assert.equal((await runCli('leave', '--api', agent!.addresses.http)).code, 0)
  await until('n1 has ended', () => !existsSync(path.join(data[0]!, 'lock')))
  await seesAs(s, 'n1', 'left')
  const down = await statusOf(...config)
  assert.deepEqual([down.code, down.state, down.machine?.name, down.machine?.isRetired], [4, 'down', 'n1', true])
  await succeed('restart')
  const retired = await statusOf(...config)
  assert.deepEqual([retired.code, retired.problems[0]?.code, retired.cluster?.alive], [3, 'retired', ['n1']])
  assert.equal((await s.cli('join', retired.agent!.addresses.gossip)).code, 1, 'no member can pull it back')
  await succeed('up')
  await seesAs(s, 'n1', 'alive')
  await succeed('down')
  await seesAs(s, 'n1', 'stopped')
  assert.equal((await statusOf(...config)).machine?.isRetired, false)
})

test('when a lock file is copied or stale, down does not signal the process that it names', async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('n1')
  const copy = path.join(cluster.directory, 'copy')
  cpSync(agent.dataDirectory, copy, { recursive: true })
  const lock = JSON.parse(readFileSync(path.join(copy, 'lock'), 'utf8')) as object
  assert.match((await runCli('down', '--data', copy)).stdout, /is not running/)

  const other = spawn('sleep', ['600'])
  t.after(() => other.kill())
  writeFileSync(path.join(copy, 'lock'), JSON.stringify({ ...lock, pid: other.pid, directory: '' }))
  assert.match((await runCli('down', '--data', copy)).stdout, /is not running/)
  assert.deepEqual([agent.isRunning, other.signalCode], [true, null])
})

test(variation('status, down and restart never mistake another agent for the one that was named'), async (t) => {
  const cluster = await Cluster.open(t)
  const [n1, n2] = [await cluster.start('n1'), await cluster.start('n2')]
  const broken = await cluster.file('broken.yaml', Buffer.from('bind: ['))
  for (const command of ['status', 'down', 'restart'])
    for (const file of [broken, path.join(cluster.directory, 'missing.yaml')]) {
      const { code, stdout, stderr } = await n1.cli(command, '--config', file)
      assert.deepEqual([code, stdout, stderr.includes(file)], [2, '', true], stderr)
    }
  const status = await statusOf('--data', n2.dataDirectory, '--api', n1.http)
  assert.deepEqual([status.code, status.state, status.agent], [4, 'silent', undefined])
  assert.deepEqual([n1.isRunning, n2.isRunning], [true, true])
})

test(variation('restart and down stop a frozen agent cleanly, without killing it'), async (t) => {
  const data: string[] = []
  t.after(() => data.forEach(killHolder))
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('n1')
  data.push(agent.dataDirectory)
  const succeed = async (command: string): Promise<void> => {
    const { code, stderr } = await runCli(command, '--data', agent.dataDirectory)
    assert.deepEqual([code, stderr.includes('is killed')], [0, false], stderr)
  }
  agent.signal('SIGSTOP')
  assert.match((await agent.cli('restart')).stderr, /does not answer at .*\n.*with --data/)
  await succeed('restart')
  await agent.exited()
  process.kill(holderOf(agent.dataDirectory)!, 'SIGSTOP')
  await succeed('down')
  assert.equal(holderOf(agent.dataDirectory), undefined)
})
