/**
 * All connections of this node's swarm port, dialled or accepted. There is one per pair of nodes, unless both dial at the same moment. Then
 * they use both.
 *
 * An address may pass to another machine at any time. The dialling side therefore names the member that it means, both sides check that,
 * and a mismatch ends the connection. Two machines with the same name are told apart by their instance, which is new at each start.
 */
import { Socket, type Server, type SocketConstructorOpts } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { assert } from '../../../../core/lib/assert.ts'
import { DialPatience } from '../../../../core/swarm/links/link-dials.ts'
import { LinksMachine } from '../../../../core/swarm/links/links-machine.ts'
import { within } from '../../../../system/waiting.ts'
import { awakeClock, systemClock, type Clock } from '../../../../system/time/clock.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { errnoOf, isConnectionRefused } from '../../../../system/errno.ts'
import { parseAddress } from '../../../../system/network/addresses.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import type { PortAnswer } from '../plane-types.ts'
import type { OffsiteLimits } from '../rates/offsite-limits.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import { openDataPort } from './data-port.ts'
import { Link, type DetachedConnection, type Hello, type LinkOptions, type LinkOwner } from './link.ts'
import { LinkRates } from './link-rates.ts'
import { explainFailure } from '../../../../system/network/connection-failure.ts'
import { LinkSeal, refuse, type Sealed } from './link-seal.ts'
import { acceptInto, dialInto, intoLink, sealedInto, type Intake } from './link-sockets.ts'
import { DeadlineTimer } from '../../../../system/time/deadline-timer.ts'
import type { DataPlaneStats } from '../../../monitoring/metrics.ts'
import type { Strangers } from './strangers.ts'
import { announceExit, awaitExit, canLeaveTls, exit, EXIT_PROTOCOL } from './tls-exit.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { isOwnCaller, isOwnListener, LISTENER_REFUSED } from '../../../../system/serving/loopback-peers.ts'
import { Visitors } from './visitors.ts'
import { isOutboundAddress } from '../../../../core/lib/outbound-address.ts'

export interface LinksOptions {
  readonly self: () => Hello
  readonly owner: LinkOwner
  readonly minWindowBytes: number
  readonly maxWindowBytes: number
  readonly dialTimeoutMs: number
  readonly downloadLimit: RateLimit
  readonly offsite: Pick<OffsiteLimits, 'of'>
  /** The counters to which a connection's bytes are added when it closes. */
  readonly counts: DataPlaneStats
  /** Set on a secured node, whose links are all encrypted. */
  readonly trust?: TrustMaterial
  /** Unencrypted links go only to programs of this user and of root (`loopback-peers.ts`). */
  readonly isForOwnUser?: boolean
  /** Takes the encrypted connections that do not become links. */
  readonly strangers: Pick<Strangers, 'serve' | 'noteRefused'>
  /** Takes the connections of outbound members that do not become ordinary links. */
  readonly onOutbound: (purpose: 'standing' | 'splice', sealed: Sealed) => void
  readonly now: () => number
  /** See `NodeParts`. By default the machine's clock. */
  readonly timeouts?: Clock
}

/** Makes a connection with a member in another way than by dialling its address. Rejects with the reason in words. */
export type Way = (signal: AbortSignal) => Promise<Sealed>

/** The callbacks of the code that has dialled or accepted a connection. */
interface LinkEnds {
  readonly onHello: (link: Link) => void
  readonly onLane?: (link: Link) => void
  readonly onClose: (link: Link, reason: string) => void
}

type OtherEnd = Pick<LinkOptions, 'meant' | 'peer' | 'lane' | 'dialParallel' | 'cipher' | 'speaksSecond'>

/** The optional parts of a dial. */
interface Dial {
  readonly onConnect?: () => void
  readonly way?: Way
  /** If this is set, the connection may leave TLS. It is called when that happens. */
  readonly onExit?: () => void
  /** Puts a token into the hello. If `onDetached` is set, the connection is for a lane, and the dial calls it instead of resolving. */
  readonly lane?: { readonly token: string; readonly onDetached?: (connection: DetachedConnection) => void }
}

const MAX_LINKS = 16_384
/** How long a known node has to answer when another connection claims its name. */
export const RIVAL_MS = 2000
/** How often the certificates of open links are examined again, because they may expire. */
const EXAMINE_EVERY_MS = 60_000
/** The most bytes that one connection's keys may encrypt, with a margin until the next check (RFC 8446 §5.5: 2^24.5 records). */
const MAX_SEALED_BYTES = 2 ** 38
/** How many members are dialled at once after this node's address has changed. */
const REDIALS = 32
/** How long an address is dialled only in TLS. It is not for good, because the cause may have been a restart. */
const TLS_ONLY_MS = 3_600_000

export class Links {
  readonly #options: LinksOptions
  readonly #all: Set<Link> = new Set()
  readonly #byName: Map<string, Link> = new Map()
  readonly #byAddress: Map<string, Link> = new Map()
  readonly #dialling: Map<string, Promise<Link>> = new Map()
  /** Addresses that were reached only in TLS, and when. A firewall on the way to them may drop other bytes. */
  readonly #tlsOnly: Map<string, number> = new Map()
  /** The accepted connections that are leaving TLS. They are neither visitors nor links. */
  #exits = 0
  #isClosed = false
  /** The number of changes of the trust material so far. */
  #trustChanges = 0
  readonly #machine: LinksMachine
  readonly #patience: DialPatience
  /** The rates of the last transfers, by member. */
  readonly rates: LinkRates = new LinkRates()
  /** Set on a secured node. */
  readonly seal: LinkSeal | undefined
  readonly #visitors: Visitors = new Visitors()
  readonly #examining: NodeJS.Timeout | undefined
  #server: Server | undefined
  /** Wakes the machine. */
  readonly #timer: DeadlineTimer

  constructor(options: LinksOptions) {
    this.#options = options
    this.#patience = new DialPatience(options.dialTimeoutMs)
    this.#machine = new LinksMachine(options)
    if (options.trust !== undefined) {
      this.seal = new LinkSeal(options.trust, options.timeouts)
      this.#examining = setInterval(() => this.#examine(), EXAMINE_EVERY_MS).unref()
    }
    const wake = (): void => {
      this.#machine.handleTimeout(options.now())
      this.#timer.arm(this.#machine.nextDeadline())
    }
    this.#timer = new DeadlineTimer(wake, { clock: options, isLazy: true })
  }

  /** Listens; resolves with the port. Rejects with `address-in-use` or `address-unusable`. */
  async listen(host: string, port: number): Promise<number> {
    const opened = await openDataPort(host, port, (socket) => this.accept(socket))
    this.#server = opened.server
    return opened.port
  }

  /** Takes over the descriptor of a connection that another thread has accepted. */
  adopt(fd: number): void {
    this.accept(new Socket({ fd, readable: true, writable: true, pauseOnCreate: true } as SocketConstructorOpts))
  }

  /**
   * Asks the other ends to close all links, and resolves with whether no connection is left (docs/specs/25-links.md §1). This end closes
   * none itself, because a call might be on its way. `ask` makes the call `swarm.close`.
   */
  async requestClose(ask: (link: Link, frames: number) => Promise<unknown>): Promise<boolean> {
    const links = [...this.#all].filter((link) => link.remote !== undefined && link.lane === undefined && link.pendingClose === undefined)
    for (const link of links) link.expectClose()
    // The call fails if the link is closed as requested.
    await Promise.allSettled(links.map((link) => ask(link, link.receivedFrames)))
    return this.#all.size + this.#visitors.size + this.#exits + this.#dialling.size === 0
  }

  /**
   * Serves `swarm.close`: closes the link if the other end has seen every frame that this end has sent.
   * While a dial is running the link stays open, because the dial may yet return it.
   */
  serveClose(link: Link, frames: unknown): void {
    if (frames === link.sentFrames && this.#dialling.size === 0) link.close('the link is not needed any more')
  }

  /** Replaces the trust material of a secured node. Links to nodes that are no longer trusted end at once. */
  setTrust(material: TrustMaterial): void {
    assert(this.seal !== undefined, 'a node that was started with trust material')
    const hasOtherRole = this.seal.replace(material)
    this.#trustChanges++
    this.#examine()
    // The other ends take this node's rights from the certificate that they saw in the handshake.
    if (hasOtherRole) void this.#reconnect('the node has another role now')
  }

  byName(name: string): Link | undefined {
    const link = this.#byName.get(name)
    return link?.pendingClose === undefined ? link : undefined
  }

  /** All connections, greeted or not. */
  get all(): ReadonlySet<Link> {
    return this.#all
  }

  get count(): number {
    return this.#all.size
  }

  /**
   * Returns the existing link to an address, or dials one. With a name only that member is accepted, and a link that it has made from
   * another address will do. Rejects with `member-unreachable`, which names any other node that answers there.
   */
  dial(address: string, name?: string, way?: Way): Promise<Link> {
    const isNowhere = this.#options.self().address === ''
    if (isNowhere)
      return Promise.reject(fail('member-unreachable', { address, reason: 'this node has no address yet that others could reach' }))
    const existing = this.#byAddress.get(address)
    const known = name === undefined ? undefined : this.#byName.get(name)
    const pendingClose = existing?.pendingClose ?? known?.pendingClose
    if (pendingClose !== undefined) return pendingClose.then(() => this.dial(address, name, way))
    if (existing !== undefined && (name === undefined || existing.name === name)) return Promise.resolve(existing)
    const key = `${address} ${name ?? ''}`
    const running = this.#dialling.get(key)
    if (running !== undefined) return running
    const dialled = this.#dialLink(address, name, { way })
    const dialling = (known === undefined ? dialled : firstOf(known.answers(), dialled)).finally(() => this.#dialling.delete(key))
    this.#dialling.set(key, dialling)
    return dialling
  }

  /** Makes a connection for a lane of a bundle. It is greeted and authenticated like a link. Rejects with `member-unreachable`. */
  dialLane(address: string, name: string, token: string): Promise<DetachedConnection> {
    return new Promise((onDetached, reject) => void this.#dial(address, name, { lane: { token, onDetached } }).catch(reject))
  }

  /**
   * Tests a member's port with a new connection, because an existing one may have been made from the other side. The new link stays if it
   * is the only one, as the member may have begun to use it. Never rejects, and takes at most `timeoutMs`.
   */
  async tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer> {
    if (this.#options.self().address === '')
      return { result: 'unreachable', reason: 'this node has no address yet that others could reach' }
    const known = this.#byName.get(name)
    let isConnected = false
    // The connection stays in TLS, since there is no time for a second dial.
    const tried = this.#dial(address, name, { onConnect: () => (isConnected = true) }).then(
      (link): PortAnswer => {
        if (known?.isClosed === false) link.close('the port was tried')
        return { result: 'answered', reason: '' }
      },
      (raw: unknown): PortAnswer => {
        const { params, cause } = asPolycastError(raw)
        const result = isConnected ? 'closed' : isConnectionRefused(raw) ? 'refused' : cause === undefined ? 'silent' : 'unreachable'
        return { result, reason: String(params['reason']) }
      },
    )
    const answer = await within(this.#options.timeouts ?? awakeClock, timeoutMs, tried)
    return answer ?? { result: isConnected ? 'closed' : 'silent', reason: `no answer within ${timeoutMs} ms` }
  }

  /**
   * Called when this node's address has changed. Links from the old address are dead, so all are closed. Their peers are dialled again,
   * because a peer with a link finds this node by its name.
   */
  moved(): Promise<void> {
    return this.#reconnect('the node has another address now')
  }

  async #reconnect(reason: string): Promise<void> {
    const others = [...this.#all].flatMap(({ remote }) => (remote === undefined ? [] : [remote]))
    for (const link of this.#all) link.close(reason)
    for (let first = 0; first < others.length; first += REDIALS) {
      const dials = others.slice(first, first + REDIALS).map(({ address, name }) => this.dial(address, name))
      // A node that cannot be reached now is dialled again when it is needed.
      await Promise.allSettled(dials)
    }
  }

  /** Adds the bytes of the open connections, or of the given ones. */
  addBytes(stats: DataPlaneStats, links: Iterable<Link> = this.#all): void {
    for (const { sentBytes, receivedBytes } of links) {
      stats['link.sentBytes'] += sentBytes
      stats['link.receivedBytes'] += receivedBytes
    }
  }

  close(): void {
    this.#isClosed = true
    this.#server?.close()
    clearInterval(this.#examining)
    this.#visitors.close()
    for (const link of this.#all) link.close('the agent is shutting down')
    this.#timer.stop()
  }

  /** Dials a link that leaves TLS if it can. If no hello comes after that, it dials once more and stays in TLS. */
  async #dialLink(address: string, name: string | undefined, dial: Dial): Promise<Link> {
    const isTlsOnly = this.#options.now() - (this.#tlsOnly.get(address) ?? -Infinity) < TLS_ONLY_MS
    if (this.seal === undefined || isTlsOnly || !canLeaveTls()) return this.#dial(address, name, dial)
    let hasExited = false
    try {
      return await this.#dial(address, name, { ...dial, onExit: () => (hasExited = true) })
    } catch (error) {
      if (!hasExited || this.#isClosed) throw error
      const link = await this.#dial(address, name, dial)
      remember(this.#tlsOnly, address, this.#options.now(), MAX_LINKS)
      return link
    }
  }

  #dial(address: string, name: string | undefined, { onConnect, onExit, lane, way }: Dial = {}): Promise<Link> {
    const target = parseAddress(address, 0)
    if (target === undefined) return Promise.reject(fail('member-unreachable', { address, reason: 'that is not an address' }))
    if (way === undefined && isOutboundAddress(address))
      return Promise.reject(fail('member-unreachable', { address, reason: 'it only connects outwards' }))
    return new Promise((resolve, reject) => {
      const abort = new AbortController()
      let socket: Socket | undefined
      const giveUp = (reason: string, cause?: Error): void => {
        clearTimeout(timer)
        const errno = errnoOf(cause)
        const isSilent = cause === undefined && socket?.connecting === false
        abort.abort()
        socket?.destroy()
        reject(fail('member-unreachable', { address, reason, errno: errno || undefined, port: isSilent ? 'open' : undefined }, cause))
      }
      const startedAt = this.#options.now()
      const { limitMs } = this.#patience
      const timer = setTimeout(() => {
        this.#patience.failed(limitMs)
        giveUp(`no answer within ${Math.round(limitMs)} ms`)
      }, limitMs)
      const ends: LinkEnds = {
        onLane: (which) => {
          clearTimeout(timer)
          if (lane?.onDetached === undefined) which.close('it took a parallel connection for a lane')
          else which.detach(lane.onDetached)
        },
        onHello: (which) => {
          if (lane?.onDetached !== undefined) return
          clearTimeout(timer)
          resolve(which)
          if (lane !== undefined) return this.#options.owner.onLane(which, lane.token)
          this.#patience.answered(this.#options.now() - startedAt)
          if (this.#byAddress.get(address)?.name !== which.name) this.#byAddress.set(address, which)
          this.#greeted(which, true)
        },
        onClose: (which, reason) => {
          clearTimeout(timer)
          if (this.#byAddress.get(address) === which) this.#byAddress.delete(address)
          reject(fail('member-unreachable', { address, reason }))
        },
      }
      const dialParallel = (token: string): Promise<Link> => this.#dial(address, name, { way, lane: { token } })
      const other = { meant: name, lane: lane?.token, dialParallel }
      if (way !== undefined) {
        const link = ({ peer, socket: made }: Sealed): void => this.#linkSealed((socket = made), { ...other, peer }, ends)
        return void way(abort.signal).then(link, (error: Error) => giveUp(error.message, error))
      }
      const intake: Intake = { link: undefined, onRead: this.#onRead }
      const sealed = this.seal?.dial(target, name, 'link', onExit !== undefined)
      const own = (socket = sealed?.socket ?? dialInto(target, intake))
      own.once('error', (error) => giveUp(explainFailure(error, 'member'), error))
      own.once('connect', () => {
        onConnect?.()
        if (sealed !== undefined) return
        if (this.#options.isForOwnUser === true && !isOwnListener(own)) giveUp(LISTENER_REFUSED, new Error(LISTENER_REFUSED))
        else intake.link = this.#link(own, other, ends)
      })
      sealed?.socket.once('secureConnect', () => {
        const peer = sealed.peer()
        const wrong = typeof peer === 'string' ? peer : this.#otherThan(name, peer.identity)
        if (typeof peer === 'string' || wrong !== undefined) {
          clearTimeout(timer)
          refuse(own, wrong!)
          return reject(fail('member-unreachable', { address, reason: wrong! }))
        }
        if (sealed.socket.alpnProtocol !== EXIT_PROTOCOL) return this.#linkSealed(sealed.socket, { ...other, peer }, ends)
        const trustChanges = this.#trustChanges
        const onClose = (): void => giveUp('the connection ended', new Error('it ended after the handshake'))
        own.once('close', onClose)
        awaitExit(sealed.socket, (isLeaving) => {
          own.off('close', onClose)
          if (!isLeaving) return this.#linkSealed(sealed.socket, { ...other, peer }, ends)
          socket = this.#linkExited(sealed.socket, { ...other, peer }, ends, trustChanges)?.socket
          if (socket === undefined) giveUp('this process has no file descriptor left')
          else onExit!()
        })
      })
    })
  }

  /** The reason why the node that answered a dial is the wrong one, if it is. */
  #otherThan(name: string | undefined, remote: Pick<Hello, 'name'> & Partial<Hello>): string | undefined {
    if (name === undefined || remote.name === name) return undefined
    const self = this.#options.self()
    const isSelf = remote.instance === undefined ? remote.name === self.name : Buffer.from(remote.instance).equals(self.instance)
    return `${isSelf ? 'this node itself' : remote.name} answers there, not ${name}`
  }

  /** Takes a connection on which nothing was read yet, however it has come. */
  accept(socket: Socket): void {
    // A node that has no address yet accepts no connections, because its hello would announce a wrong one.
    if (this.#all.size >= MAX_LINKS || this.#options.self().address === '') return void socket.destroy()
    const ends: LinkEnds = {
      onHello: (which) => (which.lane === undefined ? this.#greeted(which, false) : this.#options.owner.onLane(which, which.lane)),
      onClose: () => undefined,
    }
    if (this.seal !== undefined) return void this.#receive(socket, this.seal, ends)
    if (this.#options.isForOwnUser === true && !isOwnCaller(socket)) return void socket.destroy()
    const intake: Intake = { link: undefined, onRead: this.#onRead }
    intake.link = this.#link(acceptInto(socket, intake), {}, ends)
  }

  async #receive(socket: Socket, seal: LinkSeal, ends: LinkEnds): Promise<void> {
    const { strangers } = this.#options
    const from = socket.remoteAddress ?? 'an unknown address'
    const visit = await this.#visitors.receive(socket, () => seal.accept(socket))
    if (visit === undefined) return
    if (typeof visit === 'string') strangers.noteRefused(from, visit)
    else if (visit.type === 'link') await this.#acceptLink(visit, ends)
    else if (visit.type === 'join') {
      void strangers.serve(visit.socket)
      if (visit.socket.destroyed) this.#visitors.slowDown(from)
    } else this.#options.onOutbound(visit.type, visit)
  }

  async #acceptLink({ socket, peer }: Sealed, ends: LinkEnds): Promise<void> {
    if (socket.alpnProtocol !== EXIT_PROTOCOL) return this.#linkSealed(socket, { peer }, ends)
    const trustChanges = this.#trustChanges
    this.#exits++
    const isAnnounced = await announceExit(socket)
    this.#exits--
    if (isAnnounced && !this.#isClosed) this.#linkExited(socket, { peer, speaksSecond: true }, ends, trustChanges)
    else socket.destroy()
  }

  /** Ends links whose peer is no longer trusted, or whose keys have reached their limit. New links are dialled when needed. */
  #examine(): void {
    for (const link of this.#all) {
      const peer = this.seal?.examine(link.peer?.certificate)
      if (typeof peer === 'string') link.close(peer)
      else if (Math.max(link.sentBytes, link.receivedBytes) > MAX_SEALED_BYTES) link.close('its encryption keys have reached their limit')
    }
  }

  readonly #onRead = (link: Link, count: number): void => {
    link.read(count)
    this.#taken(link, count)
  }

  readonly #onTurn = (link: Link, count: number, untakenBytes: number): void => {
    link.hear()
    link.awaitMore(count, Infinity, untakenBytes)
    this.#taken(link, count)
  }

  readonly #taken = (link: Link, count: number): number => {
    const { downloadLimit, offsite } = this.#options
    const offsiteLimit = offsite.of('download', link.remote)
    downloadLimit.take(count)
    offsiteLimit?.take(count)
    const waitMs = Math.max(downloadLimit.waitMs(), offsiteLimit?.waitMs() ?? 0)
    link.restForLimit(waitMs)
    this.#timer.arm(this.#machine.nextDeadline())
    return waitMs
  }

  #linkSealed(socket: TLSSocket, other: OtherEnd, ends: LinkEnds): void {
    sealedInto(socket, this.#link(socket, other, ends), this.#onTurn)
  }

  /**
   * Returns undefined, and ends the connection, if the process has no descriptor left. `trustChanges` is the count from when the peer was
   * examined: it may have been revoked since.
   */
  #linkExited(socket: TLSSocket, other: OtherEnd, ends: LinkEnds, trustChanges: number): Link | undefined {
    const intake: Intake = { link: undefined, onRead: this.#onRead }
    const exited = exit(socket, other.speaksSecond === true ? 'accepting' : 'dialling', intoLink(intake))
    intake.link = exited && this.#link(exited.socket, { ...other, cipher: exited.cipher }, ends)
    if (trustChanges !== this.#trustChanges) this.#examine()
    return intake.link
  }

  #link(socket: Socket, other: OtherEnd, ends: LinkEnds): Link {
    const { self, owner, now, downloadLimit, offsite } = this.#options
    let isRight = false
    const link: Link = new Link(socket, {
      ...other,
      ...{ self: self(), owner, links: this.#machine, rates: this.rates, now, onTaken: this.#taken, onLane: ends.onLane },
      downloadBytesPerSec: () => Math.min(downloadLimit.bytesPerSec, offsite.of('download', link.remote)?.bytesPerSec ?? Infinity),
      onHello: (which) => {
        const remote = which.remote!
        const certified = which.peer?.identity.name ?? remote.name
        const wrong =
          certified === remote.name
            ? this.#otherThan(other.meant, remote)
            : `its certificate belongs to ${certified}, not to ${remote.name}`
        if (wrong !== undefined) return which.close(wrong)
        isRight = which.lane === undefined
        ends.onHello(which)
      },
      onClose: (which, reason) => {
        ends.onClose(which, reason)
        this.#all.delete(which)
        this.addBytes(this.#options.counts, [which])
        if (isRight) this.#gone(which, reason)
      },
    })
    this.#all.add(link)
    this.#timer.arm(this.#machine.nextDeadline())
    return link
  }

  /** Registers a link after its hello. `isMeant` is true if this node dialled the link, at the address that the membership gives. */
  #greeted(link: Link, isMeant: boolean): void {
    const { name, address, instance } = link.remote!
    const known = this.#byName.get(name)
    if (known !== undefined) {
      const isSame = Buffer.from(known.remote!.instance).equals(instance)
      const isElsewhere = known.remote!.address !== address
      if (!isSame && isElsewhere && !isMeant) void this.#settle(known, link)
      else if (!isSame) known.close('the node has restarted')
      else if (isElsewhere) known.close('the node has another address now')
    }
    if (!this.#byName.has(name)) this.#byName.set(name, link)
    if (!this.#byAddress.has(address)) this.#byAddress.set(address, link)
    this.#options.owner.onHello(link)
  }

  /** A newcomer at another address claims a known name. Either the node has restarted there, or two machines have the same name. */
  async #settle(known: Link, newcomer: Link): Promise<void> {
    const isThere = (await within(this.#options.timeouts ?? systemClock, RIVAL_MS, known.answers())) !== undefined
    const { name, address } = known.remote!
    if (isThere) newcomer.close(`another machine is called ${name}, at ${address}: each agent needs a name of its own`)
    else known.close('the node has restarted')
  }

  #gone(link: Link, reason: string): void {
    const { address } = link.remote!
    if (this.#byAddress.get(address) === link) this.#byAddress.delete(address)
    if (this.#byName.get(link.name) === link) {
      this.#byName.delete(link.name)
      for (const other of this.#all)
        if (other.name === link.name && other.lane === undefined && !other.isClosed) this.#byName.set(link.name, other)
    }
    this.#options.owner.onClose(link, reason)
  }
}

/** Resolves with the existing link if that answers before the dial succeeds, and otherwise with the dialled link. */
async function firstOf(known: Promise<Link | undefined>, dialled: Promise<Link>): Promise<Link> {
  const failed = dialled.catch(async (error: unknown) => (await known) ?? Promise.reject(error))
  return Promise.race([known.then((link) => link ?? dialled), failed])
}
