/**
 * A session's side of the other nodes: the links to its neighbours, its contact with the tracker, and on the tracker the peers that have
 * announced themselves. It turns their messages and the ends of their links into inputs of the machines.
 */
import { Random } from '../../../../core/lib/random.ts'
import type { AnnounceMessage, PlanMessage, SwarmMessage } from '../../../../core/swarm/frames.ts'
import { OLDEST_VERSION } from '../../../../core/swarm/links/link-frames.ts'
import { isOutboundAddress } from '../../../../core/lib/outbound-address.ts'
import type { PeerOutput } from '../../../../core/swarm/peer-types.ts'
import type { Fault, Probe, TrackerInput, TrackerOutput, Verdict } from '../../../../core/swarm/planning/tracker-types.ts'
import { SwarmTracker } from '../../../../core/swarm/planning/tracker.ts'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { deserialiseError, fail, type PolycastError } from '../../../../system/errors.ts'
import type { Link } from '../links/link.ts'
import { TrackerContact } from './tracker-contact.ts'
import type { SessionState } from './swarm-session-host.ts'
import { DEFAULT_PEER_LIMITS } from '../../../../core/swarm/peer-types.ts'

/** The outputs of the machines that are about other nodes. */
export type PeersOutput = TrackerOutput | Exclude<PeerOutput, { type: 'write' | 'reuse' | 'complete' }>

const FAULT_WORDS: Readonly<Record<Fault, string>> = { silent: 'does not answer', slow: 'receives slowly', weak: 'sends slowly' }

export class SessionPeers {
  /** Set on the node that plans the swarm. */
  tracker: SwarmTracker | undefined
  /** The address of the tracker that has ended the session with an error. */
  refusedBy: string | undefined
  readonly contact: TrackerContact
  readonly #session: SessionState
  /** The link to each of the machine's neighbours, by name. */
  readonly #links: Map<string, Link> = new Map()
  /** Peers that announced themselves to this tracker. */
  readonly #tracked: Map<string, Link> = new Map()
  /** The node first met at each address. Another node at that address is not the one that the ticket meant. */
  readonly #names: Map<string, string> = new Map()

  /** `trackers` are swarm addresses, without this node's. */
  constructor(session: SessionState, trackers: readonly string[]) {
    this.#session = session
    this.contact = new TrackerContact({
      addresses: trackers,
      dial: (address) => this.#dial(address),
      onUp: (link) => this.#trackerUp(link),
      onDown: () => this.#trackerDown(),
      random: Math.random,
    })
  }

  /** The links to the neighbours. */
  get links(): Iterable<Link> {
    return this.#links.values()
  }

  /** The shortest round trip to a neighbour, ms; 0 if none is measured, and undefined without neighbours. */
  get nearestMs(): number | undefined {
    const tripMs = Math.min(...Array.from(this.links, (link) => link.tripMs))
    return this.#links.size === 0 ? undefined : tripMs === Infinity ? 0 : tripMs
  }

  pathMs(neighbour: string): number | undefined {
    return this.#links.get(neighbour)?.pathMs
  }

  unreadUntil(neighbour: string): number | undefined {
    return this.#links.get(neighbour)?.unreadUntil
  }

  /** Adds the trackers that another order for the same swarm names. */
  addTrackers(addresses: readonly string[]): void {
    if (this.tracker === undefined) this.contact.add(addresses)
  }

  becomeTracker(): void {
    if (this.tracker !== undefined) return
    const { host, view, swarmId, multicast, peer } = this.#session
    const { name, stripes, maxNeighbours } = host.options
    const { runChunks, strideRuns, manifest } = view
    this.tracker = new SwarmTracker({
      originId: name,
      originAddress: host.address(),
      originZone: peer.options.zone,
      runChunks,
      strideRuns,
      runBytes: runChunks * manifest.averageBytes,
      isLive: view.isLive,
      canMesh: true,
      pathMs: (id) => this.#tracked.get(id)?.pathMs,
      onVerdict: (verdict) => this.#logVerdict(verdict),
      random: new Random(`tracker ${swarmId}`),
      // A limit that the operator has chosen holds for the origin of a mesh too.
      limits: { stripes, maxFed: maxNeighbours !== DEFAULT_PEER_LIMITS.maxNeighbours ? maxNeighbours : undefined },
    })
    multicast?.becomeOrigin()
  }

  /** Sends an invitation for multicast to a tracked peer. Returns false if it has no link. */
  invite(name: string, invitation: Uint8Array): boolean {
    const link = this.#tracked.get(name)
    if (link === undefined || link.isClosed) return false
    link.send(this.#session.swarmId, { type: 'invite', invitation })
    return true
  }

  /** Whether a tracked peer takes compressed bytes. */
  takesCompressed(name: string): boolean {
    return this.#session.compression.isAgreed(this.#tracked.get(name))
  }

  // ---- events ----

  message(link: Link, message: Exclude<SwarmMessage, { type: 'data' }>): void {
    const session = this.#session
    switch (message.type) {
      case 'open':
        return
      case 'compression':
        return session.compression.heard(link, message.wish)
      case 'announce':
        return this.#announced(link, message)
      case 'close':
        return this.#closed(link, message.reason)
      case 'invite':
        session.multicast?.heard(link.name, message.invitation, link === this.contact.link)
        return session.flush()
      case 'plan':
        if (link === this.contact.link) session.handle({ type: 'message', from: link.name, message })
        return
      default:
        this.meet(link)
        session.handle({ type: 'message', from: link.name, message })
    }
  }

  /** Makes the other end of a link a neighbour, unless it is one. */
  meet(link: Link): void {
    if (this.#links.has(link.name) || link.isClosed) return
    const { host, peer } = this.#session
    this.#links.set(link.name, link)
    host.linkChanged(this.#session, link)
    host.sharing.met(link)
    this.#session.compression.tell(link)
    this.#session.priorities.met(link)
    // The machine knows an outbound neighbour by its address. The plan gives it the addresses of the others.
    const address = link.remote?.address ?? ''
    // The side that was dialled may have had the hello at once, and then has not measured the round trip yet.
    const tripMs = Math.max(link.tripMs, link.pathMs ?? 0)
    const up = { type: 'neighbour-up', id: link.name, tripMs } as const
    peer.handle(isOutboundAddress(address) ? { ...up, address } : up, host.now())
  }

  /** The peer `from` says that the peer `id` sent it wrong bytes. Returns whether this has changed the tracker's mind. */
  accused(from: string, id: string): boolean {
    if (this.tracker === undefined || this.tracker.isDistrusted(id)) return false
    this.tracker.handle({ type: 'accused', from, id }, this.#session.host.now())
    this.#session.flush()
    return this.tracker.isDistrusted(id)
  }

  linkClosed(link: Link): void {
    this.#forget(link, this.#links.get(link.name) === link)
    if (this.contact.link === link) this.contact.lost()
    this.#session.flush()
  }

  /** Tells all peers that this node leaves the swarm. */
  leave(reason: string): void {
    const { swarmId } = this.#session
    this.contact.end()
    const links = new Set([...this.#links.values(), ...this.#tracked.values()])
    if (this.contact.link !== undefined) links.add(this.contact.link)
    for (const link of links) {
      link.send(swarmId, { type: 'close', reason: reason.slice(0, 1000) })
    }
  }

  // ---- outputs ----

  carryOut(output: PeersOutput): void {
    const { host, swarmId, peer } = this.#session
    switch (output.type) {
      case 'plan': {
        const link = this.#tracked.get(output.to)
        link?.send(swarmId, link.remoteVersion > OLDEST_VERSION ? output.message : withoutStride(output.message))
        return peer.handle({ type: 'planned', to: output.to, plan: output.message, rank: output.rank }, host.now())
      }
      case 'send': {
        const link = this.#links.get(output.to)
        this.#session.lanes.content.follow()
        link?.send(swarmId, output.message)
        if (link === undefined || output.message.type !== 'close') return
        // With a `close` the machine forgets the neighbour. Its next message makes it a neighbour again.
        this.#links.delete(output.to)
        return this.#session.priorities.forget(link)
      }
      case 'announce':
        return this.contact.link?.send(swarmId, output.message)
      case 'uploadable': {
        const link = this.#links.get(output.to)
        if (link === undefined) return
        host.paths.watch(link)
        return host.pump.offer(link, this.#session)
      }
      case 'ping':
        return void this.#ping(output.to)
      case 'connect':
        return void this.#connect(output.id, output.address)
      case 'misbehaved': {
        const { id, reason } = output
        host.counts['swarm.droppedPeers']++
        host.log('warn', `peer ${id} was dropped: ${reason}`, { logCode: 'peer-dropped', peer: id, content: swarmId, reason })
        const tracker = this.contact.link
        // The tracker may be gone. This node has dropped the peer either way.
        if (output.hasSentWrongBytes && tracker !== undefined && tracker.name !== id)
          host.calls.ask(tracker, 'swarm.accuse', { swarmId, peer: id }).catch(() => undefined)
        return this.#links.get(id)?.close(reason)
      }
      case 'closed':
        // `#closed` has already handled the peer's `close`, before the machine learned that the neighbour is gone.
        return
    }
  }

  async #dial(address: string, isOptional?: boolean): Promise<Link> {
    const link = await this.#session.host.dial(address, this.#names.get(address), isOptional)
    this.#names.set(address, link.name)
    return link
  }

  async #ping(id: string): Promise<void> {
    const link = this.#links.get(id)
    // If this node has paused reading, as under a download limit, the silence is not the peer's fault, so the peer counts as heard.
    const heard = await (link?.socket.isPaused() === true ? link : link?.answers())
    if (heard !== undefined && !this.#session.isEnded) this.#session.handle({ type: 'heard', from: id })
  }

  async #connect(id: string, address: string): Promise<void> {
    const session = this.#session
    try {
      const link = session.host.linkTo(id) ?? (await this.#dial(address, address !== this.contact.dialled))
      if (session.isEnded) return
      if (link.name !== id) throw fail('member-unreachable', { address, reason: `it calls itself ${link.name}, not ${id}` })
      // An empty `have` makes this node the peer's neighbour, even if it has nothing to offer yet.
      link.send(session.swarmId, { type: 'have', ranges: [] })
      this.meet(link)
      session.flush()
    } catch {
      // The machine reports unreachable peers to the tracker, which plans around them. But the peer may have dialled this node meanwhile.
      if (!this.#links.has(id)) session.handle({ type: 'neighbour-down', id })
    }
  }

  #announced(link: Link, message: AnnounceMessage): void {
    const session = this.#session
    if (this.tracker === undefined) {
      if (!session.peer.isDone) return this.#sendAway(link, 'this node does not track the content')
      this.becomeTracker()
    }
    // The peer has given up a silent link that is still open here, so its last messages were taken for those of the old neighbour.
    // Closing both links makes both ends begin anew, in all swarms.
    const old = this.#tracked.get(link.name)
    if (old !== undefined && old !== link) {
      for (const one of [old, link]) one.close('the node has come back on another link')
      return this.linkClosed(old)
    }
    this.#tracked.set(link.name, link)
    const { peer, sentBytes, uploadBytesPerSec, host, readAhead, yielding } = session
    const { cpuWaitMs, haveBytes, isHeldUp, frameRuns } = peer.load
    const origin = {
      cpuWaitMs,
      frameRuns,
      haveBytes,
      isHeldUp: isHeldUp || readAhead.isWaiting,
      limitBytesPerSec: uploadBytesPerSec,
      isYielding: yielding !== undefined,
      isYieldingOnlyToQueues: session.priority === 'normal' && yielding?.to === 'traffic' && yielding.bytesPerSec === 0,
      sentBytes,
      uplinkBytes: host.pump.sentBytes,
    }
    this.#track({ type: 'announce', from: link.name, message, origin })
    session.multicast?.origin?.changed()
  }

  #track(input: TrackerInput): void {
    const { host } = this.#session
    const tracker = this.tracker!
    tracker.handle(input, host.now())
    this.#session.flush()
    const probe = tracker.nextProbe(host.now())
    if (probe !== undefined) void this.#probe(probe)
  }

  #logVerdict(verdict: Verdict): void {
    const { host, swarmId: content } = this.#session
    if (verdict.type === 'mesh') host.log('info', 'the links are uneven, so the swarm becomes a mesh', { content })
    if (!('node' in verdict)) return
    const peer = verdict.node.id
    const words = verdict.type === 'relay' ? 'keeps up again, and may relay' : `${FAULT_WORDS[verdict.fault]}, so it no longer relays`
    host.log('info', `peer ${peer} ${words}`, { content, peer })
  }

  async #probe({ to, bytes }: Probe): Promise<void> {
    const link = this.#tracked.get(to)
    const asked = link && this.#session.host.calls.ask(link, 'swarm.probe', { padding: ' '.repeat(bytes) })
    // The peer may be gone.
    const canTakeMore = (await asked?.catch(() => false)) === true
    if (!this.#session.isEnded) this.#track({ type: 'probed', from: to, canTakeMore })
  }

  /** Both ends forget each other. The peer announces itself again after a pause. */
  #sendAway(link: Link, reason: string): void {
    this.#forget(link, this.#links.has(link.name))
    link.send(this.#session.swarmId, { type: 'close', reason })
    this.#session.flush()
  }

  #closed(link: Link, reason: string): void {
    const session = this.#session
    session.host.linkChanged(session, link)
    this.#forget(link, this.#links.has(link.name))
    link.forget(session.swarmId)
    if (this.contact.link === link) {
      const error = errorIn(reason)
      // A tracker that has lost the lock of its data directory exits, and is waited for like one that was killed.
      if (error !== undefined && error.code !== 'data-dir-lost' && !session.isFinished) {
        this.refusedBy = this.contact.address
        // An error of the tracker's disk would pass for one of this node's, and no other provider would be tried.
        const where = `on ${link.name}, whose disk fails: ${error.message.replace(/\.$/, '')}`
        return session.fail(error.code === 'data-dir-unusable' ? fail('content-not-found', { id: session.swarmId, where }) : error)
      }
      this.contact.lost()
    }
    session.flush()
  }

  /** Forgets the peer at the other end of a link, which no longer takes part in the swarm. */
  #forget(link: Link, isNeighbour: boolean): void {
    const { host, peer, lanes, multicast, priorities } = this.#session
    lanes.forget(link)
    priorities.forget(link)
    if (this.#tracked.get(link.name) === link) {
      this.#tracked.delete(link.name)
      this.tracker?.handle({ type: 'gone', id: link.name }, host.now())
      multicast?.gone(link.name)
    }
    if (!isNeighbour) return
    this.#links.delete(link.name)
    peer.handle({ type: 'neighbour-down', id: link.name }, host.now())
  }

  #trackerUp(link: Link): void {
    const { host, peer, swarmId, multicast } = this.#session
    multicast?.originUp()
    this.#session.compression.tell(link)
    link.send(swarmId, {
      type: 'announce',
      address: host.address(),
      zone: peer.options.zone,
      haveBytes: peer.status().haveBytes,
      isComplete: peer.isDone,
      lateStripes: [],
      slowPeers: [],
      lostPeers: [],
    })
    this.#session.handle({ type: 'tracker', isUp: true })
  }

  #trackerDown(): void {
    if (this.#session.isFinished) this.contact.end()
    this.#session.handle({ type: 'tracker', isUp: false })
  }
}

/** The same stripes for an agent of 0.6.0: each stride is one run there. */
function withoutStride({ strideRuns = 1, ...plan }: PlanMessage): PlanMessage {
  return { ...plan, runChunks: plan.runChunks * strideRuns }
}

/** Decodes the error in the reason of a `close`, if the reason is one. */
function errorIn(reason: string): PolycastError | undefined {
  const body = reason.startsWith('{') ? parseJson(reason) : undefined
  return body === undefined ? undefined : deserialiseError(body)
}
