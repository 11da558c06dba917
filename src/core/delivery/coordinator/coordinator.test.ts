import assert from 'node:assert/strict'
import test from 'node:test'
import { outboundAddress } from '../../lib/outbound-address.ts'
import { Random } from '../../lib/random.ts'
import { applyChange } from '../order.ts'
import type { Order } from '../order.ts'
import type { MemberReceipt } from '../receipt.ts'
import { Coordinator } from './coordinator.ts'
import type { Answer, Call, CoordinatorInput, CoordinatorOutput, ReceiverRequest } from './coordinator-types.ts'

const ROLLOUT = { batches: ['1'], maxFailed: '0', begun: 0, turn: [], accepted: 0 }

/** A coordinator whose members are alive at first. It applies records, and keeps the other outputs for the test. */
class Harness {
  readonly order: Order
  readonly coordinator: Coordinator<string>
  /** How often the machine has asked about a member. */
  lookups = 0
  now = 0
  isRenewable = false
  readonly dead = new Set<string>()
  addressOf = (name: string): string => name
  #outputs: CoordinatorOutput<string>[] = []

  constructor(names: string[], order: Partial<Order> = {}) {
    this.order = {
      id: 'd',
      timeoutMs: 0,
      createdAt: 0,
      givenAt: 0,
      attempt: 0,
      members: Object.fromEntries(names.map((name) => [name, null])),
      ...order,
    }
    this.coordinator = new Coordinator({
      order: this.order,
      isNew: true,
      selfName: 'origin',
      graceMs: 30_000,
      random: new Random(1),
      describe: ({ code, params }) => ({ code, params, message: code, advice: '', isRetryable: false }),
      clockAt: (now) => now,
      members: {
        get: (name) => (this.lookups++, { status: this.dead.has(name) ? 'dead' : 'alive', address: this.addressOf(name) }),
        live: () => names,
        isSelected: () => true,
        isNamed: () => false,
        goneForMs: () => 0,
      },
      supply: { state: () => 'open', isRenewable: () => this.isRenewable, trackerAddress: () => undefined, sentBytes: () => 0 },
    })
  }

  /** Returns the types of the outputs, without records and progress. */
  give(input: CoordinatorInput<string>): string[] {
    this.coordinator.handle(input, this.now)
    return this.#drain()
  }

  /** Lets time pass until the machine calls members. Returns those calls, and none if it has nothing to wait for. */
  nextCalls(): Call[] {
    while (this.coordinator.nextDeadline() < Infinity) {
      this.now = Math.max(this.now, this.coordinator.nextDeadline())
      this.coordinator.handleTimeout(this.now)
      if (this.#drain().includes('call')) return this.calls
    }
    return []
  }

  /** Starts the order, and has all members take it. */
  begin(): this {
    this.give({ type: 'start' })
    for (const call of this.calls) this.give({ type: 'called', call, result: { state: 'running' } })
    return this
  }

  report(receipt: MemberReceipt): void {
    this.ask({ type: 'receipt', member: receipt.member, attempt: 0, receipt })
  }

  #drain(): string[] {
    this.#outputs = this.coordinator.drain()
    for (const output of this.#outputs) if (output.type === 'record') applyChange(this.order, output.change)
    return this.#outputs.map(({ type }) => type).filter((type) => type !== 'record' && type !== 'progress')
  }

  ask(request: ReceiverRequest): Answer['state'] | undefined {
    this.give({ ...request, request: '' })
    return this.#outputs.find((output) => output.type === 'answer')?.answer.state
  }

  /** The calls that the last input has caused. */
  get calls(): Call[] {
    return this.#outputs.flatMap((output) => (output.type === 'call' ? [output.call] : []))
  }
}

function done(member: string): MemberReceipt {
  return { member, status: 'done', totalBytes: 1, receivedBytes: 1, reusedBytes: 0, durationMs: 1, at: 1 }
}

function failed(member: string, code: string, at: number = 1): MemberReceipt {
  return { ...done(member), status: 'failed', at, error: { code, params: {}, message: code, advice: '', isRetryable: false } }
}

test('a coordinator answers no receiver before it is known to lead, or after it has stepped down', () => {
  const harness = new Harness(['a'])
  const confirm = (): string | undefined => harness.ask({ type: 'confirm', member: 'a' })
  assert.equal(confirm(), 'refused')
  harness.give({ type: 'start' })
  assert.equal(confirm(), 'standing')
  assert.deepEqual(harness.give({ type: 'step-down' }), ['halted', 'finished'])
  assert.equal(confirm(), 'refused')
})

test('a silent member is unreachable after 15 s, and later if its port is open or the others answer slowly too', () => {
  const silenceUntilUnreachable = (answerMs: number, params = {}): number => {
    const error = { ...failed('silent', 'member-unreachable').error!, params }
    const harness = new Harness(['silent', 'a', 'b', 'c', 'd', 'e'])
    harness.give({ type: 'start' })
    let { calls } = harness
    harness.now = answerMs
    for (const call of calls.splice(1)) harness.give({ type: 'called', call, result: { state: 'running' } })
    for (;;) {
      harness.give({ type: 'called', call: calls[0]!, result: { state: 'failed', error } })
      if (harness.order.members['silent'] !== null) return harness.now
      calls = harness.nextCalls()
    }
  }
  const [quick, slow] = [silenceUntilUnreachable(20), silenceUntilUnreachable(6000)]
  assert.ok(quick >= 15_000 && quick < 25_000, `${quick} ms`)
  const blocked = silenceUntilUnreachable(20, { port: 'open' })
  assert.ok(blocked >= 45_000 && blocked < 55_000, `${blocked} ms`)
  assert.ok(slow >= 50_000 && slow < 72_000, `${slow} ms`)
})

test('an outbound member that has lost its line is still listed as alive for 50 s, and is waited for like any dead member', () => {
  const receiptAfterSilence = (deadAt: number): MemberReceipt | null | undefined => {
    const harness = new Harness(['shop'], { timeoutMs: 600_000 })
    const silence = { state: 'failed', error: failed('shop', 'member-unreachable').error! } as const
    harness.addressOf = outboundAddress
    harness.give({ type: 'start' })
    for (let { calls } = harness; calls.length > 0 && harness.now < 120_000; calls = harness.nextCalls()) {
      harness.give({ type: 'called', call: calls[0]!, result: silence })
      if (harness.order.members['shop'] !== null) break
      if (harness.now < deadAt) continue
      harness.dead.add('shop')
      harness.give({ type: 'member', name: 'shop' })
    }
    return harness.order.members['shop']
  }
  assert.equal(receiptAfterSilence(50_000), null)
  assert.match(String(receiptAfterSilence(Infinity)?.error?.params['reason']), /it is alive, and its connections fail/)
})

test('a member that returns has the full 15 s to open its port', () => {
  const harness = new Harness(['a'], { timeoutMs: 600_000 })
  const silence = { state: 'failed', error: failed('a', 'member-unreachable').error! } as const
  harness.give({ type: 'start' })
  let [call] = harness.calls
  harness.dead.add('a')
  harness.give({ type: 'member', name: 'a' })
  for (; harness.now < 20_000; [call] = harness.nextCalls()) harness.give({ type: 'called', call: call!, result: silence })
  const returnedAt = harness.now
  harness.dead.clear()
  harness.give({ type: 'member', name: 'a' })
  for (let calls = [call!, ...harness.calls]; ; calls = harness.nextCalls()) {
    for (const one of calls) harness.give({ type: 'called', call: one, result: silence })
    if (harness.order.members['a'] !== null) break
  }
  assert.equal(harness.order.members['a']?.status, 'unreachable')
  assert.ok(harness.now - returnedAt >= 15_000, `${harness.now - returnedAt} ms`)
})

test('a coordinator that was frozen blames no member for that time', () => {
  const harness = new Harness(['dead', 'called'])
  harness.give({ type: 'start' })
  const call = harness.calls.find(({ member }) => member === 'called')!
  harness.dead.add('dead')
  harness.give({ type: 'member', name: 'dead' })
  harness.now = 40_000
  harness.coordinator.handleTimeout(harness.now)
  harness.give({ type: 'called', call, result: { state: 'failed', error: failed('called', 'member-unreachable').error! } })
  assert.deepEqual(harness.order.members, { dead: null, called: null })
  while (harness.nextCalls().length > 0);
  assert.equal(harness.order.members['dead']!['status'], 'unreachable')
})

test('a stalled member fails with the reason why there is no other ticket', () => {
  for (const [why, code, message] of [
    ['path-changed', 'path-changed', 'path-changed'],
    ['source-failed', 'transfer-stalled', 'transfer-stalled source-failed'],
    ['content-not-found', 'transfer-stalled', 'transfer-stalled'],
  ] as const) {
    const harness = new Harness(['a']).begin()
    harness.isRenewable = true
    harness.report(failed('a', 'transfer-stalled'))
    harness.give({ type: 'renewed', error: failed('a', why).error! })
    const { error } = harness.order.members['a']!
    assert.deepEqual([error?.code, error?.message], [code, message])
  }
})

test('members that have failed for lack of a provider are tried again when the first one is done', () => {
  const harness = new Harness(['stalled', 'full', 'gone', 'back']).begin()
  harness.report(failed('gone', 'transfer-stalled'))
  harness.dead.add('gone')
  harness.give({ type: 'member', name: 'gone' })
  harness.report(failed('stalled', 'transfer-stalled', 7))
  harness.report(failed('full', 'no-space'))
  harness.report(done('back'))
  assert.deepEqual(harness.calls, [{ member: 'stalled', method: 'offer', retryOf: 7 }])
  harness.report(failed('stalled', 'transfer-stalled', 8))
  assert.notEqual(harness.order.ended, undefined)
})

test('a cancel goes to the disk first, and is announced only after the standbys and the members have answered', () => {
  const harness = new Harness(['a'])
  harness.give({ type: 'start' })
  assert.deepEqual(harness.give({ type: 'cancel', reason: 'no' }), ['sync', 'halted'])
  assert.deepEqual(harness.give({ type: 'synced' }), ['copy', 'call'])
  assert.deepEqual(harness.give({ type: 'called', call: harness.calls[0]!, result: { state: 'unknown' } }), [])
  assert.deepEqual(harness.give({ type: 'copied' }), ['receipt', 'ended', 'finished'])
  assert.deepEqual([harness.order.ended?.isCancelled, harness.order.untold], [true, undefined])
})

test('a receipt of an earlier attempt does not spare a member its recall', () => {
  const harness = new Harness(['a'], { attempt: 1 })
  harness.give({ type: 'start' })
  harness.ask({ type: 'receipt', member: 'a', attempt: 0, receipt: { ...done('a'), status: 'failed' } })
  harness.give({ type: 'cancel', reason: 'no' })
  assert.deepEqual(harness.order.untold, ['a'])
})

test('a member has its turn only once all members have taken the offer and the voters have accepted the batch', () => {
  const harness = new Harness(['a', 'b'], { rollout: ROLLOUT })
  const ready = (member: string): string | undefined => harness.ask({ type: 'ready', member, attempt: 0 })
  harness.give({ type: 'start' })
  const offer = harness.calls.find(({ member }) => member === 'b')!
  harness.give({ type: 'committed' })
  assert.equal(ready('a'), 'waiting')
  assert.equal(harness.order.rollout?.begun, 0)
  harness.give({ type: 'called', call: offer, result: { state: 'running' } })
  assert.deepEqual(harness.order.rollout?.turn, ['a'])
  assert.deepEqual(harness.give({ type: 'committed', hindrance: 'no voter answers' }), ['held-up'])
  assert.equal(ready('a'), 'waiting')
  harness.give({ type: 'committed' })
  assert.deepEqual([ready('a'), ready('b')], ['standing', 'waiting'])
})

test('a rollout to 10,000 members, one at a time, takes a few outputs and lookups for each input', () => {
  const names = Array.from({ length: 10_000 }, (_, index) => `web${index}`)
  const harness = new Harness(names, { rollout: ROLLOUT })
  harness.give({ type: 'start' })
  harness.give({ type: 'committed' })
  harness.lookups = 0
  for (const member of names) harness.ask({ type: 'ready', member, attempt: 0 })
  for (const member of names) {
    assert.deepEqual(harness.order.rollout?.turn, [member])
    assert.ok(harness.give({ type: 'committed' }).length <= 1)
    assert.ok(harness.give({ type: 'receipt', member, attempt: 0, receipt: done(member), request: '' }).length <= 5)
  }
  assert.equal(harness.coordinator.phase, 'completing')
  assert.ok(harness.lookups <= names.length)
})

test('a standing order tries a failed member again in pauses that grow to an hour, until it is done', () => {
  const harness = new Harness(['a', 'b'], { standing: 'beginning' }).begin()
  harness.report(done('a'))
  harness.report(failed('b', 'hook-failed', 0))
  for (let failures = 1; failures <= 15; failures++) {
    const failedAt = harness.now
    const calls = harness.nextCalls()
    const share = (harness.now - failedAt) / Math.min(3_600_000, 1_000 * 2 ** failures)
    assert.deepEqual(calls, [{ member: 'b', method: 'offer', retryOf: failedAt }])
    assert.ok(share >= 0.5 && share <= 1, `pause ${failures}`)
    const receipt = failures < 15 ? failed('b', 'hook-failed', harness.now) : done('b')
    harness.give({ type: 'called', call: calls[0]!, result: { state: 'ended', receipt } })
  }
  assert.deepEqual([harness.nextCalls(), harness.order.members['b']?.status], [[], 'done'])
})

test('no member is tried again before the order stands, or if it has failed everywhere', () => {
  const harness = new Harness(['a', 'b'], { standing: 'beginning' }).begin()
  harness.report(failed('a', 'hook-failed'))
  assert.deepEqual(harness.nextCalls(), [])
  harness.report(failed('b', 'hook-failed'))
  assert.deepEqual([harness.nextCalls(), harness.order.ended?.error?.code], [[], 'delivery-partial'])
})

test('a standing order with batches tries one failed member at a time, also after a failover', () => {
  const members = { a: done('a'), b: failed('b', 'hook-failed'), c: failed('c', 'hook-failed') }
  const harness = new Harness(['a', 'b', 'c'], { standing: 'through', rollout: ROLLOUT, members }).begin()
  const tried = [1, 2].map(() => {
    const [call, ...others] = harness.nextCalls()
    harness.give({ type: 'called', call: call!, result: { state: 'running' } })
    assert.deepEqual([others, harness.nextCalls()], [[], []])
    harness.report(done(call!.member))
    return call!.member
  })
  assert.deepEqual(tried.toSorted(), ['b', 'c'])
})

test('the loss of its files replaces a done receipt only under a standing order', () => {
  for (const isStanding of [true, false]) {
    const harness = new Harness(['a', 'b'], isStanding ? { standing: 'through' } : {}).begin()
    harness.report(done('a'))
    harness.report(failed('a', 'delivered-files-missing', 5))
    assert.deepEqual(harness.nextCalls(), isStanding ? [{ member: 'a', method: 'offer', retryOf: 5 }] : [])
  }
})

test('an undo without a target fails a member that ends with another release than the others, whichever reports first', () => {
  const [back, stray] = [{ ...done('a'), contentId: 'one' }, done('b')]
  for (const receipts of [
    [back, stray],
    [stray, back],
    [back, { ...stray, contentId: 'two' }],
  ]) {
    const harness = new Harness(['a', 'b'], { steps: { undoes: 'r' } }).begin()
    for (const receipt of receipts) harness.report(receipt)
    const { members, ended } = harness.order
    assert.deepEqual([members['a']?.status, members['b']?.error?.code, ended?.error?.code], ['done', 'undo-impossible', 'delivery-partial'])
  }
})

test('a timeout of a delivery of images names their size, and not that of their description', () => {
  const harness = new Harness(['a'], { timeoutMs: 100, totalBytes: 1300, expectedBytes: 400_000, archive: {} }).begin()
  harness.now = 100
  harness.coordinator.handleTimeout(100)
  harness.give({ type: 'synced' })
  for (const call of harness.calls) harness.give({ type: 'called', call, result: { state: 'unknown' } })
  harness.give({ type: 'copied' })
  assert.equal(harness.order.members['a']?.error?.params['total'], 400_000)
})

test('a timeout says that the member has not answered its offer', () => {
  const harness = new Harness(['a'], { timeoutMs: 100 })
  harness.give({ type: 'start' })
  harness.give({ type: 'called', call: harness.calls[0]!, result: { state: 'failed', error: failed('a', 'member-unreachable').error! } })
  harness.now = 100
  harness.coordinator.handleTimeout(100)
  harness.give({ type: 'synced' })
  for (const call of harness.calls) harness.give({ type: 'called', call, result: { state: 'unknown' } })
  harness.give({ type: 'copied' })
  assert.match(String(harness.order.members['a']?.error?.params['hint']), /does not answer .* polycast doctor a /)
})

test('a member that reports the earlier version while the source is read again gets the new one', () => {
  const harness = new Harness(['a', 'b']).begin()
  harness.report({ ...done('a'), contentId: 'v1' })
  Object.assign(harness.order, { attempt: 1, anewFrom: 1, contentId: undefined })
  harness.give({ type: 'supply' })
  assert.deepEqual(harness.calls.map(({ member }) => member).toSorted(), ['a', 'b'])
  assert.equal(harness.order.members['a'], null)
})

test('a late receipt for the version before the source was read again does not complete a delivery', () => {
  const harness = new Harness(['a'], { attempt: 1, anewFrom: 1, contentId: 'v2' }).begin()
  harness.give({ type: 'cancel', reason: 'enough' })
  harness.report({ ...done('a'), contentId: 'v1' })
  assert.equal(harness.order.members['a']?.status, 'failed')
})
