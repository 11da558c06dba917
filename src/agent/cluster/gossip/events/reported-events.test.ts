/** Aimed events and reports, among nodes in memory whose queries reach the members that the filters match. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { matches as matchesFilter } from '../../../../core/gossip/serf/queries.ts'
import { parseSelector } from '../../membership/selector.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { Member } from '../../membership/member.ts'
import type { QueryOptions, UserEventRecord } from '../gossip.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import { ReportedEvents } from './reported-events.ts'
import type { QueryReply } from './roll-call.ts'

/** The kinds of member: one that knows aimed events, an earlier version, a Serf agent, and a dead one. */
type Kind = 'new' | 'old' | 'serf' | 'dead'

class Bed {
  readonly clock = new ManualClock()
  readonly nodes = new Map<string, ReportedEvents>()
  readonly told: string[] = []
  readonly shared = new Map<string, Uint8Array>()
  readonly queries: QueryOptions[] = []
  readonly #members: Member[]
  /** By node: the outcome of its handlers. Without one they keep running. */
  outcomes: Record<string, HandlerOutcome> = {}
  /** The time that handlers take. */
  handlerMs = 0
  /** Payloads cannot be fetched. */
  isLost = false

  constructor(kinds: Readonly<Record<string, Kind>>) {
    this.#members = Object.entries(kinds).map(([name, kind]) => {
      const tags = { role: name.slice(0, -1), ...(kind === 'serf' ? {} : { polycast: '7947' }) }
      return { name, tags, status: kind === 'dead' ? 'dead' : 'alive', swarmPort: kind === 'serf' ? 0 : 7947 } as unknown as Member
    })
    for (const [name, kind] of Object.entries(kinds)) if (kind === 'new') this.nodes.set(name, this.#node(name))
  }

  #node(self: string): ReportedEvents {
    const carrier = {
      share: (payload: Uint8Array) => {
        const contentId = String(this.shared.size).padStart(64, '0')
        this.shared.set(contentId, payload)
        return Promise.resolve({ contentId, bytes: payload.length, node: self, trackers: ['127.0.0.1:7947'] })
      },
      fetch: ({ contentId }: { contentId: string }) =>
        this.isLost ? Promise.reject(fail('cancelled', { reason: 'a test' })) : Promise.resolve(this.shared.get(contentId)!),
    }
    const replies: ((outcome: HandlerOutcome) => void)[] = this.#replies
    const node: ReportedEvents = new ReportedEvents({
      hasHandler: () => true,
      isWanted: () => true,
      clock: this.clock,
      gossip: {
        self: this.#members.find(({ name }) => name === self)!,
        members: () => [...this.#members],
        query: (name, payload, options, onReply, signal) => this.#ask(self, name, payload, options, onReply, signal),
        explainOutcome: (id, outcome) => Promise.resolve(replies[id]?.(outcome)),
      },
      deliver: (event: UserEventRecord) => {
        this.told.push(`${self} ${event.name} ${event.payload.length}`)
        const outcome = this.outcomes[self]
        const end = (resolve: (outcome: HandlerOutcome) => void): unknown =>
          outcome && (this.handlerMs === 0 ? resolve(outcome) : this.clock.schedule(this.handlerMs, () => resolve(outcome)))
        node.note(event, new Promise(end))
      },
      carrier: () => ({ carrier, maxBytes: 100_000 }),
      log: () => undefined,
    })
    return node
  }

  readonly #replies: ((outcome: HandlerOutcome) => void)[] = []

  async #ask(
    from: string,
    name: string,
    payload: Uint8Array,
    options: QueryOptions,
    onReply: (reply: QueryReply) => void,
    signal?: AbortSignal,
  ) {
    this.queries.push(options)
    for (const member of this.#members) {
      const tags = new Map(Object.entries(member.tags))
      if (member.status === 'dead' || !(options.filters ?? []).every((filter) => matchesFilter(filter, member.name, tags))) continue
      onReply({ type: 'ack', from: member.name })
      const id = this.#replies.push((outcome) => onReply({ type: 'outcome', from: member.name, outcome })) - 1
      const deadlineAt = this.clock.now() + (options.timeoutMs ?? 0)
      this.nodes
        .get(member.name)
        ?.take({ id, name, payload, from, time: 5, deadlineAt, wantsOutcome: true }, async () => ({ isAdmitted: true, sender: from }))
    }
    await new Promise<void>((resolve) => {
      signal?.addEventListener('abort', () => resolve())
      if (signal?.aborted === true) resolve()
      // The handlers end before the rest of the time passes.
      const firstMs = this.handlerMs < (options.timeoutMs ?? 0) ? this.handlerMs : 0
      setImmediate(() => {
        this.clock.advance(firstMs)
        setImmediate(() => this.clock.advance((options.timeoutMs ?? 0) - firstMs))
      })
      this.clock.schedule(options.timeoutMs ?? 0, resolve)
    })
    return { acks: 0, responses: 0 }
  }
}

test('a targeted event reaches only its targets, and unreachable ones are named', async () => {
  const bed = new Bed({ web1: 'new', web2: 'new', web3: 'old', web4: 'serf', web5: 'dead', db1: 'new' })
  bed.outcomes = { web1: { result: 'done' }, web2: { result: 'failed', exitCode: 3 } }
  const send = (selector: string, wantsReport: boolean) =>
    bed.nodes.get('db1')!.send('deploy', Buffer.from('v2'), parseSelector(selector), { wantsReport })
  assert.deepEqual(await send('role=web', true), {
    reached: 2,
    of: 5,
    missing: ['web3', 'web4', 'web5'],
    members: [
      { name: 'web1', outcome: 'done' },
      { name: 'web2', outcome: 'failed', exitCode: 3 },
      { name: 'web3', outcome: 'unable' },
      { name: 'web4', outcome: 'unable' },
      { name: 'web5', outcome: 'dead' },
    ],
  })
  assert.deepEqual(bed.told, ['web1 deploy 2', 'web2 deploy 2'])
  assert.deepEqual((await send('name=db1', false)).members, [{ name: 'db1', outcome: 'received' }], 'nobody waits for handlers')
  assert.deepEqual((await send('name=db1', true)).members, [{ name: 'db1', outcome: 'running' }])
  await assert.rejects(send('role=mail', true), (error) => isPolycastError(error, 'selector-empty'))
})

test('a report waits for a slow handler, unless the sender gives a shorter timeout', async () => {
  const outcomeOf = async (timing: { reportMs?: number }): Promise<unknown> => {
    const bed = new Bed({ web1: 'new' })
    bed.outcomes = { web1: { result: 'failed', exitCode: 1 } }
    bed.handlerMs = 90_000
    return (await bed.nodes.get('web1')!.send('restart', new Uint8Array(), parseSelector('all'), { wantsReport: true, ...timing })).members
  }
  assert.deepEqual(await outcomeOf({}), [{ name: 'web1', outcome: 'failed', exitCode: 1 }])
  assert.deepEqual(await outcomeOf({ reportMs: 5000 }), [{ name: 'web1', outcome: 'running' }])
})

test('a long payload goes as a content, and many names in several queries', async () => {
  const names = Array.from({ length: 100 }, (_, index) => `a-rather-long-name-${index}`)
  const bed = new Bed(Object.fromEntries(names.map((name) => [name, 'new'])))
  const to = parseSelector(names.map((name) => `name=${name}`).join(','))
  const report = await bed.nodes.get(names[0]!)!.send('deploy', Buffer.alloc(5000), to, {})
  assert.deepEqual([report.reached, report.of], [100, 100])
  assert.deepEqual(bed.told.toSorted(), names.map((name) => `${name} deploy 5000`).toSorted())
  assert.equal(bed.shared.size, 1)
  assert.ok(bed.queries.length > 1)
})

test('a member that cannot fetch the payload has not received the event', async () => {
  const bed = new Bed({ web1: 'new', web2: 'new' })
  bed.isLost = true
  const report = await bed.nodes.get('web1')!.send('deploy', Buffer.alloc(5000), parseSelector('name=web2'), {})
  assert.deepEqual([report.missing, report.members?.[0]?.outcome], [['web2'], 'lost'])
  assert.deepEqual(bed.told, [])
})

test('the report of an event for all gets what became of it at each', async () => {
  const bed = new Bed({ web1: 'new', web2: 'new', web3: 'old', web4: 'serf', web5: 'dead' })
  const event = { name: 'deploy', payload: new Uint8Array(), time: 7, canCoalesce: false }
  for (const name of ['web1', 'web2'])
    bed.nodes.get(name)!.note(event, Promise.resolve({ result: name === 'web1' ? 'done' : 'no-handler' }))
  const { members } = await bed.nodes.get('web1')!.complete('deploy', { reached: 2, of: 2, missing: [], time: 7 }, { reportMs: 1000 })
  assert.deepEqual(
    members?.map(({ name, outcome }) => `${name} ${outcome}`),
    ['web1 done', 'web2 no-handler', 'web3 silent', 'web5 dead'],
  )
  const partial = await bed.nodes.get('web1')!.complete('deploy', { reached: 1, of: 2, missing: ['web3'], time: 7 }, { reportMs: 1000 })
  assert.equal(partial.members?.find(({ name }) => name === 'web3')?.outcome, 'no-answer')
})
