/**
 * A cleaner that removes staged files, as tmpreaper or an import job does. Where a stage shows its destination, it strikes each delivery
 * at most once on a member, and the agent has to make up for that. A slow delivery of a single file may be struck more often.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { Random } from '#src/core/lib/random.js'
import { EVERYBODY } from '../history.ts'
import { STAGE } from '../world/place.ts'
import type { World } from '../world/world.ts'
import { chance } from './chance.ts'

/** The stage of a single file does not show its destination, so such stages are struck only this often on a member. */
const UNKNOWN_PAUSE_MS = 30_000

/** Returns one round of the cleaner. */
export function cleanerOf({ fleet, places, recorder }: World): (random: Random) => void {
  const struck = new Set<string>()
  return (random) => {
    const open = recorder.history.orders.filter(({ to }) => to === undefined)
    const busy = places.filter(({ name }) => open.some(({ place }) => place === name))
    for (const member of fleet.members.filter(({ isWritable }) => isWritable)) {
      const homes = [member.agent.received(''), ...busy.flatMap((place) => [place.pathOn(member), join(place.pathOn(member), 'releases')])]
      for (const file of homes.flatMap(stagedIn).slice(0, 1)) {
        const names = file.split('/')
        const place = busy.find(({ name }) => names.includes(name))
        const round = place && open.findLast((order) => order.place === place.name)?.id
        const key = `${place?.sharedPath ?? member.name} ${round ?? Math.floor(recorder.now() / UNKNOWN_PAUSE_MS)}`
        if (struck.has(key)) continue
        struck.add(key)
        const removed = chance(random, 0.8) ? file : names.slice(0, names.findIndex((name) => STAGE.test(name)) + 1).join('/')
        orNothing(() => removeByPaths(removed))
        recorder.history.cleanings.push({ at: recorder.now(), member: member.name, place: place?.name })
        recorder.history.played.push('cleaner')
        recorder.note(place?.name ?? EVERYBODY, `a cleaner on ${member.name} removes ${removed}`)
      }
    }
  }
}

function stagedIn(home: string): string[] {
  const stages = orNothing(() => fs.readdirSync(home))?.filter((name) => STAGE.test(name)) ?? []
  return stages.flatMap((name) => {
    const entries = orNothing(() => fs.readdirSync(join(home, name), { recursive: true, withFileTypes: true })) ?? []
    return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
  })
}

/**
 * Removes each entry by its whole path, and so only while it is staged. `rmSync` works through open directories: if the agent renamed one
 * into place meanwhile, it would go on to remove delivered files, which no agent can prevent.
 */
function removeByPaths(path: string): void {
  if (!fs.lstatSync(path).isDirectory()) return fs.unlinkSync(path)
  for (const name of fs.readdirSync(path)) removeByPaths(join(path, name))
  fs.rmdirSync(path)
}

/**
 * Returns undefined if `act` throws. The agent may rename or remove staged entries at any time, and a path that the cleaner searches may be
 * a file.
 */
function orNothing<T>(act: () => T): T | undefined {
  try {
    return act()
  } catch {
    return undefined
  }
}
