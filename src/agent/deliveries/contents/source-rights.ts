/**
 * Remembers who could read a content at its source, because a content id names only bytes. Each node that reads, sends or receives a
 * content notes that in its ledger, and tells those who fetch it by its id. A content without a note counts as public.
 */
import { z } from 'zod'
import type { Inferred } from '../../schemas/inferred.ts'

export type SourceRights = Inferred<typeof sourceRights>
export const sourceRights = z.object({
  mode: z.optional(z.int().min(0).max(0o755).describe('the bits of the file or directory itself, if they kept some users out')),
  isPrivate: z.optional(z.literal(true).describe('the source had credentials, so all entries are for their owner alone')),
})

/** The part of the ledger that has the notes. */
export interface KnownRights {
  /** Undefined if all users could read the content at its source, or if that is unknown. */
  rightsOf(contentId: string): SourceRights | undefined
  record(record: RightsRecord): Promise<void>
}

/** Empty rights make the content public again. */
export interface RightsRecord {
  t: 'rights'
  contentId: string
  rights: SourceRights
}

export const WITH_CREDENTIALS: SourceRights = { isPrivate: true }

/** The rights of a path with this mode. They are empty if all users may read it, and run or enter it if its owner may. */
export function rightsOfMode(mode: number): SourceRights {
  const open = (mode & 0o100) === 0 ? 0o044 : 0o055
  return (mode & open) === open ? {} : { mode: mode & 0o755 }
}

/**
 * Notes a content's rights, unless they are undefined. The last source counts, so bytes become public once they are sent from an open
 * path. It does not wait for the disk, since the ledger writes a record later if it cannot now.
 */
export function noteRights(known: KnownRights, contentId: string, rights: SourceRights | undefined): void {
  if (rights === undefined) return
  const before = known.rightsOf(contentId)
  if (before?.mode === rights.mode && before?.isPrivate === rights.isPrivate) return
  known.record({ t: 'rights', contentId, rights }).catch(() => undefined)
}
