/** The nodes that a delivery's rate limit applies to, and for how long. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { Bed, KIB, URL_A } from '../testing/test-bed.ts'
import { until } from '../../../../system/testing/test-time.ts'

/** The rates that the nodes hold now, 0 for none: a delivery counts once on each. */
function ratesOf(bed: Bed, ...names: string[]): number[][] {
  return names.map((name) => [...bed.node(name).uploadLimits].map(({ bytesPerSec }) => bytesPerSec))
}

test('the origin and the receivers apply the rate limit until the delivery ends for them', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const source = await bed.file('a', randomBytes(KIB))
  let open = (): void => undefined
  bed.cluster.readGate = new Promise((resolve) => (open = resolve))
  const delivery = await bed.of('n1').send({ source, selector: 'all', rateBytesPerSec: 20_000 })
  await until(() => ratesOf(bed, 'n1', 'n2', 'n3').every((rates) => rates.length === 1))
  assert.deepEqual(ratesOf(bed, 'n1', 'n2', 'n3'), [[20_000], [20_000], [20_000]])
  assert.equal(delivery.info().rateBytesPerSec, 20_000)
  open()
  await delivery.ended
  assert.deepEqual(ratesOf(bed, 'n1', 'n2', 'n3'), [[], [], []])
})

test('after a cancel the rate limit stays until the members have been told', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  const { handlers } = bed.node('n2')
  const obey = handlers.get('delivery.cancel')!
  let whenTold: number[][] = []
  handlers.set('delivery.cancel', (params, from) => {
    whenTold = ratesOf(bed, 'n1')
    return obey(params, from)
  })
  const delivery = await bed.of('n1').send({ source: await bed.file('a', randomBytes(KIB)), selector: 'all', rateBytesPerSec: 20_000 })
  await until(() => ratesOf(bed, 'n2')[0]!.length === 1)
  delivery.cancel('it is not wanted')
  await bed.awaited(delivery.ended)
  assert.deepEqual([whenTold, ratesOf(bed, 'n1')], [[[20_000]], [[]]])
})

test('the seed that reads the source applies the rate limit as long as it is renewed', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  let open = (): void => undefined
  source.gate = new Promise((resolve) => (open = resolve))
  const delivery = await bed.of('n1').send({ source: URL_A, selector: 'name=n2', rateBytesPerSec: 20_000 })
  await until(() => ratesOf(bed, 'seed1')[0]!.length === 1)
  bed.clock.advance(60_000)
  await until(() => ratesOf(bed, 'seed1')[0]!.length === 1)
  assert.deepEqual(ratesOf(bed, 'seed1', 'n1'), [[20_000], []])
  open()
  await delivery.ended
  await until(() => ratesOf(bed, 'seed1')[0]!.length === 0)
})

test('a seed returns to its full rate when the origin is gone', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  bed.cluster.source(URL_A, randomBytes(KIB)).gate = new Promise(() => undefined)
  await bed.of('n1').send({ source: URL_A, selector: 'name=n2', rateBytesPerSec: 20_000 })
  await until(() => ratesOf(bed, 'seed1')[0]!.length === 1)
  bed.crash('n1')
  bed.clock.advance(90_000)
  assert.deepEqual(ratesOf(bed, 'seed1'), [[]])
})
