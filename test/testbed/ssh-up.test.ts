/** `polycast up --ssh` against real sshds. The hosts have no systemd, so their agents run in the background. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import type { HostReport } from '#src/ssh/operator/install/install-hosts.js'
import { NEEDS_SSHD, SshHosts } from './testing/ssh-hosts.ts'

async function up(hosts: SshHosts, list: string, ...flags: string[]): Promise<HostReport[]> {
  const { code, stdout, stderr } = await hosts.polycast('up', '--ssh', list, '--ssh-timeout', '3m', '--json', ...flags)
  const reports = (JSON.parse(stdout) as { hosts?: HostReport[] }).hosts ?? assert.fail(stdout + stderr)
  assert.equal(code, reports.some(({ error }) => error !== undefined) ? 3 : 0)
  return reports
}

function assertOutcomes(reports: readonly HostReport[], ...expected: string[]): void {
  const outcomes = reports.map(({ error, agent, changes = [] }) => error?.code ?? [agent?.name, ...changes].join(' '))
  assert.deepEqual(outcomes, expected, JSON.stringify(reports))
}

/** Freezes the agent first, because `rm` fails if a file appears in a directory that it has emptied. Returns the agent's process id. */
async function removeDataDirectory(hosts: SshHosts, host: number): Promise<number> {
  const { stdout } = await hosts.ssh(`web${host}`, '.local/bin/polycast status --json')
  const { pid, dataDirectory } = (JSON.parse(stdout) as HostReport).agent ?? assert.fail(stdout)
  await hosts.must(host, `kill -STOP ${pid}; rm -r ${dataDirectory}`)
  return pid
}

test('a machine without an agent installs, repairs and upgrades a cluster', NEEDS_SSHD, async (t) => {
  const before = 'hostname localhost; install -d -o deploy /run/shared/home; mount --bind /run/shared/home /home/deploy'
  const clone = { installed: 'node', user: 'deploy', before } as const
  const configured = { installed: 'node', before: 'mkdir /etc/polycast; echo "name: first" > /etc/polycast/agent.yaml' } as const
  const hosts = await SshHosts.up(t, { prefix: 'sshup', hosts: [configured, clone, clone] })

  await t.test('cloned hosts that share a home directory become separate members', async () => {
    const { code, stdout, stderr } = await hosts.polycast('up', '--ssh', 'hosts.txt', '--ssh-timeout', '3m', '--tag', 'role=web')
    assert.equal(code, 0, stdout + stderr)
    assert.match(stdout, /^web1: installed, created the cluster {2}seed first, \S+, in the background until a reboot$/m)
    assert.match(stdout, /^web3: .*joined {2}member web3, .*\/home\/deploy\/.local\/bin\/polycast is not on the PATH/m)
    assert.match(stdout, /^Give orders on web1, such as: polycast members$/m)
  })

  await t.test('a removed program, a stopped agent and a lost data directory are repaired', async () => {
    await hosts.must(1, 'polycast down; rm -r /usr/local/libexec/polycast')
    await hosts.must(3, `kill -CONT ${await removeDataDirectory(hosts, 3)}`)
    assertOutcomes(await up(hosts, 'hosts.txt', '--tag', 'zone=eu'), 'first installed started', 'web2 tagged', 'web3 joined')
  })

  // Either clone may have claimed the usual data directory, so both lose theirs in turn.
  await t.test("when a clone loses its data directory, it does not take the other clone's", async () => {
    // This agent stays frozen. Like one that is shutting down, it holds its ports and does not answer.
    await removeDataDirectory(hosts, 2)
    assertOutcomes(await up(hosts, 'hosts.txt'), 'first', 'web2 joined', 'web3')
  })

  await t.test('a later version upgrades the hosts, and an earlier one changes nothing', async () => {
    const file = '/run/checkout/package.json'
    await hosts.must(0, `sed 's/"version": "[^"]*"/"version": "99.0.0"/' ${file} > /tmp/next; mount --bind /tmp/next ${file}`)
    const upgraded = await up(hosts, 'hosts.txt')
    assertOutcomes(upgraded, 'first upgraded', 'web2 upgraded', 'web3 upgraded')
    await hosts.must(0, `umount ${file}`)
    const [kept] = await up(hosts, 'web1', '--tag', 'role=web')
    assert.deepEqual([kept!.changes, kept!.version, kept!.agent], [[], '99.0.0', upgraded[0]!.agent])
    assert.match(await hosts.must(1, 'polycast send /etc/hosts --to name=web2,name=web3'), /2 of 2 members/)
  })
})

test("hosts join this machine's cluster, and other clusters and installations are left alone", NEEDS_SSHD, async (t) => {
  const host = { installed: 'polycast', user: 'deploy', hasSudo: true } as const
  const hosts = await SshHosts.up(t, { prefix: 'sshup', hosts: [host, host] })
  await hosts.must(0, 'polycast up --new')
  await hosts.must(2, 'polycast init')
  const reports = await up(hosts, 'web1,web2,web2:1', '--outbound')
  assertOutcomes(reports, 'web1 joined', 'other-cluster', 'ssh-failed')
  assert.equal(reports[0]!.agent?.outbound?.seed, 'operator')
  assert.match(String(reports[0]!.notes), /belongs to another installer/)
  assert.ok(!existsSync(hosts.at(1, '/home/deploy/.local/bin')) && !existsSync(hosts.at(2, '/usr/local/libexec')))
  // Root must not put a second agent beside the user's.
  assertOutcomes(await up(hosts, 'root@web1'), 'agent-runs')
})
