/** Tests how inputs interleave at one receiver, by playing them one at a time. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { withoutUndefined } from '../../lib/testing/without-undefined.ts'
import { Random } from '../../lib/random.ts'
import { ReceiverLedger } from './receiver-ledger.ts'
import type { Offer, OrderOutcome, OrderTerms, ReceiverInput, ReceiverOutput, Step } from './receiver-types.ts'
import { Receiver } from './receiver.ts'

type Output = ReceiverOutput<OrderTerms, OrderOutcome>
type Held = Step['name'] | 'record' | 'check'

const FROM = { name: 'a', address: 'a:1' }
/** In these tests, the name of an order also serves as its content id. */
const TERMS: OrderTerms = { name: 'f', dest: '/f', path: '/f' }
const RELEASE: OrderTerms = { ...TERMS, steps: { isRelease: true } }
const BATCHED: OrderTerms = { ...TERMS, steps: { isRelease: true, isBatched: true } }
const STANDING: OrderTerms = { ...RELEASE, isStanding: true }
const WAITING: OrderTerms = { ...TERMS, name: 'g', steps: { isRelease: true, window: 'closed' } }
const UPGRADE: OrderTerms = { ...TERMS, isStanding: true, steps: { isBatched: true, program: { trialMs: 1000 } } }
/** The member has this content already. */
const IN_PLACE = 'installed'
const LOSS = { status: 'failed', at: 7 } as const
const CANCEL = { type: 'cancel', request: 99, id: 'd', from: FROM, error: { code: 'cancelled', params: {} } } as const

/** Carries out all outputs at once and successfully, except calls and those that a test holds. */
class Script {
  readonly outputs: Output[] = []
  now = 0
  readonly #receiver: Receiver<OrderTerms, OrderOutcome>
  #holding: Held | undefined
  readonly #held: ReceiverInput<OrderTerms, OrderOutcome>[] = []

  constructor(holding?: Held, before?: Script) {
    const ledger = new ReceiverLedger<OrderTerms, OrderOutcome>()
    for (const { entry } of before?.of('record') ?? []) ledger.apply(entry)
    const options = {
      maxInbound: 8,
      isSecured: false,
      reliableFromMs: 0,
      formatTime: String,
      isSelected: () => true,
      windowAt: (window: string) => ({ opensAt: window === 'closed' ? Infinity : undefined, validUntil: Infinity }),
    }
    this.#receiver = new Receiver({ ...options, ledger, random: new Random(1) })
    this.#holding = holding
    this.give({ type: 'start' })
  }

  get steps(): string {
    return this.of('step')
      .map(({ step }) => step.name)
      .join(' ')
  }

  /** The answer to the last call that has one, or the code of its refusal. */
  get reply(): unknown {
    const last = this.outputs.findLast((output) => output.type === 'answer' || output.type === 'refuse')
    return last?.type === 'refuse' ? last.failure.code : last?.result
  }

  /** How each run has ended, in the order of their ends. */
  get ends(): string[] {
    return this.of('step').flatMap(({ run, step }) =>
      step.name === 'finish' ? [`${this.#recordOf(run).id} ${step.failure?.code ?? 'done'}`] : [],
    )
  }

  /** Offers the order `d1`, `d2`, …; a higher number is a later order. */
  order(number: number, terms: OrderTerms, more: Partial<Offer<OrderTerms>> = {}): void {
    this.offer({ id: `d${number}`, order: { series: 's', number, ageMs: 0 }, terms, ...more })
  }

  /** Answers the last request for a turn. */
  giveTurn(): void {
    this.give({
      type: 'answered',
      call: this.of('call').findLast(({ method }) => method === 'ready')!.call,
      consent: { state: 'standing' },
    })
  }

  of<Type extends Output['type']>(type: Type): Extract<Output, { type: Type }>[] {
    return this.outputs.filter((output): output is Extract<Output, { type: Type }> => output.type === type)
  }

  offer(more: Partial<Offer<OrderTerms>> = {}): void {
    this.give({ type: 'offer', request: this.outputs.length, id: 'd', from: FROM, attempt: 0, terms: TERMS, ...more })
  }

  hold(name: Held): void {
    this.#holding = name
  }

  release(): void {
    this.#holding = undefined
    for (const input of this.#held.splice(0)) this.give(input)
  }

  give(input: ReceiverInput<OrderTerms, OrderOutcome>): void {
    this.#receiver.handle(input, this.now)
    const outputs = this.#receiver.drain()
    this.outputs.push(...outputs)
    for (const output of outputs) {
      if (output.type === 'record') this.#reply('record', { type: 'recorded', write: output.write })
      if (output.type === 'check')
        this.#reply('check', { type: 'checked', request: output.offer.request, result: { terms: output.offer.terms } })
      if (output.type !== 'step') continue
      const { run, step } = output
      const contentId = this.#recordOf(run).name
      const receipt = { at: 0, contentId, status: step.name === 'finish' && step.failure !== undefined ? 'failed' : 'done' } as const
      const { path = '/f' } = this.#recordOf(run)
      this.#reply(step.name, {
        type: 'step-done',
        run,
        step: step.name,
        result: { path, contentId, isWritten: true, receipt, isInPlace: contentId === IN_PLACE },
      })
    }
  }

  #recordOf(run: number): OrderTerms & { id: string } {
    return this.of('begin').find((begin) => begin.run === run)!.record
  }

  #reply(name: Held, input: ReceiverInput<OrderTerms, OrderOutcome>): void {
    if (name === this.#holding) this.#held.push(input)
    else this.give(input)
  }
}

test('nothing is answered or placed before its record is written', () => {
  const script = new Script('record')
  script.offer()
  script.offer()
  assert.deepEqual([script.of('answer'), script.steps], [[], 'prepare fetch verify'])
  script.release()
  assert.equal(script.of('answer').length, 2)
  assert.deepEqual([script.steps, script.of('call')[0]?.method], ['prepare fetch verify place finish', 'receipt'])
})

for (const held of ['check', 'prepare', 'fetch', 'verify'] as const) {
  test(`an order that is cancelled during ${held} stays cancelled, even if the offer of a later attempt arrives afterwards`, () => {
    const script = new Script(held)
    script.offer()
    script.give(CANCEL)
    script.release()
    script.offer({ attempt: 1 })
    assert.doesNotMatch(script.steps, /place/)
    assert.ok(script.of('answer').some(({ request }) => request === CANCEL.request))
  })
}

for (const isOffered of [true, false]) {
  test(`a later coordinator can try again after a standby's recall ${isOffered ? 'of a run' : 'before any offer'}`, () => {
    const script = new Script('fetch')
    if (isOffered) script.offer()
    script.give({ ...CANCEL, from: { name: 'b', address: 'b:1' }, lead: { origin: 'a', term: 2 } })
    script.release()
    script.offer({ attempt: 1 })
    assert.equal(script.reply, 'delivery-moved')
    script.offer({ attempt: 2, lead: { origin: 'a', term: 3 } })
    assert.equal(script.ends.at(-1), 'd done')
  })
}

for (const code of ['content-incomplete', 'content-damaged']) {
  test(`when placing fails with ${code}, the content is fetched again`, () => {
    const script = new Script('place')
    script.offer()
    script.give({ type: 'step-failed', run: script.of('begin')[0]!.run, step: 'place', failure: { code, params: {} } })
    assert.equal(script.steps, 'prepare fetch verify place fetch verify place')
  })

  test(`when placing fails with ${code} while the agent stops, the content is fetched again after the next start`, () => {
    const script = new Script('place')
    script.offer()
    script.give({ type: 'close' })
    script.give({ type: 'step-failed', run: script.of('begin')[0]!.run, step: 'place', failure: { code, params: {} } })
    assert.deepEqual(script.ends, [])
    assert.deepEqual(new Script(undefined, script).ends, ['d done'])
  })
}

test('neither a cancel nor a later attempt interrupts a hook or repeats it', () => {
  const script = new Script('hook')
  const terms = { ...TERMS, steps: { hook: 'h' } }
  script.offer({ terms })
  script.offer({ terms, attempt: 1 })
  script.give(CANCEL)
  script.release()
  assert.equal(script.steps, 'prepare fetch verify place hook finish')
  assert.deepEqual(script.of('answer').at(-1)?.result, { receipt: { at: 0, contentId: 'f', status: 'done' } })
})

test('when a later attempt arrives while a run is making its receipt, the run is replaced without a drop', () => {
  const script = new Script('fetch')
  script.offer()
  script.hold('finish')
  script.give({ type: 'step-failed', run: script.of('begin')[0]!.run, step: 'fetch', failure: { code: 'content-not-found', params: {} } })
  script.offer({ attempt: 1 })
  script.release()
  assert.deepEqual([script.of('drop'), script.ends], [[], ['d content-not-found', 'd done']])
  assert.equal(script.of('call').filter(({ method }) => method === 'receipt').length, 1)
})

test('once a new coordinator has called, a turn from the earlier one is ignored and its calls are refused', () => {
  const script = new Script()
  script.offer({ terms: { ...TERMS, steps: { isBatched: true } } })
  script.give({ type: 'ask', request: 98, id: 'd', from: { name: 'b', address: 'b:1' }, lead: { origin: 'a', term: 2 } })
  script.give({ type: 'answered', call: script.of('call')[0]?.call ?? 0, consent: { state: 'standing', ageMs: 0 } })
  script.give(CANCEL)
  assert.deepEqual([script.steps, script.of('refuse')[0]?.failure.code], ['prepare fetch', 'delivery-moved'])
  assert.equal(script.of('call')[1]?.to.name, 'b')
})

test('after a restart, a run first asks its coordinator to confirm the order, unless it was already placing', () => {
  for (const [held, steps, method] of [
    ['fetch', '', 'confirm'],
    ['place', 'fetch verify place finish', 'receipt'],
  ] as const) {
    const before = new Script(held)
    before.offer()
    const after = new Script(undefined, before)
    assert.deepEqual([after.steps, after.of('call')[0]?.method], [steps, method])
  }
})

test('a cancel during the step before prevents the switch', () => {
  const script = new Script('before')
  script.offer({ terms: RELEASE })
  script.give(CANCEL)
  script.release()
  assert.deepEqual([script.steps, script.ends], ['prepare fetch verify before finish', ['d cancelled']])
})

test('a rollout takes over from an older one that waits for its turn, and names it', () => {
  const script = new Script()
  script.order(1, BATCHED)
  script.order(2, BATCHED)
  assert.deepEqual([script.reply, script.ends], [{ state: 'running', tookOver: 'd1' }, ['d1 delivery-superseded']])
})

test('a dry run does not take over from a rollout', () => {
  const script = new Script()
  script.order(1, BATCHED)
  script.order(2, { ...RELEASE, placing: { dryRun: true } })
  assert.deepEqual(withoutUndefined([script.reply, script.ends]), [{ state: 'running' }, ['d2 done']])
})

test('when two nodes order rollouts at the same moment, the higher rank wins, whichever offer arrives first', () => {
  for (const ranks of [
    [1, 2],
    [2, 1],
  ]) {
    const script = new Script()
    for (const [index, rank] of ranks.entries()) {
      const order = { series: `s${rank}`, number: 1, ageMs: 10 - index }
      script.offer({ id: `d${rank}`, from: { name: `n${rank}`, address: 'n:1' }, order, terms: { ...BATCHED, rank } })
    }
    assert.deepEqual(script.reply, ranks[0] === 1 ? { state: 'running', tookOver: 'd1' } : 'delivery-superseded')
  }
})

for (const held of ['before', 'place'] as const) {
  test(`a rollout is refused while an older one is in the step ${held}, and is taken afterwards`, () => {
    const script = new Script(held)
    script.order(1, BATCHED)
    script.giveTurn()
    script.order(2, BATCHED)
    assert.equal(script.reply, 'overloaded')
    script.release()
    script.order(2, BATCHED)
    assert.deepEqual(withoutUndefined([script.reply, script.ends]), [{ state: 'running' }, ['d1 done']])
  })
}

test('an older rollout in batches is refused even after the newer one has ended here, unless a standing order tries again', () => {
  const script = new Script()
  script.order(2, BATCHED)
  script.order(1, { ...BATCHED, isStanding: true }, { retryOf: 0 })
  assert.equal(script.reply, 'delivery-superseded')
  script.give({ ...CANCEL, id: 'd2' })
  script.order(1, { ...BATCHED, isStanding: true })
  assert.equal(script.reply, 'delivery-superseded')
  script.order(1, BATCHED, { retryOf: 0 })
  assert.equal(script.reply, 'delivery-superseded')
  script.order(1, { ...BATCHED, isStanding: true }, { retryOf: 0 })
  assert.deepEqual(withoutUndefined(script.reply), { state: 'running' })
})

test('releases without batches are fetched side by side, and so are rollouts to different paths', () => {
  for (const [first, second] of [
    [RELEASE, RELEASE],
    [BATCHED, { ...BATCHED, path: '/g' }],
  ] as const) {
    const script = new Script('fetch')
    script.order(1, first)
    script.order(2, second)
    assert.deepEqual(withoutUndefined([script.reply, script.ends]), [{ state: 'running' }, []])
  }
})

test('a release that waits for its window supersedes older ones, whether they come before or after it', () => {
  const script = new Script()
  script.order(1, WAITING)
  script.order(3, WAITING)
  script.order(2, RELEASE)
  assert.deepEqual([script.ends, script.reply], [['d1 delivery-superseded'], 'delivery-superseded'])
  assert.doesNotMatch(script.steps, /before|place/)
})

for (const [name, end] of [
  ['f', 'done'],
  ['g', 'delivery-superseded'],
] as const) {
  test(`an older release that is ready first lets the newer one switch, and is ${end} if that has the content ${name}`, () => {
    const script = new Script('fetch')
    script.order(1, RELEASE)
    script.order(2, { ...RELEASE, name })
    script.release()
    assert.deepEqual([script.ends, script.steps.match(/before/g)], [['d2 done', `d1 ${end}`], ['before']])
  })
}

test('an older release waits only so long for a newer one, and switches if that is cancelled', () => {
  const waiting = (): Script => {
    const script = new Script('fetch')
    script.order(2, { ...RELEASE, name: 'g' })
    script.hold('hook')
    script.order(1, RELEASE)
    return script
  }
  const [late, cancelled] = [waiting(), waiting()]
  late.now = 20_000
  late.give({ type: 'member-alive' })
  cancelled.give({ ...CANCEL, id: 'd2' })
  assert.deepEqual([late.ends, cancelled.ends], [['d1 delivery-superseded'], ['d2 cancelled', 'd1 done']])
})

test('a file without steps that is under way is written, although a newer one has come', () => {
  const script = new Script('fetch')
  script.order(1, TERMS)
  script.order(2, { ...TERMS, name: 'g' })
  script.release()
  assert.deepEqual(script.ends, ['d1 done', 'd2 done'])
})

test('an upgrade that had nothing to change is recorded, so the retry of an older one installs nothing', () => {
  const script = new Script()
  script.order(2, { ...UPGRADE, name: IN_PLACE })
  script.order(1, { ...UPGRADE, isThrough: true }, { retryOf: 0 })
  script.giveTurn()
  assert.deepEqual([script.ends, script.steps.includes('place')], [['d2 done', 'd1 delivery-superseded'], false])
})

test('a standing order that has failed keeps an older one out, until its coordinator says that it is over', () => {
  const script = new Script('before')
  script.order(2, { ...STANDING, name: 'g' })
  script.give({ type: 'step-failed', run: script.of('begin')[0]!.run, step: 'before', failure: { code: 'hook-failed', params: {} } })
  script.release()
  for (const consent of [{ state: 'standing' }, { state: 'over', error: CANCEL.error }] as const) {
    script.order(1, STANDING)
    assert.equal(script.reply, 'delivery-superseded')
    script.give({ type: 'answered', call: script.of('call').findLast(({ method }) => method === 'confirm')!.call, consent })
  }
  script.order(1, STANDING)
  assert.deepEqual(script.ends, ['d2 hook-failed', 'd1 done'])
})

test('before a restart a switch goes on, and no other begins', () => {
  const script = new Script('before')
  script.order(1, RELEASE)
  script.give({ type: 'hold' })
  script.order(2, { ...RELEASE, path: '/g' })
  script.release()
  assert.deepEqual([script.ends, script.steps.match(/before/g)], [['d1 done'], ['before']])
})

test('an undo ends the release that it takes back, even if that release seems to be the newer order', () => {
  const script = new Script('fetch')
  script.order(2, RELEASE)
  script.order(1, { ...TERMS, steps: { isRelease: true, undoes: 'd2' } })
  assert.deepEqual(withoutUndefined([script.reply, script.ends]), [{ state: 'running' }, ['d2 delivery-superseded']])
})

test('a restart resumes only the newer of two rollouts', () => {
  const before = new Script('finish')
  before.order(1, BATCHED)
  before.order(2, BATCHED)
  assert.deepEqual(new Script(undefined, before).ends, ['d1 delivery-superseded'])
})

test('when the audit after a restart finds a loss, a standing order reports it, and runs again only on a retry of that receipt', () => {
  const before = new Script()
  before.order(1, STANDING)
  const script = new Script(undefined, before)
  script.give({ type: 'ask', request: 98, id: 'd1', from: FROM })
  assert.deepEqual([script.of('audit').length, script.reply], [1, undefined])
  script.give({ type: 'audited', id: 'd1', loss: LOSS })
  assert.deepEqual(script.reply, { state: 'ended', receipt: LOSS })
  assert.deepEqual(
    script.of('call').map(({ params }) => params),
    [{ id: 'd1', attempt: 0, receipt: LOSS }],
  )
  script.order(1, STANDING, { retryOf: LOSS.at - 1 })
  assert.equal(script.steps, '')
  script.order(1, STANDING, { retryOf: LOSS.at })
  script.order(1, STANDING, { retryOf: LOSS.at })
  assert.equal(script.steps, 'prepare fetch verify before place finish')
})

test('a receipt that was not acknowledged before a restart is sent once the audit has found no loss', () => {
  const before = new Script()
  before.order(1, STANDING)
  const script = new Script(undefined, before)
  script.give({ type: 'audited', id: 'd1' })
  assert.deepEqual(
    script.of('call').map(({ params }) => params),
    [{ id: 'd1', attempt: 0, receipt: { at: 0, contentId: 'f', status: 'done' } }],
  )
})

test('a restart audits neither an ordinary order, nor a standing order whose content a later order has replaced', () => {
  const before = new Script()
  before.order(1, STANDING)
  before.order(2, { ...RELEASE, name: 'other' })
  assert.deepEqual(new Script(undefined, before).of('audit'), [])
})

test('a standing order repairs a loss after a later order has returned to its content', () => {
  const before = new Script()
  before.order(1, STANDING)
  before.order(2, { ...RELEASE, name: 'other' })
  before.order(3, RELEASE)
  const script = new Script(undefined, before)
  script.give({ type: 'audited', id: 'd1', loss: LOSS })
  script.order(1, STANDING, { retryOf: LOSS.at })
  assert.equal(script.steps, 'prepare fetch verify before place finish')
  assert.ok(script.of('record').every(({ entry }) => entry.t !== 'written'))
})

test('an offer is accepted only once a power cut cannot take it back, and its fetch does not wait for that', () => {
  const script = new Script('record')
  script.offer()
  const [first] = script.of('record')
  assert.deepEqual([first?.entry.t, first?.isSynced, script.reply], ['inbound', true, undefined])
  assert.match(script.steps, /^prepare fetch/)
  script.release()
  assert.deepEqual(withoutUndefined(script.reply), { state: 'running' })
})

test('a receiver at its limit refuses further orders, but keeps a reserve for those of high priority', () => {
  const script = new Script('fetch')
  const replyTo = (number: number, priority: 'normal' | 'high'): unknown => {
    script.order(number, { ...TERMS, priority })
    return script.reply
  }
  for (let number = 1; number <= 8; number++) replyTo(number, 'normal')
  const replies = [replyTo(9, 'normal'), replyTo(10, 'high'), replyTo(11, 'high'), replyTo(12, 'high')]
  assert.deepEqual(withoutUndefined(replies), ['overloaded', { state: 'running' }, { state: 'running' }, 'overloaded'])
})

test('a member whose coordinator does not answer switches alone, but not in a window, where the order may have been cancelled since', () => {
  for (const window of [undefined, 'night']) {
    const script = new Script('fetch')
    script.offer({ terms: { ...TERMS, steps: { isRelease: true, ...(window && { window }) } } })
    script.now = 5000
    script.release()
    script.now = 60_000
    script.give({ type: 'answered', call: script.of('call').at(-1)!.call, failure: { code: 'member-unreachable', params: {} } })
    assert.deepEqual(script.ends, window === undefined ? ['d done'] : [])
  }
})

/** The terms of several sources that go into `/f`. */
function several(...names: string[]): OrderTerms {
  const spare = ['*.log', '/*', ...names.map((name) => `!/${name}`)]
  return { ...TERMS, name: names.join(), attributes: { hasSeveralSources: true }, placing: { spare } }
}

test('an order that arrives after a newer one loses only the names that the newer one has, if either has several sources', () => {
  const alone = { name: 'e', dest: '/f/e', path: '/f/e' }
  const rows: [newer: OrderTerms, older: OrderTerms, end: string, spared?: string[]][] = [
    [several('a', 'b'), several('c', 'd'), 'done', ['a', 'b']],
    [several('a', 'b'), several('b', 'c'), 'done', ['a', 'b']],
    [several('a', 'b'), alone, 'done', []],
    [several('a', 'b'), TERMS, 'done', ['a', 'b']],
    [several('a', 'b'), several('a', 'b'), 'done'],
    [several('a', 'b', 'c'), several('a', 'b'), 'delivery-superseded'],
    [several('a', 'e'), alone, 'delivery-superseded'],
    [TERMS, several('a', 'b'), 'delivery-superseded'],
  ]
  for (const [newer, older, end, spared] of rows) {
    const before = new Script()
    before.order(2, newer)
    const script = new Script(undefined, before)
    script.order(1, older)
    const placed = script.of('step').flatMap(({ step }) => (step.name === 'place' ? [step.spared] : []))
    assert.deepEqual([script.ends, placed[0]], [[`d1 ${end}`], spared], `${older.name} after ${newer.name}`)
  }
})

test('a standing order of several sources is audited until newer orders have written all of its names', () => {
  const script = new Script()
  script.order(1, { ...several('a', 'b'), isStanding: true })
  script.order(2, several('b', 'c'))
  assert.equal(new Script(undefined, script).of('audit').length, 1)
  script.order(3, several('a', 'd'))
  assert.equal(new Script(undefined, script).of('audit').length, 0)
})

test('a rollout of several sources ends an older one only if it has all of its names', () => {
  const script = new Script('fetch')
  const rollout = (...names: string[]): OrderTerms => ({ ...several(...names), steps: { isBatched: true } })
  script.order(2, rollout('a', 'b'))
  script.order(3, rollout('b', 'c'))
  script.order(1, rollout('d', 'e'))
  assert.deepEqual(withoutUndefined([script.ends, script.reply]), [[], { state: 'running' }])
  script.order(4, rollout('a', 'b', 'd'))
  assert.deepEqual(script.ends, ['d2 delivery-superseded'])
})
