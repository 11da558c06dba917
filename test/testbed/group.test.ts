/** An auto-scaling group on a LAN: its machines are replaced one after the other, and only their boot line runs on them. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { UpResult } from '#src/agent/operations/setup/bring-up.js'
import { Cluster, MAIN, until, watchCli, type CliResult } from '../testing/cluster.ts'
import { Lan } from './testing/lan.ts'

const SIZE = 8
/** Three replacements cover each way to end once. GROUP_REPLACEMENTS=50 makes a long run. */
const REPLACEMENTS = Number(process.env['GROUP_REPLACEMENTS'] ?? 3)
const RELEASE = 'the standing release\n'

interface Machine {
  readonly host: number
  readonly data: string
  readonly agent: NonNullable<UpResult['agent']>
}

test('the newcomers of a group take recycled names and addresses with one token, and get the standing release', async (t) => {
  // Host 0 is the seed. One host is spare, so that names and addresses come back in other pairs.
  const lan = Lan.up({ prefix: 'group', hosts: SIZE + 2 })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const run = (host: number, ...args: string[]): Promise<CliResult> => {
    const [program = '', ...rest] = [...lan.launcher(host), process.execPath, MAIN, ...args]
    return watchCli(spawn(program, rest, { stdio: ['ignore', 'pipe', 'pipe'] })).result
  }
  const succeed = async (host: number, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await run(host, ...args)
    assert.equal(code, 0, `${args[0]}: ${stdout}${stderr}`)
    return stdout
  }
  let disks = 0
  const boot = async (host: number, name: string, ...flags: string[]): Promise<Machine> => {
    const data = path.join(cluster.directory, `disk${disks++}`)
    const { agent } = JSON.parse(await succeed(host, 'up', '--json', '--data', data, '--name', name, ...flags)) as UpResult
    return { host, data, agent: agent! }
  }
  const hasRelease = ({ agent, data }: Machine): Promise<void> => {
    const file = path.join(data, 'files', 'app', 'current', 'version')
    return until(`${agent.name} has the release`, () => existsSync(file) && readFileSync(file, 'utf8') === RELEASE)
  }
  const trustFile = ({ data }: Machine, name: string): string => readFileSync(path.join(data, 'trust', name), 'utf8')

  const seed = await boot(0, 'seed', '--new')
  const { token } = JSON.parse(await succeed(0, 'token', 'create', '--group', 'web', '--tag', 'role=web', '--json')) as { token: string }
  const line = ['--join', lan.address(0), '--token', token]
  const group = await Promise.all(Array.from({ length: SIZE }, (_, index) => boot(index + 1, `web${index}`, ...line)))
  const build = path.join(cluster.directory, 'build')
  mkdirSync(build)
  writeFileSync(path.join(build, 'version'), RELEASE)
  await succeed(0, 'send', build, '--to', 'role=web', '--dest', 'app', '--release', '--standing')
  await Promise.all(group.map(hasRelease))
  const gossipKeys = trustFile(seed, 'gossip-keys')

  const refusal = await run(1, 'tags', '--set', 'role=db')
  assert.match(refusal.stderr, /The tag role was set by a join token/)

  let spare = SIZE + 1
  for (let round = 0; round < REPLACEMENTS; round++) {
    const index = (round * 3) % SIZE
    const { host, agent } = group[index]!
    // A machine that is killed is still listed as alive when its successor boots.
    if (round % 3 === 0) process.kill(agent.pid, 'SIGKILL')
    else if (round % 3 === 1) process.kill(agent.pid, 'SIGTERM')
    else await succeed(host, 'leave')
    await until(`the ports of ${agent.name} are free`, () => lan.onHost(host, 'ss', '-Hlntu') === '')
    const next = round % 2 === 0 ? spare : host
    if (next === spare) spare = host
    group[index] = await boot(next, agent.name, ...line)
    await hasRelease(group[index])
  }

  assert.equal(trustFile(seed, 'gossip-keys'), gossipKeys)
  const lineCount = (machine: Machine): number => trustFile(machine, 'revoked').split('\n').length - 1
  await until('each machine has one pair of lines for each recycled name', () =>
    [seed, ...group].every((machine) => lineCount(machine) === 2 * Math.min(SIZE, REPLACEMENTS)),
  )
})
