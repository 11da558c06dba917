/** The order in which sent images are loaded into an engine and get their names. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { gate, until } from '../../../../system/testing/test-time.ts'
import { FakeSupply } from '../../../deliveries/contents/testing/fake-supply.ts'
import { ImageBook } from '../metadata/image-book.ts'
import { StoredImages, type SentPin, type StoredImagesParts } from './stored-images.ts'

/** The images have no blobs, so no store is needed. `loaded` and `named` list images as `NAME=DIGEST`. */
async function open(t: TestContext) {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-stored-'))
  const ignore = (): void => undefined
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore }
  const book = await ImageBook.open(join(folder, 'known'), log)
  t.after(() => book.close().then(() => rm(folder, { recursive: true })))
  const dataPlane = {} as StoredImagesParts['dataPlane']
  const stored = new StoredImages({ book, log, dataPlane, supply: new FakeSupply(), clock: new ManualClock(0) })
  const textOf = ({ repository, digest }: Pick<SentPin, 'repository' | 'digest'>): string => `${repository.split('/')[1]}=${digest}`
  const loaded: string[] = []
  const load = async (images: readonly SentPin[]): Promise<void> => void loaded.push(...images.map(textOf))
  return { stored, load, loaded, named: () => book.known.pins().map(textOf) }
}

function sent(name: string, digest: string, rank: number): SentPin {
  const order = { id: `order${rank}`, from: 'n1', rank, keys: {} }
  return { repository: `example.org/${name}`, tag: '1', digest, sent: order, all: [], taken: [], blobs: [] }
}

test('an older order loads its images except those whose names a newer order has given to others, and fails if none is left', async (t) => {
  const { stored, load, loaded, named } = await open(t)
  await stored.name([sent('app', 'new', 3), sent('web', 'same', 3)], async () => undefined)
  await stored.name([sent('app', 'old', 1), sent('web', 'same', 1), sent('db', 'old', 1)], load)
  await assert.rejects(stored.name([sent('app', 'old', 2)], load), { code: 'delivery-superseded' })
  await assert.rejects(stored.name([sent('web', 'other', 2)], load), { code: 'delivery-superseded' })
  assert.deepEqual(loaded, ['web=same', 'db=old'])
  assert.deepEqual(named(), ['app=new', 'web=same', 'db=old'])
})

test('while an engine loads, other changes go on, and an order that is superseded meanwhile does not take the name', async (t) => {
  const { stored, named } = await open(t)
  const [[loading, begin], [held, release]] = [gate(), gate()]
  const slow = stored.name([sent('app', 'old', 1)], () => (begin(), held))
  await loading
  const others = [stored.change('remove', { host: 'example.org', name: 'db', tag: '1' }, false), stored.name([sent('app', 'new', 2)])]
  await until(() => named().length > 0)
  await Promise.all(others)
  release()
  await assert.rejects(slow, { code: 'delivery-superseded' })
  assert.deepEqual(named(), ['app=new'])
})

test('when orders load at the same time, the engine and the mirror end with the image of the newest', async (t) => {
  const { stored, load, loaded, named } = await open(t)
  await Promise.allSettled([1, 3, 2].map((rank) => stored.name([sent('app', `build${rank}`, rank)], load)))
  assert.deepEqual([loaded, named()], [['app=build1', 'app=build3'], ['app=build3']])
})
