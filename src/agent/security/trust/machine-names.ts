/**
 * Decides which machine holds a name, and when the name passes to another one (docs/specs/15-trust.md §3).
 *
 * The holder is the machine with the latest claim since the name was last revoked. Another machine gets the name with a token for that
 * name, with a token of the holder's group once the holder is gone, or with any token once the operator has pruned the holder. The
 * certificates of earlier holders then end. The gossip key stays, because nobody says that those machines were stolen.
 */
import { z } from 'zod'
import { fail } from '../../../system/errors.ts'
import { Queues } from '../../../system/queues.ts'
import type { MemberStatus } from '../../cluster/membership/member.ts'
import { valueOf } from '../../cluster/records/record.ts'
import type { Subject } from '../../cluster/records/record.ts'
import type { Records } from '../../cluster/records/records.ts'
import type { Issuer } from '../../credentials/certificates/issuer.ts'
import { readKeyHolders } from '../../credentials/certificates/key-holders.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import { claimsOf, makeClaim, quorum } from './claims.ts'
import type { Claim, Rights } from './claims.ts'
import { restoreMarkIn, givenIn, lastClaimIn, recordedRights, rightsChange, tagsChange } from './name-rights.ts'
import type { LimitedMember } from '../../credentials/rights/member-limits.ts'
import { CERTIFICATE_LIFETIME_MS } from '../../credentials/certificates/certificates.ts'

/** The running cluster, as a seed needs it to pass names on. */
export interface Fleet {
  readonly selfName: string
  /** A member's status, and the time of its last change in ms since 1970; undefined if it is not listed. */
  member(name: string): { readonly status: MemberStatus; readonly changedAt: number } | undefined
  /** Whether the member's agent answers right now. */
  isAnswering(name: string): Promise<boolean>
  /** Ends the certificates that were issued to a name up to a time, here at once and at the other members soon. */
  replace(name: string, at: number): Promise<void>
}

/** A machine that asks for a name. */
export interface NameRequest {
  readonly own: Claim
  readonly token: MadeToken
  /** When its earlier certificate for this name was issued, if it has shown one. */
  readonly certifiedAt: number | undefined
  readonly silent: readonly string[]
}

/** The access tokens that were ever made with a name, and whether each still counts. */
export type AccessTokensOf = (name: string) => Promise<{ readonly token: MadeToken; readonly isValid: boolean }[]>

/** The key of the time at which the name's holder was pruned from the members. */
const PRUNED = 'pruned'
/** The key of the group that the name's holder has entered after it joined. */
const ADOPTED = 'adopted'
const adoption = z.object({ who: z.string(), group: z.string() })
/** A machine that has just got a name keeps it for this long, even if its agent has not started yet. */
export const STARTING_MS = 120_000

export class MachineNames {
  readonly #records: Records
  readonly #issuer: Issuer
  readonly #fleet: Fleet
  readonly #accessTokensOf: AccessTokensOf
  readonly #queues = new Queues()

  constructor(records: Records, issuer: Issuer, fleet: Fleet, accessTokensOf: AccessTokensOf) {
    this.#records = records
    this.#issuer = issuer
    this.#fleet = fleet
    this.#accessTokensOf = accessTokensOf
  }

  /** Gives a machine the name of its claim. Errors: name-taken, name-reserved, overloaded, those of the disk. */
  give(request: NameRequest): Promise<void> {
    return this.#queues.run(request.own.name, () => this.#give(request))
  }

  /** The claims that were ever made on a name, the oldest first. */
  async claims(name: string, silent: readonly string[] = []): Promise<Claim[]> {
    return claimsOf(await this.read(name, silent))
  }

  /** Whether a machine holds this name. */
  async isHeld(name: string): Promise<boolean> {
    const records = await this.read(name)
    const { holder } = await this.#holderOf(name, records)
    return this.#fleet.member(name) !== undefined || (holder !== undefined && !this.#isPruned(holder, records))
  }

  /** Records that the operator has pruned a member, which frees its name. Errors: those of the disk. */
  async notePruned(name: string, at: number): Promise<void> {
    await this.#queues.run(name, () => this.#records.write(subjectOf(name), [{ key: PRUNED, value: at }]))
  }

  /** A pruned member that has come back holds its name again. Errors: those of the disk. */
  async noteJoined(name: string): Promise<void> {
    await this.#queues.run(name, async () => {
      if (valueOf(this.#records.held(subjectOf(name))?.get(PRUNED)) === undefined) return
      await this.#records.write(subjectOf(name), [{ key: PRUNED, value: undefined }])
    })
  }

  /** Puts a member that joined without a group into one. Errors: those of the disk. */
  async adopt(name: string, group: string): Promise<void> {
    await this.#queues.run(name, async () => {
      const records = await this.read(name)
      const { holder } = await this.#holderOf(name, records)
      if (holder === undefined || groupOf(holder, records) !== undefined) return
      await this.#records.write(subjectOf(name), [{ key: ADOPTED, value: { who: holder.who, group } }])
    })
  }

  /** Records new tags for a name's holder. Errors: those of the disk. */
  async giveTags(name: string, tags: Readonly<Record<string, string>>): Promise<void> {
    const subject = subjectOf(name)
    await this.#records.write(subject, [tagsChange(await this.read(name), tags)], quorum(this.#records, subject))
  }

  /**
   * Returns the tags that a seed has given a limited member, if they count instead of those in its certificate. If the certificate knows
   * more than the records, its rights are recorded. Errors: overloaded.
   */
  async meet(name: string, { tags, limits, certifiedAt }: LimitedMember, withinMs: number): Promise<Rights['tags']> {
    const subject = subjectOf(name)
    const { records, from } = await this.#records.read(subject, { ...quorum(this.#records, subject), withinMs })
    if (from.length === 0) throw fail('overloaded', { reason: `no seed that knows the tags of ${name} answers` })
    // Certificates state whole seconds.
    const isIssuedAfter = (time: number): boolean => certifiedAt + 1000 > time
    const isLater = isIssuedAfter(restoreMarkIn(records)?.at ?? Infinity)
    const isUnknown = recordedRights(records)?.memberLimits === undefined && isIssuedAfter(lastClaimIn(records)?.at ?? 0)
    if (isLater || isUnknown) {
      const changes = [rightsChange(records, { tags, memberLimits: limits }), ...(isLater ? [tagsChange(records, undefined)] : [])]
      // A full disk must not shut the member out. Its next renewal repeats the write.
      await this.#records.write(subject, changes, { isEnough: () => true }).catch(() => undefined)
    }
    return isLater ? undefined : givenIn(records).tags
  }

  /** The records of a name. The `silent` replicas are not waited for. */
  async read(name: string, silent: readonly string[] = []): Promise<Subject> {
    return (await this.#records.read(subjectOf(name), quorum(this.#records, subjectOf(name), silent))).records
  }

  async #give({ own: asked, token, certifiedAt, silent }: NameRequest): Promise<void> {
    const { name, who } = asked
    const records = await this.read(name, silent)
    const { holder, user } = await this.#holderOf(name, records)
    if (user !== undefined) throw kept(name, `the API token ${user.id} has it`, `Or remove that token: polycast token rm ${user.id}`)
    const endedAt = await this.#issuer.endedAt(name)
    const isSame = holder?.who === who || (certifiedAt !== undefined && certifiedAt > endedAt && holder?.isReplacing !== true)
    if (holder !== undefined && !isSame) await this.#checkMayReplace(holder, records, token, asked.at)
    // The time is that of the earlier holder's last possible certificate or later. Certificates state whole seconds.
    const replacing = holder === undefined || isSame ? {} : { isReplacing: true, at: Math.max(asked.at, holder.at + 1, endedAt + 1000) }
    // A machine that asks again repeats its claim, since the seed that it asked first may have stopped half-way.
    const own = holder?.who === who ? { ...holder, token: asked.token, rights: asked.rights } : { ...asked, ...replacing }
    const judged = new Set(claimsOf(records).map((one) => `${one.who} ${one.at}`))
    const isRival = (one: Claim): boolean => one.who !== who && !judged.has(`${one.who} ${one.at}`)
    await makeClaim(this.#records, {
      subject: subjectOf(name),
      own,
      // A name that passes on again and again must not gather a record for each holder.
      slot: own.isReplacing === true ? `${token.id}@${this.#fleet.selfName}` : undefined,
      silent,
      objection: (claims) => (claims.some(isRival) ? fail('name-taken', { name }) : undefined),
    })
    // The same machine has come with another token. The later records about its rights would otherwise still count.
    if (holder?.who === who && holder.token !== own.token)
      await this.#records.write(subjectOf(name), [rightsChange(records, own.rights ?? {}), tagsChange(records, undefined)])
    if (own.isReplacing === true) await this.#fleet.replace(name, own.at)
  }

  /** Errors: name-taken, name-reserved. */
  async #checkMayReplace(holder: Claim, records: Subject, token: MadeToken, now: number): Promise<void> {
    const { name } = holder
    if (name === this.#fleet.selfName) throw kept(name, 'it is the name of this seed')
    if (token.name !== undefined) return
    const isPruned = this.#isPruned(holder, records)
    if (!isPruned && token.group === undefined) throw fail('name-taken', { name })
    // A seed token brings the authority's key, so keeping a seed's name from it would protect nothing.
    const isSeedsGroup = token.role === 'seed' && token.group !== undefined
    const hadKey = (await readKeyHolders(this.#issuer.files)).includes(name)
    if (hadKey && !isSeedsGroup) throw kept(name, 'its holder is or was a seed')
    if (isPruned) return
    if (!hadKey && groupOf(holder, records) !== token.group)
      throw kept(
        name,
        `its holder is not of the group ${token.group}`,
        `Or, if that machine is gone, run this on a seed: polycast forget ${name} --prune`,
      )
    const member = this.#fleet.member(name)
    if (member?.status === 'alive' || member?.status === 'suspect') {
      if (await this.#fleet.isAnswering(name)) throw kept(name, 'its holder is running')
      throw fail('name-not-yet-free', { name })
    }
    // Any member can forge the gossip that another has gone. An agent that has really left stops answering soon.
    if (await this.#fleet.isAnswering(name)) throw fail('name-not-yet-free', { name, variant: 'answering' })
    // A change from before the claim is about the holder's predecessor.
    const hasRun = member !== undefined && member.changedAt > holder.at
    if (!hasRun && now < holder.at + STARTING_MS)
      throw kept(name, 'another machine has just got it, and may be starting', 'Or run this again in two minutes.')
  }

  /** The machine that holds a name, and the valid access token that has it. */
  async #holderOf(name: string, records: Subject): Promise<{ holder: Claim | undefined; user: MadeToken | undefined }> {
    const revokedAt = await this.#issuer.revokedAt(name)
    const claims = claimsOf(records).filter(({ at }) => at > revokedAt)
    const tokens = claims.some(({ token }) => token === '') ? await this.#accessTokensOf(name) : []
    const ofMachines = claims.filter(({ token, at }) => token !== '' || !tokens.some((one) => one.token.createdAt === at))
    // A member without a claim may be in the seeds' file of names. That file may also hold the names of access tokens.
    const isMachine = tokens.length === 0 || this.#fleet.member(name) !== undefined
    const notedAt = isMachine ? (await this.#issuer.names()).get(name) : undefined
    return {
      holder: ofMachines.at(-1) ?? (notedAt === undefined ? undefined : { name, who: '', at: notedAt, token: '' }),
      user: ofMachines.length === 0 ? tokens.find(({ isValid }) => isValid)?.token : undefined,
    }
  }

  #isPruned({ name, at }: Claim, records: Subject): boolean {
    const prunedAt = z.number().safeParse(valueOf(records.get(PRUNED))).data ?? 0
    return prunedAt > at && this.#fleet.member(name) === undefined
  }
}

/** The machines that have joined, as far as this seed holds their records. The token is left out once the first certificate has ended. */
export function* joinedMachines(
  records: Records,
  now: number,
  only?: string,
): Generator<{ name: string; at: number; token: string | undefined; tags: Record<string, string> | undefined }> {
  for (const subject of only === undefined ? [...records.subjects('machine')] : [subjectOf(only)]) {
    const held: Subject = records.held(subject) ?? new Map()
    const { name = '', at = 0, token = '' } = claimsOf(held).at(-1) ?? {}
    const { memberLimits, tags } = { ...recordedRights(held), ...givenIn(held) }
    if (token !== '' && Number(valueOf(held.get(PRUNED)) ?? 0) < at)
      yield {
        name,
        at,
        token: now - at < CERTIFICATE_LIFETIME_MS ? token : undefined,
        tags: memberLimits === undefined ? givenIn(held).tags : tags,
      }
  }
}

function groupOf(holder: Claim, records: Subject): string | undefined {
  const adopted = adoption.safeParse(valueOf(records.get(ADOPTED))).data
  return holder.group ?? (adopted?.who === holder.who ? adopted.group : undefined)
}

function subjectOf(name: string): string {
  return `machine/${name}`
}

function kept(name: string, reason: string, hint?: string): Error {
  return fail('name-reserved', { name, reason, hint: `Choose another name with --name.${hint === undefined ? '' : ` ${hint}`}` })
}
