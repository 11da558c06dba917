/**
 * Manages a peer's set of neighbours: accepts, refuses, drops and dismisses them, and connects to new ones.
 *
 * `contacts.ts` remembers other peers, neighbours or not. The exchange with a neighbour is handled elsewhere.
 */
import type { Announcements } from './announcements.ts'
import { Contacts } from './contacts.ts'
import { MAX_NAMED_PEERS, type NamedPeer, type PlanMessage } from './frames.ts'
import { Neighbour } from './neighbour.ts'
import { isOutboundAddress } from '../lib/outbound-address.ts'
import { siteOf } from '../lib/site.ts'
import type { PeerState } from './peer-state.ts'

/** Every version ends a link with these words and the chunk's index, so they tell the sender of the accusation. */
const WRONG_BYTES = 'it sent wrong bytes for chunk'

/** The chunk that the reason for a link's end calls wrong, if the other side has given that reason. */
export function wrongChunkIn(reason: string): number | undefined {
  const index = new RegExp(`: ${WRONG_BYTES} (\\d{1,9})$`).exec(reason)?.[1]
  return index === undefined ? undefined : Number(index)
}

export class Neighbourhood {
  readonly #state: PeerState
  readonly #contacts: Contacts
  readonly #announcements: Announcements
  readonly #left: (neighbour: Neighbour, now: number) => void
  /** In a mesh, the peers that the plan places at this site. */
  #local: ReadonlySet<string> | undefined
  /** The number of supplied neighbours. */
  #supplied = 0
  /** The plan's further neighbours that are not dialled yet. */
  #further: NamedPeer[] = []

  /** @param left called when a neighbour has been removed */
  constructor(state: PeerState, announcements: Announcements, left: (neighbour: Neighbour, now: number) => void) {
    this.#state = state
    this.#contacts = new Contacts(state.options.id, state.limits)
    this.#announcements = announcements
    this.#left = left
  }

  /** The most neighbours. The origin of a mesh also has room for the peers that it feeds, and every peer for supplied ones. */
  get limit(): number {
    return this.#places + Math.min(this.#supplied, this.#state.limits.outboundNeighbours)
  }

  get #places(): number {
    const { limits, isFeeding } = this.#state
    return limits.maxNeighbours + (isFeeding ? limits.fedNeighbours : 0)
  }

  // ---- arriving and leaving ----

  /** Handles a new connection. Returns the neighbour, or undefined if it is refused. */
  up(id: string, address: string | undefined, tripMs: number, now: number): Neighbour | undefined {
    const { neighbours, content, options, isOutbound } = this.#state
    this.#contacts.connected(id)
    if (this.#contacts.isBanned(id, now)) {
      this.#state.emit({ type: 'misbehaved', id, reason: 'it was dropped from this content before' })
      return undefined
    }
    if (neighbours.has(id)) this.down(id, now)
    // Refusing the origin would also end the contact with its tracker.
    const isNeeded = this.#local !== undefined && this.#contacts.isOrigin(id)
    const isSupplied = isOutboundAddress(address ?? '') && (options.isOrigin || !isOutbound)
    const hasOwnPlace = isSupplied && this.#supplied < this.#state.limits.outboundNeighbours
    if (neighbours.size >= this.limit && !hasOwnPlace && !this.#makeRoom(now) && !isNeeded) {
      this.#state.send(id, { type: 'close', reason: `${this.limit} neighbours are the limit, and all are in use` })
      return undefined
    }
    const neighbour = new Neighbour(id, address ?? this.#contacts.addressOf(id), content.knownChunks)
    // For a machine of an outbound site, every peer beyond the line is a last resort.
    neighbour.isOrigin = this.#contacts.isOrigin(id) || (isOutbound && !options.isOrigin && !isOutboundAddress(neighbour.address ?? ''))
    neighbour.isSupplied = isSupplied
    neighbour.isRemote = this.#isRemote(neighbour)
    neighbour.tripMs = tripMs
    if (this.#local !== undefined) neighbour.beginMesh()
    neighbour.activeAt = now
    neighbours.set(id, neighbour)
    if (neighbour.isSupplied) this.#supplied++
    this.#announcements.tellAll(neighbour)
    return neighbour
  }

  /** The connection ended, or could not be made. */
  down(id: string, now: number): void {
    const neighbour = this.#state.neighbours.get(id)
    this.#contacts.failed(id, neighbour !== undefined, now)
    if (neighbour !== undefined) this.#remove(neighbour, now)
    else if (!this.#contacts.isPlanned(id)) return
    // In trees, a further neighbour that goes has usually just made room. In an outbound site it would count as unreachable.
    if (!this.#state.isOutbound || neighbour?.mask !== 0 || this.#local !== undefined) this.#announcements.reportLost(id, now)
  }

  /** Drops a neighbour and bans it until `untilMs`. A neighbour that has lied is banned for good. */
  drop(id: string, reason: string, untilMs: number = Infinity): void {
    this.#contacts.ban(id, untilMs)
    this.#state.emit({ type: 'misbehaved', id, reason })
  }

  /** Drops a neighbour for good, because a chunk that it sent does not match the manifest. */
  dropForWrongBytes(id: string, chunk: number): void {
    this.#contacts.ban(id, Infinity)
    this.#state.emit({ type: 'misbehaved', id, reason: `${WRONG_BYTES} ${chunk}`, hasSentWrongBytes: true })
  }

  tell(neighbour: Neighbour): void {
    this.#announcements.tell(neighbour)
  }

  #remove(neighbour: Neighbour, now: number): void {
    const { neighbours, availability } = this.#state
    neighbours.delete(neighbour.id)
    if (neighbour.isSupplied) this.#supplied--
    if (!neighbour.isOrigin) availability.remove(neighbour.announced, this.#state.contentEnd())
    this.#left(neighbour, now)
  }

  // ---- connecting ----

  /** Connects to the peers that the plan names. With `defersDials`, those that are not parents wait for `dialFurther`. */
  follow(plan: PlanMessage, defersDials: boolean, now: number): void {
    const state = this.#state
    const before = [...state.neighbours.values()].filter(({ id }) => this.#contacts.isPlanned(id))
    this.#contacts.plan(plan.peers)
    const { mesh } = plan
    const isFirstMesh = mesh !== undefined && this.#local === undefined
    this.#local = mesh && new Set(plan.peers.filter((_, index) => !mesh.remote.includes(index)).map(({ id }) => id))
    for (const neighbour of state.neighbours.values()) {
      neighbour.isRemote = this.#isRemote(neighbour)
      if (isFirstMesh) neighbour.beginMesh()
    }
    if (isFirstMesh) for (const neighbour of before) if (!this.#contacts.isPlanned(neighbour.id)) this.#dismiss(neighbour, now)
    this.#further = []
    for (const peer of plan.peers) {
      if (peer.id === state.options.id || this.#contacts.isBanned(peer.id, now)) continue
      const neighbour = state.neighbours.get(peer.id)
      if (neighbour === undefined) {
        // A thousand peers would mean a thousand connections at the origin. Only its children connect now, and the machines of a site's
        // mesh, which has none. Others do when they must.
        const isNeeded =
          state.parents.includes(peer.id) || (peer.isOrigin && state.isOutbound && mesh !== undefined && peer === plan.peers[0])
        if (isNeeded || (!peer.isOrigin && !defersDials)) state.emit({ type: 'connect', id: peer.id, address: peer.address })
        else if (!peer.isOrigin) this.#further.push(peer)
      } else if (peer.isOrigin && !neighbour.isOrigin) {
        state.availability.remove(neighbour.announced, state.contentEnd())
        neighbour.isOrigin = true
      }
    }
  }

  /** Connects to the plan's further neighbours, once for each plan. */
  dialFurther(now: number): void {
    for (const { id, address } of this.#further.splice(0))
      if (!this.#state.neighbours.has(id) && !this.#contacts.isBanned(id, now)) this.#state.emit({ type: 'connect', id, address })
  }

  /** A neighbour that the plan does not name is judged by its subnet, unless this peer has a zone. */
  #isRemote({ id, address = '' }: Neighbour): boolean {
    const { options, isOutbound } = this.#state
    if (this.#local === undefined || this.#local.has(id)) return false
    return this.#contacts.isPlanned(id) || siteOf(address, '') !== siteOf(options.address, isOutbound ? '' : options.zone)
  }

  /** Connects to the origin for a run that no neighbour has. Attempts are rate-limited. */
  reachOrigin(now: number): void {
    const origin = this.#contacts.originToTry((id) => this.#state.neighbours.has(id), now)
    if (origin !== undefined) this.#state.emit({ type: 'connect', ...origin })
  }

  /** A neighbour has named other peers. Connects to some of them, as long as more neighbours are wanted. */
  named(by: Neighbour, peers: readonly NamedPeer[], now: number): void {
    const { limits, neighbours } = this.#state
    // Ignore lists that come too often, because each may cost connections.
    if (now - by.namedPeersAt < limits.peersIntervalMs / 2) return
    by.namedPeersAt = now
    for (const peer of this.#contacts.follow(peers, neighbours, now)) this.#state.emit({ type: 'connect', ...peer })
  }

  /** Tells the neighbours of each other. Without a tracker, this is how a peer whose neighbours have died finds new ones. */
  nameOthers(): void {
    const { neighbours, random } = this.#state
    const live: NamedPeer[] = []
    for (const { id, address, isOrigin } of neighbours.values())
      if (address !== undefined && !isOrigin && !isOutboundAddress(address)) live.push({ id, address })
    for (const neighbour of neighbours.values()) {
      const others = random.shuffle(live.filter((peer) => peer.id !== neighbour.id)).slice(0, MAX_NAMED_PEERS)
      if (others.length > 0) this.#state.send(neighbour.id, { type: 'peers', peers: others })
    }
  }

  // ---- making room ----

  /** When more than half of the places are taken, dismisses neighbours that have been idle for long. */
  dismissIdle(now: number): void {
    const { neighbours, limits } = this.#state
    for (const neighbour of neighbours.values()) {
      if (this.limit - neighbours.size >= this.#places / 2) return
      if (now - neighbour.activeAt >= limits.idleNeighbourMs && this.#isIdle(neighbour)) this.#dismiss(neighbour, now)
    }
  }

  /** Dismisses the neighbour that has been idle longest. Returns false if all are in use. */
  #makeRoom(now: number): boolean {
    let idlest: Neighbour | undefined
    for (const neighbour of this.#state.neighbours.values()) {
      if (!neighbour.isSupplied && this.#isIdle(neighbour) && neighbour.activeAt < (idlest?.activeAt ?? Infinity)) idlest = neighbour
    }
    if (idlest !== undefined) this.#dismiss(idlest, now)
    return idlest !== undefined
  }

  /** Whether this peer and the neighbour want nothing from each other now, and the plan does not name the neighbour. */
  #isIdle(neighbour: Neighbour): boolean {
    if (neighbour.mask !== 0 || neighbour.isManifestParent || neighbour.outstanding.size > 0 || neighbour.asked.length > 0) return false
    return !neighbour.isChild && neighbour.manifestFrom < 0 && !this.#contacts.isPlanned(neighbour.id)
  }

  #dismiss(neighbour: Neighbour, now: number): void {
    this.#state.send(neighbour.id, { type: 'close', reason: 'neither of the two needs the other one any more' })
    this.#remove(neighbour, now)
  }
}
