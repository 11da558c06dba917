/**
 * Issues certificates to machines that come with a token, and renews the ageing certificates of members. Only a seed can do this, since it
 * has the authority's key. The seed decides names and roles itself.
 */
import { createPrivateKey, createPublicKey, hash, verify, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { fail } from '../../../system/errors.ts'
import { issue, issuedAt } from './certificates.ts'
import type { Authority, Grant } from './certificates.ts'
import { hostsOf, isOwnAddress, normalHost, provenHosts } from './certified-hosts.ts'
import { readState, signState, withoutKeys } from './cluster-state.ts'
import type { ClusterState, SignedState } from './cluster-state.ts'
import { formerText } from './join-token.ts'
import { noteKeyHolders } from './key-holders.ts'
import type { Identity, Role, TrustMaterial } from './material.ts'
import { identityOf, PeerCheck } from './peer-check.ts'
import { pemsOf, readMaterial } from './read-material.ts'
import { linesOfUse, readRevocations } from './revocations.ts'
import { readSeedPlaces } from './seed-places.ts'
import type { SeedPlace } from './seed-places.ts'
import { hashOfSecret, TokenLog } from './token-log.ts'
import { TrustFiles } from './trust-files.ts'
import type { LimitedMember } from '../rights/member-limits.ts'
import { Queues } from '../../../system/queues.ts'

const DAY_MS = 86_400_000
/** Certificates are renewed after a third of their life: seeds may be away for weeks. */
export const RENEW_AFTER_MS: number = 10 * DAY_MS
/** A machine that was off may still renew its certificate this long after it has expired. */
const LATE_MS = 365 * DAY_MS
const NAME = /^[A-Za-z0-9._-]{1,128}$/

/** Everything that a node needs to be a member. */
export interface Enrolment {
  /** PEM, followed by the bridges to earlier authorities. Absent if the node's present certificate is new enough. */
  readonly certificate?: string
  readonly state: SignedState
  readonly seeds: readonly SeedPlace[]
  /** Sent only to seeds, PEM. */
  readonly authorityKey?: string
}

/** A machine that comes with a token. */
export interface Application {
  readonly secretHash: string
  /** The name that the machine asks for. */
  readonly wish: string
  /** The hash of the public key that the machine used in the handshake. */
  readonly keyHash: string
  /** The name in an earlier certificate of this cluster, if the machine has shown one. */
  readonly certifiedName?: string
  /** When that certificate was issued, ms since 1970. */
  readonly certifiedAt?: number
  /** The machine is a plain member already. Only a seed token changes anything for it, so no other token is checked or used up. */
  readonly isMember?: boolean
  /** Set if the machine is a limited member already. If it shows no token, the answer has the tags that a seed has given it since. */
  readonly limited?: LimitedMember
  /** The machine is to be an outbound member, so a seed token is refused. */
  readonly isOutbound?: boolean
}

/** The optional parts of a member's request for renewal. */
export interface RenewalWish {
  /** The addresses and names under which its API is called. */
  readonly hosts?: readonly string[]
  /** The secret of a join token that its operator has given. */
  readonly secret?: string
  /** The machine is to be an outbound member, so a seed token is refused. */
  readonly isOutbound?: boolean
}

/** The certificate of a machine that takes a new name and a new key, PEM, and `formerText` signed by its former key, base64. */
export interface Former {
  readonly certificate: string
  readonly signature: string
}

export interface Admission {
  readonly name: string
  readonly role: Role
  readonly tags?: Identity['tags']
  readonly memberLimits?: Identity['memberLimits']
}

/** Decides about a machine, together with the other seeds (tokens.ts). Errors: those of `Tokens.admit`, overloaded. */
export type Admit = (application: Application) => Promise<Admission>

export class Issuer {
  readonly files: TrustFiles
  readonly tokenLog: TokenLog
  readonly #now: () => number
  readonly #queues = new Queues()

  constructor(dataDirectory: string, now: () => number = Date.now) {
    this.files = new TrustFiles(dataDirectory)
    this.tokenLog = new TokenLog(this.files)
    this.#now = now
  }

  /** Whether this node has an authority's key. */
  async isSeed(): Promise<boolean> {
    return (await this.files.read('authority.key')) !== ''
  }

  /** Whether this node has the key of the newest authority. */
  async hasNewestKey(): Promise<boolean> {
    return hasNewestKey(this.files)
  }

  /** The authority whose key this node has. Errors: not-a-seed. */
  async authority(): Promise<Authority> {
    const key = await this.files.read('authority.key')
    if (key === '') throw fail('not-a-seed', { name: await this.#ownName() })
    const privateKey = createPrivateKey(key)
    const certificate = (await this.authorities()).find((pem) => new X509Certificate(pem).checkPrivateKey(privateKey))
    if (certificate === undefined)
      throw fail('data-dir-unusable', {
        path: this.files.path('authority.key'),
        reason: 'it belongs to no authority of this cluster',
      })
    return { certificate, key }
  }

  /** PEM, the newest first. */
  async authorities(): Promise<string[]> {
    return pemsOf(await this.files.read('authorities.pem'))
  }

  /**
   * Lets a machine join. `shown` is the certificate from its handshake, which proves that it has the key. That certificate is either
   * self-made or an earlier one of this cluster. Errors: those of `admit`, not-a-seed.
   */
  async join(
    request: { secret: string; wish: string; shown: X509Certificate; address: string; isOutbound?: boolean; former?: Former },
    admit: Admit,
  ): Promise<Enrolment> {
    const { secret, wish, shown, address, isOutbound, former } = request
    const authority = await this.authority()
    const earlier = (former && provenBy(former, secret)) ?? shown
    const certifiedName = await this.#certifiedName(earlier)
    const keyHash = keyHashOf(shown)
    // A machine's name becomes a host name in its certificate. If it took one of this seed's host names, it could impersonate the seed's
    // API.
    if (wish !== (await this.#ownName()) && hostsOf(await this.#own()).includes(wish.toLowerCase()))
      throw fail('name-taken', { name: wish })
    const owner = await admit({
      secretHash: hashOfSecret(secret),
      wish,
      keyHash,
      certifiedName,
      certifiedAt: issuedAt(earlier),
      isOutbound,
    })
    await this.inTurn(() => this.noteNames([owner.name]))
    return this.#enrolment(authority, { publicKey: shown.publicKey, owner, addresses: [address] })
  }

  /**
   * Renews a member's certificate, even an expired one. A plain member also gets a new one when its hosts have changed, or when it shows a
   * seed token. Errors: those of `PeerCheck` and of `admit`, certificate-lapsed, not-a-seed.
   */
  async renew(shown: X509Certificate, address: string, { hosts, secret, isOutbound }: RenewalWish = {}, admit?: Admit): Promise<Enrolment> {
    const authority = await this.authority()
    const certified = await this.memberOf(shown)
    const { name } = certified
    const limited = certified.memberLimits && { tags: certified.tags ?? {}, limits: certified.memberLimits, certifiedAt: issuedAt(shown) }
    const question = { secretHash: '', wish: name, keyHash: keyHashOf(shown), limited }
    const { tags = certified.tags } = (limited && (await admit?.(question))) ?? {}
    const owner = { ...certified, tags }
    const grant = { publicKey: shown.publicKey, owner, addresses: [address] }
    const isOld = isDue(shown, authority.certificate, this.#now()) || !isDeepStrictEqual(tags, certified.tags)
    // A seed updates the hosts in its certificate itself, so they are kept as they are here.
    if (owner.role === 'seed') return this.#enrolment(authority, { ...grant, addresses: [], hosts: hostsOf(shown) }, isOld)
    if (secret !== undefined && admit !== undefined) {
      const application = {
        secretHash: hashOfSecret(secret),
        wish: name,
        keyHash: keyHashOf(shown),
        certifiedName: name,
        certifiedAt: issuedAt(shown),
        isMember: true,
        limited,
        isOutbound,
      }
      if ((await admit(application)).role === 'seed') return this.promote(shown, name, address)
    }
    const held = hostsOf(shown)
    const wished = (hosts ?? held).map(normalHost)
    const hasSpareName = held.some((host) => isIP(host) === 0 && host !== normalHost(name) && !wished.includes(host))
    if (!isOld && !hasSpareName && wished.every((host) => held.includes(host))) return this.#enrolment(authority, grant, false)
    const taken = [...(await this.names()).keys(), ...(await this.#seedHosts())]
    const proven = await provenHosts(wished, { address, taken })
    return this.#enrolment(authority, { ...grant, hosts: proven }, isOld || hasSpareName || proven.some((host) => !held.includes(host)))
  }

  /** Issues a seed's certificate to the member `name`, which has shown its present one. Errors: as `renew`. */
  async promote(shown: X509Certificate, name: string, address: string): Promise<Enrolment> {
    const { memberLimits: _limits, ...owner } = await this.memberOf(shown)
    if (owner.name !== name) throw fail('certificate-foreign', { name })
    return this.#enrolment(await this.authority(), { publicKey: shown.publicKey, owner: { ...owner, role: 'seed' }, addresses: [address] })
  }

  /** Deletes the keys of this cluster's authorities from the data directory, and makes this node's certificate a plain member's. */
  async giveUpKey(address: string): Promise<void> {
    const own = await this.#own()
    const { serial: _serial, ...owner } = identityOf(own) as Identity
    const grant = { publicKey: own.publicKey, owner: { ...owner, role: 'node' }, addresses: [address] } as const
    const plain = owner.role === 'seed' ? issue(await this.authority(), { ...grant, now: await this.#timeFor(owner.name) }) : undefined
    const authorities = await this.authorities()
    // A machine that has joined this cluster twice still has its earlier trust folder, which may hold the key too.
    for (const former of await this.files.formerFolders())
      if (pemsOf(await former.read('authorities.pem')).some((pem) => authorities.includes(pem))) await former.remove('authority.key')
    await this.files.remove('authority.key')
    if (plain !== undefined) await this.#replaceOwn(plain)
  }

  /** The state as this member knows it, for a seed that is being restored. Any member can answer. Errors: as `renew`. */
  async stateFor(shown: X509Certificate): Promise<ClusterState> {
    const { name, role } = await this.memberOf(shown)
    if (role !== 'seed') throw fail('not-a-seed', { name })
    return readState(this.files)
  }

  /** The owner of a member's certificate, which may have expired. */
  async memberOf(shown: X509Certificate): Promise<Omit<Identity, 'serial'>> {
    const now = this.#now()
    const until = Date.parse(shown.validTo)
    const identity = new PeerCheck(await this.material()).examine(shown, Math.min(now, until))
    if (identity instanceof Error) throw identity
    const { serial: _serial, ...owner } = identity
    if (owner.role !== 'node' && owner.role !== 'seed') throw fail('certificate-foreign', { name: owner.name })
    if (now > until + LATE_MS) throw fail('certificate-lapsed', { name: owner.name, until: new Date(until).toISOString() })
    return owner
  }

  /** Issues the certificate of an access token. */
  async issueForOrders(grant: Omit<Grant, 'now'>): Promise<string> {
    return issue(await this.authority(), { ...grant, now: await this.#timeFor(grant.owner.name) })
  }

  /**
   * Renews this seed's own certificate if it is due, or if `hosts` differ from those of the last call. Hosts that did not come from these
   * calls are kept, such as the public address that was given to `init`. Returns whether the certificate was renewed.
   */
  async renewOwn(hosts?: readonly string[]): Promise<boolean> {
    const authority = await this.authority()
    const certificate = await this.#own()
    const { serial: _serial, ...owner } = identityOf(certificate) as Identity
    // A seed has the authority's key, whatever its list says.
    await noteKeyHolders(this.files, [owner.name])
    const before = (await this.files.read('hosts')).match(/\S+/g) ?? ([] as string[])
    const wished = hosts?.map(normalHost) ?? before
    const held = hostsOf(certificate)
    const kept = held.filter((host) => host === normalHost(owner.name) || wished.includes(host) || !before.includes(host))
    const all = [...new Set([...kept, ...wished])]
    const isRenewed = all.join() !== held.join() || isDue(certificate, authority.certificate, this.#now())
    const grant = { publicKey: certificate.publicKey, owner, hosts: all }
    if (isRenewed) await this.#replaceOwn(issue(authority, { ...grant, now: await this.#timeFor(owner.name) }))
    if (wished.join() !== before.join()) await this.files.write('hosts', wished.join('\n'))
    return isRenewed
  }

  /** The hosts under which callers reach the APIs of seeds, as far as this seed knows them. */
  async #seedHosts(): Promise<string[]> {
    return [...(await readSeedPlaces(this.files)).map(({ host }) => normalHost(host)), ...hostsOf(await this.#own())]
  }

  async #own(): Promise<X509Certificate> {
    return new X509Certificate(await this.files.read('node.pem'))
  }

  async #replaceOwn(certificate: string): Promise<void> {
    const [, ...bridges] = pemsOf(await this.files.read('node.pem'))
    await this.files.write('node.pem', [certificate, ...bridges].join(''))
  }

  /** The state of the cluster as this node knows it, signed, for a member of the given role. */
  async signedState(
    change: (state: ClusterState) => ClusterState = (state) => state,
    role: 'node' | 'seed' = 'node',
  ): Promise<SignedState> {
    const state = change(await readState(this.files))
    const revocations = linesOfUse(state.revocations, this.#now(), role)
    return signState({ ...state, revocations }, (await this.authority()).key)
  }

  /** Whether a name was revoked and no machine has joined under it since. */
  async isRevoked(name: string): Promise<boolean> {
    const revokedNames = await this.revokedNames()
    return revokedNames.has(name) && !(await this.hasName(name))
  }

  /** Returns the time of a name's last revocation in ms since 1970, or 0 if it was never revoked. */
  async revokedAt(name: string): Promise<number> {
    return (await this.revokedNames()).get(name) ?? 0
  }

  /**
   * When a name is revoked or passes to another machine, the certificates issued for it until then become invalid. Returns the last time at
   * which that happened, or 0 if it never did.
   */
  async endedAt(name: string): Promise<number> {
    const { revokedNames, replacedNames } = readRevocations(await this.files.read('revoked'))
    return Math.max(revokedNames.get(name) ?? 0, replacedNames.get(name) ?? 0)
  }

  /** The names that were ever revoked, each with the time of its last revocation. */
  async revokedNames(): Promise<ReadonlyMap<string, number>> {
    return readRevocations(await this.files.read('revoked')).revokedNames
  }

  /** The names that this seed has given or seen and that were not revoked since, each with the time at which it was noted. */
  async names(): Promise<ReadonlyMap<string, number>> {
    const revokedNames = await this.revokedNames()
    const lines = (await this.files.read('names')).split('\n').map((line) => line.split(' '))
    const names = lines.map(([name = '', time = '']) => [name, Date.parse(time)] as const)
    return new Map(names.filter(([name, at]) => at > (revokedNames.get(name) ?? 0)))
  }

  /** Whether a name was given, and not revoked since. */
  async hasName(name: string): Promise<boolean> {
    return (await this.names()).has(name)
  }

  /** Records names that are in use, so that no other machine gets them. */
  async noteNames(names: readonly string[]): Promise<void> {
    const since = await this.names()
    const time = new Date(this.#now()).toISOString()
    await this.files.add(
      'names',
      names.filter((name) => !since.has(name)).map((name) => `${name} ${time}`),
    )
  }

  async #enrolment(authority: Authority, grant: Omit<Grant, 'now'>, isNew: boolean = true): Promise<Enrolment> {
    if (grant.owner.role === 'seed') await noteKeyHolders(this.files, [grant.owner.name])
    const { bridges } = await readState(this.files)
    const taken = grant.owner.role === 'seed' ? [] : await this.#seedHosts()
    const addresses = grant.addresses?.filter((address) => isOwnAddress(address, taken)) ?? []
    const certificate = isNew ? issue(authority, { ...grant, addresses, now: await this.#timeFor(grant.owner.name) }) : undefined
    return {
      certificate: certificate && [certificate, ...bridges].join(''),
      state: await this.signedState(grant.owner.memberLimits && withoutKeys, grant.owner.role === 'seed' ? 'seed' : 'node'),
      seeds: await readSeedPlaces(this.files),
      authorityKey: grant.owner.role === 'seed' ? authority.key : undefined,
    }
  }

  /** The time of issue. It is later than any revocation of the name, so that a machine that joins again gets a valid certificate. */
  async #timeFor(name: string): Promise<number> {
    return Math.max(this.#now(), (await this.endedAt(name)) + 1000)
  }

  async #certifiedName(shown: X509Certificate): Promise<string | undefined> {
    const authorities = (await this.authorities()).map((pem) => new X509Certificate(pem))
    return authorities.some(({ publicKey }) => shown.verify(publicKey)) ? identityOf(shown)?.name : undefined
  }

  /** This node's certificates and key. Errors: not-secured, data-dir-unusable. */
  async material(): Promise<TrustMaterial> {
    const material = await readMaterial(this.files.dataDirectory)
    if (material === undefined) throw fail('not-secured', {})
    return material
  }

  async #ownName(): Promise<string> {
    const [own] = pemsOf(await this.files.read('node.pem'))
    return (own === undefined ? undefined : identityOf(new X509Certificate(own))?.name) ?? 'this node'
  }

  /** Runs tasks one at a time, because they write the same files. */
  inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#queues.run('files', work)
  }
}

/** Whether the files hold the key of their newest authority. */
export async function hasNewestKey(files: TrustFiles): Promise<boolean> {
  const [key, authorities] = [await files.read('authority.key'), await files.read('authorities.pem')]
  return key !== '' && new X509Certificate(authorities).checkPrivateKey(createPrivateKey(key))
}

/** Errors: bad-request. */
export function checkName(name: string): void {
  if (!NAME.test(name)) throw fail('bad-request', { reason: 'a name has 1 to 128 letters, digits, dots, hyphens and underscores' })
}

/** Whether a certificate needs renewal: it is old, or its issuer is not the given (newest) authority. */
export function isDue(certificate: X509Certificate, authority: string, now: number): boolean {
  return now > issuedAt(certificate) + RENEW_AFTER_MS || !certificate.verify(createPublicKey(authority))
}

/** Errors: bad-request. */
function provenBy({ certificate, signature }: Former, secret: string): X509Certificate {
  try {
    const parsed = new X509Certificate(certificate)
    if (verify('sha256', formerText(secret), parsed.publicKey, Buffer.from(signature, 'base64'))) return parsed
  } catch {
    // It is no certificate, and is refused like a false signature.
  }
  throw fail('bad-request', { reason: 'the machine does not have the key of its former certificate' })
}

function keyHashOf({ publicKey }: X509Certificate): string {
  return hash('sha256', publicKey.export({ type: 'spki', format: 'der' }))
}
