/**
 * Checks that a standing order survives the replacement of all the seeds that existed when it was given. The storm then runs on a cluster
 * whose seeds have gone and come back.
 */
import type { Random } from '#src/core/lib/random.js'
import type { Order } from '../history.ts'
import { catchUp } from '../scenes/lasting-orders.ts'
import { Scene } from '../scenes/scene.ts'
import { PLAIN, send } from '../scenes/send.ts'
import type { Member } from '../world/member.ts'
import type { World } from '../world/world.ts'
import { takeDown } from './faults.ts'
import { cancel } from './orders.ts'

export async function replaceSeeds(world: World, random: Random): Promise<void> {
  const { fleet, recorder } = world
  await fleet.untilAllAlive()
  const scene = new Scene(world, 'seeds', random)
  const place = scene.newPlace()
  const [origin, ...others] = random.shuffle(fleet.seeds) as [Member, ...Member[]]
  const plain = fleet.members.filter((one) => !fleet.seeds.includes(one) && !fleet.outbound.includes(one))
  const [successor, latecomer] = random.shuffle(plain) as [Member, Member]
  const until = (what: string, condition: () => boolean | Promise<boolean>): Promise<boolean> =>
    recorder.until({ check: 'hang', subject: place.name, what, parties: [] }, condition)
  const change = (method: 'PUT' | 'DELETE', { name }: Member): Promise<boolean> =>
    until(`${method} of the seed ${name}`, async () => 'seeds' in ((await origin.call(method, `/v1/seeds/${name}`)) ?? {}))

  let order!: Order
  let originBack!: Promise<void>
  await takeDown(world, latecomer, 'restart', async () => {
    order = await send(scene, place, scene.newSource('file'), { ...PLAIN, at: origin, timeoutMs: 0, fields: { standing: true } })
    for (const seed of others) await change('DELETE', seed)
    await change('PUT', successor)
    await new Promise<void>((isDown) => {
      originBack = takeDown(world, origin, 'kill', () => (isDown(), catchUp(scene, place, order)))
    })
  })
  await originBack
  await fleet.untilAllAlive()
  await until(`${order.id} is cancelled`, () => cancel(world, order, successor))
  for (const seed of others) await change('PUT', seed)
  await change('DELETE', successor)
}
