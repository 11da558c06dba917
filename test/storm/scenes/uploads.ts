import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { between, chance } from '../play/chance.ts'
import { isFaulty, takeDown } from '../play/faults.ts'
import { byCommand } from '../play/giving.ts'
import { runOrder, TIMEOUT_MS } from '../play/orders.ts'
import { startCommand } from '../world/commands.ts'
import type { World } from '../world/world.ts'
import type { Scene } from './scene.ts'

/** Makes the token of the client that uploads. It has to exist before the first fault. */
export async function createUploadToken(world: World): Promise<void> {
  const answer = await world.fleet.seeds[0]!.call<{ token?: string }>('POST', '/v1/tokens', { body: { role: 'deliver', name: 'pipeline' } })
  if (answer?.token === undefined) throw new Error(`no token was made: ${answer?.error?.message}`)
  writeFileSync(tokenFileOf(world), answer.token, { mode: 0o600 })
}

/** A client without an agent uploads two versions of a build. An upload is quick, so the scene brings its own kill of the agent. */
export async function uploads(scene: Scene): Promise<void> {
  const { world, random } = scene
  const [place, source] = [scene.newPlace(), scene.newSource(random.pick(['file', 'tree'] as const))]
  for (let left = 2; left > 0 && !scene.isOver; left--) {
    const [id, at] = [scene.newName('u'), scene.anySeed()]
    const words = ['send', source.location, '--upload', '--id', id, '--to', 'all', '--dest', place.name, '--timeout', `${TIMEOUT_MS}ms`]
    const giving = byCommand((hear) => startCommand([], [...words, '--api', at.api, '--token-file', tokenFileOf(world)], hear))
    const facts = { id, kind: 'upload', source: source.facts, hasTimeout: true } as const
    const order = runOrder(world, { facts, place, at, description: `upload the ${source.kind} ${source.version.name}`, giving })
    const isKilled = chance(random, 0.25)
    await sleep(between(random, 300, 2000))
    if (isKilled && !isFaulty(world, at.name) && !scene.isOver) await takeDown(world, at, 'kill', () => Promise.resolve())
    await order
    await source.advance(scene.newVersion(source.kind, source.version))
  }
}

function tokenFileOf({ sourceFolder }: World): string {
  return path.join(sourceFolder, 'token')
}
