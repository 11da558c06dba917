/**
 * Decides which peers this one may and should connect to. It remembers the addresses it was told, the origin, and the bans.
 *
 * While there is a tracker, its plan names the peers to connect to. Without one, neighbours name their own neighbours (`peers`), and a peer
 * connects to these until it has enough. An address that did not answer is left alone for a while, so made-up addresses cost a bounded
 * number of attempts (docs/specs/02-swarm.md §7).
 */
import type { NamedPeer, PeerAddress } from './frames.ts'
import type { PeerLimits } from './peer-types.ts'

/** Limit for remembered addresses that did not answer. */
const MAX_UNREACHABLE = 256
const UNREACHABLE_MS = 30_000
const MAX_ORIGIN_PAUSE_MS = 16_000

export class Contacts {
  readonly #limits: PeerLimits
  readonly #ownId: string
  /** Addresses by id, from the plan. */
  #planned: Map<string, string> = new Map()
  readonly #origins: Map<string, string> = new Map()
  /** The end of each peer's ban, ms. */
  readonly #banned: Map<string, number> = new Map()
  /** When each unreachable peer may be tried again, ms. */
  readonly #unreachable: Map<string, number> = new Map()
  /** Peers that a neighbour named and that are being dialled. */
  readonly #pending: Set<string> = new Set()
  #originTriedAt = -Infinity
  #originPauseMs: number

  constructor(ownId: string, limits: PeerLimits) {
    this.#ownId = ownId
    this.#limits = limits
    this.#originPauseMs = limits.originConnectMs
  }

  isOrigin(id: string): boolean {
    return this.#origins.has(id)
  }

  isBanned(id: string, now: number): boolean {
    return (this.#banned.get(id) ?? -Infinity) > now
  }

  ban(id: string, untilMs: number): void {
    this.#banned.set(id, Math.max(untilMs, this.#banned.get(id) ?? 0))
  }

  /** Whether the plan names this peer. */
  isPlanned(id: string): boolean {
    return this.#planned.has(id)
  }

  /** The peer's address according to the plan. */
  addressOf(id: string): string | undefined {
    return this.#planned.get(id)
  }

  plan(peers: readonly PeerAddress[]): void {
    this.#planned = new Map()
    for (const peer of peers) {
      if (peer.id === this.#ownId) continue
      this.#planned.set(peer.id, peer.address)
      if (peer.isOrigin) this.#origins.set(peer.id, peer.address)
    }
  }

  connected(id: string): void {
    this.#pending.delete(id)
    this.#unreachable.delete(id)
    if (this.#origins.has(id)) this.#originPauseMs = this.#limits.originConnectMs
  }

  /** The connection ended, or could not be made. */
  failed(id: string, wasNeighbour: boolean, now: number): void {
    this.#pending.delete(id)
    if (wasNeighbour) return
    if (this.#unreachable.size >= MAX_UNREACHABLE) {
      for (const [other, until] of this.#unreachable) if (until <= now) this.#unreachable.delete(other)
    }
    if (this.#unreachable.size < MAX_UNREACHABLE) this.#unreachable.set(id, now + UNREACHABLE_MS)
  }

  /** The origin to connect to for chunks that no other peer has; undefined if there is none or it was tried recently. */
  originToTry(isNeighbour: (id: string) => boolean, now: number): NamedPeer | undefined {
    if (now - this.#originTriedAt < this.#originPauseMs) return undefined
    for (const [id, address] of this.#origins) {
      if (isNeighbour(id) || this.isBanned(id, now)) continue
      // An outbound peer knows several origins. This one moves to the end, so that they are tried in turn.
      this.#origins.delete(id)
      this.#origins.set(id, address)
      this.#originTriedAt = now
      this.#originPauseMs = Math.min(MAX_ORIGIN_PAUSE_MS, 2 * this.#originPauseMs)
      return { id, address }
    }
    return undefined
  }

  /** Chooses which of the peers that a neighbour named to connect to, up to the wanted number of neighbours. */
  follow(named: readonly NamedPeer[], neighbours: ReadonlyMap<string, unknown>, now: number): NamedPeer[] {
    const chosen: NamedPeer[] = []
    for (const peer of named) {
      if (neighbours.size + this.#pending.size >= this.#limits.wantedNeighbours) break
      if (peer.id === this.#ownId || neighbours.has(peer.id) || this.#pending.has(peer.id) || this.isBanned(peer.id, now)) continue
      if ((this.#unreachable.get(peer.id) ?? -Infinity) > now) continue
      this.#pending.add(peer.id)
      chosen.push(peer)
    }
    return chosen
  }
}
