import assert from 'node:assert/strict'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { EMPTY_TIP } from '../../../core/live/batch.ts'
import { LastValues } from '../../../core/live/last-values.ts'
import { Listeners } from '../../../system/listeners.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { Store } from '../../transfer/store/contract.ts'
import { makeSample, openSample, put, randomBytes, temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import type { ChainHost } from './chain.ts'
import type { Head, ValuesParams } from './chain-messages.ts'
import { HeldCopies } from './held-copies.ts'
import { ValueFiles } from './value-files.ts'
import { pageOf } from './value-pages.ts'
import { ValueSpace } from './value-space.ts'

const KIB = 1024
/** A record with a key of one byte and 8,000 bytes of payload has this head. */
const RECORD_HEAD = [0x81, 0x7d, 1]

interface Holder {
  readonly held: HeldCopies
  /** The log codes of warnings, and `fetch` for each page of values that was asked for. */
  readonly seen: string[]
  /** Offers a topic with so many values of 8 KB. Their keys and numbers begin at `first`, and all before those have expired. */
  readonly offer: (topic: number, keys: number, first?: number) => Promise<boolean>
}

async function holderOf(t: TestContext, store: Store, folder: string, keepBytes: number): Promise<Holder> {
  const clock = new ManualClock(0)
  const seen: string[] = []
  let table = new LastValues()
  const call = async (_to: unknown, _call: unknown, params: ValuesParams): Promise<unknown> => (seen.push('fetch'), pageOf(table, params))
  const directory = { heads: new Listeners(), nodes: new Listeners(), isStated: () => true }
  const log = { warn: ({ logCode }: { logCode: string }) => seen.push(logCode) }
  const host = { clock, time: clock, calls: { selfName: 'holder', call }, directory, log, keepBytes } as unknown as ChainHost
  const held = new HeldCopies(host, new ValueFiles(folder, new ValueSpace({ countValues: store.setOtherBytes.bind(store) })))
  t.after(() => held.close())
  await held.load()
  const offer = (topic: number, keys: number, first = 0): Promise<boolean> => {
    table = new LastValues()
    for (let number = first; number < first + keys; number++) {
      const body = Buffer.concat([Buffer.from([...RECORD_HEAD, number]), Buffer.alloc(8000)])
      table.add({ isStart: true, number, firstSeq: number + 1, count: 1, time: 2 * first, at: 0, ttlMs: 1, body })
    }
    const head = { kind: 'topic', name: `T${topic}`, epoch: epochOf(topic) } as Head
    const tip = { ...EMPTY_TIP, number: first + keys }
    return held.take({ publisher: 'a', head, tip, batches: [], now: 2 * first, values: table.state, valueBytes: table.bytes }, 'a')
  }
  return { held, seen, offer }
}

function epochOf(topic: number): string {
  return String(topic).repeat(20)
}

test('copies count against the quota, also after a restart: they evict contents, and one that does not fit is refused', async (t) => {
  const folder = temporaryDirectory(t)
  const { store } = await openSample(t, temporaryDirectory(t), { limits: { quota: 200 * KIB } })
  await put(store, makeSample(randomBytes('cached', 80 * KIB)))
  const { held, seen, offer } = await holderOf(t, store, folder, 1024 * KIB)
  assert.ok((await offer(1, 10)) && store.contents().length === 1)
  assert.ok((await offer(2, 10)) && store.contents().length === 0)
  for (let round = 0; round < 2; round++) await assert.rejects(offer(3, 10), { code: 'quota-exceeded' })
  assert.deepEqual([seen, held.size, store.usedBytes()], [['fetch', 'fetch', 'values-not-held'], 2, 160 * KIB])

  writeFileSync(join(folder, '111111111111.new-0a1b2c3d'), 'left by a kill')
  const again = await openSample(t, temporaryDirectory(t))
  await holderOf(t, again.store, folder, 1024 * KIB)
  assert.deepEqual([again.store.usedBytes(), readdirSync(folder).length], [160 * KIB, 2])
})

test('a copy that outgrows half of the limit for one topic is given up, and gives its room back', async (t) => {
  const folder = temporaryDirectory(t)
  const { store } = await openSample(t, temporaryDirectory(t))
  const { held, offer } = await holderOf(t, store, folder, 200 * KIB)
  await offer(1, 12)
  await offer(1, 12, 12)
  assert.equal(held.get(epochOf(1))?.values.size, 12, 'it does not pile up expired values')
  await assert.rejects(offer(1, 13, 12), { code: 'quota-exceeded' })
  assert.deepEqual([held.get(epochOf(1)), readdirSync(folder), store.usedBytes()], [undefined, [], 0])
})

test('no offer is confirmed while its copy cannot be written, and the cause is logged once', async (t) => {
  const { store } = await openSample(t, temporaryDirectory(t))
  const folder = join(temporaryDirectory(t), 'held')
  const { seen, offer } = await holderOf(t, store, folder, 1024 * KIB)
  writeFileSync(folder, 'in the way of the folder')
  // The second table is large, so it is not written again at each offer.
  for (const keys of [1, 1, 40, 40]) await assert.rejects(offer(keys === 1 ? 1 : 2, keys), { code: 'data-dir-unusable' })
  assert.equal(seen.filter((one) => one === 'values-not-held').length, 1)
  rmSync(folder)
  assert.ok(await offer(1, 1))
  assert.equal(readdirSync(folder).length, 1)
})

test('an offer that was long on its way does not make its values younger, also if the publisher cannot be asked again', async (t) => {
  const clock = new ManualClock(1_000_000)
  let skewMs: number | undefined
  const call = async (): Promise<unknown> => (skewMs === undefined ? Promise.reject(new Error('no answer')) : { now: clock.now() + skewMs })
  const directory = { heads: new Listeners(), nodes: new Listeners(), isStated: () => true }
  const host = { clock, time: clock, calls: { selfName: 'holder', call }, directory, keepBytes: KIB } as unknown as ChainHost
  const held = new HeldCopies(host, new ValueFiles(temporaryDirectory(t), new ValueSpace({ countValues: () => Promise.resolve() })))
  t.after(() => held.close())
  await held.load()
  const skewAfter = async (topic: number, behindMs: number): Promise<number> => {
    const head = { kind: 'topic', name: `T${topic}`, epoch: epochOf(topic) } as Head
    const offer = { publisher: 'a', head, tip: EMPTY_TIP, batches: [], values: new LastValues().state, valueBytes: 0 }
    await held.take({ ...offer, now: clock.now() - behindMs }, 'a')
    return held.get(head.epoch)!.now - clock.now()
  }
  assert.deepEqual([await skewAfter(1, 6000), await skewAfter(2, 600_000)], [0, -600_000])
  skewMs = -5000
  assert.equal(await skewAfter(3, 6000), -5000)
  skewMs = undefined
  assert.equal(await skewAfter(3, 11_000), -5000)
})
