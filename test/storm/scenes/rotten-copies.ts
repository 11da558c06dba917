/** Stories in which the stored copies of a content are damaged just before they are needed. Its source is well, so all must heal. */
import { damageCopies } from '../play/damaging.ts'
import { byApi } from '../play/giving.ts'
import { runOrder } from '../play/orders.ts'
import { cached, pulls } from './downloads.ts'
import type { Scene } from './scene.ts'
import { PLAIN, send } from './send.ts'

/** A seed has a URL in its store. It writes that out, and sends it to all. */
export async function rottenUrl(scene: Scene): Promise<void> {
  const { world, random } = scene
  const [source, at, place, id] = [scene.newSource('url'), scene.anySeed(), scene.newPlace(), scene.newName('g')]
  const spoil = async (): Promise<void> => {
    await at.call('POST', '/v1/gets', { body: { source: source.location } })
    damageCopies(world, source.version.files['']!, random)
  }
  await spoil()
  await send(scene, scene.newPlace(), source, { ...PLAIN, at, omitsSender: true })
  await spoil()
  const giving = byApi(at, '/v1/gets', { id, source: source.location, output: place.pathOn(at), overwrite: true })
  await runOrder(world, {
    facts: { id, kind: 'get', isDeleting: true, source: source.facts },
    place,
    at,
    description: `get ${source.name}`,
    giving,
  })
}

/** Members pull an image, or download a file through their caches, a second time. */
export async function rottenBlobs(scene: Scene): Promise<void> {
  const spoil = (bytes: Buffer): void => damageCopies(scene.world, bytes, scene.random)
  await Promise.all([pulls(scene, spoil), cached(scene, 'web', spoil)])
}
