/** Tests that members which only stop are distinguished from those which retire, and are remembered. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeTags } from '../codec/serf-codec.ts'
import { isPolycast } from '../polycast-tag.ts'
import { aliveOf, endpointOf } from '../testing/scripted-machine.ts'
import { ScriptedSerf } from '../testing/scripted-serf.ts'
import { hasStopped } from './serf-state.ts'
import type { SerfOptions } from './serf-types.ts'

const HOUR_MS = 3_600_000
const WALL_MS = 1_800_000_000_000
const TAGS = new Map([['polycast', '7947']])

function node(options: Partial<SerfOptions> = {}): ScriptedSerf {
  return new ScriptedSerf({ tags: TAGS, isPolycast, wallClockMs: WALL_MS, ...options })
}

/** A node that has seen web1 leave, with an intent at Lamport time 5. */
function afterLeave(isStop: boolean | undefined, options: Partial<SerfOptions> = {}, tags = TAGS): ScriptedSerf {
  const script = node(options).meet(aliveOf('web1', { meta: encodeTags(tags) }))
  script.hear({ type: 'leave', time: 5, node: 'web1', isPrune: false, isStop })
  script.packet([{ type: 'dead', incarnation: 1, node: 'web1', from: 'web1' }])
  return script
}

function stateOf({ machine }: ScriptedSerf): string | undefined {
  const member = machine.member('web1')
  return member && (hasStopped(member) ? 'stopped' : member.status === 'left' ? 'retired' : member.status)
}

function restarted(script: ScriptedSerf, wallClockMs = WALL_MS): ScriptedSerf {
  return node({ snapshot: script.machine.snapshotLines(), wallClockMs })
}

const timeOf = (time: number): Map<string, number> => new Map([['web1', time]])

test('a leave intent says whether a member stops or retires; if it does not, only a Serf agent counts as retired', () => {
  const scripts = [afterLeave(true), afterLeave(false), afterLeave(undefined), afterLeave(undefined, {}, new Map())]
  assert.deepEqual(scripts.map(stateOf), ['stopped', 'retired', 'stopped', 'retired'])
  for (const script of scripts)
    assert.deepEqual([script.takeChanges(), script.pushPull({}).leftMembers], [['web1 leaving', 'web1 left'], ['web1']])
})

test('a push/pull from a node that has heard of a retirement does not make the other side drop the intent as old', () => {
  const [informed, other] = [node(), node()].map((script) => script.meet(aliveOf('web1', { meta: encodeTags(TAGS) })))
  const intent = { type: 'leave', time: 5, node: 'web1', isPrune: false, isStop: false } as const
  informed!.hear(intent)
  other!.pushPull({ statusTimes: timeOf(informed!.pushPull({}).statusTimes.get('web1')!) })
  other!.hear(intent)
  other!.packet([{ type: 'dead', incarnation: 1, node: 'web1', from: 'web1' }])
  assert.deepEqual([stateOf(other!), stateOf(restarted(other!))], ['retired', undefined])
})

test('a stopped member is kept for as long as a failed one, also across restarts', () => {
  const times = { tombstoneTimeoutMs: HOUR_MS, reconnectTimeoutMs: 24 * HOUR_MS }
  const [stopped, retired] = [afterLeave(true, { times }), afterLeave(false, { times })]
  const appended = stopped.take('snapshot').map(({ line }) => line)
  assert.deepEqual([node({ snapshot: appended }), restarted(restarted(stopped)), restarted(retired)].map(stateOf), [
    'stopped',
    'stopped',
    undefined,
  ])
  assert.deepEqual(
    [23, 25].map((hours) => stateOf(restarted(stopped, WALL_MS + hours * HOUR_MS))),
    ['stopped', undefined],
  )
  for (const script of [stopped, retired]) script.advance(2 * HOUR_MS)
  assert.deepEqual([stopped, retired].map(stateOf), ['stopped', undefined])
})

test('a forced leave retires a stopped member, and raises no second event', () => {
  const script = afterLeave(true)
  script.takeChanges()
  script.input({ type: 'force-leave', node: 'web1', isPrune: false })
  assert.deepEqual([stateOf(script), script.takeChanges(), script.take('recalled').length], ['retired', [], 1])
  assert.deepEqual([script.pushPull({}).retiredMembers, stateOf(restarted(script))], [['web1'], undefined])
})

test('when an older agent has dropped the kind of a leave, a push/pull reveals the retirement, unless its time is older', () => {
  const script = afterLeave(undefined)
  const tell = (time: number, retiredMembers?: string[]): string | undefined => {
    script.pushPull({ statusTimes: timeOf(time), leftMembers: ['web1'], retiredMembers })
    return stateOf(script)
  }
  // Serf raises the time of a member that has left with each exchange.
  assert.deepEqual(
    [tell(4, ['web1']), tell(5, ['web1']), tell(5, []), tell(6), tell(9, [])],
    ['stopped', 'retired', 'retired', 'retired', 'stopped'],
  )
})

test("a forced leave from an older agent retires a failed member, but that agent's list of left members does not", () => {
  const failed = (): ScriptedSerf => {
    const script = node().meet(aliveOf('web1', { meta: encodeTags(TAGS) }))
    script.packet([{ type: 'dead', incarnation: 1, node: 'web1', from: 'teller' }])
    script.advance(60_000)
    assert.equal(stateOf(script), 'failed')
    return script
  }
  const [forced, listed] = [failed(), failed()]
  forced.hear({ type: 'leave', time: 5, node: 'web1', isPrune: false })
  listed.pushPull({ statusTimes: timeOf(5), leftMembers: ['web1'] })
  assert.deepEqual([forced, listed].map(stateOf), ['retired', 'stopped'])
})

test('after a restart, the other members say what has become of a stopped member', () => {
  const listed = { name: 'web1', ...endpointOf('web1'), tags: TAGS, downMs: 1000 }
  for (const [told, expected] of [
    [{ statusTimes: timeOf(5), leftMembers: ['web1'], retiredMembers: [] }, 'stopped'],
    [{ statusTimes: timeOf(6), leftMembers: ['web1'], retiredMembers: ['web1'] }, 'retired'],
    [{ statusTimes: timeOf(7), failedMembers: [listed], retiredMembers: [] }, 'failed'],
    [{ statusTimes: timeOf(2), failedMembers: [listed], retiredMembers: [] }, 'stopped'],
    [{ retiredMembers: [] }, undefined],
    // An older agent forgets stopped members when it restarts.
    [{}, 'stopped'],
  ] as const) {
    const script = restarted(afterLeave(true))
    script.pushPull({ time: 10, ...told })
    script.advance(11_000)
    assert.deepEqual([stateOf(script), stateOf(restarted(script)) === 'stopped'], [expected, expected === 'stopped'], JSON.stringify(told))
  }
})

test('a node learns of a member that has stopped while it was off, or before it joined', () => {
  const left = { time: 10, statusTimes: timeOf(5), leftMembers: ['web1'], retiredMembers: [] }
  const off = restarted(node().meet(aliveOf('web1', { meta: encodeTags(TAGS) })))
  off.pushPull(left)
  const newcomer = node()
  newcomer.pushPull({ ...left, stoppedMembers: [{ name: 'web1', ...endpointOf('web1'), tags: TAGS, downMs: 1000 }] })
  assert.deepEqual([off, newcomer, restarted(off), restarted(newcomer)].map(stateOf), ['stopped', 'stopped', 'stopped', 'stopped'])
})
