import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { utf8Encode } from '../../../../core/lib/bytes.ts'
import { EMPTY_TIP, tipAfter, type Batch } from '../../../../core/live/batch.ts'
import { RecordWriter } from '../../../../core/live/message-records.ts'
import { chainId } from '../../../credentials/rights/member-limits.ts'
import { turns } from '../../../../system/testing/test-time.ts'
import type { Chain } from '../chain.ts'
import type { Listed } from '../chain-directory.ts'
import { batchText, type Head, type KeepParams, type ValuesParams } from '../chain-messages.ts'
import type { Chains } from '../chains.ts'
import { decodeNotice, encodeNotice } from '../notices.ts'
import type { OwnChain } from '../own-chain.ts'
import { SigningBed } from '../testing/signing-bed.ts'

const TOPIC = { kind: 'topic', name: 'T' } as const

function batchOf(key: string, text: string): Batch {
  const writer = new RecordWriter()
  writer.add(utf8Encode(text), utf8Encode(key))
  return { isStart: true, number: 0, firstSeq: 1, count: 1, time: 1_000_000, at: 0, ttlMs: 0, body: writer.finish(), hasKeys: true }
}

const FORGED = batchOf('k', 'forged')
const FORGED_PROGRESS = { tip: tipAfter(FORGED), now: FORGED.time, batches: [batchText(FORGED)] }
const textOf = (record: Uint8Array): string => Buffer.from(record.subarray(3)).toString()

/** Publishes a value, and waits for its copies. */
async function publish(chain: OwnChain, key: string, text: string, ttlMs = 0): Promise<void> {
  await chain.append([{ ...batchOf(key, text), ttlMs }])
  await chain.audience.keep()
}

/** The publisher `a` has one value, which the `holders` hold. */
async function bedOf(t: TestContext, holders: readonly string[], older: readonly string[] = []) {
  const bed = new SigningBed(t)
  for (const name of older) bed.older.add(name)
  const nodes = await Promise.all(holders.map((name) => bed.start(name)))
  const own = await (await bed.start('a')).own(TOPIC, 1e9)
  await publish(own, 'k', 'real')
  return { bed, own, nodes }
}

/** Lets a node know a head by gossip, and reads that chain. */
function readerAt(node: Chains, { publisher, head }: Listed): Chain {
  node.host.gossip.take({ node: publisher, key: '_polycast/topic/T', value: utf8Encode(JSON.stringify(head)) })
  const chain = node.copyOf({ publisher, head })
  chain.watch(() => undefined)
  return chain
}

/** The first batch and the values that a reader gets. */
async function gotAt(node: Chains, listed: Listed): Promise<unknown[]> {
  const chain = readerAt(node, listed)
  const [batch, snapshot] = [await chain.load(0), await node.retained.snapshot(chain)]
  return ['body' in batch ? textOf(batch.body) : undefined, snapshot?.values.map(({ record }) => textOf(record))]
}

/** The member `m` answers with forged data, and with any proofs that it has. */
function forge(bed: SigningBed, { proofs, seal }: { proofs?: KeepParams['proofs']; seal?: string } = {}): void {
  const state = { upTo: 2, generation: 9, lostBelow: 0, seal }
  const { certificate } = bed.signer('m')
  bed.up.set('m', (method) => (method === 'chain.key' ? certificate : { ...FORGED_PROGRESS, proofs, state, clears: [], isKept: true }))
}

function offerOf({ publisher, head }: Listed): KeepParams {
  return { ...FORGED_PROGRESS, publisher, head, values: { upTo: 2, generation: 9, lostBelow: 0 }, valueBytes: 60 }
}

function headOf(publisher: string): Head {
  return { ...TOPIC, epoch: `${chainId(publisher, 'topic/T')}00000000`, bornAt: 0, keepMs: 1e9, tip: EMPTY_TIP, parts: [], isLive: false }
}

test('of the notices in the name of a publisher only its own count, and a listener of 0.6.0 gets a plain one', async (t) => {
  const bed = new SigningBed(t)
  bed.older.add('old')
  const [a, b, old] = [await bed.start('a'), await bed.start('b'), await bed.start('old')]
  for (const name of 'b c d e f g h i old'.split(' ')) {
    if (!bed.up.has(name)) bed.up.set(name, () => ({ isKept: true }))
    bed.gossip(name, '_polycast/listens/topic', utf8Encode('["T"]'))
  }
  const own = await a.own(TOPIC, 1e9)
  const readers = [readerAt(b, own), readerAt(old, own)]
  await own.append([batchOf('k', 'real')])
  const { epoch, proof } = decodeNotice(bed.notices[0]!)
  for (const notice of [encodeNotice(epoch, FORGED), encodeNotice(epoch, FORGED, proof)]) b.host.gossip.notices.call(notice)
  for (const node of [b, old]) for (const notice of bed.notices) node.host.gossip.notices.call(notice)
  await turns()
  assert.deepEqual(
    readers.map((reader) => textOf(reader.peek(0)!.body)),
    ['real', 'real'],
  )
})

test('a forged notice or proof of any bytes is dropped without an error', async (t) => {
  const { own, nodes } = await bedOf(t, ['b'])
  const bytes = fc.uint8Array({ maxLength: 120 }).map((one) => Buffer.from(one))
  await fc.assert(
    fc.asyncProperty(fc.constantFrom('batches', 'part', ''), fc.array(bytes, { maxLength: 3 }), async (kind, fields) => {
      assert.ok(decodeNotice(Buffer.concat([Buffer.alloc(11, 255), ...fields])).proof.length < 256)
      const proof = [kind, ...fields.map((field) => field.toString('base64'))].join(' ')
      assert.equal(await nodes[0]!.host.proofs!.proven(own, { ...FORGED_PROGRESS, proofs: [proof] }), undefined)
    }),
  )
})

test('a reader takes the batch and the values of a gone publisher from a holder, and not from a forger who has its proofs', async (t) => {
  const { bed, own, nodes } = await bedOf(t, ['h'])
  const { epoch } = own.head
  const { proofs } = (await nodes[0]!.read({ epoch, where: { number: 0, count: 1 } }))!
  const { state } = (await nodes[0]!.values({ epoch, start: { seq: 0, skip: 0 } }))!
  await bed.stop('a')
  forge(bed, { proofs, seal: state.seal })
  assert.deepEqual(await gotAt(await bed.start('b'), own), ['real', ['real']])
  await bed.stop('h')
  await bed.stop('b')
  assert.deepEqual(await gotAt(await bed.start('c'), own), [undefined, undefined])
})

test('while no seed answers, a holder shows the certificate of the publisher, also after its restart; without one, readers wait', async (t) => {
  const { bed, own } = await bedOf(t, ['h'])
  for (const name of ['a', 'seed', 'h']) await bed.stop(name)
  forge(bed)
  const b = await bed.start('b')
  assert.deepEqual(await gotAt(b, own), [undefined, undefined])
  assert.deepEqual(await gotAt(await bed.start('h'), own), ['real', ['real']])
  bed.clock.advance(1000)
  assert.deepEqual(await gotAt(b, own), ['real', ['real']])
})

test('an offer in the name of another is refused, also for an invented name and with a real batch', async (t) => {
  const { bed, own, nodes } = await bedOf(t, ['h'])
  const real = await own.serve({ number: 0, count: 1 })
  const ghost = { publisher: 'ghost', head: headOf('ghost') }
  const h = nodes[0]!
  await bed.stop('a')
  forge(bed)
  for (const listed of [ghost, { publisher: 'a', head: headOf('a') }]) {
    assert.deepEqual([await h.keep(offerOf(listed), 'm'), h.known(listed.head.epoch)], [{ isKept: false }, undefined])
    assert.deepEqual(await gotAt(await bed.start(`reader-of-${listed.publisher}`), listed), [undefined, undefined])
  }
  await h.keep(offerOf(own), 'm')
  await assert.rejects(h.keep({ ...offerOf(own), ...real }, 'm'), /not signed by a/)
  assert.deepEqual(await gotAt(h, own), ['real', ['real']])
})

test('a holder passes its copy on with the proofs, and a new key of the name is found', async (t) => {
  const { bed, own, nodes } = await bedOf(t, ['h'])
  const { key } = bed.signer('a')
  const real = bed.records.get('a')!
  await bed.stop('a')
  bed.records.set('a', { key, isMachine: true })
  const offer = { ...offerOf(own), ...(await nodes[0]!.read({ epoch: own.head.epoch, where: { number: 0, count: 1 } })) }
  const c = await bed.start('c')
  assert.deepEqual(await c.keep(offer, 'h'), { isKept: false })
  bed.records.set('a', real)
  bed.clock.advance(10_000)
  assert.deepEqual(await c.keep(offer, 'h'), { isKept: true })
  await bed.stop('h')
  assert.deepEqual(await gotAt(c, own), ['real', ['real']])
})

test('when a publisher comes back with a new key and the same values, its holder gets a new seal', async (t) => {
  const { bed, own } = await bedOf(t, ['h'])
  await bed.stop('a')
  const again = await (await bed.start('a')).own(TOPIC, 1e9)
  assert.equal(again.head.epoch, own.head.epoch)
  await again.values()
  await again.audience.keep()
  await bed.stop('a')
  assert.deepEqual(await gotAt(await bed.start('b'), own), ['real', ['real']])
})

test('the copy of a publisher of 0.6.0 is delivered, also from the file that a holder of 0.6.0 has written', async (t) => {
  const { bed, own } = await bedOf(t, ['h'], ['a', 'h'])
  for (const name of ['a', 'h']) await bed.stop(name)
  bed.older.delete('h')
  for (const name of ['h', 'b']) assert.deepEqual(await gotAt(await bed.start(name), own), ['real', ['real']])
})

test('a copy that was planted at a holder of 0.6.0 is not delivered after its upgrade, and the publisher replaces it', async (t) => {
  const { bed, own, nodes } = await bedOf(t, ['h'], ['h'])
  const a = bed.up.get('a')!
  bed.up.delete('a')
  forge(bed)
  await nodes[0]!.keep(offerOf(own), 'm')
  for (const name of ['m', 'h']) await bed.stop(name)
  bed.older.delete('h')
  const h = await bed.start('h')
  assert.deepEqual(await gotAt(h, own), [undefined, undefined])
  bed.up.set('a', a)
  await own.audience.keep()
  await bed.stop('a')
  assert.deepEqual(await gotAt(h, own), ['real', ['real']])
})

test('among many members of 0.6.0, an upgraded one holds a copy too, and upgraded readers find it', async (t) => {
  const older = Array.from({ length: 40 }, (_, index) => `old-${index}`)
  const bed = new SigningBed(t)
  for (const name of older) bed.older.add(name)
  for (const name of older) bed.up.set(name, (method) => (method === 'chain.keep' ? { isKept: true } : null))
  await bed.start('h')
  const own = await (await bed.start('a')).own(TOPIC, 1e9)
  await publish(own, 'k', 'real')
  await bed.stop('a')
  assert.deepEqual(await gotAt(await bed.start('b'), own), ['real', ['real']])
})

test('a table that changes between its pages arrives as it was sealed, and a copy stays whole if its pages break off', async (t) => {
  const { bed, own } = await bedOf(t, ['h'])
  const a = bed.up.get('a')!
  const publishLong = async (): Promise<void> => {
    for (const key of 'xyz') await own.append([batchOf(key, key.repeat(300_000))])
    await own.audience.keep()
  }
  let atLaterPage = (): Promise<unknown> => own.append([batchOf('z', 'later')])
  bed.up.set('a', async (method, params: ValuesParams, from) => {
    if (method === 'chain.values' && (params.end ?? 0) > 0) await atLaterPage()
    return a(method, params as never, from)
  })
  await publishLong()
  atLaterPage = () => Promise.reject(new Error('the link is lost'))
  await publishLong()
  await bed.stop('a')
  const b = await bed.start('b')
  const snapshot = await b.retained.snapshot(readerAt(b, own))
  assert.deepEqual(
    snapshot?.values.map(({ seq }) => seq),
    [1, 2, 3, 4],
  )
})

test('a copy follows its publisher in dropping expired values, without fetching the table again', async (t) => {
  const { bed, own } = await bedOf(t, ['h'])
  await publish(own, 'e', 'expires', 1)
  ;(await own.values()).dropExpired(own.now() + 2)
  const [a, starts] = [bed.up.get('a')!, [] as number[]]
  bed.up.set(
    'a',
    (method, params: ValuesParams, from) => (method === 'chain.values' && starts.push(params.start.seq), a(method, params as never, from)),
  )
  await publish(own, 'n', 'new')
  await bed.stop('a')
  assert.deepEqual([starts, (await gotAt(await bed.start('b'), own))[1]], [[3], ['real', 'new']])
})

test('a ticket in gossip is followed only with the signature of the publisher', async (t) => {
  const bed = new SigningBed(t)
  const [a, b] = [await bed.start('a'), await bed.start('b')]
  const own = await a.own(TOPIC, 1e9)
  await readerAt(b, own).locate(() => ({ seq: 1 }), t.signal)
  const partOf = (digit: string) => ({ ticket: { swarmId: digit.repeat(64), trackers: ['address'], name: 'part' } })
  const real = a.host.proofs!.signPart(own, partOf('a'))
  readerAt(b, { publisher: 'a', head: { ...own.head, parts: [partOf('b'), { ...real, ...partOf('c') }, real] } })
  await turns()
  assert.deepEqual(bed.joined, [real.ticket.swarmId])
})
