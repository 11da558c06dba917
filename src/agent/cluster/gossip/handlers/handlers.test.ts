/** When handlers are called, and with which input. No commands run here; script.test.ts covers that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member } from '../../membership/member.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { Gossip, IncomingQuery, MemberEvent, UserEventRecord } from '../gossip.ts'
import type { HandlerOutcome } from '../events/handler-outcome.ts'
import { parseHandler } from './handler-spec.ts'
import { EventHandlers, MAX_COLLECTING, MAX_RUNNING, MAX_WAITING } from './handlers.ts'
import type { CallResult } from './handlers.ts'
import type { ScriptEnd, ScriptRun } from '../../../../system/script.ts'
import type { GossipMember } from '../gossip-schemas.ts'

const SELF = { name: 'n1', tags: { role: 'web', 'data-center': 'eu' } } as unknown as Member

/** Handlers with commands that end when the test says so. */
class Bed {
  readonly clock = new ManualClock()
  readonly runs: { run: ScriptRun; end: (end?: Partial<ScriptEnd>) => void }[] = []
  readonly results: CallResult[] = []
  readonly responses: [id: number, text: string][] = []
  readonly outcomes: [id: number, outcome: HandlerOutcome][] = []
  readonly noted: string[] = []
  readonly warnings: string[] = []
  tellMember: (event: MemberEvent) => void = () => undefined
  tellEvent: (event: UserEventRecord) => void = () => undefined
  tellQuery: (query: IncomingQuery) => void = () => undefined
  listeners = 0
  readonly handlers: EventHandlers

  constructor(...texts: string[]) {
    const listen = (set: () => void): (() => void) => {
      set()
      this.listeners++
      return () => {
        this.listeners--
      }
    }
    const gossip: Pick<Gossip, 'self' | 'onMemberEvent' | 'onEvent' | 'onQuery' | 'respond' | 'explainOutcome' | 'noteOutcome'> = {
      self: SELF,
      onMemberEvent: (listener) => listen(() => (this.tellMember = listener)),
      onEvent: (listener) => listen(() => (this.tellEvent = listener)),
      onQuery: (listener) => listen(() => (this.tellQuery = listener)),
      noteOutcome: (event, outcome) => void outcome.then(({ result }) => this.noted.push(`${event.name} ${result}`)),
      explainOutcome: (id, outcome) => {
        this.outcomes.push([id, outcome])
        return Promise.resolve()
      },
      respond: (id, payload) => {
        this.responses.push([id, Buffer.from(payload).toString()])
        return Promise.resolve()
      },
    }
    this.handlers = new EventHandlers({
      handlers: texts.map((text) => {
        const spec = parseHandler(text)
        assert.ok(typeof spec !== 'string', text)
        return spec
      }),
      gossip,
      clock: this.clock,
      timeoutMs: 1000,
      environment: { PATH: '/bin' },
      run: (run) =>
        new Promise((resolve) => {
          const end = (given: Partial<ScriptEnd> = {}): void => {
            resolve({ result: 'done', output: new Uint8Array(), isCut: false, reason: '', complaint: '', ...given })
          }
          this.runs.push({ run, end })
          run.signal.addEventListener('abort', () => {
            end({ result: 'stopped' })
          })
        }),
      log: { debug: () => undefined, warn: (_fields, message) => this.warnings.push(message) },
      onCall: (result) => this.results.push(result),
    })
  }

  say(name: string, text: string, canCoalesce = false): void {
    this.tellEvent({ name, payload: Buffer.from(text), time: 7, canCoalesce })
  }

  ask(id: number, deadlineAt = this.clock.now() + 5000): void {
    this.tellQuery({ id, name: 'load', payload: Buffer.from('now\n'), from: 'n2', time: 9, deadlineAt, wantsOutcome: id >= 100 })
  }

  /** Ends the run with this index, and lets its consequences happen. */
  async end(index: number, end?: Partial<ScriptEnd>): Promise<void> {
    this.runs[index]?.end(end)
    await new Promise((resolve) => setImmediate(resolve))
  }

  inputs(): string[] {
    return this.runs.map(({ run }) => Buffer.from(run.input).toString())
  }
}

function member(name: string, tags: Record<string, string>): GossipMember {
  const rest = { incarnation: 1, versions: [], isPolycast: true, protocol: 0, changedAt: 0, lastRttMs: undefined }
  return { name, address: '10.0.0.2', port: 7946, tags, status: 'alive', isSuspect: false, ...rest }
}

test('a user event: environment under both names, and the payload with a newline', () => {
  const bed = new Bed('user:deploy=/x')
  bed.say('other', 'no')
  bed.say('deploy', 'v2')
  assert.equal(bed.runs.length, 1)
  const { run } = bed.runs[0] ?? assert.fail()
  const told = {
    EVENT: 'user',
    SELF_NAME: 'n1',
    SELF_ROLE: 'web',
    TAG_ROLE: 'web',
    TAG_DATA_CENTER: 'eu',
    USER_EVENT: 'deploy',
    USER_LTIME: '7',
  }
  const both = Object.entries(told).flatMap(([key, value]) => [
    [`SERF_${key}`, value],
    [`POLYCAST_${key}`, value],
  ])
  assert.deepEqual(run.environment, { PATH: '/bin', ...(Object.fromEntries(both) as object) })
  assert.deepEqual([run.script, run.timeoutMs, bed.inputs()], ['/x', 1000, ['v2\n']])
})

test('members that join in a burst are one call, a line each', () => {
  const bed = new Bed('member-join=/x', 'member-failed=/y')
  for (const [name, tags] of [
    ['a', { role: 'db', zone: 'e\tu' }],
    ['b', {}],
  ] as const)
    bed.tellMember({ change: 'joined', member: member(name, tags), verdict: undefined })
  assert.equal(bed.runs.length, 0)
  bed.clock.advance(1000)
  assert.deepEqual(bed.inputs(), [`a\t10.0.0.2\tdb\trole=db,zone=e${String.raw`\t`}u\nb\t10.0.0.2\t\t\n`])
  assert.equal(bed.runs[0]?.run.environment['SERF_EVENT'], 'member-join')
})

test('events that may be coalesced wait for the last one, and others are delivered at once', () => {
  const bed = new Bed('user=/x')
  bed.say('a', 'one', true)
  bed.tellEvent({ name: 'a', payload: Buffer.from('two'), time: 8, canCoalesce: true })
  assert.deepEqual(bed.inputs(), [])
  bed.clock.advance(1000)
  assert.deepEqual(bed.inputs(), ['two\n'])
})

test('the output answers a query, but not when the command fails or says nothing', async () => {
  const bed = new Bed('query:load=/x')
  for (const id of [1, 2, 3]) bed.ask(id)
  await bed.end(0, { output: Buffer.from('0.5') })
  await bed.end(1, { output: Buffer.from('broken'), result: 'failed' })
  await bed.end(2)
  assert.deepEqual(bed.responses, [[1, '0.5']])
  assert.deepEqual(bed.inputs(), ['now\n', 'now\n', 'now\n'])
  assert.deepEqual(bed.results, ['done', 'failed', 'done'])
  assert.deepEqual(bed.warnings, ['an event handler failed'])
})

test('an output of which only the end was kept is no answer', async () => {
  const bed = new Bed('query:load=/x')
  bed.ask(1)
  await bed.end(0, { output: Buffer.alloc(8192, 'x'), isCut: true })
  assert.deepEqual(bed.responses, [])
  assert.deepEqual(bed.warnings, ['an event handler printed far more than an answer holds: none is sent'])
})

test('a handler runs one call at a time, in order, beside others', async () => {
  const bed = new Bed('user=/x', 'user:b=/y')
  bed.say('a', '1')
  bed.say('b', '2')
  assert.deepEqual(
    bed.runs.map(({ run }) => run.script),
    ['/x', '/y'],
  )
  await bed.end(0)
  assert.deepEqual(bed.inputs(), ['1\n', '2\n', '2\n'])
})

test('where too many wait, the oldest is left out', async () => {
  const bed = new Bed('user=/x')
  for (let index = 0; index <= MAX_WAITING + 1; index++) bed.say('a', String(index))
  assert.deepEqual(bed.results, ['dropped'])
  await bed.end(0)
  assert.deepEqual(bed.inputs(), ['0\n', '2\n'])
})

test('large payloads wait within a bound, and the last one in any case', async () => {
  const bed = new Bed('user=/x')
  const mib = (name: string, count: number): void => bed.say(name, 'x'.repeat(count * 1024 * 1024))
  bed.say('first', '0')
  for (const name of ['a', 'b', 'c', 'd']) mib(name, 16)
  assert.deepEqual(bed.results, [])
  bed.say('e', '1')
  assert.deepEqual(bed.results, ['dropped'])
  mib('f', 65)
  assert.deepEqual(bed.results, Array(5).fill('dropped'))
  await bed.end(0)
  assert.equal(bed.runs.at(-1)?.run.input.length, 65 * 1024 * 1024 + 1)
})

test('an answer that would come too late is not made', async () => {
  const bed = new Bed('query=/x')
  bed.ask(1)
  bed.ask(2)
  bed.clock.advance(5000)
  await bed.end(0)
  assert.equal(bed.runs.length, 1)
  assert.deepEqual(bed.results, ['done', 'late'])
})

test('the number of running handlers is bounded, and the longest waiting one is next', async () => {
  const names = Array.from({ length: MAX_RUNNING + 1 }, (_, index) => `/${index}`)
  const bed = new Bed(...names.map((name) => `user=${name}`))
  bed.say('a', '1')
  bed.say('a', '2')
  assert.equal(bed.runs.length, MAX_RUNNING)
  await bed.end(0)
  assert.equal(bed.runs.at(-1)?.run.script, `/${MAX_RUNNING}`)
  assert.equal(bed.runs.length, MAX_RUNNING + 1)
})

test('other handlers take over: what runs and what waits stays with those that are kept', async () => {
  const bed = new Bed('user=keep', 'user=drop')
  bed.say('a', '1')
  bed.say('a', '2')
  const specs = ['user=new', 'user=keep'].map((text) => parseHandler(text)).filter((spec) => typeof spec !== 'string')
  bed.handlers.configure({ handlers: specs, timeoutMs: 5 })
  for (const { end } of bed.runs) end()
  await new Promise(setImmediate)
  bed.say('a', '3')
  assert.deepEqual(
    bed.runs.map(({ run }) => `${run.script} ${Buffer.from(run.input).toString().trim()} ${run.timeoutMs}`),
    ['keep 1 1000', 'drop 1 1000', 'keep 2 5', 'new 3 5'],
  )
})

test('a call that still waits for a handler is over when that is taken away', async () => {
  const bed = new Bed('user=drop')
  bed.say('a', '1')
  bed.say('b', '2')
  bed.handlers.configure({ handlers: [], timeoutMs: 5 })
  await new Promise(setImmediate)
  assert.deepEqual([bed.noted, bed.results], [['b failed'], ['dropped']])
})

test('closing ends what runs and calls nothing more', async () => {
  const bed = new Bed('*=/x')
  bed.say('a', '1')
  bed.say('a', '2')
  bed.tellMember({ change: 'joined', member: member('b', {}), verdict: undefined })
  await bed.handlers.close()
  assert.equal(bed.listeners, 0)
  bed.clock.advance(10_000)
  assert.equal(bed.runs.length, 1)
  assert.deepEqual(bed.results, ['stopped'])
})

test('the sender of a query learns its outcome: failed, done without output, or no handler', async () => {
  const bed = new Bed('query:load=/x')
  bed.ask(100)
  await bed.end(0, { result: 'failed', reason: 'its exit code is 3', exitCode: 3, complaint: 'no\n' })
  bed.ask(101)
  await bed.end(1)
  bed.ask(5)
  await bed.end(2, { result: 'failed' })
  assert.deepEqual(bed.outcomes, [
    [100, { result: 'failed', reason: 'its exit code is 3', exitCode: 3, complaint: 'no\n' }],
    [101, { result: 'done' }],
  ])
  const without = new Bed('user=/x')
  without.ask(100)
  await without.end(0)
  assert.deepEqual(without.outcomes, [[100, { result: 'no-handler' }]])
})

test('where somebody else may answer, it is said late that there is no handler', async () => {
  const bed = new Bed('user=/x')
  const query = { id: 100, name: 'load', payload: new Uint8Array(), from: 'n2', time: 9, deadlineAt: bed.clock.now() + 5000 }
  bed.tellQuery({ ...query, wantsOutcome: true, isFollowed: true })
  await bed.end(0)
  bed.clock.advance(4499)
  await bed.end(0)
  assert.deepEqual(bed.outcomes, [])
  bed.clock.advance(1)
  await bed.end(0)
  assert.deepEqual(bed.outcomes, [[100, { result: 'no-handler' }]])
})

test("a query's handler may print from the background until shortly before the deadline, and an event's is over with its shell", () => {
  const bed = new Bed('query:load=/x', 'user=/y')
  bed.ask(1)
  bed.say('deploy', 'v2')
  assert.deepEqual(
    bed.runs.map(({ run }) => run.outputWaitMs),
    [4000, undefined],
  )
})

test('while a daemon keeps the answer to a query open, the handler takes its next calls, one at a time', async () => {
  const bed = new Bed('query:load=/x')
  for (const id of [1, 2, 3, 4]) bed.ask(id)
  bed.runs[0]!.run.onShellEnd!()
  await bed.end(1, { output: Buffer.from('second') })
  await bed.end(0, { output: Buffer.from('first') })
  assert.deepEqual([bed.responses.flat(), bed.runs.length], [[2, 'second', 1, 'first'], 3])
})

test('when too many answers are open, a handler waits for its own', async () => {
  const bed = new Bed('query:load=/x')
  for (let id = 0; id < MAX_COLLECTING + 2; id++) bed.ask(id)
  for (const { run } of bed.runs) run.onShellEnd!()
  assert.equal(bed.runs.length, MAX_COLLECTING + 1)
  await bed.end(MAX_COLLECTING)
  assert.equal(bed.runs.length, MAX_COLLECTING + 2)
})

test('a handler that is slow is told of before the time for the answer is over', async () => {
  const bed = new Bed('query:load=/x', 'query=/y')
  bed.ask(100)
  await bed.end(1)
  bed.clock.advance(4499)
  assert.deepEqual(bed.outcomes, [])
  bed.clock.advance(1)
  await bed.end(0)
  assert.deepEqual(bed.outcomes, [[100, { result: 'running' }]])
})
