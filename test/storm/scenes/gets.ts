import type { SourceFacts } from '../history.ts'
import { chance } from '../play/chance.ts'
import { byApi, byCommand } from '../play/giving.ts'
import { runOrder } from '../play/orders.ts'
import type { Scene } from './scene.ts'

/** Two members get a URL, or a content that was delivered a moment ago. */
export async function gets(scene: Scene): Promise<void> {
  const { world } = scene
  const { location, facts } = (chance(scene.random, 0.5) ? lastDelivered(scene) : undefined) ?? scene.newSource('url')
  await scene.staggered(2, (one) => {
    const [id, place, at] = [one.newName('g'), one.newPlace(), one.random.pick(world.fleet.members)]
    const isCommand = chance(one.random, 0.3)
    const giving = isCommand
      ? byCommand((hear) => at.command(['get', location, '-o', place.pathOn(at)], hear))
      : byApi(at, '/v1/gets', { id, source: location, output: place.pathOn(at), overwrite: true })
    const description = `get ${facts.versions[0]!.name} as ${location} by ${isCommand ? 'a command' : 'the API'}`
    return runOrder(world, { facts: { id, kind: 'get', isDeleting: true, source: facts }, place, at, description, giving })
  })
}

function lastDelivered({ world }: Scene): { location: string; facts: SourceFacts } | undefined {
  const order = world.recorder.history.orders.findLast(
    ({ kind, result, source }) => kind === 'send' && result?.contentId !== undefined && result.error === undefined && !source.spoiled,
  )
  if (order === undefined) return undefined
  return { location: order.result!.contentId!, facts: { ...order.source, kind: 'id', deliveredBy: order.id } }
}
