/**
 * Asks a member whether the tags that gossip gives it are its own (docs/specs/26-upgrades.md §5). Any member can gossip other tags for a
 * machine that is down, and so take it out of a selector.
 */
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import { forEachOf } from '../../../outputs/parallel.ts'
import { nothing } from '../calls/call-fields.ts'
import { ifTooOld } from '../calls/compat/unknown-calls.ts'
import { isLive, type Calls } from '../calls/member-calls.ts'
import { nodeCall } from '../calls/node-call.ts'
import type { Member } from '../membership/member.ts'
import type { Sighting } from './inventory-records.ts'

const INVENTORY_TAGS = nodeCall('inventory.tags', nothing, z.record(z.string(), z.string()))
const TIMEOUT_MS = 5000
const CALLS_AT_ONCE = 256

/** Answers the call. */
export function serveTags(calls: Calls): void {
  calls.handle(INVENTORY_TAGS, async () => calls.self.tags)
}

/**
 * Returns the recorded tags if gossip gives a member others, and the member does not confirm that its tags have changed. An older agent
 * is asked too, because its protocol number may be forged like its tags. Its answer that it lacks the call counts as a confirmation.
 */
export async function disputedTags(calls: Calls, member: Member, seen: Sighting | undefined): Promise<Sighting['tags'] | undefined> {
  if (seen === undefined || member.name === calls.selfName || !hasChanged(member, seen)) return undefined
  if (!isLive(member)) return seen.tags
  const own = await calls
    .call(member, INVENTORY_TAGS, {}, { timeoutMs: TIMEOUT_MS })
    .catch(ifTooOld(INVENTORY_TAGS, () => member.tags))
    .catch(() => seen.tags)
  return isDeepStrictEqual({ ...own }, seen.tags) ? seen.tags : undefined
}

/** Those of these members whose tags are disputed, each with its recorded tags. */
export async function withDisputedTags(
  calls: Calls,
  members: readonly Member[],
  sightingOf: (name: string) => Sighting | undefined,
): Promise<Pick<Member, 'name' | 'tags'>[]> {
  const disputed: Pick<Member, 'name' | 'tags'>[] = []
  const changed = members.filter((member) => hasChanged(member, sightingOf(member.name)))
  await forEachOf(changed, CALLS_AT_ONCE, async (member) => {
    const tags = await disputedTags(calls, member, sightingOf(member.name))
    if (tags !== undefined) disputed.push({ name: member.name, tags })
  })
  return disputed
}

/** A machine that was never heard has only the tags of its token on record. */
function hasChanged({ tags }: Member, seen: Sighting | undefined): boolean {
  return seen?.address !== undefined && !isDeepStrictEqual({ ...tags }, seen.tags)
}
