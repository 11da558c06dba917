/**
 * The seeds' record of the key with which each machine signs its topics and streams (docs/specs/16-chains.md §12).
 *
 * A reader needs it once the publisher is gone. Gossip cannot tell who signs, because any full member can forge it. The record outlives
 * the machine's certificates and `forget --prune`, as retained values do.
 */
import { createPublicKey, type KeyObject } from 'node:crypto'
import type { Issuer } from '../../credentials/certificates/issuer.ts'
import { readKeyHolders } from '../../credentials/certificates/key-holders.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { AGAIN, retry } from '../../../system/retry.ts'
import { beyondLimits } from '../../credentials/rights/member-limits.ts'
import { pause } from '../../../system/waiting.ts'
import { TRUST_KEY, TRUST_SIGNS, type KeyAnswer } from '../../cluster/calls/key-calls.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { valueOf, type Subject } from '../../cluster/records/record.ts'
import type { Records, RecordsParts } from '../../cluster/records/records.ts'
import { claimsOf, quorum } from './claims.ts'
import { lacksClock } from './member-clocks.ts'
import { tokenOf } from './token-records.ts'

interface Parts extends Pick<RecordsParts, 'calls' | 'clock' | 'log'> {
  readonly records: Records
  /** Resolves when the other members are known. */
  readonly joined: Promise<void>
  readonly closing: AbortSignal
}

/** The record of the subject `machine/NAME`. Its value is the `key` of `KeyAnswer`. */
const SIGNING = 'signing'
const TIMEOUT_MS = 15_000
const BACKOFF = { firstMs: 1000, maxMs: 60_000 }
/** A member repeats its key after this time, because a seed that is restored from a backup may lack it. */
const AGAIN_MS = 3_600_000

/** Keeps and tells keys, while this node is a seed. */
export function serveSigningKeys(parts: Parts, files: Issuer['files']): void {
  const { calls, records, log } = parts
  const mustBeSeed = async (): Promise<void> => {
    if (!calls.self.isSeed) throw fail('not-a-seed', { name: calls.selfName })
    // Other seeds may know more, and a seed that has just started has not met them yet.
    await parts.joined
  }
  calls.handle(TRUST_SIGNS, async ({ key }, { name }) => {
    await mustBeSeed()
    if (keyIn(await read(parts, name)) !== key) await records.write(subjectOf(name), [{ key: SIGNING, value: key }])
    return {}
  })
  calls.handle(TRUST_KEY, async ({ name }, { name: caller, limits }): Promise<KeyAnswer> => {
    if (limits !== undefined && (limits.subscribe ?? limits.playStreams) === undefined) throw beyondLimits(caller, 'ask about publishers')
    await mustBeSeed()
    const found = await read(parts, name)
    const key = keyIn(found)
    return { key, isMachine: key !== undefined || (await readKeyHolders(files)).includes(name) || (await wasGiven(parts, name, found)) }
  })
  calls.onChange((member) => {
    noteOlderAgent(parts, member).catch((error: unknown) =>
      log.debug({ member: member.name, reason: asPolycastError(error).message }, 'it was not recorded that a member does not sign'),
    )
  })
}

/** Tells a seed this node's key, until the node stops. Never rejects. */
export async function tellSigningKey({ calls, clock, closing, joined }: Parts, privateKey: KeyObject): Promise<void> {
  const key = createPublicKey(privateKey).export({ type: 'spki', format: 'der' }).toString('base64')
  const tell = async (): Promise<unknown> => {
    const seeds = calls.seeds()
    const near = calls.self.outbound?.seed ?? calls.selfName
    const seed = seeds.find(({ name }) => name === near) ?? seeds[Math.floor(Math.random() * seeds.length)]
    const options = { timeoutMs: TIMEOUT_MS, signal: closing, needsSeedRole: true }
    return seed === undefined ? AGAIN : calls.call(seed, TRUST_SIGNS, { key }, options).catch(() => AGAIN)
  }
  await joined
  while (!closing.aborted) {
    await retry(clock, BACKOFF, closing, tell)
    await pause(clock, AGAIN_MS * (0.5 + Math.random()), closing)
  }
}

/** Records that a member runs 0.6.0, if the records say otherwise. It may have gone back to that version, or have been set up anew. */
async function noteOlderAgent({ calls, records }: Parts, { name, status, swarmPort }: Member): Promise<void> {
  if (!calls.self.isSeed || status !== 'alive' || swarmPort === 0 || calls.supports(name, 'signed-chains')) return
  const subject = subjectOf(name)
  const held: Subject = records.held(subject) ?? new Map()
  const key = keyIn(held)
  if (!records.replicas.isReplica(calls.selfName, subject) || key === '' || (key === undefined && hasJoined(held))) return
  if (await lacksClock(calls, name)) await records.write(subject, [{ key: SIGNING, value: '' }])
}

/** Whether a seed has given a name to a machine. The seeds' file of names does not count, because it also takes names from gossip. */
async function wasGiven({ records }: Parts, name: string, found: Subject): Promise<boolean> {
  if (hasJoined(found) || claimsOf(found).length === 0) return hasJoined(found)
  // A claim without a join token is that of a machine from the seeds' file of names, or that of an access token.
  const tokens = (await records.list('token')).subjects.values().map(tokenOf)
  return !tokens.some((token) => token?.serial !== undefined && token.name === name)
}

function hasJoined(records: Subject): boolean {
  return claimsOf(records).some(({ token }) => token !== '')
}

async function read({ records }: Parts, name: string): Promise<Subject> {
  return (await records.read(subjectOf(name), quorum(records, subjectOf(name)))).records
}

function keyIn(records: Subject): string | undefined {
  const key = valueOf(records.get(SIGNING))
  return typeof key === 'string' ? key : undefined
}

function subjectOf(name: string): string {
  return `machine/${name}`
}
