/**
 * The connections that an outbound member makes (docs/specs/22-outbound.md §1, §5): to a seed for its standing link, and to any member for
 * chunks.
 *
 * The addresses that the operator gave come first, since they may be the only ones that a firewall or a proxy lets through.
 * The one that has led to a seed is the member's entrance. Through it, that seed splices a connection to any member that cannot be dialled.
 */
import { formatAddress, isUnspecified, parseAddress } from '../../../../system/network/addresses.ts'
import { readGiven, readSeedPlaces } from '../../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../../credentials/certificates/trust-files.ts'
import { firstWay } from '../../../../system/first-way.ts'
import { explainFailure } from '../../../../system/network/connection-failure.ts'
import { dialHost, dialPath } from '../../../../system/network/dial.ts'
import { lanMark } from '../../../../system/network/lan-mark.ts'
import { SilenceTimer } from '../../../../system/time/silence-timer.ts'
import { connectOutwards, waysTried } from '../../sources/proxies/tunnel.ts'
import type { OutboundSettings, WorkerOptions } from '../data-plane-protocol.ts'
import type { Purpose, Sealed } from '../links/link-seal.ts'
import type { Way } from '../links/links.ts'
import type { MemberPlace } from '../links/member-places.ts'
import type { OutboundParts } from './outbound-parts.ts'
import { requestSplice } from './splices.ts'

/** The time that a way has before the next one is tried as well. It covers the proxy's late start, and a handshake on a long line. */
const HEAD_START_MS = 2000
/** An address of a seed is given up if the connection, or the handshake after it, takes this long. */
const SEED_MS = 10_000
/** A machine at the same site answers within this time. */
const LAN_MS = 1500

type Target = NonNullable<OutboundSettings['entrance']>

export class WaysOut {
  readonly #parts: OutboundParts
  readonly #options: WorkerOptions
  readonly #settings: OutboundSettings
  /** The address of the last connection that went through the proxy. It is usually the entrance's. */
  #proxiedAddress: string | undefined
  #entrance: { readonly target: Target; readonly seed: string } | undefined

  constructor(parts: OutboundParts, options: WorkerOptions, settings: OutboundSettings) {
    this.#parts = parts
    this.#options = options
    this.#settings = settings
  }

  /** Makes the standing link. After each failure the attempts start at the next address, because a seed that is full still answers. */
  async dialSeed(failures: number, signal: AbortSignal): Promise<void> {
    const targets = await this.#seedAddresses()
    if (targets.length === 0) throw new Error('it knows the address of no seed; give one with polycast up --join')
    const first = failures % targets.length
    const ways = [...targets.slice(first), ...targets.slice(0, first)].map((target) => async (ended: AbortSignal) => {
      const late = new SilenceTimer(SEED_MS)
      try {
        const sealed = await this.#open(target, undefined, 'standing', AbortSignal.any([ended, late.signal]), late)
        if (sealed.peer.identity.role === 'seed') return { ...sealed, target }
        sealed.socket.destroy()
        throw new Error(`${sealed.peer.identity.name} is no seed`)
      } catch (error) {
        const silence = `no answer within ${SEED_MS / 1000} s${waysTried(target, this.#settings.proxies)}`
        const reason = late.signal.aborted ? silence : explainFailure(error, 'seed')
        throw new Error(`${formatAddress(target.host, target.port)}: ${reason}`, { cause: error })
      } finally {
        late.stop()
      }
    })
    const found = await firstWay(ways, { headStartMs: HEAD_START_MS, signal, discard })
    // The system knows the router's hardware address only after a connection.
    const { mark, isUnique } = await lanMark()
    if (found.socket.destroyed) throw new Error(`${found.peer.identity.name} has ended the connection`)
    this.#entrance = { target: found.target, seed: found.peer.identity.name }
    await this.#parts.standing.add(found, 'member', { mark, site: this.#settings.site || (isUnique ? mark : '') })
  }

  /**
   * Returns the way to connect to a member. A splice between outbound members uses the lines of both sites.
   * So unless `isNeeded` is set, an outbound member is tried only within this site.
   */
  to({ name, address, outbound }: MemberPlace, purpose: Purpose, isNeeded: boolean): Way {
    const { places, seal, name: self } = this.#parts
    const entrance = this.#entrance
    const ways: Way[] = []
    if (entrance?.seed === name) ways.push((signal) => this.#open(entrance.target, name, purpose, signal))
    if (entrance?.seed === name && this.#settings.entrance !== undefined) return ways[0]!
    const target = parseAddress(outbound?.lanAddress ?? address, 0)
    const isEntrance = ways.length > 0 && target?.host === entrance?.target.host && target?.port === entrance?.target.port
    if (target !== undefined && !isUnspecified(target.host) && !isEntrance) {
      if (outbound === undefined) ways.push((signal) => this.#open(target, name, purpose, signal))
      else if (outbound.site === places.byName(self)?.outbound?.site) ways.push((signal) => this.#openAtSite(target, name, signal))
    }
    if (entrance !== undefined && (outbound === undefined || isNeeded))
      ways.push(async (signal) => {
        const leg = await this.#open(entrance.target, undefined, 'splice', signal)
        return seal.open(await requestSplice(leg, name, signal), name, purpose, signal)
      })
    return (signal) => firstWay(ways, { headStartMs: HEAD_START_MS, signal, discard })
  }

  async #open(target: Target, name: string | undefined, purpose: Purpose, signal: AbortSignal, silence?: SilenceTimer): Promise<Sealed> {
    if (target.path !== undefined) return this.#parts.seal.open(await dialPath(target.path, signal), name, purpose, signal)
    const address = formatAddress(target.host, target.port)
    const { proxies } = this.#settings
    const isProxyFirst = address === this.#proxiedAddress
    const { socket, isProxied } = await connectOutwards(target, { proxies, caFile: this.#options.source.caFile, isProxyFirst }, signal)
    silence?.hear()
    if (isProxied || isProxyFirst) this.#proxiedAddress = isProxied ? address : undefined
    return this.#parts.seal.open(socket, name, purpose, signal, target.host)
  }

  async #openAtSite(target: Target, name: string, signal: AbortSignal): Promise<Sealed> {
    const socket = await dialHost(target, AbortSignal.any([signal, AbortSignal.timeout(LAN_MS)])).catch((error: unknown) => {
      throw new Error(`it does not answer at ${formatAddress(target.host, target.port)}`, { cause: error })
    })
    return this.#parts.seal.open(socket, name, 'link', signal)
  }

  /** The seeds' addresses. The given and the learned ones are each shuffled, so that members spread over the seeds. */
  async #seedAddresses(): Promise<Target[]> {
    if (this.#settings.entrance !== undefined) return [this.#settings.entrance]
    const files = new TrustFiles(this.#options.dataDirectory)
    const learned = (await readSeedPlaces(files)).map(({ host, swarmPort: port }) => ({ host, port }))
    const all = [await readGiven(files, 'given-seeds'), learned].flatMap((targets) => targets.toSorted(() => Math.random() - 0.5))
    return [...new Map(all.map((target) => [formatAddress(target.host, target.port), target])).values()]
  }
}

function discard({ socket }: Sealed): void {
  socket.destroy()
}
