import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bed, failsWith } from '../orders/testing/test-bed.ts'
import { placingWithSource } from '../orders/sending/source-terms.ts'
import { fail } from '../../../system/errors.ts'
import { MemoryDecisions } from '../../cluster/etcd/testing/memory-decisions.ts'
import { TestApi } from '../../api/http/testing/test-api.ts'
import { exportCatalog } from './export-catalog.ts'
import { Names } from './moved-names.ts'
import { contentOn, NEVER, partsOf } from './testing/catalog-bed.ts'
import { RECORDS_READ } from '../../cluster/records/record-messages.ts'

const NODES = ['seed1', 'seed2', 'seed3', 'n1', 'n2']

for (const isInEtcd of [false, true]) {
  test(`a name is set, moved and removed at any node, ${isInEtcd ? 'in etcd' : 'in records'}`, async (t) => {
    const bed = await Bed.open(t, NODES)
    const decisions = isInEtcd ? new MemoryDecisions() : undefined
    const at = (node: string): Names => new Names(partsOf(bed, node, decisions))
    const [one, two] = [await contentOn(bed, 'n1'), await contentOn(bed, 'n1')]
    const set = await at('n2').set('team/app:latest', { content: one.slice(0, 8).toUpperCase(), if: 'none' }, NEVER)
    assert.equal(set.contentId, one)
    assert.equal((set.keptBy?.length ?? 0) >= 2, !isInEtcd)
    for (const node of NODES) assert.equal((await at(node).show('team/app:latest')).contentId, one)

    for (const condition of ['none', two])
      await assert.rejects(at('n1').set('team/app:latest', { content: two, if: condition }, NEVER), failsWith('name-moved'))
    await assert.rejects(at('n1').set('team/app:latest', { content: two, if: '' }, NEVER), failsWith('usage'))
    await assert.rejects(at('n1').set('team/app:latest', { content: 'f'.repeat(64) }, NEVER), failsWith('content-not-found'))
    await assert.rejects(at('n1').set('a b', { content: two }, NEVER), failsWith('name-invalid'))
    await at('seed1').set('stable', { content: 'name:team/app:latest' }, NEVER)
    // The later change wins, though its node's clock is behind.
    bed.clockError.set('n1', -3_600_000)
    assert.equal((await at('n1').set('team/app:latest', { content: two, if: one.slice(0, 12) }, NEVER)).before, one)
    const listed = (await at('n2').list()).map(({ name, contentId }) => `${name} ${contentId}`)
    assert.deepEqual(listed, [`stable ${one}`, `team/app:latest ${two}`])

    await assert.rejects(at('n1').remove('stable', two), failsWith('name-moved'))
    await at('n1').remove('stable', one)
    for (const node of NODES) await assert.rejects(at(node).show('stable'), failsWith('name-not-found'))
    await assert.rejects(at('n2').remove('stable', undefined), failsWith('name-not-found'))
    assert.equal((await at('seed1').list()).length, 1)
    await at('n2').set('stable', { content: two, if: 'none' }, NEVER)
    for (const node of ['n2', 'seed1']) bed.crash(node)
    assert.equal((await at('n1').show('stable')).contentId, two)
  })
}

for (const isInEtcd of [false, true])
  test(`of several moves from the same content one wins, ${isInEtcd ? 'in etcd' : 'in records'}`, async (t) => {
    const bed = await Bed.open(t, NODES)
    const decisions = isInEtcd ? new MemoryDecisions() : undefined
    const at = (node: string): Names => new Names(partsOf(bed, node, decisions))
    const [old, content] = [await contentOn(bed, 'n1'), await contentOn(bed, 'n1')]
    await at('n1').set('app', { content: old }, NEVER)
    const moves = await bed.awaited(
      Promise.allSettled([...NODES, ...NODES].map((node) => at(node).set('app', { content, if: old }, NEVER))),
    )
    assert.equal(moves.filter(({ status }) => status === 'fulfilled').length, 1)
    for (const move of moves) assert.ok(move.status === 'fulfilled' || failsWith('name-moved')(move.reason))
    if (decisions === undefined) return
    decisions.isDown = true
    await assert.rejects(at('n1').show('app'), failsWith('catalog-unreachable'))
  })

test('a condition needs more than half of the seeds, because the others may only be cut off; a plain change does not', async (t) => {
  const bed = await Bed.open(t, NODES)
  const names = new Names(partsOf(bed, 'n1'))
  const [one, two] = [await contentOn(bed, 'n1'), await contentOn(bed, 'n1')]
  bed.kill('seed1')
  await bed.awaited(names.set('app', { content: one, if: 'none' }, NEVER))
  bed.kill('seed2')
  await assert.rejects(bed.awaited(names.set('app', { content: two, if: one }, NEVER)), failsWith('keepers-unreachable'))
  assert.equal((await bed.awaited(names.set('app', { content: two }, NEVER))).before, one)
})

test('an export is refused while so many replicas are down that it could lack a name', async (t) => {
  const bed = await Bed.open(t, NODES)
  for (const seed of ['seed1', 'seed2']) bed.kill(seed)
  await bed.awaited(exportCatalog(partsOf(bed, 'n1')))
  bed.kill('seed3')
  await assert.rejects(exportCatalog(partsOf(bed, 'n1')), failsWith('keepers-unreachable'))
})

test('a lone node says that only it has a name; silent replicas do not make a name missing', async (t) => {
  const bed = await Bed.open(t, ['n1'])
  const names = new Names(partsOf(bed, 'n1'))
  assert.deepEqual((await names.set('app', { content: await contentOn(bed, 'n1') }, NEVER)).keptBy, ['n1'])
  for (const seed of ['seed1', 'seed2', 'seed3']) {
    await bed.start(seed, { role: 'seed' })
    bed.of(seed).calls.handle(RECORDS_READ, () => Promise.reject(fail('shutting-down', {})))
  }
  await assert.rejects(names.show('other'), failsWith('keepers-unreachable'))
  await assert.rejects(names.list(), failsWith('keepers-unreachable'))
})

test('an id keeps the content that its name stood for at first, and a send refuses it once the name has moved', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const [one, two] = [await contentOn(api.bed, 'n1'), await contentOn(api.bed, 'n1')]
  const order = async (id: string): Promise<unknown[]> => {
    const sent = await api.ask('POST', '/v1/deliveries?reply=end', { body: { source: 'name:app', selector: 'name=n2', id: `s-${id}` } })
    const got = await api.ask('POST', '/v1/gets?reply=end', { body: { source: 'name:app', id: `g-${id}` } })
    return [sent, got].map((answer) => (answer.json() as { source?: string }).source ?? answer.status)
  }
  assert.deepEqual(await order('a'), [404, 404])
  await api.ask('PUT', '/v1/names/app', { body: { content: one } })
  assert.deepEqual(await order('a'), [one, one])
  await api.ask('PUT', '/v1/names/app', { body: { content: two } })
  assert.deepEqual(await order('a'), [400, one])
  assert.deepEqual(await order('b'), [two, two])
  await api.bed.send('n2', { source: one, selector: 'name=n2', id: 's-elsewhere' })
  assert.deepEqual(await order('elsewhere'), [400, two])
})

test('a name that has moved is the same source for its receivers', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const send = t.mock.method(api.bed.of('n1').orders, 'send')
  const sourceIdOf = async (id: string, name: string): Promise<string | undefined> => {
    await api.ask('PUT', `/v1/names/${name}`, { body: { content: await contentOn(api.bed, 'n1') } })
    await api.ask('POST', '/v1/deliveries?reply=end', { body: { source: `name:${name}`, selector: 'name=n2', id } })
    return placingWithSource(send.mock.calls.at(-1)!.arguments[0])?.sourceId
  }
  const first = await sourceIdOf('a', 'app')
  assert.equal(await sourceIdOf('b', 'app'), first)
  assert.notEqual(await sourceIdOf('c', 'other'), first)
})
