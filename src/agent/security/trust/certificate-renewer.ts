/** Keeps a running node in its secured cluster: it renews the node's certificate, and adopts the changes that seeds make. */
import { createPublicKey, X509Certificate } from 'node:crypto'
import { watch, type FSWatcher } from 'node:fs'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { formatAddress, isUnspecified } from '../../../system/network/addresses.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import { asPolycastError, isPolycastError } from '../../../system/errors.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import { hostsOf, normalHost } from '../../credentials/certificates/certified-hosts.ts'
import { isSeedBy } from '../../cluster/membership/member.ts'
import { adoptState, openState, readState, type SignedState } from '../../credentials/certificates/cluster-state.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import { requestRenewal, type SwarmPlace } from '../../credentials/certificates/join-client.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { hasSeedRole } from '../../credentials/certificates/peer-check.ts'
import { keepEnrolment } from './secure-node.ts'
import { allSeedPlaces, keepSeedPlaces, readGiven } from '../../credentials/certificates/seed-places.ts'
import type { SeedPlace } from '../../credentials/certificates/seed-places.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { ChangeSpreader } from './change-spreader.ts'
import { TRUST_NEWS, TRUST_TELL } from './trust-messages.ts'

export interface CertificateRenewerOptions {
  readonly dataDirectory: string
  /**
   * The cluster's gossip keys, if this node gossips with other keys from its configuration. The node keeps its configured keys until the
   * cluster's keys change, which all members learn at once. If it switched at its own renewal, it would be cut off from the members that
   * have the same configuration.
   */
  readonly unusedKeys?: readonly string[]
  readonly gossip: Pick<GossipClient, 'self' | 'members' | 'forget' | 'replaceKeys' | 'onMemberEvent'> & { readonly isRetired?: boolean }
  readonly dataPlane: Pick<AgentDataPlane, 'setTrust' | 'swarmPort'>
  readonly calls: Pick<Calls, 'call' | 'handle'>
  readonly clock: Clock
  readonly log: Pick<CodedLog, 'debug' | 'info' | 'warn'>
  /** Called after each change, for the parts that check callers and orders. */
  readonly onMaterial: (material: TrustMaterial) => void
  /** Called when the certificate in use has changed between that of a seed and that of a plain member. */
  readonly onSeedRole: (isSeed: boolean) => Promise<void>
  /** Returns the API's aliases, and its address if it listens on a single address that other machines can reach. */
  readonly api: () => { readonly bind?: string; readonly names: readonly string[] }
}

/** The interval between checks for renewal. It is shorter while this node sees no other member, since it may have missed a change. */
const UPKEEP_MS = 15 * 60_000
const LONELY_UPKEEP_MS = 30_000
/** The base of the exponential backoff: the pause after the first failure is twice this, and doubles with each further one. */
const RETRY_MS = 500
/**
 * After a new authority, renewals are spread at random over this time multiplied by the number of members. Seeds issue some hundred
 * certificates a second.
 */
const RENEWAL_SPREAD_MS = 20
const SEEDS_ASKED = 4
/** The names of new members are collected for this long, then written together. */
const NOTE_MS = 1000

export class CertificateRenewer {
  readonly issuer: Issuer
  readonly spreader: ChangeSpreader
  readonly #options: CertificateRenewerOptions
  #cancelUpkeep: () => void = () => undefined
  #isClosed = false
  #watcher: FSWatcher | undefined
  /** The material in use. */
  #applied: TrustMaterial | undefined
  /** The members that were seeds when their addresses were last stored. */
  #notedSeeds: readonly string[] = []
  readonly #newNames: Set<string> = new Set()
  /** The number of consecutive failed attempts. */
  #failures = 0

  constructor(options: CertificateRenewerOptions) {
    this.#options = options
    this.issuer = new Issuer(options.dataDirectory, () => options.clock.now())
    this.spreader = new ChangeSpreader({ ...options, issuer: this.issuer })
  }

  /** Starts to accept changes from other members. */
  serve(): void {
    const { calls, gossip } = this.#options
    calls.handle(TRUST_TELL, async ({ state, names }) => {
      await this.adopt(state)
      const { missing, behind } = await this.spreader.tell(state, names)
      return { missing, behind: (await this.#isBehind()) ? [gossip.self.name, ...behind] : behind }
    })
    calls.handle(TRUST_NEWS, async ({ state }) => {
      await this.adopt(state)
      return { isBehind: await this.#isBehind() }
    })
  }

  /** Starts the periodic renewal, with the material that the node was started with. Gossip must be running. Never rejects. */
  async start(material: TrustMaterial): Promise<void> {
    this.#applied ??= material
    this.#options.gossip.onMemberEvent(({ change, member }) => {
      if (change === 'joined') this.#noteSoon(member.name)
      if (change === 'failed') void this.#forgetRevoked(member.name)
      const mayBeNews = change === 'updated' || (change === 'joined' && this.#options.gossip.self.outbound !== undefined)
      if (mayBeNews && isSeedBy(member.tags) !== this.#notedSeeds.includes(member.name)) this.#noteSeedsNow()
    })
    this.#watchCertificate()
    // A seed puts its new address into its certificate before the node is ready. Errors are ignored here, because the upkeep repeats this
    // step and reports them.
    await this.#renewOwn().catch(() => undefined)
    void this.#upkeep()
  }

  /** Checks the certificate now, because the node's address, names or role have changed. */
  renewSoon(): void {
    if (this.#applied !== undefined) this.#scheduleUpkeep(0)
  }

  close(): void {
    this.#isClosed = true
    this.#watcher?.close()
    this.#cancelUpkeep()
  }

  /** Adopts a change of the cluster and applies it at once. Errors: certificate-foreign. */
  async adopt(signed: SignedState): Promise<void> {
    const { files } = this.issuer
    const before = await this.issuer.authorities()
    await this.issuer.inTurn(async () => {
      if (await adoptState(files, openState(signed, before))) await this.apply()
    })
    const [newest] = await this.issuer.authorities()
    if (newest === before[0]) return
    const isSeed = await this.issuer.isSeed()
    this.#scheduleUpkeep(isSeed ? 0 : Math.random() * RENEWAL_SPREAD_MS * this.#options.gossip.members().length)
  }

  /** Makes all parts of this node use the present contents of its trust files. */
  async apply(): Promise<void> {
    const { dataPlane, gossip } = this.#options
    const material = await this.issuer.material()
    this.#options.onMaterial(material)
    await dataPlane.setTrust(material)
    const { gossipKeys } = await readState(this.issuer.files)
    if (gossipKeys.join() !== this.#options.unusedKeys?.join())
      await gossip.replaceKeys(gossipKeys.map((key) => Buffer.from(key, 'base64')))
    const wasSeed = this.#applied === undefined ? gossip.self.isSeed : hasSeedRole(this.#applied)
    if (hasSeedRole(material) !== wasSeed) await this.#options.onSeedRole(!wasSeed)
    this.#applied = material
  }

  /** Renews the certificate and the state if they are due; never rejects. */
  async #upkeep(): Promise<void> {
    const { gossip, log } = this.#options
    try {
      if (await this.#renew()) log.info({}, 'this node has a new certificate, or knows of changes of the cluster')
      await this.#warnOfLackingNames()
      await this.#noteSeeds()
      this.#failures = 0
    } catch (raw) {
      this.#failures++
      const { code, message, advice } = asPolycastError(raw)
      log.warn({ logCode: 'renewal-failed', code, reason: message, advice }, 'renewal at a seed failed; retrying')
    }
    const isAlone = !gossip.members().some(({ name, status }) => status === 'alive' && name !== gossip.self.name)
    const pauseMs = isAlone ? LONELY_UPKEEP_MS : UPKEEP_MS
    const retryMs = this.#failures === 0 ? Infinity : RETRY_MS * 2 ** Math.min(this.#failures, 20)
    this.#scheduleUpkeep(Math.min(pauseMs, retryMs) * (0.8 + 0.4 * Math.random()))
  }

  #scheduleUpkeep(delayMs: number): void {
    this.#cancelUpkeep()
    if (this.#isClosed) return
    this.#cancelUpkeep = this.#options.clock.schedule(delayMs, () => void this.#upkeep())
  }

  /** A seed with the newest authority's key issues its own certificate. Returns whether this node is such a seed. */
  #renewOwn(): Promise<boolean> {
    const { gossip } = this.#options
    return this.issuer.inTurn(async () => {
      const isIssuing = await this.issuer.hasNewestKey()
      if (isIssuing)
        await this.issuer.renewOwn([...new Set([gossip.self.address, ...this.#hosts()])].filter((host) => !isUnspecified(host)))
      await this.#applyIfReplaced()
      return isIssuing
    })
  }

  /** Asks the seeds, until one answers, for the changes that this node missed while it was off. A seed does this too. */
  async #renew(): Promise<boolean> {
    const isIssuing = await this.#renewOwn()
    let isChanged = false
    let last: unknown
    for (const { host, swarmPort: port } of (await this.#seeds()).slice(0, SEEDS_ASKED)) {
      try {
        isChanged = (await this.#renewAt({ host, port })) || isChanged
        last = undefined
        isChanged = (await this.#proveAddress({ host, port })) || isChanged
        // If the certificate is still not from the newest authority, the next seed is asked, since it may know that authority.
        if (!(await this.#isBehind())) break
      } catch (error) {
        last = error
      }
    }
    if (last === undefined || isChanged || (isIssuing && isOutOfService(last))) return isChanged
    throw last
  }

  /** Returns whether anything has changed. */
  async #renewAt(place: SwarmPlace): Promise<boolean> {
    const { files } = this.issuer
    const material = await this.issuer.material()
    const enrolment = await requestRenewal(place, material, { hosts: this.#hosts() })
    return this.issuer.inTurn(async () => {
      // The node's role may have changed meanwhile. The answer would undo that, so only its state is taken.
      const isOvertaken = (await files.read('node.pem')) !== material.certificate
      const isChanged = await keepEnrolment(files, isOvertaken ? { state: enrolment.state, seeds: [] } : enrolment, material.authorities)
      if (isChanged) await this.apply()
      return isChanged
    })
  }

  /**
   * A seed certifies only the address that a request comes from. A member with several addresses therefore asks again, from the address of
   * its API.
   */
  async #proveAddress(place: SwarmPlace): Promise<boolean> {
    const [localAddress = ''] = this.#hosts()
    if (this.#options.gossip.self.outbound !== undefined) return false
    if ((await this.issuer.isSeed()) || isUnspecified(localAddress) || !(await this.#lacking()).includes(localAddress)) return false
    return this.#renewAt({ ...place, localAddress }).catch((error: unknown) => {
      this.#options.log.debug({ address: localAddress, reason: asPolycastError(error).message }, 'no seed is reached from this address')
      return false
    })
  }

  /** The address of this node's API, followed by its further names. */
  #hosts(): string[] {
    const { bind = this.#options.gossip.self.address, names } = this.#options.api()
    return [bind, ...names].map(normalHost)
  }

  /** The hosts that the certificate should list but does not. */
  async #lacking(): Promise<string[]> {
    const held = hostsOf(new X509Certificate(await this.issuer.files.read('node.pem')))
    return this.#hosts().filter((host) => !held.includes(host))
  }

  async #warnOfLackingNames(): Promise<void> {
    const { api, log } = this.#options
    const lacking = await this.#lacking()
    const names = api().names.filter((name) => lacking.includes(normalHost(name)))
    if (names.length > 0)
      log.warn({ logCode: 'api-alias-refused', names }, "the seeds have not put these names into this node's certificate")
  }

  /** Applies a certificate that this node has issued itself, or that `polycast join` has written while the agent runs. */
  async #applyIfReplaced(): Promise<void> {
    if ((await this.issuer.files.read('node.pem')) !== this.#applied?.certificate) await this.apply()
  }

  /** Notices at once when `polycast join` has replaced the certificate. */
  #watchCertificate(): void {
    const { log } = this.#options
    const giveUp = (error: unknown): void =>
      log.debug({ reason: asPolycastError(error).message }, 'the certificate is not watched; the next renewal finds a new one')
    const look = async (): Promise<void> => {
      if ((await this.issuer.files.read('node.pem')) !== this.#applied?.certificate) this.renewSoon()
    }
    try {
      this.#watcher = watch(this.issuer.files.directory, { persistent: false }, (_change, name) => {
        if (name === 'node.pem') this.issuer.inTurn(look).catch(giveUp)
      }).on('error', giveUp)
    } catch (error) {
      giveUp(error)
    }
  }

  /** The other seeds in random order, so that they share the load. */
  async #seeds(): Promise<SeedPlace[]> {
    const all = [...(await allSeedPlaces(this.issuer.files)), ...this.#liveSeeds()]
    const places = new Map(all.map((place) => [formatAddress(place.host, place.swarmPort), place]))
    const { self } = this.#options.gossip
    places.delete(formatAddress(self.address, self.swarmPort))
    const shuffled = [...places.values()].toSorted(() => Math.random() - 0.5)
    if (self.outbound === undefined) return shuffled
    // The addresses from the operator come first, because they may be the only ones that an outbound member can reach.
    const given = (await readGiven(this.issuer.files, 'given-seeds')).map(({ host, port }) => formatAddress(host, port))
    const rankOf = ({ host, swarmPort }: SeedPlace): number => Number(!given.includes(formatAddress(host, swarmPort)))
    return shuffled.toSorted((a, b) => rankOf(a) - rankOf(b))
  }

  #liveSeeds(): SeedPlace[] {
    const { gossip } = this.#options
    return gossip
      .members()
      .filter(({ isSeed, status, name }) => isSeed && status === 'alive' && name !== gossip.self.name)
      .map(({ address: host, gossipPort, swarmPort }) => ({ host, gossipPort, swarmPort }))
  }

  /** Stores the addresses of the seeds. A seed puts itself first, since it passes this list to joining machines. */
  async #noteSeeds(): Promise<void> {
    const { gossip, dataPlane } = this.#options
    // A retired seed sees no other seeds. It keeps their stored addresses, which it needs to come back.
    if (gossip.isRetired === true) return
    const isSeed = await this.issuer.isSeed()
    const { address: host, gossipPort } = gossip.self
    const own = isSeed ? [{ host, gossipPort, swarmPort: dataPlane.swarmPort }] : []
    this.#notedSeeds = gossip.members().flatMap((member) => (member.isSeed ? member.name : []))
    await keepSeedPlaces(this.issuer.files, [...own, ...this.#liveSeeds()])
    // Dead members may be remembered from before the cluster was secured. Their names must stay free for them.
    if (isSeed) this.#note(gossip.members().flatMap(({ name, status }) => (status === 'alive' ? name : [])))
  }

  #noteSeedsNow(): void {
    this.#noteSeeds().catch((error: unknown) =>
      this.#options.log.debug({ reason: asPolycastError(error).message }, 'the seeds are not noted'),
    )
  }

  /** Batches the names, since thousands of members may join at once. */
  #noteSoon(name: string): void {
    if (this.#newNames.size === 0) {
      this.#options.clock.schedule(NOTE_MS, () => {
        this.#note([...this.#newNames])
        this.#newNames.clear()
      })
    }
    this.#newNames.add(name)
  }

  /** On a seed, marks names as taken, including those that other seeds have given out. */
  #note(names: readonly string[]): void {
    this.issuer
      .isSeed()
      .then((isSeed) => (isSeed ? this.issuer.noteNames(names) : undefined))
      .catch((error: unknown) => this.#options.log.debug({ reason: asPolycastError(error).message }, 'names of members are not noted'))
  }

  /** Removes a failed member from the list if it was revoked, since it will not come back. */
  async #forgetRevoked(name: string): Promise<void> {
    try {
      if (!(await this.issuer.isSeed()) || !(await this.issuer.isRevoked(name))) return
      await this.#options.gossip.forget(name, { isPrune: true })
    } catch (error) {
      this.#options.log.debug({ member: name, reason: asPolycastError(error).message }, 'a revoked member was not removed from the list')
    }
  }

  async #isBehind(): Promise<boolean> {
    const [newest = ''] = await this.issuer.authorities()
    return !new X509Certificate(await this.issuer.files.read('node.pem')).verify(createPublicKey(newest))
  }
}

/** Whether a listed seed is down, or has become a plain member. */
function isOutOfService(error: unknown): boolean {
  return isPolycastError(error, 'seed-unreachable') || isPolycastError(error, 'not-a-seed')
}
