/** Breaks each promise behind the back of the history, to show that the storm would see it. The cluster is calm by then. */
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '#src/core/lib/random.js'
import { MAX_STANDSTILL_MS, RECOVERY_MS } from '../checks/causes.ts'
import type { Order } from '../history.ts'
import { twins } from '../scenes/deliveries.ts'
import { cached } from '../scenes/downloads.ts'
import { catchUp } from '../scenes/lasting-orders.ts'
import { Scene } from '../scenes/scene.ts'
import { PLAIN, send, type Wishes } from '../scenes/send.ts'
import type { Member } from '../world/member.ts'
import type { Place } from '../world/place.ts'
import type { Source } from '../world/source.ts'
import type { World } from '../world/world.ts'

export async function sabotage(world: World, random: Random): Promise<void> {
  // No fault of the storm may be left as an excuse.
  await sleep(2 * RECOVERY_MS)
  const scene = new Scene(world, 'sabotage', random)
  const [seed, victim] = [world.fleet.seeds[0]!, world.fleet.members[3]!]
  const neverCaughtUp = await spoilDestinations(scene, victim)
  await Promise.all([neverCaughtUp(), spoilResults(scene, seed)])
  // message: one that has come is forgotten.
  const { heard } = world.recorder.history
  heard.splice(0, heard.length, ...heard.filter((line) => line.type !== 'message' || line.seq > 1))
  await leaveThingsOver(scene, seed, victim)
}

/** Gives a wait that can never be met. */
async function spoilDestinations(scene: Scene, victim: Member): Promise<() => Promise<void>> {
  // done: the source is another than the history says.
  const swapped = scene.newSource('file')
  fs.writeFileSync(swapped.location, 'other bytes')
  await sendPlain(scene, scene.newPlace(), swapped)

  // whole, catch-up: a delivered file is cut short.
  const torn = scene.newPlace()
  const order = await sendPlain(scene, torn)
  fs.truncateSync(torn.pathOn(victim), 100)
  torn.look(victim, 'meanwhile')

  // loss: an edited file vanishes.
  const edited = scene.newPlace()
  await sendPlain(scene, edited)
  edited.meddle(victim, '', 'edits')
  fs.rmSync(edited.pathOn(victim))

  // last: the older of two versions comes back.
  const [stale, older] = [scene.newPlace(), scene.newSource('file')]
  await sendPlain(scene, stale, older)
  await sendPlain(scene, stale)
  fs.copyFileSync(older.location, stale.pathOn(victim))
  return () => catchUp(scene, torn, order)
}

async function spoilResults(scene: Scene, seed: Member): Promise<void> {
  const { upstreams } = scene.world
  // fails, fresh: the source is missing.
  const missing = scene.newSource('file')
  fs.rmSync(missing.location)
  for (const isAfterwards of [false, true]) await sendPlain(scene, scene.newPlace(), missing, { isAfterwards })

  // once: the twins get different ids.
  await twins(scene, (id, index) => `${id}-${index}`)

  // bytes: the upstream serves other bytes than the history says.
  const putFile = upstreams.putFile.bind(upstreams)
  upstreams.putFile = (name, bytes, etag) => putFile(name, bytes.subarray(1), etag)
  await cached(scene, 'web')

  // hang: the ordering node is frozen.
  seed.agent.signal('SIGSTOP')
  setTimeout(() => seed.agent.signal('SIGCONT'), MAX_STANDSTILL_MS + 5000)
  await sendPlain(scene, scene.newPlace(), undefined, { at: seed })
}

async function leaveThingsOver(scene: Scene, seed: Member, victim: Member): Promise<void> {
  // crash, threads: an agent dies, and the next one has more threads than the usual pool of 64.
  process.env['UV_THREADPOOL_SIZE'] = '128'
  await seed.agent.end('SIGKILL')
  await sleep(1000)
  await scene.world.fleet.untilAllAlive()

  // files, store, descriptors: a temporary folder, a pinned content, and clients that stay.
  fs.mkdirSync(path.join(victim.agent.received(''), '.polycast-forgotten'))
  const { result } = await sendPlain(scene, scene.newPlace())
  await victim.call('PUT', `/v1/contents/${result?.contentId}/pin`)
  for (let count = 0; count < 40; count++) void victim.call('GET', '/v1/events', { signal: new AbortController().signal })
}

function sendPlain(scene: Scene, place: Place, source: Source = scene.newSource('file'), wishes: Wishes = {}): Promise<Order> {
  return send(scene, place, source, { ...PLAIN, ...wishes })
}
