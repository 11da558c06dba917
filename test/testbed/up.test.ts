/** `polycast up` on the hosts of a LAN, without a service. test/install has the service. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import type { UpResult } from '#src/agent/operations/setup/bring-up.js'
import { makeAuthority } from '#src/agent/credentials/certificates/certificates.js'
import { makeJoinToken } from '#src/agent/credentials/certificates/join-token.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, MAIN, until, watchCli, type CliResult } from '../testing/cluster.ts'
import { needs } from '../testing/shell.ts'
import { Terminal } from '../testing/terminal.ts'
import { startOn } from './testing/host-agents.ts'
import { Lan } from './testing/lan.ts'

const TOKEN_QUESTION = /Paste the token/

/** A LAN whose hosts each have a name and a data directory. Taking it down also stops the background agents. */
async function openLan(t: TestContext, prefix: string, hosts: number) {
  const lan = Lan.up({ prefix, hosts })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const data = (host: number): string => path.join(cluster.directory, `h${host}`)
  const command = (host: number, args: readonly string[]): string[] => [...lan.launcher(host), process.execPath, MAIN, ...args]
  const upWords = (host: number, flags: readonly string[]): string[] => ['up', '--data', data(host), '--name', `h${host}`, ...flags]
  const run = (host: number, ...args: string[]): Promise<CliResult> => {
    const [program = '', ...rest] = command(host, args)
    return watchCli(spawn(program, rest, { stdio: ['ignore', 'pipe', 'pipe'] })).result
  }
  const up = (host: number, ...flags: string[]): Promise<CliResult> => run(host, ...upWords(host, flags))
  return {
    lan,
    cluster,
    data,
    run,
    up,
    upJson: async (host: number, ...flags: string[]): Promise<UpResult> => {
      const { code, stdout, stderr } = await up(host, '--json', ...flags)
      assert.equal(code, 0, stdout + stderr)
      return JSON.parse(stdout) as UpResult
    },
    atTerminal: (host: number, ...flags: string[]): Terminal => new Terminal(t, command(host, upWords(host, flags))),
    config: async (text: string): Promise<string[]> => ['--config', await cluster.file('agent.yaml', Buffer.from(text))],
  }
}

function assertFails({ code, stderr }: CliResult, exitCode: number, message: RegExp): void {
  assert.match(stderr, message)
  assert.equal(code, exitCode)
}

test(variation('the first machine begins a cluster, and the others find it or are told where it is'), needs('script'), async (t) => {
  const { lan, data, run, up, upJson, atTerminal, config } = await openLan(t, 'up', 4)
  // The first machine has two networks and IPv6, and admits machines at an unusual port.
  lan.enableIpv6(0)
  lan.onHost(
    0,
    'sh',
    '-ec',
    'ip link add lan1 type veth peer name lan2; ip address add 10.78.0.1/24 dev lan1; ip link set lan1 up; ip link set lan2 up',
  )
  const ofFirst = await config('swarm-port: 7000\n')
  const first = atTerminal(0, ...ofFirst)
  assert.equal(await first.ended, 0, first.shown())
  const [, token = '', seeds = ''] = /echo (\S+) .*polycast up --join (\S+) --token -/.exec(first.shown()) ?? []
  const flags = ['--join', seeds, '--token', token]
  assert.match(first.shown(), /h0 is the only seed[^]*polycast seed add NAME/)
  assert.equal(seeds, '10.77.0.1:7000,10.78.0.1:7000', first.shown())

  await t.test('a second run changes nothing', async () => {
    const secrets = (): string[] => ['node.pem', 'gossip-keys'].map((name) => readFileSync(path.join(data(0), 'trust', name), 'utf8'))
    const before = secrets()
    const { outcome, agent, invitation } = await upJson(0, ...ofFirst)
    assert.deepEqual([outcome, agent?.isSecured, invitation, secrets()], ['unchanged', true, undefined, before])
    assert.match(first.shown(), new RegExp(`kill ${agent?.pid}\\b`))
  })

  await t.test('without a token, up fails if there is no terminal, and Ctrl-C or Ctrl-D at the prompt leaves nothing', async () => {
    assertFails(await up(1), 2, /10\.77\.0\.1:7000 requires a token to join.*\n.*--token.*--new/)
    for (const key of ['\u0003', '\u0004']) {
      const terminal = atTerminal(1, '--join', lan.address(0))
      await terminal.answer(TOKEN_QUESTION, key)
      assert.equal(await terminal.ended, 130, terminal.shown())
    }
    assert.equal(existsSync(data(1)), false)
  })

  await t.test('on a terminal, up asks only for the token, and asks again if the token is truncated', async () => {
    const terminal = atTerminal(1)
    await terminal.answer(TOKEN_QUESTION, `${token.slice(0, -3)}\r`)
    await terminal.answer(/token is incomplete[^]*Paste the token/, `${token}\r`)
    assert.equal(await terminal.ended, 0, terminal.shown())
    assert.match(terminal.shown(), /h1 has joined the cluster, and sees 1 other member\./)
  })

  await t.test('without multicast, a machine joins by the printed command, and repeating it changes nothing', async () => {
    lan.drop(2, 'udp dport { 5353, 7950 }', ['input', 'output'])
    assertFails(await up(2, '--token', token), 1, /No secured cluster was found.*\n.*--join HOST/)
    const { outcome, agent } = await upJson(2, ...flags)
    assert.deepEqual([outcome, (await upJson(2, ...flags)).outcome], ['joined', 'unchanged'])
    process.kill(agent!.pid)
    await until('the agent has stopped', () => !existsSync(path.join(data(2), 'lock')))
    const { token: foreign } = JSON.parse((await run(2, 'init', '--data', data(9), '--json')).stdout) as { token: string }
    assertFails(await up(2, '--token', foreign), 1, /belongs to another cluster, as h2/)
    assert.equal((await upJson(2, ...flags)).outcome, 'started')
  })

  await t.test('the three commands work as they are printed', async () => {
    const commands = [...(first.shown().split('Try next:')[1] ?? '').matchAll(/polycast (\w+ ?.*)/g)].map(([, words]) => words!.split(' '))
    assert.equal(commands.length, 3)
    await until('all are alive', async () => (await run(0, 'members')).stdout.match(/ alive /g)?.length === 3)
    for (const words of commands) assert.equal((await run(0, ...words)).code, 0, words.join(' '))
    for (const host of [0, 1, 2]) assert.deepEqual(readdirSync(path.join(data(host), 'files')), ['polycast-hello'])
  })

  await t.test("on a seed, up prints the dashboard's address, and a command that gives a token for it", async () => {
    const [, words = ''] = /The dashboard is at http:\S+ .*\s+polycast (.*)/.exec(first.shown()) ?? assert.fail(first.shown())
    const { code, stderr } = await run(0, ...words.split(' '))
    assert.equal(code, 0, stderr)
  })

  await t.test('a clone is refused before its agent starts, and gets a key of its own with another name', async () => {
    const keyOf = (host: number): string => readFileSync(path.join(data(host), 'trust/node.key'), 'utf8')
    for (const name of ['trust', 'api-token']) cpSync(path.join(data(1), name), path.join(data(3), name), { recursive: true })
    assertFails(await run(3, 'up', '--data', data(3)), 1, /Another machine runs as h1, at 10\.77\.1\.1.*\n.*up --name NAME --token/)
    assertFails(await up(3), 2, /is for h1\. To be renamed to h3.*\n.*up --name h3 --token/)
    assert.equal(existsSync(path.join(data(3), 'agent.log')), false)
    const { outcome, agent, reachedBy, seeds: seedNames } = await upJson(3, '--token', token, '--tag', 'role=web')
    assert.deepEqual([outcome, agent?.name, reachedBy, seedNames], ['joined', 'h3', 'h0', ['h0']])
    assert.notEqual(keyOf(3), keyOf(1))
    assert.equal((await upJson(1)).outcome, 'unchanged')
  })

  await t.test('a damaged key is named, and a token for the name replaces it; tags outlast a restart', async () => {
    await run(3, 'leave')
    assert.equal((await upJson(3)).outcome, 'started')
    assert.match((await run(3, 'tags')).stdout, /role=web/)
    writeFileSync(path.join(data(3), 'trust/node.key'), '')
    assertFails(await up(3), 1, /node\.key is damaged: it is empty/)
    const { token: named } = JSON.parse((await run(0, 'token', 'create', '--name', 'h3', '--json')).stdout) as { token: string }
    assert.equal((await upJson(3, '--token', named)).outcome, 'joined')
  })

  await t.test("when a firewall blocks a running agent's port, up reports that the seed cannot reach it", async () => {
    const open = lan.drop(1, 'tcp dport 7946')
    assertFails(await up(1, ...flags, '--no-outbound'), 3, /h0 cannot reach its TCP port 7946 at 10\.77\.1\.1/)
    open()
  })

  await t.test('a seed token promotes a running member, and a revoked one is told', async () => {
    const { token: ofSeed } = JSON.parse((await run(0, 'token', 'create', '--role', 'seed', '--json')).stdout) as { token: string }
    const { outcome, agent } = await upJson(1, '--token', ofSeed)
    assert.deepEqual([outcome, agent?.isSeed], ['promoted', true])
    await run(0, 'revoke', 'h3')
    assertFails(await up(3), 1, /certificate of h3 was revoked/)
  })
})

test('up never joins or starts an unsecured agent, and reports each obstacle', async (t) => {
  const { lan, cluster, data, run, up, upJson, config } = await openLan(t, 'upopen', 2)
  const open = await startOn(cluster, lan, 0)
  const port = (address: string): string => address.split(':').at(-1)!
  assertFails(
    await up(0, ...(await config(`gossip-port: ${port(open.gossip)}\n`))),
    1,
    /port \d+ is in use.*\n.*"gossip-port: PORT" into .*agent\.yaml/,
  )
  assertFails(
    await up(0, ...(await config(`http-port: ${port(open.http)}\n`))),
    1,
    /An agent is already running at .* its data directory is not /,
  )
  assertFails(await run(1, 'up', '--data', open.dataDirectory), 1, /is in use by another agent/)
  assertFails(await up(1, ...(await config('insecure: yes\n'))), 2, /insecure is set \(.*agent\.yaml:1\)/)
  assertFails(await up(1, '--tag', 'web'), 2, /--tag takes KEY=VALUE/)
  assertFails(await up(1, '--service'), 2, /service cannot be used/)
  assert.deepEqual([existsSync(data(0)), existsSync(data(1))], [false, false])
  assertFails(
    await up(1, '--join', '127.0.0.1:7948', '--token', makeJoinToken(makeAuthority(Date.now()).certificate)),
    1,
    /port of the API.*\n.*127\.0\.0\.1:7947/,
  )

  // An agent that cannot start shows its reason, and the next run goes on from there.
  const failed = await up(1, ...(await config('metrics-bind: 10.99.0.1:7951\n')))
  assertFails(failed, 1, /10\.77\.0\.1 is in a cluster that is not secured[^]*has not started[^]*10\.99\.0\.1:7951/)
  const { outcome, agent } = await upJson(1)
  assert.deepEqual([outcome, agent?.isSecured, agent?.isSeed], ['started', true, true])
})
