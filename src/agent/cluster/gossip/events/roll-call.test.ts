import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseSelector } from '../../membership/selector.ts'
import type { Member, MemberStatus } from '../../membership/member.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import { RollCall, type QueryReply } from './roll-call.ts'

const MEMBERS = Object.entries({ web1: 'alive', web2: 'dead', web3: 'left', web4: 'suspect', db1: 'alive' }).map(
  ([name, status]) => ({ name, status: status as MemberStatus, tags: { role: name.slice(0, -1) } }) as unknown as Member,
)

function call(selector: string, ...replies: QueryReply[]): string {
  const roll = new RollCall(parseSelector(selector), MEMBERS)
  for (const reply of replies) roll.note(reply)
  return roll.members.map(({ name, outcome }) => `${name} ${outcome}`).join(', ')
}

test('the roll lists every selected member, including those that are down or unknown', () => {
  assert.equal(call('role=web'), 'web1 no-answer, web2 dead, web4 no-answer')
  assert.equal(call('name=web1,name=web3,name=wbe1'), 'wbe1 unknown, web1 no-answer, web3 unknown')
  assert.equal(call('name=db1,name=web1,role=web'), 'web1 no-answer')
  assert.ok(new RollCall(parseSelector('role=mail'), MEMBERS).isEmpty)
})

test('the outcome of a member follows from its replies, and an answer never hides a failure', () => {
  const ack = { type: 'ack', from: 'web1' } as const
  const response = { type: 'response', from: 'web1', payload: new Uint8Array() } as const
  const outcome = (result: HandlerOutcome['result']): QueryReply => ({ type: 'outcome', from: 'web1', outcome: { result } })
  for (const [replies, expected] of [
    [[ack], 'silent'],
    [[response, ack], 'answered'],
    [[outcome('no-handler'), ack], 'no-handler'],
    // A client of Serf's RPC has answered, not a handler.
    [[outcome('no-handler'), response], 'answered'],
    [[response, outcome('answered')], 'answered'],
    [[outcome('answered')], 'lost'],
    [[response, outcome('failed')], 'failed'],
    [[outcome('failed'), response], 'failed'],
  ] as const)
    assert.equal(call('name=web1', ...replies), `web1 ${expected}`)
  assert.equal(call('name=new', { type: 'ack', from: 'new' }), 'new silent', 'one that has just come')
})

test('the roll is complete when every present member has reported an outcome and its answer has arrived', () => {
  const roll = new RollCall(parseSelector('role=web'), MEMBERS, { canTake: ({ name }) => name !== 'web4' })
  roll.note({ type: 'ack', from: 'web1' })
  assert.ok(!roll.isComplete)
  roll.note({ type: 'outcome', from: 'web1', outcome: { result: 'answered' } })
  assert.ok(!roll.isComplete, 'packets overtake each other')
  roll.note({ type: 'response', from: 'web1', payload: new Uint8Array() })
  assert.ok(roll.isComplete)
})

test('a required member that acknowledges and then goes down has failed, and is not asked again', () => {
  const roll = new RollCall(parseSelector('name=web1'), MEMBERS, { requiresAll: true })
  roll.note({ type: 'ack', from: 'web1' })
  roll.takeReturned([{ ...MEMBERS[0]!, status: 'dead' }])
  assert.deepEqual([roll.takeReturned(MEMBERS), roll.members[0]?.outcome, roll.isComplete], [[], 'failed', true])
})
