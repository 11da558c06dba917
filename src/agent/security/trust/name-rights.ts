/**
 * The limits and fixed tags of a machine's name (docs/specs/15-trust.md §9). They outlast the machine's key and certificate, so a machine
 * that joins again gets them again, whatever its token leaves unsaid.
 *
 * The holder's claim has the rights with which it joined. Other records of the name's subject add what happened later.
 */
import { z } from 'zod'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import { valueOf } from '../../cluster/records/record.ts'
import type { Subject } from '../../cluster/records/record.ts'
import type { Change } from '../../cluster/records/records.ts'
import { claimsOf, rights } from './claims.ts'
import type { Claim, Rights } from './claims.ts'

/** The key of the tags that a seed has given the holder, which is a limited member. */
const TAGS = 'tags'
const givenTags = z.object({ who: z.string(), tags: z.record(z.string(), z.string()) })
/** The key of rights that the holder's claim lacks. They come from its certificate or its token. */
const NOTED = 'rights'
const noted = z.object({ who: z.string(), rights })
/** The key of the time of a backup from which the subject was restored, and of whether the holder was revoked or replaced after it. */
const RESTORED = 'restored'
const restored = z.object({ at: z.number(), hasEnded: z.boolean() })

/** A name whose rights an applicant may keep: the one that it asks for, or the one that it had before. */
export interface Past {
  readonly rights: Rights
  /** The applicant has a claim to the holder's place, as by a token for that name. Only then does a token with terms add its tags. */
  readonly isSuccessor: boolean
}

/** The rights of a machine that joins with a token. The token's own terms count first, and the pasts fill in the rest. */
export function rightsAfter(token: MadeToken, pasts: readonly Past[]): Rights {
  const kept = token.resetsRights === true ? [] : pasts
  const inherited = token.role === 'seed' ? undefined : kept.find((one) => one.rights.memberLimits !== undefined)?.rights.memberLimits
  const memberLimits = token.memberLimits ?? inherited
  // A tag selects deliveries. The bearer of a token with terms must not collect further tags by taking any name that is free.
  const hasTerms = (token.tags ?? token.memberLimits) !== undefined
  const { tags: before, taggedAt } = kept.find((one) => one.rights.tags !== undefined && (one.isSuccessor || !hasTerms))?.rights ?? {}
  // The operator's later word counts, so a fleet's old token does not undo `tags --member`.
  const tags = (taggedAt ?? 0) > token.createdAt ? before : { ...before, ...token.tags }
  const hasTags = (memberLimits ?? before ?? token.tags) !== undefined
  return { tags: hasTags ? tags : undefined, memberLimits, taggedAt }
}

/** The claim of the last machine that has joined under the name. */
export function lastClaimIn(records: Subject): Claim | undefined {
  return claimsOf(records).findLast(({ token }) => token !== '')
}

/** The rights with which the holder has joined. Undefined if only its token tells, as for a claim of a seed before 0.7.0. */
export function recordedRights(records: Subject): Rights | undefined {
  const note = noted.safeParse(valueOf(records.get(NOTED))).data
  return note?.who === whoOf(records) ? note.rights : lastClaimIn(records)?.rights
}

/** The rights that a token states. */
export function rightsOfToken({ tags, memberLimits }: Pick<MadeToken, 'tags' | 'memberLimits'>): Rights {
  return { tags: (tags ?? memberLimits) && (tags ?? {}), memberLimits }
}

/** The tags that a seed has given the holder since it joined, and the time of that. */
export function givenIn(records: Subject): Pick<Rights, 'tags' | 'taggedAt'> {
  const record = records.get(TAGS)
  const given = givenTags.safeParse(valueOf(record)).data
  return given?.who === whoOf(records) ? { tags: given.tags, taggedAt: record!.stamp } : {}
}

/** The mark of a restore, unless the name's rights were written after that backup. */
export function restoreMarkIn(records: Subject): z.output<typeof restored> | undefined {
  const mark = restored.safeParse(valueOf(records.get(RESTORED))).data
  const writtenAt = Math.max(lastClaimIn(records)?.at ?? 0, records.get(NOTED)?.stamp ?? 0, records.get(TAGS)?.stamp ?? 0)
  return mark !== undefined && writtenAt <= mark.at ? mark : undefined
}

export function tagsChange(records: Subject, tags: Rights['tags']): Change {
  return { key: TAGS, value: tags && { who: whoOf(records), tags } }
}

export function rightsChange(records: Subject, value: Rights): Change {
  return { key: NOTED, value: { who: whoOf(records), rights: value } }
}

export function restoreChange(value: z.output<typeof restored>): Change {
  return { key: RESTORED, value }
}

function whoOf(records: Subject): string {
  return lastClaimIn(records)?.who ?? ''
}
