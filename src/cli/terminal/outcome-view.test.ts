import assert from 'node:assert/strict'
import { test } from 'node:test'
import { answersOf, receiptsOf } from './outcome-view.ts'

type Outcome = Parameters<typeof answersOf>[0][number]['outcome']

function members(...outcomes: Outcome[]): { name: string; outcome: Outcome }[] {
  return outcomes.map((outcome, index) => ({ name: `n${index}`, outcome }))
}

test('each problem is listed with its members, failures first', () => {
  const text = answersOf([
    { name: 'db1', outcome: 'dead' },
    { name: 'web1', outcome: 'answered' },
    { name: 'web2', outcome: 'failed', exitCode: 3, reason: 'its exit code is 3', complaint: 'no such file' },
    { name: 'web3', outcome: 'failed', reason: 'its time was over' },
    { name: 'web4', outcome: 'dead' },
    { name: 'web5', outcome: 'failed', exitCode: 3, complaint: 'no such file' },
    { name: 'web6', outcome: 'no-handler' },
  ])
  assert.equal(
    text,
    `web2, web5: handler failed with exit code 3: no such file
web3: handler failed, its time was over
web6: no handler for it
db1, web4: dead
1 of 7 members answered
`,
  )
  const many = answersOf(members(...Array.from({ length: 25 }, () => 'no-answer' as const)))
  assert.match(many, /^n0, .*, n19 and 5 more: no answer\n0 of 25 members answered\n$/)
})

test('the report of an event counts the members that have got it, and names those without a handler only if each needs one', () => {
  const see = (outcomes: Outcome[], needsHandler = false): string => receiptsOf(members(...outcomes), 'deploy', needsHandler)
  assert.equal(see(['done', 'received', 'no-handler']), '3 of 3 members got the event deploy\n')
  assert.equal(see(['done', 'no-handler'], true), 'n1: no handler for it\n2 of 2 members got the event deploy\n')
  assert.equal(see(['failed', 'done']), 'n0: handler failed\n2 of 2 members got the event deploy\n')
  for (const bad of ['lost', 'no-answer', 'unable', 'dead', 'unknown', 'stopped'] as const)
    assert.match(see(['done', bad], true), /^n1: .*\n1 of 2 members got the event deploy\n$/, bad)
})
