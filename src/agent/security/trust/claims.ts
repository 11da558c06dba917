/**
 * Claims on names and on the uses of tokens (docs/specs/17-records.md §7).
 *
 * A seed *claims* a name, or a use of a token, before it gives it out. It writes the claim to a majority of the replicas, and then reads
 * from a majority. If two seeds do so at once, at least one sees the other's claim. A seed that sees too many claims withdraws its own.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { fail } from '../../../system/errors.ts'
import { valueOf } from '../../cluster/records/record.ts'
import type { Subject } from '../../cluster/records/record.ts'
import type { Change, Reach, Records } from '../../cluster/records/records.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { memberLimits } from '../access/limits-schema.ts'

/** The fixed tags and the limits of a machine. A full member that chooses all its tags has neither. */
export type Rights = Inferred<typeof rights>
export const rights = z.object({
  tags: z.record(z.string(), z.string()).optional(),
  memberLimits: memberLimits.optional(),
  /** When a seed last changed the tags, ms since 1970. */
  taggedAt: z.number().optional(),
})

/** A machine's hold on a name, or on one use of a token. */
export type Claim = Inferred<typeof claim>
const claim = z.object({
  name: z.string(),
  /** Identifies the machine. It stays the same if the machine asks again with the same key, for example at another seed. */
  who: z.string(),
  /** Ms since 1970. */
  at: z.number(),
  /** The id of its token; empty for a name that was not given out through these records. */
  token: z.string(),
  /** The group of its token. */
  group: z.string().optional(),
  /** The machine took the name from another one, whose certificates end at the time of this claim. */
  isReplacing: z.boolean().optional(),
  /** The rights that the machine has got with the name. */
  rights: rights.optional(),
})

/** A claim that is to be made. */
export interface Claiming {
  readonly subject: string
  readonly own: Claim
  /** The claim overwrites the earlier one of this slot. Only one caller at a time may use a slot. By default it gets a new one. */
  readonly slot?: string
  /** The replicas that are not waited for. */
  readonly silent: readonly string[]
  /** Returns an error if the existing claims leave no room. */
  readonly objection: (claims: readonly Claim[]) => Error | undefined
}

const CLAIM = 'claim/'
/** How often a claim that collides with others is tried, and the longest pause between two tries. */
const MAX_TRIES = 6
const MAX_PAUSE_MS = 150

/** Makes a claim, and returns a function that withdraws it. Errors: those of `objection`, overloaded. */
export async function makeClaim(records: Records, claiming: Claiming): Promise<() => Promise<unknown>> {
  const { subject, own, slot = randomBytes(8).toString('hex'), silent, objection } = claiming
  const reach = quorum(records, subject, silent)
  const key = `${CLAIM}${slot}`
  // The local copy adds the claims that this seed made while it waited for the other replicas.
  const objectionTo = (found: Subject): Error | undefined => objection(claimsOf(new Map([...found, ...(records.held(subject) ?? [])])))
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const { records: before } = await records.read(subject, reach)
    const error = objectionTo(before)
    if (error !== undefined) throw error
    const takeBack = (): Promise<unknown> => records.write(subject, [{ key, value: valueOf(before.get(key)) }], reach)
    await records.write(subject, [{ key, value: own }], reach)
    if (objectionTo((await records.read(subject, reach)).records) === undefined) return takeBack
    await takeBack()
    await delay(Math.random() * MAX_PAUSE_MS)
  }
  throw fail('overloaded', { reason: 'other machines ask other seeds for the same token or name at this moment' })
}

/** A majority of a subject's replicas, or all of them except the silent ones. */
export function quorum({ replicas }: Records, subject: string, silent: readonly string[] = []): Reach {
  const areAll = (names: readonly string[]): boolean => replicas.of(subject).every(({ name }) => [...names, ...silent].includes(name))
  return { isEnough: (names) => replicas.areMost(names, subject) || areAll(names) }
}

/** The claims of a subject, the oldest first. */
export function claimsOf(records: Subject): Claim[] {
  return inOrder(
    [...records.values()].flatMap((record) => (record.key.startsWith(CLAIM) ? (claim.safeParse(valueOf(record)).data ?? []) : [])),
  )
}

/** The name of each machine once, in the order of their claims. */
export function claimedNames(claims: readonly Claim[]): string[] {
  return [...new Map(inOrder(claims).map(({ who, name }) => [who, name])).values()]
}

/** The change that stores a claim without asking whether there is room. */
export function claimRecord(slot: string, value: Claim): Change {
  return { key: `${CLAIM}${slot}`, value }
}

/** The change that reserves a name which was not given out through these records. */
export function reservation(name: string, at: number): Change {
  return claimRecord('noted', { name, who: '', at, token: '' })
}

function inOrder(claims: readonly Claim[]): Claim[] {
  return claims.toSorted((a, b) => a.at - b.at || (a.who < b.who ? -1 : 1))
}
