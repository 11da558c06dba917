import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import test, { type TestContext } from 'node:test'
import type { Draft } from '../../../core/live/batch.ts'
import { decodePiece, type Piece } from '../../../core/live/piece.ts'
import { sampleSound } from '../../../core/live/testing/sample-sound.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { Listeners } from '../../../system/listeners.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { gate, turns } from '../../../system/testing/test-time.ts'
import type { Chains } from '../chains/chains.ts'
import { SOURCE_MS } from './source-change.ts'
import { RIVAL_MS, SILENCE_MS, Sources, type SourceOptions } from './stream-sources.ts'

/** The node b with a fake chain. `others` are the nodes at which the stream is live, too. `lost` is a chain of a node that is down. */
function nodeB(t: TestContext, lost?: { head: object; ask: (listener: string) => Promise<object | null> }) {
  t.mock.timers.enable({ apis: ['setTimeout'] }) // No piece is flushed by the machine's clock.
  const [clock, heads] = [new ManualClock(), new Listeners<object>()]
  const [pieces, warnings, others] = [[] as Piece[], [] as string[], [] as string[]]
  const chain = {
    head: { kind: 'stream', name: 'cam', epoch: 'own', tip: { number: 0 }, isLive: false, waiting: undefined as string | undefined },
    tip: { number: 0 },
    announce: (change: object) => heads.call({ head: Object.assign(chain.head, change, { tip: { ...chain.tip } }) }),
    append: async (drafts: Draft[]) => (chain.tip.number = pieces.push(...drafts.map(({ body }) => decodePiece(body) as Piece))),
    rest: () => Promise.resolve(),
    note: () => undefined,
  }
  const find = (): object[] => [
    { publisher: 'b', head: chain.head },
    ...(lost === undefined ? [] : [{ publisher: 'lost', head: lost.head }]),
    ...others.map((publisher) => ({ publisher, head: { isLive: true, tip: { number: 0 } } })),
  ]
  const log = { debug: () => undefined, info: () => undefined, warn: ({ logCode }: { logCode: string }) => warnings.push(logCode) }
  const calls = { selfName: 'b', call: ({ name }: { name: string }) => lost!.ask(name) }
  const host = { clock, log, calls, directory: { heads, find, isUp: (node: string) => node !== 'lost', witnesses: () => ['c', 'd'] } }
  const sources = new Sources({ host, own: () => Promise.resolve(chain) } as unknown as Chains)
  const connect = (options: Partial<SourceOptions> = {}) => {
    const input = new PassThrough()
    const sent = sources.send('cam', input, { keepMs: 1, isPaced: false, isStandby: false, mayResume: false, ...options })
    let seconds = 0
    const send = (bytes = sampleSound(50 * seconds++, 50)): Promise<void> => (input.write(bytes), turns())
    return { input, send, outcome: sent.then(() => 'ended').catch((error: unknown) => asPolycastError(error).code) }
  }
  const state = (): string => (chain.head.isLive ? 'live' : (chain.head.waiting ?? 'ended'))
  const isAwaited = (): boolean => 'isAwaited' in chain.head && chain.head.isAwaited === true
  /** The number and the count of breaks of each segment. */
  const segments = (): string => pieces.flatMap(({ ended }) => (ended === undefined ? [] : `${ended.number}/${ended.breaks}`)).join(' ')
  return { clock, pieces, warnings, others, connect, state, isAwaited, segments }
}

test('a source is live only while it sends; a frozen one loses its name, and is told so', async (t) => {
  const { clock, warnings, connect, state } = nodeB(t)
  const frozen = connect()
  await turns()
  assert.equal(state(), 'silent')
  await frozen.send()
  assert.equal(await connect().outcome, 'stream-taken')
  clock.advance(SILENCE_MS)
  assert.deepEqual([state(), warnings], ['silent', ['stream-source-silent']])
  await frozen.send()
  assert.equal(state(), 'live')
  clock.advance(SILENCE_MS)
  await connect().send()
  clock.advance(RIVAL_MS)
  assert.deepEqual([await frozen.outcome, state()], ['stream-taken', 'live'])
})

test('a stand-by writes nothing until the name is free, and of two live sources the later node gives way', async (t) => {
  const { clock, pieces, others, connect, state } = nodeB(t)
  others.push('c')
  const standby = connect({ isStandby: true })
  await standby.send()
  assert.deepEqual([state(), pieces.length], ['standby', 0])
  others.pop()
  await standby.send()
  assert.deepEqual([state(), pieces[0]?.isBreak], ['live', true])
  for (const [rival, expected] of [
    ['c', 'live'],
    ['a', 'standby'],
  ] as const) {
    others[0] = rival
    await standby.send()
    clock.advance(RIVAL_MS)
    assert.equal(state(), expected)
  }
})

test('the end of a pipe ends the stream only if no other source comes in time; a true end does so at once', async (t) => {
  const { clock, pieces, connect } = nodeB(t)
  const ends = (): number => pieces.filter(({ isEnd }) => isEnd).length
  for (const [mayResume, waitMs, expected] of [
    [true, SOURCE_MS - 1, 0],
    [true, SOURCE_MS, 1],
    [false, 0, 2],
  ] as const) {
    const source = connect({ mayResume })
    await source.send()
    source.input.end()
    assert.equal(await source.outcome, 'ended')
    clock.advance(waitMs)
    assert.equal(ends(), expected)
  }
  clock.advance(SOURCE_MS)
  assert.equal(clock.pending, 0)
})

test('a source that stops or falls silent ends its segment, and all nodes are told for how long the next one is awaited', async (t) => {
  const { clock, pieces, connect, isAwaited, segments } = nodeB(t)
  const first = connect({ mayResume: true })
  await first.send()
  assert.deepEqual([segments(), isAwaited()], ['0/0', false])
  clock.advance(SILENCE_MS)
  assert.deepEqual([segments(), isAwaited()], ['0/0 1/0', true])
  const woken = pieces.length
  await first.send()
  assert.deepEqual([pieces[woken]?.beginsSegment, pieces[woken]?.isBreak, isAwaited()], [true, false, false])
  first.input.end()
  await first.outcome
  assert.deepEqual([segments(), isAwaited()], ['0/0 1/0 2/0 3/0 4/0', true])
  const second = connect()
  await second.send()
  second.input.destroy(new Error('crashed'))
  await second.outcome
  clock.advance(SOURCE_MS - 1)
  assert.deepEqual([segments(), isAwaited()], ['0/0 1/0 2/0 3/0 4/0 5/1 6/1', true])
  clock.advance(1)
  assert.deepEqual([isAwaited(), pieces.some(({ isEnd }) => isEnd)], [false, false])
})

test("after the loss of a node, one source goes on with the numbers that the stream's listeners hold", async (t) => {
  const told = { number: 7, breaks: 0, targetSeconds: 1 }
  const [answered, answer] = gate()
  const ask = async (listener: string): Promise<object | null> => {
    await answered
    if (listener === 'c') throw new Error('it is gone')
    return listener === 'd' ? { ...told, number: 12 } : null
  }
  const { connect, segments } = nodeB(t, { head: { isLive: true, tip: { number: 0 }, segments: { ...told, batch: 0 } }, ask })
  const [first, second] = [connect(), connect()]
  await first.send()
  await second.send()
  answer()
  assert.equal(await second.outcome, 'stream-taken')
  assert.equal(segments(), '12/1')
})

test('a source whose sender has gone stops at once, whatever it has sent ahead', async (t) => {
  const { connect, state } = nodeB(t)
  const gone = new AbortController()
  const source = connect({ isPaced: true, signal: gone.signal })
  await source.send(sampleSound(0, 5000))
  gone.abort()
  assert.deepEqual([await source.outcome, state()], ['cancelled', 'ended'])
})

test('a source without a frame is refused when it has sent for ten seconds, and a pause does not count', async (t) => {
  let now = 0
  t.mock.method(performance, 'now', () => now)
  const { connect, state } = nodeB(t)
  const source = connect()
  const stuffing = Buffer.alloc(7 * 188, Buffer.concat([Uint8Array.of(0x47, 0x1f, 0xff, 0x10), Buffer.alloc(184)]))
  await turns()
  for (const stepMs of [60_000, ...Array<number>(17).fill(500)]) {
    now += stepMs
    await source.send(stuffing)
  }
  assert.equal(state(), 'silent')
  now += 500
  await source.send(stuffing)
  assert.equal(state(), 'ended')
  assert.equal(await source.outcome, 'stream-unplayable')
})
