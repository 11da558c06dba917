import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ReachAnswer } from '../../credentials/certificates/join-client.ts'
import { fail } from '../../../system/errors.ts'
import { hearWitnesses, judgeReach, type Finding } from './reach-verdict.ts'

const PORTS = { gossipPort: 7946, swarmPort: 7947 }
const OWN = { name: 'web1', address: '10.0.0.2', ...PORTS, interfaces: ['10.0.0.2', '10.1.0.2'], file: '/etc/agent.yaml' }
const LISTED = { address: '10.0.0.2', ...PORTS, isLive: true }

function judge(answer: Partial<ReachAnswer>, own = OWN): ReturnType<typeof judgeReach> {
  return judgeReach(own, { member: 's1', isSeed: true, seenAddress: '10.0.0.2', listed: LISTED, closed: [], ...answer })
}

test('a machine is reached only if the member lists it as alive, at its own address, with all ports open', () => {
  assert.equal(judge({}), undefined)
  assert.equal(judge({ listed: undefined })?.code, 'members-not-met')
  assert.equal(judge({ listed: { ...LISTED, isLive: false } })?.code, 'members-not-met')
  assert.match(judge({ closed: ['gossip-udp'] })!.message, /s1 cannot reach its UDP port 7946 at 10\.0\.0\.2/)
  assert.match(judge({ closed: ['swarm', 'gossip-tcp'] })!.message, /TCP port 7947 and TCP port 7946/)
})

test('an entry at another address is a clone if an agent answers there, and else only out of date', () => {
  const listed = { ...LISTED, address: '10.0.0.9' }
  assert.match(judge({ listed })!.message, /Another machine runs as web1, at 10\.0\.0\.9/)
  assert.equal(judge({ listed, closed: ['swarm'] })?.code, 'members-not-met')
})

test('NAT is blamed only if ports are closed and the connection came from an address that the machine does not know', () => {
  const closed = ['swarm'] as const
  assert.match(judge({ closed, seenAddress: '192.0.2.1' })!.advice, /"advertise: 192\.0\.2\.1" into \/etc\/agent\.yaml/)
  assert.equal(judge({ seenAddress: '192.0.2.1' }), undefined)
  assert.equal(judge({ closed, seenAddress: '10.1.0.2' })?.code, 'ports-closed')
  const outer = { address: '192.0.2.1' }
  assert.equal(judge({ closed, seenAddress: outer.address, listed: { ...LISTED, ...outer } }, { ...OWN, ...outer })?.code, 'ports-closed')
})

test("a neighbour's word counts only if no seed answers and none is listed as live", async () => {
  const problem = fail('members-not-met', { name: 'web1', gossipPort: 7946, reason: 'no answer' })
  const silent = { problem, isFinding: false }
  const unheard = { ...silent, isUndialled: true }
  const [byNeighbour, bySeed] = [{ reachedBy: 'web2' }, { reachedBy: 's1' }]
  const hear = (live: Finding[], stored: Finding[]): Promise<Finding | undefined> =>
    hearWitnesses({
      liveSeeds: () => Promise.resolve(live),
      storedSeeds: () => Promise.resolve(stored),
      neighbours: () => Promise.resolve([byNeighbour]),
    })
  assert.equal(await hear([silent], []), silent)
  assert.equal(await hear([silent], [bySeed]), bySeed)
  assert.equal(await hear([], [silent, unheard]), unheard)
  assert.equal(await hear([], [silent]), byNeighbour)
})
