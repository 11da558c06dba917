/**
 * Names in etcd, at `names/NAME`. Each change is a compare-and-swap.
 *
 * A removed name stays as an entry without a content, so that an import of an older export does not bring it back.
 */
import { z } from 'zod'
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { bytes, hex, nodeName } from '../../cluster/calls/call-fields.ts'
import { fail } from '../../../system/errors.ts'
import type { Decided, Decisions } from '../../cluster/etcd/decisions.ts'
import type { VersionedRecord } from '../../cluster/records/record.ts'
import { contentOf, nameRecord } from './name-record.ts'

const NAMES = 'names/'
/** A swap is lost only to another one that wins, so this many writers of one name at once all get their turn. */
const MAX_SWAPS = 64

const entry = z.object({ contentId: hex.nullable(), setBy: nodeName, setAt: bytes })

export async function readInEtcd(decisions: Decisions, name: string): Promise<VersionedRecord | undefined> {
  return recordOf(await decisions.get(NAMES + name))
}

export async function listInEtcd(decisions: Decisions): Promise<Map<string, VersionedRecord>> {
  const names = new Map<string, VersionedRecord>()
  for (const [key, decided] of await decisions.list(NAMES)) {
    const record = recordOf(decided)
    if (record !== undefined) names.set(key.slice(NAMES.length), record)
  }
  return names
}

/**
 * Replaces a name's record by the result of `next`, unless that is undefined. Returns the old record. Errors: those of `next`, overloaded.
 */
export async function changeInEtcd(
  decisions: Decisions,
  name: string,
  next: (before: VersionedRecord | undefined) => VersionedRecord | undefined,
): Promise<VersionedRecord | undefined> {
  for (let swaps = 0; swaps < MAX_SWAPS; swaps++) {
    const decided = await decisions.get(NAMES + name)
    const before = recordOf(decided)
    const record = next(before)
    if (record === undefined) return before
    const value: z.infer<typeof entry> = { contentId: contentOf(record) ?? null, setBy: record.by, setAt: record.stamp }
    if (await decisions.swap(NAMES + name, decided?.revision ?? 0, JSON.stringify(value))) return before
  }
  throw fail('overloaded', { reason: `others have moved the name ${name} ${MAX_SWAPS} times meanwhile` })
}

function recordOf(decided: Decided | undefined): VersionedRecord | undefined {
  // An entry that somebody has written by hand counts as absent, so `name set` fixes it.
  const found = decided && entry.safeParse(parseJson(decided.value)).data
  return found && nameRecord(found.contentId ?? undefined, found.setBy, found.setAt)
}
