/** Scenes of plain deliveries and releases that follow or meet each other. */
import type { Random } from '#src/core/lib/random.js'
import type { SendOrder } from '#src/agent/deliveries/orders/order-requests.js'
import { MIB, sampleBytes, sampleText } from '../../testing/cluster.ts'
import { between, chance } from '../play/chance.ts'
import { byApi } from '../play/giving.ts'
import { runOrder, TIMEOUT_MS } from '../play/orders.ts'
import { HOOK } from '../world/fleet.ts'
import { SHARED_PATH } from '../world/place.ts'
import { versionOf } from '../world/versions.ts'
import { SOURCE_KINDS, type Scene } from './scene.ts'
import { PLAIN, send, type Mishap } from './send.ts'

/** From this size on, lanes carry a content. */
const LARGE_BYTES = 130 * MIB

/** Versions of one source go to one destination, one after the other. */
export async function series(scene: Scene, isShared: boolean = false): Promise<void> {
  const { random } = scene
  const [place, source, usual] = [scene.newPlace(false, isShared), scene.newSource(), scene.anySeed()]
  for (let left = between(random, 2, 4); left > 0 && !scene.isOver; left--) {
    const fields =
      source.kind === 'tree' ? random.pick([undefined, { placing: { delete: true } }, { placing: { replace: true } }]) : undefined
    await send(scene, place, source, { fields, at: chance(random, 0.6) ? usual : scene.anySeed() })
    await source.advance(scene.newVersion(source.kind, source.version))
  }
}

/** All members have a good version, and the slow delivery of the next one has a mishap. */
export async function unlucky(scene: Scene, mishap: Mishap): Promise<void> {
  const kind = scene.random.pick(mishap === 'patched' || mishap === 'overwritten' ? (['file', 'tree'] as const) : SOURCE_KINDS)
  const [place, source] = [scene.newPlace(), scene.newSource(kind, scene.newVersion(kind, undefined, 1))]
  await send(scene, place, source, PLAIN)
  await source.advance(scene.newVersion(kind, undefined, 10))
  await send(scene, place, source, { mishap, rateBytesPerSec: MIB })
}

/** One content goes from two sources to three destinations. */
export async function shared(scene: Scene): Promise<void> {
  const first = scene.newSource()
  const sources = [first, scene.newSource(first.kind === 'url' ? 'file' : first.kind, first.version)]
  const usual = scene.anySeed()
  const job = (one: Scene): Promise<unknown> =>
    send(one, one.newPlace(), one.random.pick(sources), { at: chance(one.random, 0.5) ? usual : one.anySeed() })
  await scene.staggered(2, job)
  if (!scene.isOver) await scene.staggered(1, job)
}

/** Two or three contents compete for one destination. */
export async function race(scene: Scene): Promise<void> {
  const place = scene.newPlace(chance(scene.random, 0.3))
  const isTree = place.isRelease || chance(scene.random, 0.4)
  await scene.staggered(between(scene.random, 2, 3), (one) => {
    const source = one.newSource(isTree ? 'tree' : one.random.pick(['file', 'url'] as const))
    return send(one, place, source, { fields: place.isRelease ? releaseFields(one.random) : undefined })
  })
}

/** One order with one id is given at two seeds. `idAt` is for the sabotage. */
export async function twins(scene: Scene, idAt: (id: string, index: number) => string = (id) => id): Promise<void> {
  const [place, source, id] = [scene.newPlace(), scene.newSource('url'), scene.newName('o')]
  const seeds = scene.random.shuffle(scene.world.fleet.seeds)
  const wishes = { ...PLAIN, id, timeoutMs: TIMEOUT_MS }
  await scene.staggered(2, (one, index) => send(one, place, source, { ...wishes, at: seeds[index]!, fields: { id: idAt(id, index) } }))
}

/** Sends a good release, then a second one that forgets `--shared` and may fail, and undoes the second at a random seed. */
export async function releaseAndUndo(scene: Scene, isShared: boolean = false): Promise<void> {
  const [place, source] = [scene.newPlace(true, isShared), scene.newSource('tree')]
  const fields = { ...releaseFields(scene.random), shared: [`${SHARED_PATH}/`] }
  const good = await send(scene, place, source, { ...PLAIN, timeoutMs: TIMEOUT_MS, fields })
  if (good.result === undefined || good.result.error !== undefined || scene.isOver) return
  const next = scene.newSource('tree', scene.newVersion('tree', source.version))
  const undone = await send(scene, place, next, { omitsSender: false, fields: releaseFields(scene.random) })
  if (undone.acceptedAt === undefined) return
  const at = scene.anySeed()
  await runOrder(scene.world, {
    facts: { id: `the undo of ${undone.id}`, kind: 'undo', source: { ...good.source, deliveredBy: good.id } },
    place,
    at,
    description: `back to ${good.id}`,
    giving: byApi(at, `/v1/deliveries/${undone.id}/undo`, { timeoutMs: TIMEOUT_MS }),
  })
}

export async function large(scene: Scene): Promise<void> {
  const name = scene.newName('v')
  const bytes = scene.random.pick([sampleBytes, sampleText])(name, LARGE_BYTES)
  const source = scene.newSource(scene.random.pick(['file', 'url'] as const), versionOf(name, { '': bytes }))
  await send(scene, scene.newPlace(), source, PLAIN)
}

function releaseFields(random: Random): Partial<SendOrder> {
  return { release: true, hook: HOOK, ...(chance(random, 0.5) ? { batch: '1,2', maxFailed: '100%' } : {}) }
}
