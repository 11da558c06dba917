/** What operators order at a seed of a secured cluster: tokens, revocations, another authority (docs/operating/trust.md). */
import { createPublicKey, randomBytes, X509Certificate } from 'node:crypto'
import { writeAccessToken } from '../access/access-token.ts'
import { parseSelector } from '../deliveries/selector.ts'
import { fail } from '../errors.ts'
import type { GossipClient } from '../gossip/client.ts'
import type { Member } from '../membership/member.ts'
import { makeAuthority, makeKey, vouch } from './certificates.ts'
import { adoptState } from './cluster-state.ts'
import type { ClusterState } from './cluster-state.ts'
import { checkName } from './issuer.ts'
import type { Identity, Role } from './material.ts'
import { pemsOf } from './read-material.ts'
import { revocation } from './revocations.ts'
import { invite, joinLine, newGossipKey, TOKEN_LIFETIME_MS } from './secure-node.ts'
import type { ListedToken, MadeToken } from './token-log.ts'
import type { Tokens } from './tokens.ts'
import type { Spread, TrustKeeper } from './trust-keeper.ts'

/** A token that is to be made. */
export interface TokenOrder {
  role?: Role
  /** Whose it is; a machine has this name then. */
  name?: string
  uses?: number
  lifetimeMs?: number
  /** For the role deliver: a selector, and directories. */
  to?: string
  destinations?: string[]
}

export interface NewToken {
  id: string
  token: string
  expiresAt: number
  /** What makes a machine a member; there for the roles node and seed. */
  command?: string
  /** The other seeds, where none of them could be told: until one is back, the token is on this seed alone. */
  missing?: string[]
}

export interface Revoked {
  /** Members that have not been told: they learn it from a seed when they are back. */
  missing: string[]
  /** Agents of Serf among the members: they need the new key by hand. */
  serf: string[]
  /** It could issue certificates: a new authority is needed. */
  wasSeed: boolean
  /** False where nobody of that name was ever seen here. */
  isKnown: boolean
}

export interface Rotated {
  missing: string[]
}

type Keep = (made: MadeToken, secretHash?: string) => Promise<void>

/** Authorities that one can follow back. */
const MAX_BRIDGES = 8
/** Seeds in the command by which a machine joins. */
const MAX_NAMED_SEEDS = 3

export class TrustOffice {
  readonly #keeper: TrustKeeper
  readonly #tokens: Tokens
  readonly #gossip: Pick<GossipClient, 'self' | 'members' | 'gossipMembers' | 'forget'>
  readonly #swarmPort: number

  constructor(
    keeper: TrustKeeper,
    tokens: Tokens,
    gossip: Pick<GossipClient, 'self' | 'members' | 'gossipMembers' | 'forget'>,
    swarmPort: number,
  ) {
    this.#keeper = keeper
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
    const { role = 'node', name, uses, lifetimeMs, to, destinations } = order
    if (name !== undefined) checkName(name)
    if (to !== undefined) parseSelector(to)
    if (role !== 'deliver' && (to !== undefined || destinations !== undefined))
      throw fail('bad-request', { reason: 'whom and where to is for tokens with the role deliver' })
    const common = { ...(name === undefined ? {} : { name }), ...(lifetimeMs === undefined ? {} : { lifetimeMs }) }
    if (role === 'node' || role === 'seed') {
      const made = await invite(this.#keeper.issuer, { role, ...common, ...(uses === undefined ? {} : { uses }) }, keep)
      const others = this.#otherSeeds().filter(({ status }) => status === 'alive')
      const places = [{ ...this.#gossip.self, swarmPort: this.#swarmPort }, ...others].slice(0, MAX_NAMED_SEEDS)
      return {
        ...made,
        command: joinLine(
          places.map(({ address: host, swarmPort: port }) => ({ host, port })),
          made.token,
        ),
      }
    }
    if (uses !== undefined)
      throw fail('bad-request', { reason: 'tokens for orders are used as often as their bearer wishes, until they expire' })
    const limits = { ...(to === undefined ? {} : { to }), ...(destinations === undefined ? {} : { destinations }) }
    return this.#createAccessToken({ role, name: name ?? role, ...limits }, lifetimeMs ?? TOKEN_LIFETIME_MS, keep)
  }

  /** Those of all seeds. */
  async tokens(): Promise<ListedToken[]> {
    await this.#keeper.issuer.authority()
    return this.#tokens.list()
  }

  /** Lets nobody in by a token any more; one for orders is revoked everywhere. Errors: not-a-seed, token-not-found. */
  async removeToken(id: string): Promise<Rotated> {
    await this.#keeper.issuer.authority()
    const { token, subject } = await this.#tokens.find(id)
    const { serial, name = '' } = token
    if (serial === undefined) return { missing: this.#seedsWithout(await this.#tokens.remove(subject)) }
    const revoke = (state: ClusterState, now: number): ClusterState => ({
      ...state,
      revocations: [...state.revocations, revocation(name, now, serial)],
    })
    // It leaves the list only once it counts no more: after a crash in between, the command can be given again.
    const { missing } = await this.#change(revoke)
    await this.#tokens.remove(subject)
    return { missing: [...new Set([...missing, ...this.#seedsDown()])] }
  }

  /**
   * Shuts a machine out: its certificates count no more, links with it end, and the others get a new key of gossip. First all of them learn the new key, then
   * they forget the old one, which the machine has. Errors: not-a-seed, bad-request.
   */
  async revoke(name: string): Promise<Revoked> {
    if (name === this.#gossip.self.name) throw fail('bad-request', { reason: `${name} is this seed itself: order it at another one` })
    const member = this.#gossip.members().find((one) => one.name === name)
    const isKnown = member !== undefined || (await this.#keeper.issuer.hasName(name))
    const key = newGossipKey()
    const shut = (state: ClusterState, now: number): ClusterState => ({
      ...state,
      revocations: [...state.revocations, revocation(name, now)],
      gossipKeys: [...state.gossipKeys.slice(0, 1), key],
    })
    await this.#change(shut, [name])
    const { missing } = await this.#change((state) => ({ ...state, gossipKeys: [key] }), [name])
    if (member !== undefined) await this.#gossip.forget(name, { isPrune: true })
    const serf = this.#gossip.gossipMembers().filter(({ isPolycast, status }) => !isPolycast && status === 'alive')
    return {
      missing: [...new Set([...missing, ...this.#seedsDown()])].filter((one) => one !== name),
      serf: serf.map((one) => one.name),
      wasSeed: member?.isSeed === true,
      isKnown,
    }
  }

  /** Replaces the authority. The earlier one vouches for it, and counts until it is forgotten, so that machines that are off now can come back. Errors: not-a-seed. */
  async rotate(): Promise<Rotated> {
    const { issuer } = this.#keeper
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

  /** Ends the trust in all authorities but the newest. Errors: not-a-seed, members-not-renewed. */
  async forgetAuthorities(): Promise<Rotated> {
    const found = await this.#change((state) => state)
    // Of those that do not answer nobody knows which certificate they have.
    const waiting = [...found.behind, ...found.missing]
    if (waiting.length > 0) throw fail('members-not-renewed', { names: waiting.slice(0, 10).join(', ') })
    const { missing } = await this.#change((state) => ({ ...state, authorities: state.authorities.slice(0, 1) }))
    return { missing: [...missing] }
  }

  async #createAccessToken(owner: Omit<Identity, 'serial'>, lifetimeMs: number, keep: Keep): Promise<NewToken> {
    const { issuer } = this.#keeper
    const key = makeKey()
    const certificate = await issuer.issueForOrders({ publicKey: createPublicKey(key), owner, lifetimeMs })
    const { certificate: authority } = await issuer.authority()
    const id = randomBytes(4).toString('hex')
    const createdAt = Date.now()
    const expiresAt = createdAt + lifetimeMs
    const serial = new X509Certificate(certificate).serialNumber.toLowerCase()
    await keep({ id, role: owner.role, name: owner.name, createdAt, expiresAt, serial })
    await issuer.noteNames([owner.name])
    return { id, token: writeAccessToken(certificate, key, authority), expiresAt }
  }

  #otherSeeds(): Member[] {
    return this.#gossip.members().filter(({ name, isSeed }) => isSeed && name !== this.#gossip.self.name)
  }

  /** The other seeds, unless two nodes have a record. */
  #seedsWithout(holders: readonly string[]): string[] {
    return holders.length >= 2 ? [] : this.#otherSeeds().map(({ name }) => name)
  }

  /** A change is told to live members alone. A seed that has missed it could undo it, were this one lost, so it is named. */
  #seedsDown(): string[] {
    return this.#otherSeeds().flatMap(({ name, status }) => (status === 'alive' ? [] : name))
  }

  /** Changes the state of the cluster here and at all members but some. `before` runs when it is signed and kept here, and nobody else knows it yet. */
  async #change(
    change: (state: ClusterState, now: number) => ClusterState,
    except: readonly string[] = [],
    before: () => Promise<void> = () => Promise.resolve(),
  ): Promise<Spread> {
    const { issuer } = this.#keeper
    const signed = await issuer.inTurn(async () => {
      const made = await issuer.signedState((state) => {
        const now = Math.max(Date.now(), state.changedAt + 1)
        return { ...change(state, now), changedAt: now }
      })
      await adoptState(issuer.files, JSON.parse(made.state) as ClusterState)
      await before()
      await issuer.renewOwn(this.#gossip.self.address)
      await this.#keeper.apply()
      return made
    })
    const members = this.#gossip.gossipMembers().filter(({ isPolycast, status }) => isPolycast && status === 'alive')
    const names = members.map(({ name }) => name).filter((name) => name !== this.#gossip.self.name && !except.includes(name))
    return this.#keeper.tell(signed, names)
  }
}
