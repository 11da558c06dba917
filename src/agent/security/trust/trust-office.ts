/** The operator's commands at a secured seed: tokens, revocations, and replacing the authority (docs/operating/security.md). */
import { createPublicKey, randomBytes, X509Certificate } from 'node:crypto'
import { Keyring } from '../../../core/gossip/codec/keyring.ts'
import { KEY_CHANGES, type KeyOperation } from '../../../core/gossip/serf/internal-queries.ts'
import { readAccessToken, writeAccessToken } from '../access/access-token.ts'
import { checkLimitsOf, limitsIn } from '../access/token-limits.ts'
import { fail } from '../../../system/errors.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import { changedTags, isLimited, isSeedBy, tagsProblem } from '../../cluster/membership/member.ts'
import type { Member, TagsChange } from '../../cluster/membership/member.ts'
import { makeAuthority, makeKey, vouch } from '../../credentials/certificates/certificates.ts'
import { adoptState } from '../../credentials/certificates/cluster-state.ts'
import type { ClusterState } from '../../credentials/certificates/cluster-state.ts'
import { checkName } from '../../credentials/certificates/issuer.ts'
import { joinLine } from '../../credentials/certificates/join-line.ts'
import { authorityHash } from '../../credentials/certificates/join-token.ts'
import type { Identity, Role } from '../../credentials/certificates/material.ts'
import { pemsOf } from '../../credentials/certificates/read-material.ts'
import { revocation } from '../../credentials/certificates/revocations.ts'
import { invite, newGossipKey, placesText, TOKEN_LIFETIME_MS } from './secure-node.ts'
import type { ListedToken, MadeToken } from '../../credentials/certificates/token-log.ts'
import type { Tokens } from './tokens.ts'
import { readGiven } from '../../credentials/certificates/seed-places.ts'
import type { CertificateRenewer } from './certificate-renewer.ts'
import type { Spread } from './trust-messages.ts'
import type { NewToken, Revoked, Rotated, TokenOrder } from './trust-api.ts'

type Keep = (made: MadeToken, secretHash?: string) => Promise<void>
type Gossip = Pick<GossipClient, 'self' | 'members' | 'gossipMembers' | 'forget' | 'retag'>

/** The most bridges to earlier authorities that are kept. */
const MAX_BRIDGES = 8
/** The most seeds named in a join command. */
const MAX_NAMED_SEEDS = 3
/** The group of the tokens that neither name one nor set tags. */
const DEFAULT_GROUP = 'default'

export class TrustOffice {
  readonly #renewer: CertificateRenewer
  readonly #tokens: Tokens
  readonly #gossip: Gossip
  readonly #swarmPort: number

  constructor(renewer: CertificateRenewer, tokens: Tokens, gossip: Gossip, swarmPort: number) {
    this.#renewer = renewer
    this.#tokens = tokens
    this.#gossip = gossip
    this.#swarmPort = swarmPort
  }

  /** Errors: not-a-seed, bad-request. */
  async createToken(order: TokenOrder): Promise<NewToken> {
    let missing: string[] = []
    const made = await this.#makeToken(order, async (token, secretHash) => {
      missing = this.#seedsWithout(await this.#tokens.add(token, secretHash))
    })
    return missing.length === 0 ? made : { ...made, missing }
  }

  async #makeToken(order: TokenOrder, keep: Keep): Promise<NewToken> {
    const { role = 'node', name, uses, lifetimeMs, resetsRights = false } = order
    if (name !== undefined) checkName(name)
    if (resetsRights && (name === undefined || (role !== 'node' && role !== 'seed')))
      throw fail('bad-request', { reason: '--reset-rights is for the token of one machine: add --name' })
    const limited = this.#limitedBy(order)
    const group = this.#groupOf(order)
    if (role === 'node' || role === 'seed') {
      const terms = { role, name, uses, lifetimeMs, ...group, ...limited, resetsRights: resetsRights || undefined }
      const made = await invite(this.#renewer.issuer, terms, keep)
      const others = this.#otherSeeds().filter(({ status }) => status === 'alive')
      const seeds = [{ ...this.#gossip.self, swarmPort: this.#swarmPort }, ...others].slice(0, MAX_NAMED_SEEDS)
      const places = seeds.map(({ address: host, swarmPort: port }) => ({ host, port }))
      // The address from --address is listed too, since it may be a DNS name or the public address of a NAT.
      const given = (await readGiven(this.#renewer.issuer.files, 'address')).filter(({ host }) => places.every((one) => one.host !== host))
      return { ...made, command: joinLine(placesText([...places, ...given]), made.token) }
    }
    if (uses !== undefined) throw fail('bad-request', { reason: 'only a join token can be limited to a number of uses' })
    return this.#createAccessToken(
      { role, name: await this.#userName(name, role), ...limitsIn(order) },
      lifetimeMs ?? TOKEN_LIFETIME_MS,
      keep,
    )
  }

  /** Checks the limits of any token, and returns those for limited members. Errors: bad-request, selector-invalid. */
  #limitedBy(order: TokenOrder): Pick<MadeToken, 'memberLimits'> {
    const { role = 'node', isLimited: isAsked = false, services } = order
    if (isAsked ? role !== 'node' : services !== undefined)
      throw fail('bad-request', { reason: isAsked ? 'a token for limited members has the role node' : '--allow needs --limited' })
    checkLimitsOf(isAsked ? 'limited' : role, order)
    if (!isAsked) return {}
    return { memberLimits: { ...limitsIn(order), services: services && [...new Set(services)] } }
  }

  /** The tags and the group of a join token. Errors: bad-request. */
  #groupOf({ role = 'node', name, group, tags = {} }: TokenOrder): Pick<MadeToken, 'group' | 'tags'> {
    const pairs = Object.entries(tags).map(([key, value]) => `${key}=${value}`)
    if (group === undefined && pairs.length === 0) return {}
    const refuse = (reason: string): Error => fail('bad-request', { reason })
    if (group === undefined && role !== 'node') throw refuse('only a token with the role node can set tags')
    if (group !== undefined && ((role !== 'node' && (role !== 'seed' || pairs.length > 0)) || name !== undefined))
      throw refuse('the token of a group has the role node or seed, and no name; one for seeds sets no tags')
    checkGivenTags(tags)
    if (group === undefined) return { tags }
    return { group: group || pairs.toSorted().join() || DEFAULT_GROUP, tags: pairs.length === 0 ? undefined : tags }
  }

  /** The name of an access token. No machine may have it, because `revoke` would shut out both. Errors: name-reserved. */
  async #userName(wish: string | undefined, role: Role): Promise<string> {
    const choices = wish === undefined ? [role, `${role}-token`] : [wish]
    for (const name of choices) if (!(await this.#tokens.names.isHeld(name))) return name
    throw fail('name-reserved', { name: choices[0]!, reason: 'a machine has it', hint: 'Give the token another name with --name.' })
  }

  /**
   * Changes the tags of a limited member, whether it runs or not, and returns them all. Errors: not-a-seed, member-not-found, bad-request.
   */
  async changeTags(name: string, change: TagsChange): Promise<Member['tags']> {
    await this.#renewer.issuer.authority()
    const member = this.#gossip.members().find((one) => one.name === name)
    // A machine that gossip has forgotten is known by the records of its name.
    if (member === undefined && !(await this.#tokens.names.isHeld(name))) throw fail('member-not-found', { name: name.slice(0, 200) })
    const rights = await this.#tokens.rightsOf(name)
    if (member === undefined ? rights.memberLimits === undefined : !isLimited(member))
      throw fail('bad-request', { reason: `${name} is no limited member, and sets its own tags: run polycast tags there` })
    const tags = changedTags(rights.tags ?? member?.tags ?? {}, change)
    checkGivenTags(tags)
    await this.#tokens.names.giveTags(name, tags)
    if (member !== undefined) await this.#gossip.retag(name, tags)
    return tags
  }

  /** The revoked names, each with the time of its last revocation. Every member knows them. */
  revokedNames(): Promise<ReadonlyMap<string, number>> {
    return this.#renewer.issuer.revokedNames()
  }

  /** Lists the tokens of all seeds. */
  async tokens(): Promise<ListedToken[]> {
    await this.#renewer.issuer.authority()
    return this.#tokens.list()
  }

  /** Removes a token, so that no machine can join with it. An access token is revoked everywhere. Errors: not-a-seed, token-not-found. */
  async removeToken(id: string): Promise<Rotated> {
    await this.#renewer.issuer.authority()
    const { token, subject } = await this.#tokens.find(id)
    const { serial, name = '' } = token
    if (serial === undefined) return { missing: this.#seedsWithout(await this.#tokens.remove(subject)) }
    const revoke = (state: ClusterState, now: number): ClusterState => ({
      ...state,
      revocations: [...state.revocations, revocation(name, now, serial)],
    })
    // Revoke first, then remove from the list: after a crash in between, the command can be repeated.
    const { missing } = await this.#change(revoke)
    await this.#tokens.remove(subject)
    return { missing: [...new Set([...missing, ...this.#seedsDown()])] }
  }

  /**
   * Shuts a machine out: its certificates are revoked, its links are closed, and the other members get a new key of gossip. They all learn
   * the new key first, and then drop the old one, which the machine knows. Its tokens are removed. A name that no seed knows
   * needs `isForced`. Errors: not-a-seed, bad-request, name-unknown.
   */
  async revoke(name: string, isForced: boolean = false): Promise<Revoked> {
    const { issuer } = this.#renewer
    await issuer.authority()
    if (name === this.#gossip.self.name)
      throw fail('bad-request', { reason: `${name} is this seed itself: run the command on another seed` })
    const member = this.#gossip.members().find((one) => one.name === name)
    const history = await this.#tokens.historyOf(name)
    const isKnown = member !== undefined || history.isKnown
    if (!isKnown && !isForced) throw fail('name-unknown', { name })
    // If a machine has just taken over the name, its certificate is dated up to a second after the earlier certificates ended. The
    // revocation must cover that certificate too.
    const notBefore = (await issuer.endedAt(name)) + 1000
    const key = newGossipKey()
    const shut = (state: ClusterState, now: number): ClusterState => ({
      ...state,
      revocations: [...state.revocations, revocation(name, Math.max(now, notBefore))],
      gossipKeys: [...state.gossipKeys.slice(0, 1), key],
    })
    await this.#change(shut, [name])
    const { missing } = await this.#change((state) => ({ ...state, gossipKeys: [key] }), [name])
    if (member !== undefined) await this.#gossip.forget(name, { isPrune: true })
    const removedTokens = await this.#tokens.removeKnownTo(name)
    const serf = this.#gossip.gossipMembers().filter(({ isPolycast, status }) => !isPolycast && status === 'alive')
    return {
      missing: [...new Set([...missing, ...this.#seedsDown()])].filter((one) => one !== name),
      serf: serf.map((one) => one.name),
      wasSeed: history.hadKey ?? member?.isSeed === true,
      isKnown,
      removedTokens,
      validTokens: await this.#tokens.valid(),
    }
  }

  /**
   * Applies an operation to `ring`, the gossip keys in use here, and gives the result to all members. An impossible operation changes
   * nothing; the members' answers to the query that follows name the reason.
   */
  async changeKeys(ring: readonly Uint8Array[], operation: KeyOperation, key: Uint8Array): Promise<void> {
    const changed = new Keyring(ring)
    if (KEY_CHANGES[operation](changed, key) !== undefined) return
    await this.#change((state) => ({ ...state, gossipKeys: changed.keys.map((one) => Buffer.from(one).toString('base64')) }))
  }

  /**
   * Replaces the authority. The earlier one vouches for the new one and stays valid until it is forgotten, so that machines that are off
   * now can come back. Errors: not-a-seed.
   */
  async rotate(): Promise<Rotated> {
    const { issuer } = this.#renewer
    const { files } = issuer
    const former = await issuer.authority()
    const now = Date.now()
    const next = makeAuthority(now)
    const [own = '', ...bridges] = pemsOf(await files.read('node.pem'))
    await files.write('node.pem', [own, vouch(former, next.certificate, now), ...bridges].slice(0, 1 + MAX_BRIDGES).join(''))
    const { missing } = await this.#change(
      (state) => ({ ...state, authorities: [next.certificate, ...state.authorities] }),
      [],
      () => files.write('authority.key', next.key),
    )
    return { missing: [...missing] }
  }

  /** Ends the trust in all authorities but the newest, and so their tokens. Errors: not-a-seed, members-not-renewed. */
  async forgetAuthorities(): Promise<Rotated> {
    const found = await this.#change((state) => state)
    // Members that do not answer may still have an old certificate.
    const waiting = [...found.behind, ...found.missing]
    if (waiting.length > 0) throw fail('members-not-renewed', { names: waiting.slice(0, 10).join(', ') })
    const before = await this.#tokens.valid()
    const { missing } = await this.#change((state) => ({ ...state, authorities: state.authorities.slice(0, 1) }))
    const left = new Set((await this.#tokens.list()).map(({ id }) => id))
    return { missing: [...missing], endedTokens: before.filter(({ id }) => !left.has(id)) }
  }

  async #createAccessToken(owner: Omit<Identity, 'serial'>, lifetimeMs: number, keep: Keep): Promise<NewToken> {
    const { issuer } = this.#renewer
    const key = makeKey()
    const certificate = await issuer.issueForOrders({ publicKey: createPublicKey(key), owner, lifetimeMs })
    const { certificate: authority } = await issuer.authority()
    const token = writeAccessToken(certificate, key, authority)
    if (readAccessToken(token) === undefined) throw fail('bad-request', { reason: 'the limits are too long for one token' })
    const id = randomBytes(4).toString('hex')
    const now = Date.now()
    const createdAt = Math.max(now, (await issuer.revokedAt(owner.name)) + 1)
    const expiresAt = now + lifetimeMs
    const serial = new X509Certificate(certificate).serialNumber.toLowerCase()
    await keep({
      id,
      role: owner.role,
      name: owner.name,
      authority: authorityHash(authority),
      createdAt,
      expiresAt,
      serial,
      limits: limitsIn(owner),
    })
    return { id, token, expiresAt }
  }

  #otherSeeds(): Member[] {
    return this.#gossip.members().filter(({ name, isSeed }) => isSeed && name !== this.#gossip.self.name)
  }

  /** The names of the other seeds, if fewer than two nodes hold a record. */
  #seedsWithout(holders: readonly string[]): string[] {
    return holders.length >= 2 ? [] : this.#otherSeeds().map(({ name }) => name)
  }

  /**
   * The seeds that are down. Only live members are told of a change. A seed that missed it could undo it if this seed were lost, so the
   * operator gets its name.
   */
  #seedsDown(): string[] {
    return this.#otherSeeds().flatMap(({ name, status }) => (status === 'alive' ? [] : name))
  }

  /**
   * Changes the cluster's state here and at all members but those in `except`. `before` runs after the state is signed and stored here, and
   * before any other node is told.
   */
  async #change(
    change: (state: ClusterState, now: number) => ClusterState,
    except: readonly string[] = [],
    before: () => Promise<void> = () => Promise.resolve(),
  ): Promise<Spread> {
    const { issuer } = this.#renewer
    const signed = await issuer.inTurn(async () => {
      const made = await issuer.signedState((state) => {
        const now = Math.max(Date.now(), state.changedAt + 1)
        return { ...change(state, now), changedAt: now }
      })
      await adoptState(issuer.files, JSON.parse(made.state) as ClusterState)
      await before()
      await issuer.renewOwn()
      await this.#renewer.apply()
      return made
    })
    const members = this.#gossip.gossipMembers().filter(({ isPolycast, status }) => isPolycast && status === 'alive')
    const names = members.map(({ name }) => name).filter((name) => name !== this.#gossip.self.name && !except.includes(name))
    return this.#renewer.spreader.announce(signed, names)
  }
}

/** Errors: bad-request. */
function checkGivenTags(tags: Member['tags']): void {
  const reason = isSeedBy(tags) ? 'no tag makes a machine a seed' : tagsProblem(tags)
  if (reason !== undefined) throw fail('bad-request', { reason })
}
