/** Releases over ssh from two operators at once, and their list when a host has missed one (docs/specs/23-ssh.md §6). */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { DestinationInfo } from '#src/agent/deliveries/orders/destinations/destination-info.js'
import { variation } from '#src/core/lib/testing/sampling.js'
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
    const second = release('v2', waiting, '--no-then')
    await until('the second command waits', () => /Waiting for .*, who is deploying to app/.test(second.complained()))
    fs.writeFileSync(free, '')
    assert.deepEqual([(await first.result).code, (await second.result).code, versions().toSorted()], [0, 0, ['v1', 'v2']])
  })

  await t.test(variation('the list says that the host without the newest release differs'), async () => {
    const { code, stdout } = await start(names, 'releases', 'app', '--json').result
    const { members = [] } = (JSON.parse(stdout) as { destinations: DestinationInfo[] }).destinations[0]!
    const expected = versions().map((version) => (version === 'v2' ? 'desired' : 'other'))
    assert.deepEqual([code, members.map(({ state }) => state)], [3, expected])
  })

  await t.test('a forgotten hook is refused, and a new host gets the shared paths, also with a slash after the destination', async () => {
    const forgotten = await release('v3', names, '--shared', 'uploads/').result
    assert.deepEqual([forgotten.code, /--no-then/.test(forgotten.stderr)], [1, true], forgotten.stderr)
    assert.equal((await release('v3', names, '--shared', 'uploads/', '--no-then').result).code, 0)
    const all = [...names, hosts.add('web3', { tools: ['node', 'sha256sum'] })]
    const { code, stderr } = await start(all, 'send', path.join(hosts.folder, 'v1'), '--dest', 'app/', '--release').result
    assert.deepEqual([code, versions()], [0, ['v1', 'v1']], stderr)
    assert.ok(fs.lstatSync(hosts.at('web3', 'app/current/uploads')).isSymbolicLink())
    assert.equal((await start(all, 'releases', 'app/').result).code, 0)
  })

  await t.test(
    'a running release that the log lacks, as one sent with --sudo, is not skipped by an undo, and its hook counts',
    async () => {
      const [one, log] = [names.slice(0, 1), hosts.at('web1', 'app/.polycast-orders.json')]
      const before = fs.readFileSync(log)
      assert.equal((await release('v4', one, '--then', 'true').result).code, 0)
      fs.writeFileSync(log, before)
      assert.match((await start(one, 'undo', 'app').result).stderr, /no release v4, which is in use at app/)
      assert.match((await release('v5', one).result).stderr, /v4, an earlier delivery to this destination, had --then/)
      assert.equal(versions()[0], 'v4')
      assert.equal((await start(one, 'undo', 'app', '--to-release', 'v3').result).code, 0)
      assert.equal(versions()[0], 'v3')
    },
  )
})
