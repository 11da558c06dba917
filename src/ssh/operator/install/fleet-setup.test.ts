import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail } from '../../../system/errors.ts'
import { FleetSetup, type FleetHost, type FleetWish } from './fleet-setup.ts'
import type { MemberWish } from '../../host/install/host-member.ts'

/** Each host is `NAME` or `NAME:CLUSTER`. Names with `seed` are seeds, and those with `bad` fail in an upgrade. Members are outdated. */
async function setUp(list: string, wish: Partial<FleetWish> = {}): Promise<string[]> {
  const steps: string[] = []
  const hosts = list.split(' ').map((entry): FleetHost => {
    const [name = '', ...authorities] = entry.split(':')
    const isSeed = name.includes('seed')
    const answer = (call: string, given: MemberWish): unknown => {
      if (call === 'install.members') return []
      if (call === 'install.token') return { token: name }
      const step = given.isUpgrading ? 'upgrades' : given.new ? 'founds' : given.token && `joins ${given.token}`
      if (step) steps.push(`${name} ${step}`)
      if (given.isUpgrading && name.includes('bad')) throw fail('agent-not-started', { reason: 'it has ended', log: 'its log' })
      return { agent: { name, isSeed: isSeed || given.new }, changes: [], notes: [], isOutdated: !step }
    }
    const call = ((which: string, given: MemberWish) => Promise.resolve().then(() => answer(which, given))) as FleetHost['call']
    return { listedAs: name, call, facts: { machine: name, name, isNamed: false, addresses: [], authorities, isSeed } }
  })
  await new FleetSetup(hosts, { flags: {}, onProgress: () => undefined, ...wish }).run()
  return [...steps, ...hosts.flatMap(({ listedAs, error }) => (error ? `${listedAs} ${error.code}` : []))]
}

test('the first host creates a cluster only if the flags, the other hosts and the local agent point to no other', async () => {
  assert.deepEqual(await setUp('a b'), ['a founds', 'b joins a'])
  assert.deepEqual(await setUp('a seed:x', { flags: { new: true } }), ['a founds', 'seed other-cluster'])
  assert.deepEqual(await setUp('seed:x a', { flags: { new: true } }), ['a joins seed', 'seed upgrades'])
  assert.deepEqual(await setUp('a b:x'), ['b upgrades', 'a host-not-set-up'])
  await assert.rejects(setUp('a', { local: 'It is no seed.' }), /cannot admit/)
  await assert.rejects(setUp('a', { flags: { join: 's1' } }), /needs --token/)
})

test('when hosts are in different clusters, the one with most hosts is chosen, and its receivers are upgraded first', async () => {
  assert.deepEqual(await setUp('seed0:y a seed1:x b:x'), ['a joins seed1', 'b upgrades', 'seed1 upgrades', 'seed0 other-cluster'])
})

test('an upgrade stops if the first receiver or a seed does not come back', async () => {
  assert.deepEqual(await setUp('bad:x a:x seed:x'), ['bad upgrades', 'bad agent-not-started', 'a upgrade-stopped', 'seed upgrade-stopped'])
  assert.deepEqual(await setUp('badseed:x seed:x'), ['badseed upgrades', 'badseed agent-not-started', 'seed upgrade-stopped'])
  assert.deepEqual(await setUp('a:x bad:x seed:x'), ['a upgrades', 'bad upgrades', 'seed upgrades', 'bad agent-not-started'])
})
