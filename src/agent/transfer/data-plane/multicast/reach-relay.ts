/**
 * Passes gossip's knowledge of multicast on to its users. The data plane gets the reached nodes and the group's keys at each change. The
 * delivery service asks for the reach before it makes its offers.
 */
import type { ReachEntry } from '../../../../core/multicast/reach/reach-types.ts'
import type { ReachedNode } from '../plane-types.ts'
import { asPolycastError } from '../../../../system/errors.ts'

export interface ReachRelayParts {
  /** A session pays off with at least this many receivers. */
  readonly minReceivers: number
  /** Multicast is used wherever it reaches, without a measurement. */
  readonly isAlwaysUsed: boolean
  readonly gossip: {
    reach(): ReadonlyMap<string, readonly ReachEntry[]>
    onReach(listener: (reach: ReadonlyMap<string, readonly ReachEntry[]>) => void): () => void
    reachWanted(): Promise<void>
    /** The primary key first; none where gossip is not encrypted. */
    ringKeys(): Promise<readonly Uint8Array[]>
  }
  readonly isEncrypted: boolean
  /** Takes the nodes that multicast reaches, and the keys. */
  readonly tell: (reached: readonly ReachedNode[], keys: readonly Uint8Array[]) => void
  readonly log: (level: 'debug' | 'info', message: string, fields: Record<string, unknown>) => void
}

/** How often the keys are polled for changes. */
const KEYS_MS = 10_000

export class ReachRelay {
  readonly minReceivers: number
  readonly isAlwaysUsed: boolean
  readonly #parts: ReachRelayParts
  #reached: ReadonlySet<string> = new Set()
  #keys: readonly Uint8Array[] = []
  #stopListening: () => void = () => undefined
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(parts: ReachRelayParts) {
    this.#parts = parts
    this.minReceivers = parts.minReceivers
    this.isAlwaysUsed = parts.isAlwaysUsed
  }

  /** Begins, once gossip runs. */
  start(): void {
    const { gossip, isEncrypted } = this.#parts
    this.#stopListening = gossip.onReach(() => this.#tell())
    if (!isEncrypted) return this.#tell()
    this.#timer = setInterval(() => void this.#askKeys(), KEYS_MS)
    this.#timer.unref()
    void this.#askKeys()
  }

  close(): void {
    this.#isClosed = true
    this.#stopListening()
    clearInterval(this.#timer)
  }

  isReached(member: string): boolean {
    return this.#reached.has(member)
  }

  /** Asks gossip to refresh the reach, because something will soon be sent to several members. */
  wanted(): void {
    if (this.#isClosed) return
    this.#parts.gossip.reachWanted().catch((error: unknown) => {
      this.#parts.log('debug', 'the reach of multicast could not be refreshed', { reason: asPolycastError(error).message })
    })
  }

  async #askKeys(): Promise<void> {
    try {
      const keys = await this.#parts.gossip.ringKeys()
      const isSame = keys.length === this.#keys.length && keys.every((key, i) => Buffer.from(key).equals(this.#keys[i]!))
      if (isSame) return
      this.#keys = keys
      this.#tell()
    } catch (error) {
      // Gossip may have ended already. The data plane keeps the last keys.
      this.#parts.log('debug', 'the keys of the group are not known', { reason: asPolycastError(error).message })
    }
  }

  #tell(): void {
    const { gossip, isEncrypted, tell, log } = this.#parts
    if (this.#isClosed || (isEncrypted && this.#keys.length === 0)) return
    const reached: ReachedNode[] = []
    for (const [name, entries] of gossip.reach()) {
      for (const entry of entries) {
        if (entry.multicastBytes === 0) continue
        reached.push({ name, interface: entry.interface, family: entry.family, datagramBytes: entry.multicastBytes })
      }
    }
    const names = new Set(reached.map(({ name }) => name))
    const gone = [...this.#reached.difference(names)]
    const come = names.difference(this.#reached)
    this.#reached = names
    if (gone.length + come.size > 0) {
      log('debug', 'whom multicast reaches has changed', {
        reached: names.size,
        ...(gone.length === 0 ? {} : { noLonger: gone.slice(0, 16) }),
      })
    }
    tell(reached, this.#keys)
  }
}
