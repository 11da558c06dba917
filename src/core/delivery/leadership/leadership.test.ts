/** Single decisions of the machine, with scripted results. Whole clusters run in src/sim/delivery and src/agent/deliveries/orders. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../../lib/random.ts'
import type { Ballot } from '../../lib/ballot.ts'
import type { Job, LeadershipInput, LeadershipOutput, Led, Request, Result } from './leadership-types.ts'
import { Leadership } from './leadership.ts'

const VOTERS = ['a', 'b', 'c']
const ROLLOUT = { batches: ['1'], maxFailed: '0', begun: 1, turn: ['web'], accepted: 0 }
const CANCELLED = { at: 1, isCancelled: true, sentBytes: 0 }

function orderAt(driver: string, term: number, more: Partial<Led> = {}): Led {
  const lead = { origin: 'a', series: 's', number: 0, driver, term, voters: VOTERS }
  return { id: 'd', timeoutMs: 0, createdAt: 0, givenAt: 0, attempt: 0, members: { web: null }, lead, ...more }
}

/** The node b, which holds a replica of an order. The origin a is dead. */
class Script {
  own: Led | undefined
  replica: Led
  ballot: Ballot
  isRunning = false
  isSeed = true
  outputs: LeadershipOutput[] = []
  readonly machine: Leadership<Led>

  constructor(replica: Led, own?: Led) {
    this.own = own
    this.replica = replica
    this.ballot = { term: replica.lead.term, by: replica.lead.driver }
    this.machine = new Leadership<Led>(
      { self: 'b', series: 's', graceMs: 0, hasEtcd: false },
      {
        own: () => this.own,
        head: () => this.replica,
        replica: () => this.replica,
        ballot: () => this.ballot,
        isPinned: () => true,
        writtenAt: () => 0,
        replicaNodes: () => VOTERS.map((name) => ({ name, isSeed: true })),
        status: (name) => (name === 'a' ? 'dead' : 'live'),
        mayStandBy: (name) => name !== 'b' || this.isSeed,
        coordinator: () => (this.isRunning ? 'running' : undefined),
      },
      new Random(1),
    )
  }

  handle(input: LeadershipInput<Led>): void {
    this.machine.handle(input, 0)
    this.outputs = this.machine.drain()
  }

  ask(job: Job): void {
    this.handle({ type: 'job', token: 0, id: 'd', job })
  }

  /** Answers the last request, which must be of this type, and returns it. */
  reply<Type extends Request['type']>(type: Type, result: Result<Led> = { type: 'done' }): Extract<Request, { type: Type }> {
    const output = this.outputs.findLast((one) => one.type === 'request')
    assert.equal(output?.request.type, type)
    this.handle({ type: 'result', token: output.token, result })
    return output.request as Extract<Request, { type: Type }>
  }

  read(from = ['b', 'c'], missing = 0): void {
    const records = { ballot: this.ballot, order: () => this.replica, missingMembers: () => missing }
    this.reply('read', { type: 'read', from, ...records, mayBeOutdated: false })
  }

  /** Lets a claim win, and returns the order for the ledger. */
  grantClaim(): Led {
    this.read()
    this.ballot = { term: this.ballot.term + 1, by: 'b' }
    assert.equal(this.reply('fence', { type: 'written', by: ['b', 'c'] }).term, this.ballot.term)
    this.read()
    const request = this.outputs.find((output) => output.type === 'request')?.request
    assert.equal(request?.type, 'store')
    this.own = request.order as Led
    this.isRunning = request.isToRun
    this.reply('store')
    this.reply('write', { type: 'written', by: ['b', 'c'] })
    return this.own
  }

  /** The type of the last answer, or the code of its failure. */
  get answer(): string | undefined {
    const result = this.outputs.find((output) => output.type === 'answer')?.result
    return result?.type === 'failed' ? result.failure.code : result?.type === 'resumed' ? result.fate : result?.type
  }
}

test('a standby without a majority writes nothing, and claims a rolling delivery once it has one', () => {
  const node = new Script(orderAt('a', 1, { rollout: ROLLOUT }))
  node.handle({ type: 'start', pinned: ['d'] })
  node.read(['b'])
  assert.deepEqual([node.outputs.map(({ type }) => type), node.machine.withoutCoordinator], [['no-coordinator'], 1])
  node.handle({ type: 'member-changed', name: 'c' })
  assert.deepEqual(node.grantClaim().lead, orderAt('b', 2).lead)
  assert.deepEqual([node.isRunning, node.machine.withoutCoordinator, node.machine.nextDeadline()], [true, 0, Infinity])
})

test('a standby whose replicas lack some members waits, and claims the order once they have all', () => {
  const node = new Script(orderAt('a', 1))
  node.handle({ type: 'start', pinned: ['d'] })
  node.read(['b', 'c'], 2)
  const [output, ...others] = node.outputs
  assert.deepEqual([output?.type, others], ['no-coordinator', []])
  assert.match(JSON.stringify(output), /its copies on b, c lack 2 of its members/)
  node.handle({ type: 'member-changed', name: 'c' })
  assert.equal(node.grantClaim().lead.driver, 'b')
})

test('a standby whose cancel was overruled claims the order again, and ends it', () => {
  const node = new Script(orderAt('c', 3), orderAt('b', 2, { ended: CANCELLED }))
  node.handle({ type: 'start', pinned: ['d'] })
  node.read()
  const { ended, untold } = node.grantClaim()
  assert.deepEqual([ended, untold, node.isRunning], [CANCELLED, ['web'], false])
})

test('a cancel is not acknowledged when another standby has claimed the order meanwhile', () => {
  const node = new Script(orderAt('a', 1))
  node.ask({ type: 'obey', command: 'cancel', mayTakeOver: true })
  node.grantClaim()
  node.ballot = { term: 2, by: 'c' }
  node.reply('steer')
  assert.equal(node.answer, 'delivery-moved')
})

test('a command follows the order to the standby that has won it', () => {
  const node = new Script(orderAt('a', 1))
  node.ask({ type: 'command', command: 'cancel' })
  node.reply('find', { type: 'found', found: { by: 'a', isRunning: true, holders: ['b'] } })
  node.reply('forward', { type: 'failed', failure: { code: 'delivery-moved', params: { driver: 'c' } } })
  assert.deepEqual([node.reply('forward').to, node.answer], ['c', 'done'])
})

test('the cancel of a rolling delivery is acknowledged only when half of the voters have it', () => {
  for (const [by, answer] of [
    [['b'], 'cancel-unconfirmed'],
    [['b', 'c'], 'done'],
  ] as const) {
    const order = orderAt('b', 2, { rollout: ROLLOUT })
    const node = new Script(order, order)
    node.isRunning = true
    node.ask({ type: 'obey', command: 'cancel', mayTakeOver: false })
    node.reply('steer')
    node.reply('write', { type: 'written', by })
    assert.equal(node.answer, answer)
  }
})

test('a coordinator that restarts steps down if the replicas have a higher ballot', () => {
  const node = new Script(orderAt('b', 2), orderAt('b', 2))
  node.ask({ type: 'resume' })
  assert.equal(node.answer, undefined)
  node.ballot = { term: 3, by: 'c' }
  node.read()
  assert.deepEqual([node.outputs[0]?.type, node.answer], ['step-down', 'moved'])
})

test('a former seed drops an order that it has inherited, after a restart and after it has stepped down', () => {
  for (const isRestart of [true, false]) {
    const node = new Script(orderAt('b', 2), orderAt('b', 2))
    node.isSeed = false
    node.handle({ type: 'start', pinned: isRestart ? [] : ['d'] })
    if (isRestart) node.ask({ type: 'resume' })
    assert.deepEqual([node.outputs[0]?.type, node.answer], ['step-down', isRestart ? 'moved' : undefined])
    node.reply('drop')
  }
})

test('an origin that is not a seed resumes its own order', () => {
  const order = orderAt('b', 1, { lead: { ...orderAt('b', 1).lead, origin: 'b' } })
  const node = new Script(order, order)
  node.isSeed = false
  node.ask({ type: 'resume' })
  node.read()
  assert.equal(node.answer, 'driven')
})

test('a stop writes the pending changes, and no request follows it', () => {
  const node = new Script(orderAt('b', 2), orderAt('b', 2))
  node.handle({ type: 'order-changed', id: 'd', member: 'web' })
  node.handle({ type: 'stop' })
  assert.deepEqual(node.reply('write', { type: 'written', by: ['b'] }).members, ['web'])
  node.ask({ type: 'obey', command: 'cancel', mayTakeOver: true })
  assert.deepEqual([node.answer, node.machine.nextDeadline()], ['shutting-down', Infinity])
})
