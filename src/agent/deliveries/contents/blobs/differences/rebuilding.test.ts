/** How long a node waits for a difference before it asks for the plain blob, and how it reports a failed rebuild. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { realPlane } from '../../../../transfer/data-plane/testing/real-plane.ts'
import { fail } from '../../../../../system/errors.ts'
import { ManualClock } from '../../../../../system/testing/manual-clock.ts'
import { gate, pass, until } from '../../../../../system/testing/test-time.ts'
import type { DifferenceParams } from '../blob-messages.ts'
import type { RebuildOutcome } from '../blob-supply.ts'
import { BlobPaces } from './blob-paces.ts'
import { Rebuilding, type RebuildingParts } from './rebuilding.ts'
import { Transfers } from '../../transfers.ts'

/** Asks a provider that says that it makes the difference, and never begins. */
function askSlowProvider(isWhole: boolean, preloadPaces?: BlobPaces): { clock: ManualClock; isWaiting: () => boolean } {
  const clock = new ManualClock()
  const parts = {
    clock,
    paces: preloadPaces,
    held: () => Promise.resolve({ contentId: 'aa', totalBytes: 2 ** 21 }),
    blobCalls: {
      difference: (_provider: string, { mayWait }: DifferenceParams) =>
        mayWait === true ? new Promise(() => undefined) : Promise.resolve({ state: 'making' }),
    },
  } as unknown as RebuildingParts
  const blob = { digest: 'new', totalBytes: 2 ** 21, older: ['old'], provider: 'n1', isWhole, onOutcome: () => undefined }
  const isPreload = preloadPaces !== undefined
  let isWaiting = true
  void new Rebuilding(parts, { ...blob, isPreload }, new AbortController().signal).begun.then(() => (isWaiting = false))
  return { clock, isWaiting: () => isWaiting }
}

test('while a busy provider is still reading the blob, the node waits for its difference, but not for ever', async () => {
  const { clock, isWaiting } = askSlowProvider(false)
  await pass(clock, 15_000)
  assert.equal(isWaiting(), true)
  await pass(clock, 5000)
  assert.equal(isWaiting(), false)
})

test('when the provider has the whole blob, the node requests it while the difference is still being made', async () => {
  const { clock, isWaiting } = askSlowProvider(true)
  await pass(clock, 0)
  assert.equal(isWaiting(), false)
})

test('a preload waits for the difference, but no longer than the whole blob would take', async () => {
  const measured = new BlobPaces()
  measured.notePlain(2 ** 23, 20_000)
  for (const [paces, ms] of [
    [new BlobPaces(), 20_000],
    [measured, 5000],
  ] as const) {
    const { clock, isWaiting } = askSlowProvider(true, paces)
    await pass(clock, ms - 100)
    assert.equal(isWaiting(), true)
    await pass(clock, 200)
    assert.equal(isWaiting(), false)
  }
})

/** Rebuilds a blob of two pieces for 20 s. Returns the reported outcomes, and whether other nodes are asked for the rest. */
async function rebuild(
  add: () => Promise<boolean>,
  error?: Error | 'gap',
): Promise<{ outcomes: RebuildOutcome[]; logged: string; isEnded: boolean }> {
  const clock = new ManualClock()
  const told = { outcomes: [] as RebuildOutcome[], logged: '', isEnded: false }
  const parts = {
    clock,
    log: { info: ({ reason }: { reason: string }) => (told.logged += reason) },
    held: () => Promise.resolve({ contentId: 'aa', totalBytes: 2 ** 21 }),
    blobCalls: { difference: () => Promise.resolve({ state: 'come', older: 'old', ticket: { swarmId: 'dd' } }) },
    dataPlane: { beginDelivery: () => () => undefined, supply: () => ({ add, end: () => (told.isEnded = true) }) },
    transfers: { join: () => ({ done: new Promise(() => undefined), release: () => undefined }) },
    layers: {
      async *apply() {
        if (error !== 'gap') yield { offset: 0, bytes: new Uint8Array(2 ** 20) }
        if (error instanceof Error) throw error
        yield { offset: 2 ** 20, bytes: new Uint8Array(2 ** 20) }
      },
    },
  } as unknown as RebuildingParts
  const onOutcome = (outcome: RebuildOutcome): void => void told.outcomes.push(outcome)
  const blob = { digest: 'new', totalBytes: 2 ** 21, older: ['old'], provider: 'n1', isWhole: true, onOutcome }
  const running = new Rebuilding(parts, blob, new AbortController().signal).run('bb')
  await pass(clock, 20_000)
  await running
  return told
}

test('a rebuild whose bytes the store does not take is reported as a stall', async () => {
  const { outcomes, logged, isEnded } = await rebuild(() => new Promise(() => undefined))
  assert.deepEqual([outcomes, isEnded], [['stalled'], true])
  assert.match(logged, /rest of the difference/)
})

test('each rebuild is reported once, with its outcome', async () => {
  for (const [error, outcome] of [
    [undefined, 'done'],
    ['gap', 'damaged'],
    [fail('difference-damaged', { reason: 'it is cut off' }), 'damaged'],
    [fail('overloaded', { reason: 'too many' }), 'busy'],
    [fail('content-not-found', { id: 'aa', where: 'here' }), 'failed'],
  ] as const) {
    const { outcomes, isEnded } = await rebuild(() => Promise.resolve(true), error)
    assert.deepEqual([outcomes, isEnded], [[outcome], true])
  }
})

test('after a difference was given up, the provider is asked once for another', async () => {
  for (const [answers, expected] of [
    [['useless', 'good'], 'done'],
    [['useless', 'none'], 'no-difference'],
    [['useless', 'useless too', 'good'], 'no-difference'],
    [['useless', 'useless'], 'failed'],
  ] as const) {
    let asked = 0
    const difference = (): Promise<unknown> => {
      const older = answers[asked++]
      return Promise.resolve(older === 'none' ? { state: 'none' } : { state: 'come', older, ticket: { swarmId: 'dd' } })
    }
    const parts = {
      clock: new ManualClock(),
      log: { info: () => undefined },
      held: () => Promise.resolve({ contentId: 'aa', totalBytes: 2 ** 21 }),
      blobCalls: { difference },
      dataPlane: { beginDelivery: () => () => undefined, supply: () => ({ add: () => Promise.resolve(true), end: () => undefined }) },
      transfers: { join: () => ({ done: new Promise(() => undefined), release: () => undefined }) },
      layers: {
        async *apply() {
          if (answers[asked - 1] !== 'good') throw fail('difference-impossible', { reason: 'it was given up' })
          yield { offset: 0, bytes: new Uint8Array(2 ** 21) }
        },
      },
    } as unknown as RebuildingParts
    const outcomes: RebuildOutcome[] = []
    const onOutcome = (outcome: RebuildOutcome): void => void outcomes.push(outcome)
    const blob = { digest: 'new', totalBytes: 2 ** 21, older: ['useless', 'useless too', 'good'], provider: 'n1', isWhole: true, onOutcome }
    await new Rebuilding(parts, blob, new AbortController().signal).run('bb')
    assert.deepEqual([outcomes, asked], [[expected], 2])
  }
})

test('the first bytes of a difference are used while its rest is still being made', async (t) => {
  const [provider, dataPlane] = await Promise.all([realPlane(t, 'provider'), realPlane(t, 'taker')])
  const [goOn, release] = gate()
  async function* groups(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('one ')
    await goOn
    yield Buffer.from('two')
  }
  const { ticket } = await provider.publishMade(groups(), { name: 'difference' })
  let used = ''
  const parts = {
    dataPlane,
    clock: new ManualClock(),
    held: () => Promise.resolve({ contentId: 'aa', totalBytes: 2 ** 21 }),
    blobCalls: { difference: () => Promise.resolve({ state: 'come', older: 'old', ticket }) },
    transfers: new Transfers(dataPlane),
    layers: {
      async *apply(_older: unknown, difference: AsyncIterable<Uint8Array>) {
        for await (const bytes of difference) used += Buffer.from(bytes).toString()
        yield* []
      },
    },
  } as unknown as RebuildingParts
  const blob = { digest: 'new', totalBytes: 2 ** 21, older: ['old'], provider: 'provider', isWhole: false, onOutcome: () => undefined }
  const running = new Rebuilding(parts, blob, new AbortController().signal).run('bb')
  await until(() => used === 'one ')
  release()
  await running
  assert.equal(used, 'one two')
})
