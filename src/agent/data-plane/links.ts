/**
 * All connections of this node's swarm port: dialled when somebody is needed, accepted when somebody comes, one per pair of
 * nodes as far as it can be helped (two that dial each other at the same moment use both).
 *
 * An address may belong to another machine than a moment ago. So whoever dials says whom it means, both sides compare that with who is
 * there, and nothing else is said where it is another one. Who is known by a name is told from another machine of the same name by the
 * instance, which differs from start to start.
 */
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { assert } from '../../core/lib/assert.ts'
import { DialPatience } from '../../core/swarm/link-dials.ts'
import { LinksMachine } from '../../core/swarm/links-machine.ts'
import { within } from '../base/waiting.ts'
import { systemClock } from '../base/clock.ts'
import { asPolycastError, fail } from '../base/errors.ts'
import { fromErrno } from '../base/errno.ts'
import { formatAddress, parseAddress } from '../base/addresses.ts'
import type { TrustMaterial } from '../certificates/material.ts'
import type { PortAnswer } from './data-plane.ts'
import type { RateLimit } from './rate-limit.ts'
import { Link, type Hello, type LinkOptions, type LinkOwner } from './link.ts'
import { LinkRates } from './link-rates.ts'
import { explainSealed, LinkSeal, refuse } from './link-seal.ts'
import { acceptInto, dialInto, sealedInto, type Intake } from './link-sockets.ts'
import { DeadlineTimer } from '../base/deadline-timer.ts'

export interface LinksOptions {
  readonly self: () => Hello
  readonly owner: LinkOwner
  readonly minWindowBytes: number
  readonly maxWindowBytes: number
  readonly dialTimeoutMs: number
  readonly downloadLimit: RateLimit
  /** Of a secured node, whose links are all encrypted. */
  readonly trust?: TrustMaterial | undefined
  /** Takes an encrypted connection of somebody who wants to become a member. */
  readonly onJoin?: (socket: TLSSocket) => void
  /** Somebody at this IP address was sent away. */
  readonly onRefused?: (address: string, reason: string) => void
  readonly now: () => number
}

/** What whoever has made or taken a connection wants to know of its link. */
interface LinkEnds {
  /** Undefined where the other side is who it is to be. */
  readonly wrongAbout: (remote: Hello) => string | undefined
  readonly onHello: (link: Link) => void
  readonly onClose: (link: Link, reason: string) => void
}

const MAX_LINKS = 16_384
/** Of those who have not shown yet who they are the oldest has to go for another one: members need milliseconds for that. */
const MAX_VISITORS = 2048
/** For so long one who is known by a name has time to answer when another one comes by it, ms. */
const RIVAL_MS = 2000
/** Certificates of open links are looked at again so often, ms: some expire. */
const EXAMINE_EVERY_MS = 60_000
/** So much may be encrypted by one connection's keys, bytes, with room for what goes over it until that is noticed (RFC 8446 §5.5: 2^24.5 records). */
const MAX_SEALED_BYTES = 2 ** 38
/** Members that are dialled at once after this node has moved. */
const REDIALS = 32

export class Links {
  readonly #options: LinksOptions
  readonly #all: Set<Link> = new Set()
  readonly #byName: Map<string, Link> = new Map()
  readonly #byAddress: Map<string, Link> = new Map()
  readonly #dialling: Map<string, Promise<Link>> = new Map()
  readonly #machine: LinksMachine
  readonly #patience: DialPatience
  /** Of what was sent, by member. */
  readonly rates: LinkRates = new LinkRates()
  readonly #seal: LinkSeal | undefined
  /** Accepted connections of which it is not known yet what they are for, the oldest first. */
  readonly #visitors: Set<Socket> = new Set()
  readonly #examining: NodeJS.Timeout | undefined
  #server: Server | undefined
  /** The machine's. */
  readonly #timer: DeadlineTimer
  /** Bytes of connections that are gone. */
  #endedSentBytes = 0
  #endedReceivedBytes = 0

  constructor(options: LinksOptions) {
    this.#options = options
    this.#patience = new DialPatience(options.dialTimeoutMs)
    this.#machine = new LinksMachine(options)
    if (options.trust !== undefined) {
      this.#seal = new LinkSeal(options.trust)
      this.#examining = setInterval(() => this.#examine(), EXAMINE_EVERY_MS).unref()
    }
    const wake = (): void => {
      this.#machine.handleTimeout(options.now())
      this.#timer.arm(this.#machine.nextDeadline())
    }
    this.#timer = new DeadlineTimer(wake, { clock: options, isLazy: true })
  }

  /** Listens; resolves with the port. Rejects with `address-in-use` or `address-unusable`. */
  listen(host: string, port: number): Promise<number> {
    const server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => this.#accept(socket))
    this.#server = server
    return new Promise((resolve, reject) => {
      server.once('error', (error) => reject(fromErrno(error, { doing: 'listen', address: formatAddress(host, port), purpose: 'swarm' })))
      server.listen({ host, port, backlog: 1024 }, () => resolve((server.address() as AddressInfo).port))
    })
  }

  /** What a secured node trusts from now on: links of those whom it trusts no more end at once. */
  setTrust(material: TrustMaterial): void {
    assert(this.#seal !== undefined, 'a node that was started with trust material')
    this.#seal.replace(material)
    this.#examine()
  }

  byName(name: string): Link | undefined {
    return this.#byName.get(name)
  }

  get count(): number {
    return this.#all.size
  }

  /**
   * A link to the node at an address: the one that is there, or a new one; where a name is given, to that member alone, also by a link that
   * it has made from elsewhere. Rejects with `member-unreachable`, which says who else answers there.
   */
  dial(address: string, name?: string): Promise<Link> {
    const isNowhere = this.#options.self().address === ''
    if (isNowhere)
      return Promise.reject(fail('member-unreachable', { address, reason: 'this node has no address yet that others could reach' }))
    const existing = this.#byAddress.get(address)
    if (existing !== undefined && (name === undefined || existing.name === name)) return Promise.resolve(existing)
    const key = `${address} ${name ?? ''}`
    const running = this.#dialling.get(key)
    if (running !== undefined) return running
    const known = name === undefined ? undefined : this.#byName.get(name)
    const dialled = this.#dial(address, name)
    const dialling = (known === undefined ? dialled : firstOf(known.answers(), dialled)).finally(() => this.#dialling.delete(key))
    this.#dialling.set(key, dialling)
    return dialling
  }

  /**
   * Tries the port of a member by a new connection: one that is there already may have been made from the other side. It stays where it is
   * the only one, as the member may have begun to use it. Never rejects, and takes no longer than the time that is given.
   */
  async tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer> {
    if (this.#options.self().address === '')
      return { result: 'unreachable', reason: 'this node has no address yet that others could reach' }
    const known = this.#byName.get(name)
    let isConnected = false
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<PortAnswer>((resolve) => {
      timer = setTimeout(() => {
        resolve({ result: isConnected ? 'closed' : 'silent', reason: `no answer within ${timeoutMs} ms` })
      }, timeoutMs)
    })
    const tried = this.#dial(address, name, () => (isConnected = true)).then(
      (link): PortAnswer => {
        if (known?.isClosed === false) link.close('the port was tried')
        return { result: 'answered', reason: '' }
      },
      (raw: unknown): PortAnswer => {
        const { params, cause } = asPolycastError(raw)
        const isRefused = (cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNREFUSED'
        const result = isConnected ? 'closed' : isRefused ? 'refused' : cause === undefined ? 'silent' : 'unreachable'
        return { result, reason: String(params['reason']) }
      },
    )
    const answer = await Promise.race([tried, late])
    clearTimeout(timer)
    return answer
  }

  /**
   * This node has another address now. Links from addresses that it does not have any more are dead; and by the others, whoever has a link
   * with it finds it by its name, so that all whom it had one with are dialled again.
   */
  async moved(): Promise<void> {
    const others = [...this.#all].flatMap(({ remote }) => (remote === undefined ? [] : [remote]))
    for (const link of this.#all) link.close('the node has another address now')
    for (let first = 0; first < others.length; first += REDIALS) {
      const dials = others.slice(first, first + REDIALS).map(({ address, name }) => this.dial(address, name))
      // Who cannot be reached now is dialled again by whoever needs it.
      await Promise.allSettled(dials)
    }
  }

  totals(): { sentBytes: number; receivedBytes: number } {
    let sentBytes = this.#endedSentBytes
    let receivedBytes = this.#endedReceivedBytes
    for (const link of this.#all) {
      sentBytes += link.sentBytes
      receivedBytes += link.receivedBytes
    }
    return { sentBytes, receivedBytes }
  }

  close(): void {
    this.#server?.close()
    clearInterval(this.#examining)
    for (const visitor of this.#visitors) visitor.destroy()
    for (const link of this.#all) link.close('the agent is shutting down')
    this.#timer.stop()
  }

  #dial(address: string, name: string | undefined, onConnect: () => void = () => undefined): Promise<Link> {
    const target = parseAddress(address, 0)
    if (target === undefined) return Promise.reject(fail('member-unreachable', { address, reason: 'that is no address' }))
    return new Promise((resolve, reject) => {
      const giveUp = (reason: string, cause?: Error): void => {
        clearTimeout(timer)
        socket.destroy()
        reject(fail('member-unreachable', { address, reason }, cause))
      }
      const startedAt = this.#options.now()
      const { limitMs } = this.#patience
      const timer = setTimeout(() => {
        this.#patience.failed(limitMs)
        giveUp(`no answer within ${Math.round(limitMs)} ms`)
      }, limitMs)
      const ends: LinkEnds = {
        wrongAbout: (remote) => this.#otherThan(name, remote),
        onHello: (which) => {
          clearTimeout(timer)
          this.#patience.answered(this.#options.now() - startedAt)
          if (this.#byAddress.get(address)?.name !== which.name) this.#byAddress.set(address, which)
          this.#greeted(which, true)
          resolve(which)
        },
        onClose: (which, reason) => {
          clearTimeout(timer)
          if (this.#byAddress.get(address) === which) this.#byAddress.delete(address)
          reject(fail('member-unreachable', { address, reason }))
        },
      }
      const intake: Intake = { link: undefined, onRead: this.#onRead }
      const sealed = this.#seal?.dial(target, name)
      const socket = sealed?.socket ?? dialInto(target, intake)
      socket.once('error', (error) => giveUp(sealed === undefined ? error.message : explainSealed(error), error))
      socket.once('connect', () => {
        onConnect()
        if (sealed === undefined) intake.link = this.#link(socket, { meant: name }, ends)
      })
      sealed?.socket.once('secureConnect', () => {
        const peer = sealed.peer()
        const wrong = typeof peer === 'string' ? peer : this.#otherThan(name, peer.identity)
        if (typeof peer !== 'string' && wrong === undefined) return this.#linkSealed(sealed.socket, { meant: name, peer }, ends)
        clearTimeout(timer)
        refuse(socket, wrong!)
        reject(fail('member-unreachable', { address, reason: wrong! }))
      })
    })
  }

  /** What is wrong about who answered a dial. */
  #otherThan(name: string | undefined, remote: Pick<Hello, 'name'> & Partial<Hello>): string | undefined {
    if (name === undefined || remote.name === name) return undefined
    const self = this.#options.self()
    const isSelf = remote.instance === undefined ? remote.name === self.name : Buffer.from(remote.instance).equals(self.instance)
    return `${isSelf ? 'this node itself' : remote.name} answers there, not ${name}`
  }

  #accept(socket: Socket): void {
    // Before it has an address of its own, this node would tell a wrong one.
    if (this.#all.size >= MAX_LINKS || this.#options.self().address === '') return void socket.destroy()
    const ends: LinkEnds = { wrongAbout: () => undefined, onHello: (which) => this.#greeted(which, false), onClose: () => undefined }
    if (this.#seal !== undefined) return void this.#receive(socket, this.#seal, ends)
    const intake: Intake = { link: undefined, onRead: this.#onRead }
    intake.link = this.#link(acceptInto(socket, intake), {}, ends)
  }

  async #receive(socket: Socket, seal: LinkSeal, ends: LinkEnds): Promise<void> {
    const { onJoin, onRefused } = this.#options
    const from = socket.remoteAddress ?? 'an unknown address'
    const [oldest] = this.#visitors
    if (this.#visitors.size >= MAX_VISITORS) oldest?.destroy()
    this.#visitors.add(socket)
    const visit = await seal.accept(socket)
    this.#visitors.delete(socket)
    if (visit === undefined) return
    if (typeof visit === 'string') onRefused?.(from, visit)
    else if (visit.type === 'link') this.#linkSealed(visit.socket, { peer: visit.peer }, ends)
    else if (onJoin !== undefined) onJoin(visit.socket)
    else refuse(visit.socket, 'this node lets nobody into the cluster: seeds do')
  }

  /** Ends links whose other end is not trusted any more, or whose keys have done enough; whoever needs them makes new ones. */
  #examine(): void {
    for (const link of this.#all) {
      const peer = this.#seal?.examine(link.peer?.certificate)
      if (typeof peer === 'string') link.close(peer)
      else if (Math.max(link.sentBytes, link.receivedBytes) > MAX_SEALED_BYTES) link.close('its keys have encrypted enough')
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

  #taken(link: Link, count: number): void {
    const { downloadLimit } = this.#options
    downloadLimit.take(count)
    link.rest(downloadLimit.waitMs())
    this.#timer.arm(this.#machine.nextDeadline())
  }

  #linkSealed(socket: TLSSocket, other: Pick<LinkOptions, 'meant' | 'peer'>, ends: LinkEnds): void {
    sealedInto(socket, this.#link(socket, other, ends), this.#onTurn)
  }

  #link(socket: Socket, other: Pick<LinkOptions, 'meant' | 'peer'>, ends: LinkEnds): Link {
    const { self, owner, now } = this.#options
    let isRight = false
    const link = new Link(socket, {
      ...other,
      ...{ self: self(), owner, links: this.#machine, rates: this.rates, now },
      onHello: (which) => {
        const remote = which.remote!
        const certified = which.peer?.identity.name ?? remote.name
        const wrong =
          certified === remote.name ? ends.wrongAbout(remote) : `its certificate is that of ${certified}, and not of ${remote.name}`
        if (wrong !== undefined) return which.close(wrong)
        isRight = true
        ends.onHello(which)
      },
      onClose: (which, reason) => {
        ends.onClose(which, reason)
        if (isRight) this.#gone(which, reason)
        else this.#count(which)
      },
    })
    this.#all.add(link)
    this.#timer.arm(this.#machine.nextDeadline())
    return link
  }

  /** `isMeant`: this node has dialled it, by what membership says. */
  #greeted(link: Link, isMeant: boolean): void {
    const { name, address, instance } = link.remote!
    const known = this.#byName.get(name)
    if (known !== undefined) {
      const isSame = Buffer.from(known.remote!.instance).equals(instance)
      const isElsewhere = known.remote!.address !== address
      if (!isSame && isElsewhere && !isMeant) void this.#settle(known, link)
      else if (!isSame) known.close('the node has started anew')
      else if (isElsewhere) known.close('the node has another address now')
    }
    if (!this.#byName.has(name)) this.#byName.set(name, link)
    if (!this.#byAddress.has(address)) this.#byAddress.set(address, link)
    this.#options.owner.onHello(link)
  }

  /** One comes by the name of another at another address: either it has started anew there, or they are two machines. */
  async #settle(known: Link, newcomer: Link): Promise<void> {
    const isThere = (await within(systemClock, RIVAL_MS, known.answers())) !== undefined
    const { name, address } = known.remote!
    if (isThere) newcomer.close(`another machine is called ${name}, at ${address}: each agent needs a name of its own`)
    else known.close('the node has started anew')
  }

  #count(link: Link): void {
    this.#all.delete(link)
    this.#endedSentBytes += link.sentBytes
    this.#endedReceivedBytes += link.receivedBytes
  }

  #gone(link: Link, reason: string): void {
    this.#count(link)
    if (link.remote === undefined) return
    if (this.#byAddress.get(link.remote.address) === link) this.#byAddress.delete(link.remote.address)
    if (this.#byName.get(link.name) === link) {
      this.#byName.delete(link.name)
      for (const other of this.#all) if (other.name === link.name && !other.isClosed) this.#byName.set(link.name, other)
    }
    this.#options.owner.onClose(link, reason)
  }
}

/** The link that is known, if it answers before the dial has succeeded. */
async function firstOf(known: Promise<Link | undefined>, dialled: Promise<Link>): Promise<Link> {
  const answered = known.then((link) => link ?? dialled)
  const failed = dialled.catch(async (error: unknown) => {
    const link = await known
    if (link === undefined) throw error
    return link
  })
  return Promise.race([answered, failed])
}
