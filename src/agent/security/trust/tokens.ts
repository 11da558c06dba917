/** Keeps a cluster's tokens as records, so that every seed knows them, and admits machines by them (docs/specs/17-records.md §7). */
import { hash, X509Certificate } from 'node:crypto'
import { fail } from '../../../system/errors.ts'
import type { Subject } from '../../cluster/records/record.ts'
import type { Change, Records } from '../../cluster/records/records.ts'
import { issuedAt } from '../../credentials/certificates/certificates.ts'
import { checkName } from '../../credentials/certificates/issuer.ts'
import type { Admission, Application, Issuer } from '../../credentials/certificates/issuer.ts'
import { authorityHash } from '../../credentials/certificates/join-token.ts'
import { readKeyHolders } from '../../credentials/certificates/key-holders.ts'
import type { ListedToken, MadeToken } from '../../credentials/certificates/token-log.ts'
import { readRevocations } from '../../credentials/certificates/revocations.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { lastUseOf, lastUses } from './token-uses.ts'
import { claimedNames, claimRecord, claimsOf, makeClaim, quorum, reservation } from './claims.ts'
import type { Claim, Rights } from './claims.ts'
import { restoreMarkIn, givenIn, lastClaimIn, recordedRights, rightsAfter, rightsOfToken } from './name-rights.ts'
import type { Past } from './name-rights.ts'
import { tokenOf, tokenRecord } from './token-records.ts'
import { commandFor } from '../../credentials/certificates/token-flags.ts'
import type { LimitedMember } from '../../credentials/rights/member-limits.ts'
import { MachineNames } from './machine-names.ts'
import type { AccessTokensOf, Fleet } from './machine-names.ts'
import { TRUST_ADMIT } from './trust-messages.ts'

/** The past of a name, as the seeds know it. */
export interface NameHistory {
  /** A machine or an access token has had the name. */
  readonly isKnown: boolean
  /** A machine of this name has had an authority's key. Undefined if no record tells. */
  readonly hadKey: boolean | undefined
}

interface StoredToken {
  readonly token: MadeToken
  readonly subject: string
  readonly records: Subject
}

interface UsedToken extends StoredToken {
  readonly token: ListedToken
}

const REMOVED = 'removed'
/** A key prefix, followed by the name of a member that has shown the token without using it. */
const SHOWN = 'shown/'
/** A token is still listed for this long after it has expired. */
const LISTED_EXPIRED_MS = 30 * 86_400_000
/** A seed that is silent for this long counts as cut off for the rest of one join. A join may take 5 s in all. */
const SILENT_MS = 2_000

export class Tokens {
  readonly names: MachineNames
  readonly #records: Records
  readonly #issuer: Issuer
  readonly #now: () => number
  #joined: Promise<void> = Promise.resolve()

  constructor(records: Records, issuer: Issuer, fleet: Fleet, now: () => number = Date.now) {
    this.names = new MachineNames(records, issuer, fleet, (name) => this.#accessTokensOf(name))
    this.#records = records
    this.#issuer = issuer
    this.#now = now
  }

  /**
   * Moves the tokens that were made without an agent into the records. Later decisions wait for `joined`, since other seeds may know
   * more. Only the first seed at its first start does not wait. Errors: data-dir-unusable, no-space.
   */
  async start(joined: Promise<void>, hasHadMembers: boolean): Promise<void> {
    const logged = await this.#issuer.tokenLog.read()
    if (logged.length > 0) {
      const keep = (subject: string, changes: Change[]): Promise<unknown> => this.#records.write(subject, changes, { isEnough: () => true })
      const tokens = logged.map(({ token: { usedBy, ...made }, hash: secretHash }) => {
        const uses = usedBy.map((name, index) =>
          claimRecord(String(index), { name, who: String(index), at: made.createdAt + index, token: made.id }),
        )
        return keep(subjectOf(made, secretHash), [tokenRecord(made), ...uses])
      })
      const names = [...(await this.#issuer.names())].map(([name, at]) => keep(`machine/${name}`, [reservation(name, at)]))
      await Promise.all([...tokens, ...names])
      await this.#issuer.tokenLog.clear()
    }
    if (hasHadMembers || [...this.#records.subjects('token')].length === 0) this.#joined = joined
  }

  /** Answers the data plane's calls about machines that ask to join. */
  serve(calls: Pick<Calls, 'handle' | 'selfName'>): void {
    calls.handle(TRUST_ADMIT, async (application, { name, hasSeedRole }) => {
      if (name !== calls.selfName || hasSeedRole !== true) throw fail('not-a-seed', { name })
      return this.admit(application)
    })
  }

  /** Stores a token; a join token comes with the hash of its secret. Returns the nodes that have stored it. */
  async add(made: MadeToken, secretHash?: string): Promise<readonly string[]> {
    const [by] = await Promise.all([
      this.#write(subjectOf(made, secretHash), tokenRecord(made)),
      // Reserve the name of an access token, so that no machine can get it while the token is valid.
      secretHash === undefined && made.name !== undefined
        ? this.#write(`machine/${made.name}`, reservation(made.name, made.createdAt))
        : undefined,
    ])
    return by
  }

  /** Returns the tokens that have not been removed or invalidated, the newest last. Recently expired tokens are included. */
  async list(): Promise<ListedToken[]> {
    const [hasEnded, revokedNames] = [await this.#endedTest(), await this.#issuer.revokedNames()]
    const isKnownToRevoked = (one: UsedToken): boolean =>
      [...revokedNames].some(([name, at]) => at >= one.token.createdAt && isKnownTo(name, one))
    return (await this.#withUses()).flatMap((one) => (hasEnded(one.token) || isKnownToRevoked(one) ? [] : one.token))
  }

  /** Returns the tokens that can still be used. */
  async valid(): Promise<ListedToken[]> {
    return (await this.list()).filter(({ expiresAt, uses = Infinity, usedBy }) => expiresAt >= this.#now() && usedBy.length < uses)
  }

  async historyOf(name: string): Promise<NameHistory> {
    await this.#joined
    const claims = await this.names.claims(name)
    const used = (await this.#everMade()).filter(({ token }) => claims.some((one) => one.token === token.id))
    const hadKey = (await readKeyHolders(this.#issuer.files)).includes(name) || used.some(({ token }) => token.role === 'seed')
    const isKnown = hadKey || claims.length > 0 || (await this.#issuer.hasName(name))
    return { isKnown, hadKey: hadKey || (used.length > 0 ? false : undefined) }
  }

  /** The tags that each token gives its machines, by its id. */
  async tagsByToken(): Promise<Map<string, Readonly<Record<string, string>>>> {
    return new Map((await this.#everMade()).map(({ token }) => [token.id, token.tags ?? {}]))
  }

  /** The limits and the fixed tags of a name, also if its last holder is gone. */
  async rightsOf(name: string): Promise<Rights> {
    await this.#joined
    return this.#rightsIn(await this.names.read(name))
  }

  async #rightsIn(records: Subject): Promise<Rights> {
    const id = lastClaimIn(records)?.token
    const ofToken = async (): Promise<Rights> => rightsOfToken((await this.#everMade()).find(({ token }) => token.id === id)?.token ?? {})
    return { ...(recordedRights(records) ?? (id === undefined ? {} : await ofToken())), ...givenIn(records) }
  }

  async #withUses(): Promise<UsedToken[]> {
    const [found, requests] = await Promise.all([this.#all(), lastUses(this.#records)])
    const uses = new Map(found.map(({ token, records }) => [token.id, claimsOf(records)]))
    const unlimited = new Set(found.filter(({ token }) => token.uses === undefined).map(({ token }) => token.id))
    // A token with unlimited uses does not record them. The claims on the machines' names say which token each one used.
    for (const records of unlimited.size === 0 ? [] : (await this.#records.list('machine')).subjects.values())
      for (const one of claimsOf(records)) if (unlimited.has(one.token)) uses.get(one.token)!.push(one)
    const namesOf = (id: string): string[] => (unlimited.has(id) ? [...new Set(claimedNames(uses.get(id)!))] : claimedNames(uses.get(id)!))
    return found
      .map(({ token, ...stored }) => ({
        ...stored,
        token: { ...token, usedBy: namesOf(token.id), ...lastUseOf(token, requests, uses.get(token.id)!) },
      }))
      .toSorted(({ token: a }, { token: b }) => a.createdAt - b.createdAt || (a.id < b.id ? -1 : 1))
  }

  /** Errors: token-not-found. */
  async find(id: string): Promise<{ readonly token: MadeToken; readonly subject: string }> {
    const found = (await this.#all()).find(({ token }) => token.id === id)
    if (found === undefined) throw fail('token-not-found', { id: id.slice(0, 100) })
    return found
  }

  /** Removes the token that `find` has found. Returns the nodes that have stored the removal. */
  remove(subject: string): Promise<readonly string[]> {
    return this.#write(subject, { key: REMOVED, value: true })
  }

  /** Removes the unexpired tokens that a machine has used or shown, or that were made for its name, and returns them. */
  async removeKnownTo(name: string): Promise<ListedToken[]> {
    const known = (await this.#withUses()).filter((one) => one.token.expiresAt >= this.#now() && isKnownTo(name, one))
    for (const { subject } of known) await this.remove(subject)
    return known.map(({ token }) => token)
  }

  /**
   * Decides whether to admit a machine, and in which role.
   * Errors: join-token-refused, outbound-impossible, bad-request, those of `MachineNames`.
   */
  async admit(application: Application): Promise<Admission> {
    const { secretHash, wish, keyHash, certifiedName, certifiedAt, isMember, limited, isOutbound } = application
    if (secretHash === '') return { name: wish, role: 'node', tags: limited && (await this.givenTags(wish, limited)) }
    await this.#joined
    const subject = `token/${secretHash}`
    const { records, from } = await this.#records.read(subject, { ...quorum(this.#records, subject), withinMs: SILENT_MS })
    const token = tokenOf(records)
    if (isMember === true && token?.role !== 'seed') {
      if (token !== undefined && !records.has(REMOVED) && !records.has(`${SHOWN}${wish}`)) {
        // The member's certificate lacks a group's tags, so it can enter only a group that has none.
        if (token.group !== undefined && token.tags === undefined && this.#now() <= token.expiresAt)
          await this.names.adopt(wish, token.group)
        await this.#noteShown(subject, wish)
      }
      // The operator must not believe that the machine has lost its rights. Only a revocation takes the gossip key from it.
      const remedy = `run polycast revoke ${wish} at a seed, and make a new token`
      if (token?.memberLimits !== undefined && limited === undefined)
        throw refusal(`it makes limited members, and ${wish} is a full member; ${remedy}`, token)
      if (token?.resetsRights === true && token.name === wish && lastClaimIn(await this.names.read(wish))?.token !== token.id)
        throw refusal(`it resets the rights of ${wish}, which is still a member; ${remedy}`, token)
      return { name: wish, role: 'node' }
    }
    if (token === undefined || records.has(REMOVED)) throw refusal('it was removed, or no seed that answers has heard of it', token)
    if (this.#now() > token.expiresAt) throw refusal(`it expired at ${new Date(token.expiresAt).toISOString()}`, token)
    if (isOutbound === true && token.role === 'seed') {
      if (isMember === true) await this.#noteShown(subject, wish)
      throw fail('outbound-impossible', { reason: 'its token would make it a seed' })
    }
    const name = token.name ?? wish
    if (isMember === true && name !== wish) throw refusal(`it was made for ${name}, and this machine is ${wish}`)
    checkName(name)
    const { replicas } = this.#records
    const silent = replicas.areMost(from, subject) ? [] : replicas.of(subject).flatMap((one) => (from.includes(one.name) ? [] : one.name))
    await this.#checkUnknownToRevoked(token, records, [name, certifiedName], silent)
    if ((await this.#endedTest())(token)) throw refusal('it was made before the authority was replaced', token)
    const revokedAt = await this.#issuer.revokedAt(name)
    const who = hash('sha256', `${keyHash} ${name} ${revokedAt}`).slice(0, 32)
    const own = { name, who, at: Math.max(this.#now(), revokedAt + 1), token: token.id, group: token.group }
    const rights = rightsAfter(token, await this.#pastsOf(name, application, token, silent))
    const { uses, role } = token
    const objection = (claims: readonly Claim[]): Error | undefined => {
      const others = claimedNames(claims.filter((one) => one.who !== who))
      return others.length < (uses ?? Infinity) ? undefined : refusal(`it was used up by ${others.join(', ')}`, token)
    }
    const giveUseBack = uses === undefined ? undefined : await makeClaim(this.#records, { subject, own, silent, objection })
    try {
      await this.names.give({ own: { ...own, rights }, token, certifiedAt: certifiedName === name ? certifiedAt : undefined, silent })
    } catch (error) {
      await giveUseBack?.()
      throw error
    }
    return { name, role, ...rightsOfToken(rights) }
  }

  /** The name that an applicant asks for, and the one in its earlier certificate. Errors: join-token-refused. */
  async #pastsOf(name: string, application: Application, token: MadeToken, silent: readonly string[]): Promise<Past[]> {
    const { certifiedName, certifiedAt = 0 } = application
    const pastOf = async (one: string): Promise<Past> => {
      const records = await this.names.read(one, silent)
      const holder = lastClaimIn(records)
      const isOfGroup = token.group !== undefined && token.group === holder?.group
      const statesRights = token.memberLimits !== undefined || token.resetsRights === true || token.role === 'seed' || isOfGroup
      if (!statesRights && restoreMarkIn(records)?.hasEnded === true)
        throw fail('join-token-refused', {
          reason: `the seeds were restored, and do not know the last rights of ${one}`,
          variant: 'lost',
          name,
        })
      const isHolder = one === certifiedName && certifiedAt > (await this.#issuer.endedAt(one))
      const isInvited = one === name && (token.name !== undefined || token.id === holder?.token || isOfGroup)
      return { rights: await this.#rightsIn(records), isSuccessor: isHolder || isInvited }
    }
    return Promise.all([...new Set([name, certifiedName ?? name])].map(pastOf))
  }

  /** The tags that count instead of those in a limited member's certificate, if a seed has given it others. Errors: overloaded. */
  async givenTags(name: string, member: LimitedMember): Promise<Admission['tags']> {
    await this.#joined
    return this.names.meet(name, member, SILENT_MS)
  }

  /** The member has shown that it knows the token, so the token must end if the member is revoked. */
  async #noteShown(subject: string, member: string): Promise<void> {
    await this.#records.write(subject, [{ key: `${SHOWN}${member}`, value: true }], { withinMs: SILENT_MS })
  }

  /**
   * Refuses a token that is older than a machine's revocation, if that machine has used it or has one of the applicant's names. `revoke`
   * removes such tokens, but its seed may have crashed or been cut off.
   */
  async #checkUnknownToRevoked(
    token: MadeToken,
    records: Subject,
    names: readonly (string | undefined)[],
    silent: readonly string[],
  ): Promise<void> {
    const since = [...(await this.#issuer.revokedNames())].flatMap(([name, at]) => (at >= token.createdAt ? name : []))
    const own = since.find((name) => names.includes(name))
    if (own !== undefined) throw refusal(`it was made before ${own} was revoked`, token)
    const knowing = since.find((name) => records.has(`${SHOWN}${name}`))
    if (knowing !== undefined) throw refusal(`${knowing} knows it, and was revoked`, token)
    // The uses of a token without a limit are recorded only with the machines' names.
    const machines = await Promise.all((token.uses === undefined ? since : []).map((name) => this.names.claims(name, silent)))
    const used = [claimsOf(records), ...machines].flat().find((one) => one.token === token.id && since.includes(one.name))
    if (used !== undefined) throw refusal(`${used.name} has joined with it, and was revoked`, token)
  }

  /**
   * Returns a function that says whether a token has ended without being removed: its authority is forgotten, or its name or certificate
   * is revoked. This follows from the state of the cluster, so it holds even if the seed that made the change crashed right after it.
   */
  async #endedTest(): Promise<(token: MadeToken) => boolean> {
    const authorities = await this.#issuer.authorities()
    const hashes = authorities.map(authorityHash)
    const oldest = authorities.at(-1)
    const trustedSince = oldest === undefined ? 0 : issuedAt(new X509Certificate(oldest))
    const { revoked, revokedNames } = readRevocations(await this.#issuer.files.read('revoked'))
    return ({ authority, createdAt, name = '', serial = '' }) =>
      (authority === undefined ? createdAt < trustedSince : !hashes.includes(authority)) ||
      revoked.includes(serial) ||
      (revokedNames.get(name) ?? -Infinity) >= createdAt
  }

  async #accessTokensOf(name: string): ReturnType<AccessTokensOf> {
    const hasEnded = await this.#endedTest()
    return (await this.#everMade())
      .filter(({ token }) => token.serial !== undefined && token.name === name)
      .map(({ token, records }) => ({ token, isValid: !records.has(REMOVED) && token.expiresAt >= this.#now() && !hasEnded(token) }))
  }

  /** The tokens that are neither removed nor long expired. */
  async #all(): Promise<StoredToken[]> {
    return (await this.#everMade()).filter(
      ({ token, records }) => !records.has(REMOVED) && token.expiresAt + LISTED_EXPIRED_MS > this.#now(),
    )
  }

  async #everMade(): Promise<StoredToken[]> {
    await this.#joined
    return [...(await this.#records.list('token')).subjects].flatMap(([subject, records]) => {
      const token = tokenOf(records)
      return token === undefined ? [] : { token, subject, records }
    })
  }

  async #write(subject: string, change: Change): Promise<readonly string[]> {
    await this.#joined
    return (await this.#records.write(subject, [change], quorum(this.#records, subject))).by
  }
}

function subjectOf({ id }: MadeToken, secretHash: string | undefined): string {
  return `token/${secretHash ?? id}`
}

function isKnownTo(name: string, { token, records }: UsedToken): boolean {
  return token.name === name || token.usedBy.includes(name) || records.has(`${SHOWN}${name}`)
}

/** The advice names the terms of a known token, since a plain one in its place would admit full members. */
function refusal(reason: string, token?: MadeToken): Error {
  return fail('join-token-refused', { reason, ...(token && { variant: 'known', command: commandFor(token) }) })
}
