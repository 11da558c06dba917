/** Releases over ssh from two operators at once, and their list when a host has missed one (docs/specs/23-ssh.md §6). */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { DestinationInfo } from '#src/agent/deliveries/orders/destinations/destination-info.js'
import { BareHosts } from '../testing/bare-hosts.ts'
import { startCli, until, type RunningCli } from '../testing/cluster.ts'

test('releases to two hosts', async (t) => {
  const hosts = new BareHosts(t)
  const names = ['web1', 'web2'].map((name) => hosts.add(name, { tools: ['node', 'sha256sum'] }))
  const start = (listed: readonly string[], ...args: string[]): RunningCli =>
    startCli(...args, '--ssh', listed.join(), '--ssh-command', hosts.sshCommand, '--ssh-cache', '.cache')
  const release = (id: string, listed: readonly string[], ...flags: string[]): RunningCli => {
    const source = path.join(hosts.folder, id)
    fs.mkdirSync(source, { recursive: true })
    fs.writeFileSync(path.join(source, 'version'), id)
    return start(listed, 'send', source, '--dest', 'app', '--release', '--id', id, ...flags)
  }
  const versions = (): string[] => names.map((name) => fs.readFileSync(hosts.at(name, 'app/current/version'), 'utf8'))

  await t.test('a second release waits for a rollout, also on the host that has not had its turn', async (inner) => {
    const [begun, free] = ['begun', 'free'].map((name) => path.join(hosts.folder, name)) as [string, string]
    inner.after(() => fs.writeFileSync(free, ''))
    const hook = `: >${begun}; until [ -e ${free} ]; do sleep 0.1; done`
    const first = release('v1', names, '--batch', '1', '--hook-timeout', '10m', '--then', hook)
    await until('the first host runs its hook', () => fs.existsSync(begun))
    const waiting = names.filter((name) => !fs.existsSync(hosts.at(name, 'app/current')))
    const second = release('v2', waiting)
    await until('the second command waits', () => /Waiting for .*, who is deploying to app/.test(second.complained()))
    fs.writeFileSync(free, '')
    assert.deepEqual([(await first.result).code, (await second.result).code, versions().toSorted()], [0, 0, ['v1', 'v2']])
  })

  await t.test('the list says that the host without the newest release differs', async () => {
    const { code, stdout } = await start(names, 'releases', 'app', '--json').result
    const { members = [] } = (JSON.parse(stdout) as { destinations: DestinationInfo[] }).destinations[0]!
    const expected = versions().map((version) => (version === 'v2' ? 'desired' : 'other'))
    assert.deepEqual([code, members.map(({ state }) => state)], [0, expected])
  })
})
