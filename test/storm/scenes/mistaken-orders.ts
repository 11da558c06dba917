/** Scenes in which all members have a good version, and the next order would spoil it or end with a false `done`. */
import type { Order } from '../history.ts'
import { versionOf } from '../world/versions.ts'
import type { Scene } from './scene.ts'
import { PLAIN, send } from './send.ts'

/** Another project, which shares no name with the first, is sent to the same destination. */
export async function stranger(scene: Scene): Promise<void> {
  const place = scene.newPlace()
  if (!isDone(await send(scene, place, scene.newSource('tree'), PLAIN))) return
  const { name, files } = scene.newVersion('file', undefined, 0)
  await send(scene, place, scene.newSource('tree', versionOf(name, { 'blog/post': files['']! })), { ...PLAIN, mistake: 'other-source' })
}

/** The next build is sent under the id of the last one. */
export async function usedId(scene: Scene): Promise<void> {
  const [place, source] = [scene.newPlace(), scene.newSource()]
  const wishes = { ...PLAIN, id: scene.newName('o'), at: scene.anySeed(), timeoutMs: 0 }
  if (!isDone(await send(scene, place, source, wishes))) return
  await source.advance(scene.newVersion(source.kind, source.version, 1))
  await send(scene, place, source, { ...wishes, mistake: 'usage' })
}

/** A URL has a new version, and its server fails. The cluster still has the old one. */
export async function sourceDown(scene: Scene): Promise<void> {
  const [place, source] = [scene.newPlace(), scene.newSource('url', scene.newVersion('url', undefined, 1))]
  await send(scene, place, source, PLAIN)
  await source.advance(scene.newVersion('url', undefined, 0))
  scene.world.upstreams.removeFile(source.name, 503)
  await send(scene, place, source, { ...PLAIN, mistake: 'source-failed' })
}

/** The order comes while a program is still writing the source. */
export async function unfinished(scene: Scene): Promise<void> {
  const source = scene.newSource(scene.random.pick(['file', 'tree'] as const))
  await Promise.all([source.spoil('overwritten'), send(scene, scene.newPlace(), source, PLAIN)])
}

function isDone({ result }: Order): boolean {
  return result !== undefined && result.error === undefined
}
