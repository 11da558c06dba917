/** The calm before and after a storm: it shows that the cluster works, and what its agents hold when they are idle. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '#src/core/lib/random.js'
import { checkLeftovers } from '../checks/leftovers.ts'
import type { Inventory, Usage } from '../history.ts'
import { Scene, SOURCE_KINDS } from '../scenes/scene.ts'
import { PLAIN, send } from '../scenes/send.ts'
import { createUploadToken } from '../scenes/uploads.ts'
import { inventoryOf, usageOf } from '../world/inventory.ts'
import { marksOn } from '../world/place.ts'
import type { World } from '../world/world.ts'
import { recordLateReceipts } from './orders.ts'

/** A tracker keeps a content for 90 s after the last word of a coordinator that has limited its rate. */
const MAX_SETTLING_MS = 120_000
/** Enough for a session of multicast. */
const MULTICAST_BLOCKS = 8

/** Has each agent load its parts, and gives the most that one uses then. */
export async function warmUp(world: World, random: Random): Promise<Usage> {
  const { fleet } = world
  await fleet.untilAllAlive()
  const scene = new Scene(world, 'before', random)
  const sends = fleet.seeds.map((at) =>
    send(scene, scene.newPlace(), scene.newSource('url', scene.newVersion('url', undefined, 1)), { ...PLAIN, at }),
  )
  await Promise.all([...sends, createUploadToken(world)])
  await sendByMulticast(scene)
  const usages = fleet.members.map((member) => usageOf(member))
  return {
    descriptors: Math.max(...usages.map(({ descriptors }) => descriptors)),
    threads: Math.max(...usages.map(({ threads }) => threads)),
  }
}

/** Each kind of source must reach all members again. */
export async function sendAfterwards(world: World, random: Random): Promise<void> {
  await world.fleet.untilAllAlive()
  const scene = new Scene(world, 'after', random)
  const sends = SOURCE_KINDS.map((kind) => send(scene, scene.newPlace(), scene.newSource(kind), { ...PLAIN, isAfterwards: true }))
  await Promise.all([...sends, sendByMulticast(scene)])
}

/** Waits until the agents hold nothing any more, or for long enough, and records what they and the destinations hold then. */
export async function takeStock(world: World, before: Usage): Promise<void> {
  const { recorder, fleet, places } = world
  const deadline = recorder.now() + MAX_SETTLING_MS
  const settled = fleet.members.map(async (member): Promise<Inventory> => {
    for (let former = ''; ; await sleep(1000)) {
      const inventory = await inventoryOf(member, before)
      const left = checkLeftovers(recorder.history, inventory)
        .map(({ what }) => what)
        .join('; ')
      if (left !== former) recorder.note(member.name, (former = left) || 'nothing is left over')
      if (left === '' || recorder.now() > deadline) return inventory
    }
  })
  recorder.history.inventories.push(...(await Promise.all(settled)))
  for (const order of recorder.history.orders) await recordLateReceipts(world, order)
  for (const place of places) for (const member of fleet.members) place.look(member, 'end')
  recorder.history.keptMarks = fleet.members.flatMap(marksOn)
}

/** Sends until some bytes come by multicast. The first member prefers it, but has to measure its reach first. */
async function sendByMulticast(scene: Scene): Promise<void> {
  const { recorder, fleet, sandbox } = scene.world
  if (sandbox === undefined) return
  await recorder.until({ check: 'fresh', subject: 'multicast', what: 'bytes come by multicast', parties: [] }, async () => {
    const source = scene.newSource('file', scene.newVersion('file', undefined, MULTICAST_BLOCKS))
    // A receipt does not count the bytes of a difference that come by multicast.
    const { receipts } = await send(scene, scene.newPlace(), source, { ...PLAIN, at: fleet.seeds[0]!, fields: { differences: 'off' } })
    return Object.values(receipts).some(({ multicastBytes = 0 }) => multicastBytes > 0)
  })
}
