/** Chooses the files that a member's disk damages, and records the damage. */
import { readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import type { Random } from '#src/core/lib/random.js'
import { EVERYBODY } from '../history.ts'
import { filesByKind, harm, HARMS, type Harm } from '../world/damage.ts'
import type { Member } from '../world/member.ts'
import { unlessGone } from '../world/place.ts'
import type { World } from '../world/world.ts'
import { chance } from './chance.ts'

/** Without these files a running agent cannot work. */
export const VITAL: RegExp = /^(trust\/(?!.*\.sum$)|api-token$|lock$)/

/** One strike damages a file of each of this many kinds. */
const KINDS = 4
/** The newest files of a kind are the likeliest to be read again. */
const NEWEST = 3

/** Picks kinds first and then a file of each, because the many files of contents would crowd out the few that hold the state. */
export function pickFiles(member: Member, random: Random): string[] {
  const kinds = filesByKind(member.agent.dataDirectory)
  if (member.commands > 0) kinds.delete('api-token')
  // Most kinds are in `trust/`, so the folder is picked before the kind.
  const folders = random.shuffle([...new Set([...kinds.keys()].map(folderOf))].toSorted()).slice(0, KINDS)
  return folders.map((folder) => {
    const kind = random.pick([...kinds.keys()].filter((one) => folderOf(one) === folder).toSorted())
    return random.pick(kinds.get(kind)!.slice(0, NEWEST))
  })
}

export function damage({ recorder }: World, member: Member, name: string, how: Harm, random: Random): void {
  const file = path.join(member.agent.dataDirectory, name)
  unlessGone(() => {
    if (name.startsWith('trust/')) member.backups.set(file, readFileSync(file))
    harm(file, how, random)
    recorder.history.damages.push({ at: recorder.now(), member: member.name, path: name, isLoss: how === 'loss' })
    recorder.note(EVERYBODY, `${how} of ${name} on ${member.name}`)
  })
}

/** Damages every member's stored copy of these bytes, or of their first or last part, as an image's two layers are. Mostly it is rot. */
export function damageCopies(world: World, bytes: Buffer, random: Random): void {
  const how = chance(random, 0.7) ? 'rot' : random.pick(HARMS)
  const isPart = (copy: Buffer): boolean => copy.equals(bytes.subarray(0, copy.length)) || copy.equals(bytes.subarray(-copy.length))
  // A full disk may have no room for a changed byte.
  const isFull = (name: string): boolean =>
    world.recorder.history.faults.some((one) => one.kind === 'full-disk' && one.at === name && !one.to)
  for (const member of world.fleet.members.filter(({ name, isWritable }) => isWritable && !isFull(name))) {
    for (const name of filesByKind(member.agent.dataDirectory).get('contents/ID/data') ?? []) {
      const file = path.join(member.agent.dataDirectory, name)
      if (unlessGone(() => statSync(file).size <= bytes.length && isPart(readFileSync(file))) === true)
        damage(world, member, name, how, random)
    }
  }
}

function folderOf(kind: string): string {
  return kind.split('/')[0]!
}
