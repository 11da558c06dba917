/** A restarted member, and the members of its earlier run that are absent now. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aliveOf, endpointOf } from '../testing/scripted-machine.ts'
import { ScriptedSerf } from '../testing/scripted-serf.ts'
import { VirtualSerfCluster } from '../testing/virtual-serf-cluster.ts'
import { aliveLine, memberLine, readSnapshot } from './snapshot.ts'

const HOUR_MS = 3_600_000
const WALL_MS = 1_800_000_000_000
const WEB = new Map([['role', 'web']])

/** As an earlier run left it: web1 and web2 were alive, web3 had failed an hour ago. */
const SNAPSHOT = [
  ...['web1', 'web2'].flatMap((name) => [aliveLine(name, endpointOf(name)), memberLine(name, WEB)]),
  'not-alive: web3',
  memberLine('web3', WEB, WALL_MS - HOUR_MS, endpointOf('web3')),
]

function restarted(snapshot: readonly string[] = SNAPSHOT, wallClockMs: number = WALL_MS): ScriptedSerf {
  return new ScriptedSerf({ snapshot, wallClockMs })
}

function recalled(script: ScriptedSerf): string[] {
  return script.take('recalled').map(({ member }) => member.name)
}

test('a member that others know and that is not alive is listed as missing, with tags and time, and raises no event', () => {
  const script = restarted().meet('web1')
  script.pushPull({
    statusTimes: new Map([
      ['web1', 3],
      ['web2', 4],
      ['web3', 5],
    ]),
  })
  assert.deepEqual(recalled(script), ['web2', 'web3'])
  assert.deepEqual(script.takeChanges(), [])
  const { status, tags, changedAt, port } = script.machine.member('web3')!
  assert.deepEqual([status, tags, changedAt, port], ['failed', WEB, -HOUR_MS, endpointOf('web3').port])
  script.packet([aliveOf('web3')])
  assert.deepEqual(script.takeChanges(), ['web3 joined'])
})

test('a member that has left meanwhile, or was forgotten on purpose, stays away across further restarts', () => {
  const script = restarted().meet('web1')
  script.pushPull({
    statusTimes: new Map([
      ['web1', 3],
      ['web2', 4],
    ]),
    leftMembers: ['web2'],
  })
  script.advance(60_000)
  assert.deepEqual(recalled(script), [])
  assert.equal(script.machine.member('web2')?.status ?? 'left', 'left')
  assert.equal(script.machine.member('web3'), undefined)
  const next = restarted(script.machine.snapshotLines())
  next.advance(60_000)
  assert.deepEqual(recalled(next), ['web1'])
})

test('where nobody is there, all are missing; the next start looks for them again', () => {
  const script = restarted()
  script.advance(3000)
  assert.deepEqual(recalled(script), ['web1', 'web2', 'web3'])
  assert.deepEqual(new ScriptedSerf({ snapshot: script.machine.snapshotLines() }).machine.rejoinEndpoints().length, 2)
  // A member joins that no longer knows one of them.
  script.meet('web1')
  script.pushPull({
    statusTimes: new Map([
      ['web1', 3],
      ['web2', 4],
    ]),
  })
  script.advance(11_000)
  assert.deepEqual([script.statusOf('web2'), script.statusOf('web3')], ['failed', undefined])
  assert.ok(script.machine.snapshotLines().some((line) => line.startsWith('# member: {"name":"web2"') && line.includes('downSince')))
})

test('a member that is forgotten by a command while the node is alone stays forgotten', () => {
  for (const isPrune of [true, false]) {
    const script = restarted()
    if (isPrune) script.input({ type: 'force-leave', node: 'web1', isPrune })
    script.advance(3000)
    for (const node of ['web2', 'web3']) script.input({ type: 'force-leave', node, isPrune })
    const noted = script.take('snapshot').map(({ line }) => line)
    for (const snapshot of [[...SNAPSHOT, ...noted], script.machine.snapshotLines()]) {
      const next = restarted(snapshot)
      next.advance(3000)
      assert.deepEqual(recalled(next), isPrune ? [] : ['web1'])
    }
  }
})

test('others that only remember somebody as well forget nobody', () => {
  const script = restarted().meet('web1')
  const told = script.pushPull({
    statusTimes: new Map([
      ['web1', 3],
      ['web2', 0],
      ['web3', 0],
    ]),
  })
  assert.equal(told.statusTimes.get('web3'), 0)
  assert.deepEqual(recalled(script), [])
  script.advance(11_000)
  assert.deepEqual(recalled(script), ['web2', 'web3'])
  // This member now vouches that they are missing, so the next member to restart knows it at once.
  assert.ok(script.pushPull({}).statusTimes.get('web3')! > 0)
})

test('a member is undecided until it is listed or dropped', () => {
  const script = restarted()
  const undecided = (): string[] => script.machine.undecided().map(({ name }) => name)
  assert.deepEqual(undecided(), ['web1', 'web2', 'web3'])
  script.meet('web1').pushPull({ statusTimes: new Map([['web2', 0]]) })
  assert.deepEqual(undecided(), ['web2', 'web3'])
  script.advance(11_000)
  assert.deepEqual([undecided(), recalled(script)], [[], ['web2']])
})

test('a new machine that joins makes nobody forgotten', () => {
  const script = restarted()
  script.advance(3000)
  script.meet('new').pushPull({ time: 1, statusTimes: new Map([['new', 0]]) })
  script.advance(11_000)
  assert.deepEqual([script.statusOf('web1'), script.statusOf('web2')], ['failed', 'failed'])
})

test('a member that was already missing when the others came is listed once', () => {
  const script = restarted()
  script.advance(3000)
  assert.equal(recalled(script).length, 3)
  script.meet('web1')
  script.pushPull({
    statusTimes: new Map([
      ['web1', 3],
      ['web2', 0],
      ['web3', 0],
    ]),
  })
  script.advance(11_000)
  const changes = script.takeChanges().filter((change) => !change.startsWith('web1'))
  assert.deepEqual([recalled(script), changes], [[], []])
  assert.equal(script.machine.member('web3')?.changedAt, -HOUR_MS)
  assert.ok(script.pushPull({}).statusTimes.get('web2')! > 0)
})

test('one that has been gone for longer than failed members are kept stays forgotten', () => {
  const script = restarted(SNAPSHOT, WALL_MS + 24 * HOUR_MS)
  script.advance(3000)
  assert.deepEqual(recalled(script), ['web1', 'web2'])
  script.advance(25 * HOUR_MS)
  assert.equal(script.machine.members().length, 1)
  const next = restarted(script.machine.snapshotLines(), WALL_MS + 50 * HOUR_MS)
  assert.equal(next.machine.rejoinEndpoints().length, 2, 'the cluster is looked for all the same')
  next.advance(3000)
  assert.deepEqual(recalled(next), [])
})

test('a snapshot of an earlier version says who was there, and nothing of those who were down', () => {
  const script = restarted(['alive: web1 10.0.0.1:7946', 'alive: web2 10.0.0.2:7946', 'not-alive: web2', '# member: {"na'])
  script.advance(3000)
  assert.deepEqual(recalled(script), ['web1'])
})

test('a restarted node knows the members that died before and while it was down, but not those that left or were pruned', () => {
  const cluster = new VirtualSerfCluster('remembered', { wallClockMs: WALL_MS })
  const names = Array.from({ length: 8 }, (_, k) => `n${k}`)
  for (const name of names) cluster.add(name)
  for (const name of names.slice(1)) cluster.join(name, 'n0')
  assert.ok(cluster.runUntil(() => cluster.isWhole(), 10_000))
  cluster.crash('n1')
  assert.ok(cluster.runUntil(() => cluster.allSee('n1', 'failed'), 60_000))
  const snapshot = cluster.machine('n7').snapshotLines()
  cluster.crash('n7')
  for (const name of ['n2', 'n3']) cluster.crash(name)
  cluster.input('n4', { type: 'leave' })
  assert.ok(cluster.runUntil(() => cluster.eventsOf('departed').length > 0, 8000))
  cluster.crash('n4')
  assert.ok(
    cluster.runUntil(() => cluster.allSee('n2', 'failed') && cluster.allSee('n3', 'failed') && cluster.allSee('n4', 'left'), 120_000),
  )
  cluster.input('n0', { type: 'force-leave', node: 'n3', isPrune: true })
  assert.ok(cluster.runUntil(() => cluster.allSee('n3', undefined), 60_000))
  cluster.restart('n7', { snapshot })
  cluster.join('n7', 'n0')
  cluster.run(15_000)
  const gone = cluster
    .machine('n7')
    .members()
    .flatMap(({ name, status }) => (status === 'failed' ? [name] : []))
  assert.deepEqual(gone.toSorted(), ['n1', 'n2'])
})

test('a node that joins without a snapshot learns of the failed members, with their tags, and not of pruned ones', () => {
  const cluster = new VirtualSerfCluster('newcomer', { wallClockMs: WALL_MS })
  const names = ['n0', 'n1', 'n2', 'n3']
  for (const name of names) cluster.add(name, { tags: WEB })
  for (const name of names.slice(1)) cluster.join(name, 'n0')
  assert.ok(cluster.runUntil(() => cluster.isWhole(), 10_000))
  for (const name of ['n2', 'n3']) cluster.crash(name)
  assert.ok(cluster.runUntil(() => cluster.allSee('n2', 'failed') && cluster.allSee('n3', 'failed'), 120_000))
  cluster.input('n0', { type: 'force-leave', node: 'n3', isPrune: true })
  cluster.run(HOUR_MS / 4)
  cluster.add('late')
  cluster.join('late', 'n0')
  cluster.run(1000)
  const late = cluster.machine('late')
  const { status, tags, changedAt } = late.member('n2')!
  assert.deepEqual({ status, tags }, { status: 'failed', tags: WEB })
  assert.ok(Math.abs(changedAt - cluster.machine('n0').member('n2')!.changedAt) < 1000)
  assert.equal(late.member('n3'), undefined)
  assert.ok(readSnapshot(late.snapshotLines(), false).members.has('n2'))
  cluster.input('n1', { type: 'force-leave', node: 'n2', isPrune: true })
  assert.ok(cluster.runUntil(() => cluster.allSee('n2', undefined), 60_000))
})

test('a node that has been a member for a while takes no failed members from a join, since they may have been pruned', () => {
  const failedMembers = [{ name: 'web9', ...endpointOf('web9'), tags: WEB, downMs: HOUR_MS }]
  const script = restarted([]).meet('web1')
  script.pushPull({})
  script.advance(11_000)
  script.pushPull({ failedMembers })
  assert.deepEqual(recalled(script), [])
  const newcomer = restarted([]).meet('web1')
  newcomer.pushPull({ failedMembers })
  assert.deepEqual(recalled(newcomer), ['web9'])
})
