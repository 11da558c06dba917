/**
 * The records of the inventory (docs/specs/26-upgrades.md §5). Each machine has a subject with these keys:
 *
 *     seen       when and how it was last heard; one seed writes it (inventory-keeper.ts)
 *     retired    when it left or was forgotten, as a seed was told by it or by a command; it counts again if it is heard later
 *     releases   the content that it runs at each destination, by its own report
 *     clock      how far its clock is ahead, ms, if that is wrong
 */
import { z } from 'zod'
import type { Inferred } from '../../schemas/inferred.ts'
import { valueOf, type Subject } from '../records/record.ts'

const optional = z.optional
const PREFIX = 'inventory/'

export type Sighting = Inferred<typeof sighting>
const sighting = z.object({
  /** Ms since 1970. While the machine is live, this is only the time of the record. */
  at: z.number(),
  isLive: z.boolean(),
  /** For an outbound member, the public address of its link. Absent if the machine has joined and was never heard. */
  address: optional(z.string()),
  version: optional(z.string()),
  tags: z.record(z.string(), z.string()),
})

export interface InventoryEntry {
  readonly seen: Sighting | undefined
  readonly retiredAt: number | undefined
  readonly releases: Readonly<Record<string, string>> | undefined
  readonly clockAheadMs: number | undefined
}

const releases = z.record(z.string(), z.string())
const number = z.number()

export function subjectOf(name: string): string {
  return PREFIX + name
}

export function nameOf(subject: string): string {
  return subject.slice(PREFIX.length)
}

export function entryOf(subject: Subject | undefined): InventoryEntry {
  const read = <T>(key: string, schema: z.ZodType<T>): T | undefined => schema.safeParse(valueOf(subject?.get(key))).data
  return {
    seen: read('seen', sighting),
    retiredAt: read('retired', number),
    releases: read('releases', releases),
    clockAheadMs: read('clock', number),
  }
}
