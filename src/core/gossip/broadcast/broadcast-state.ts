/** The state that the parts of the broadcast machine share: the node's name, the members, the counters, and the outputs. */
import { defined } from '../../lib/json/optional-fields.ts'
import type { Random } from '../../lib/random.ts'
import { encodeBroadcastMessage, TYPES } from './broadcast-codec.ts'
import type { BroadcastMessage, BroadcastMessageType } from './broadcast-messages.ts'
import {
  DEFAULT_BROADCAST_SETTINGS,
  type BroadcastDrops,
  type BroadcastOptions,
  type BroadcastOutput,
  type BroadcastSettings,
} from './broadcast-types.ts'
import { MemberDirectory } from './member-directory.ts'

const QUOTA_WINDOW_MS = 1000
const MAX_QUOTA_MEMBERS = 1024

export class BroadcastState {
  readonly node: string
  readonly random: Random
  readonly settings: BroadcastSettings
  readonly members: MemberDirectory
  readonly slowdown: () => number
  readonly dropped: BroadcastDrops = {
    malformed: 0,
    oversized: 0,
    strangers: 0,
    evictedMessages: 0,
    evictedOrigins: 0,
    gaps: 0,
    announcements: 0,
    grafts: 0,
    requests: 0,
    reports: 0,
  }
  readonly counts = {
    multicastsSent: 0,
    multicastsReceived: 0,
    payloadsSent: 0,
    payloadsReceived: 0,
    duplicates: 0,
    repairs: 0,
    graftsSent: 0,
    graftsReceived: 0,
    prunesSent: 0,
    prunesReceived: 0,
    ihavesSent: 0,
    ihavesReceived: 0,
  }
  readonly bytesSent: Record<BroadcastMessageType, number> = noBytes()
  readonly bytesReceived: Record<BroadcastMessageType, number> = noBytes()
  #outputs: BroadcastOutput[] = []
  /** The smoothed round trip and its deviation (RFC 6298 §2), ms. */
  #roundTripMs: number
  #roundTripDeviationMs = 0
  #hasRoundTrip = false

  constructor({ node, random, slowdown = () => 1, settings }: BroadcastOptions) {
    this.node = node
    this.random = random
    this.slowdown = slowdown
    this.settings = settings === undefined ? DEFAULT_BROADCAST_SETTINGS : { ...DEFAULT_BROADCAST_SETTINGS, ...defined(settings) }
    this.members = new MemberDirectory(node)
    this.#roundTripMs = this.settings.firstRoundTripMs
  }

  get hasRoundTrip(): boolean {
    return this.#hasRoundTrip
  }

  get roundTripMs(): number {
    return this.#roundTripMs
  }

  /** The timeout after which an unanswered request is repeated. */
  get answerMs(): number {
    const measuredMs = Math.max(2.5 * this.#roundTripMs, this.#roundTripMs + 4 * this.#roundTripDeviationMs, 8)
    // The round trip is measured rarely, so it may be from before the overload.
    const slowdown = this.slowdown()
    return Math.max(Math.min(measuredMs, 1000), (slowdown - 1) * this.settings.requestTimeoutMs)
  }

  /** The timeout of a neighbour request. */
  get requestTimeoutMs(): number {
    return this.settings.requestTimeoutMs * this.slowdown()
  }

  noticeRoundTrip(ms: number): void {
    if (this.#hasRoundTrip) {
      this.#roundTripDeviationMs += (Math.abs(ms - this.#roundTripMs) - this.#roundTripDeviationMs) / 4
      this.#roundTripMs += (ms - this.#roundTripMs) / 8
    } else {
      this.#hasRoundTrip = true
      this.#roundTripMs = ms
      this.#roundTripDeviationMs = ms / 4
    }
  }

  emit(output: BroadcastOutput): void {
    this.#outputs.push(output)
  }

  drain(): BroadcastOutput[] {
    const outputs = this.#outputs
    // Replace even an empty list: the caller owns it, and new outputs must not appear in it while the caller iterates.
    this.#outputs = []
    return outputs
  }

  send(to: string, message: BroadcastMessage): void {
    this.sendBytes(to, message.type, encodeBroadcastMessage(message))
  }

  /** Sends an encoded message, so that a message for many is encoded only once. */
  sendBytes(to: string, type: BroadcastMessageType, bytes: Uint8Array): void {
    this.bytesSent[type] += bytes.length
    this.emit({ type: 'send', to, bytes })
  }
}

/** A quota per member and second. A member that has used it up is refused until the next second. */
export class Quota {
  readonly #perSec: number
  readonly #taken: Map<string, number> = new Map()
  #windowEndsAt = -Infinity

  constructor(perSec: number) {
    this.#perSec = perSec
  }

  /** Takes one unit of the member's quota, if any is left. Only the first `MAX_QUOTA_MEMBERS` members of a second get a quota. */
  take(member: string, now: number): boolean {
    if (now >= this.#windowEndsAt) {
      this.#taken.clear()
      this.#windowEndsAt = now + QUOTA_WINDOW_MS
    }
    const taken = this.#taken.get(member) ?? 0
    if (taken >= this.#perSec || (taken === 0 && this.#taken.size >= MAX_QUOTA_MEMBERS)) return false
    this.#taken.set(member, taken + 1)
    return true
  }
}

function noBytes(): Record<BroadcastMessageType, number> {
  return Object.fromEntries(TYPES.map((type) => [type, 0])) as Record<BroadcastMessageType, number>
}
