/**
 * Proves the sender of a gossip packet that crosses loopback unencrypted (docs/specs/14-access.md §2, users of one machine).
 *
 *     tagged = f5, 16 bytes of HMAC-SHA-256(the sender's key, packet), packet
 *
 * Any user can send a packet with another program's loopback address as its source, and the kernel does not name the sender. It does name
 * the two ends of a TCP connection. So each agent makes a key at its start, and a receiver fetches it from the sender's port by TCP.
 *
 * Serf agents and agents before 0.7.0 know no tags. Packets from their addresses count as they are: such a member takes everybody's
 * packets and passes them on anyway.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { Endpoint, MemberRecord, Ping } from '../../../core/gossip/codec/memberlist-messages.ts'
import { remember } from '../../../core/lib/remember.ts'
import { ipText } from '../../../system/network/ip-bytes.ts'
import { hasFeature } from '../membership/protocol.ts'
import { splitVersions } from './protocol-versions.ts'

/** The request for an agent's key, on a stream. The key is the payload of the ack. */
export const KEY_REQUEST: Ping = { type: 'ping', sequence: 0, node: '_polycast_packet_key' }

/** No packet of memberlist begins with this byte. */
const TAGGED = 0xf5
const TAG_BYTES = 16
const KEY_BYTES = 32
/** The most addresses in each table. The oldest is forgotten. */
const MAX_PEERS = 4096
/** The most packets of one address that wait for its key. Further ones are dropped. */
const MAX_HELD = 256

export interface PacketTagsOptions {
  /** The protocol versions of the member at an address; undefined if none is listed there. */
  readonly versionsAt: (endpoint: Endpoint) => readonly number[] | undefined
  /** Sends `KEY_REQUEST` to a listener of this user or root. Resolves with undefined if it gives no key. */
  readonly fetchKey: (from: Endpoint) => Promise<Uint8Array | undefined>
}

export interface TaggedPacket {
  readonly tag: Uint8Array | undefined
  readonly packet: Uint8Array
}

/** Takes the tag off a datagram, if it has one. */
export function untag(bytes: Uint8Array): TaggedPacket {
  if (bytes[0] !== TAGGED || bytes.length <= 1 + TAG_BYTES) return { tag: undefined, packet: bytes }
  return { tag: bytes.subarray(1, 1 + TAG_BYTES), packet: bytes.subarray(1 + TAG_BYTES) }
}

export class PacketTags {
  readonly key: Uint8Array = randomBytes(KEY_BYTES)
  readonly #options: PacketTagsOptions
  readonly #keys: Map<string, Uint8Array> = new Map()
  /** By address, the checks that wait for its key. */
  readonly #held: Map<string, (() => void)[]> = new Map()
  /** The addresses of members without tags, by the records that other members have sent. One that claims a taken name is never listed. */
  readonly #named: Map<string, true> = new Map()
  /** The addresses whose last packet had no tag. That proves nothing, and only chooses the form of the answer. */
  readonly #heardBare: Map<string, true> = new Map()

  constructor(options: PacketTagsOptions) {
    this.#options = options
  }

  /** Returns the datagram for a packet: with a tag if it goes to loopback, unless its receiver is known to read none. */
  wrap(to: Endpoint, packet: Uint8Array): Uint8Array {
    const peer = peerOf(to)
    if (peer === undefined || (this.#isListedBare(to) ?? (this.#named.has(peer) || this.#heardBare.has(peer)))) return packet
    return Buffer.concat([Uint8Array.of(TAGGED), tagOf(this.key, packet), packet])
  }

  /** Notes the form of a packet that has come. */
  noteForm(from: Endpoint, { tag }: TaggedPacket): void {
    const peer = peerOf(from)
    if (peer === undefined) return
    if (tag === undefined) remember(this.#heardBare, peer, true, MAX_PEERS)
    else this.#heardBare.delete(peer)
  }

  /** Notes a member's record from a stream, or from a packet that counts. */
  noteRecord(record: Pick<MemberRecord, 'address' | 'port' | 'versions'>): void {
    const peer = peerOf(record)
    if (peer === undefined) return
    if (isBare(record.versions ?? [])) remember(this.#named, peer, true, MAX_PEERS)
    else this.#named.delete(peer)
  }

  /** Calls back with whether a packet counts. That is later if the sender's key has to be fetched, as after each of its starts. */
  check(from: Endpoint, { tag, packet }: TaggedPacket, done: (isProven: boolean) => void): void {
    const peer = peerOf(from) ?? `${ipText(from.address)} ${from.port}`
    if (tag === undefined) return done(this.#isListedBare(from) ?? this.#named.has(peer))
    const holds = (): boolean => this.#keys.has(peer) && timingSafeEqual(tag, tagOf(this.#keys.get(peer)!, packet))
    if (holds()) return done(true)
    const held = this.#held.get(peer) ?? this.#fetch(peer, from)
    if (held.length < MAX_HELD) held.push(() => done(holds()))
  }

  /** Starts to fetch a key. Returns the list of the checks that run afterwards. */
  #fetch(peer: string, from: Endpoint): (() => void)[] {
    const held: (() => void)[] = []
    this.#held.set(peer, held)
    void this.#options.fetchKey(from).then((key) => {
      if (key?.length === KEY_BYTES) remember(this.#keys, peer, key, MAX_PEERS)
      this.#held.delete(peer)
      for (const check of held) check()
    })
    return held
  }

  /** Whether the member at an address knows no tags; undefined if none is listed there. */
  #isListedBare(endpoint: Endpoint): boolean | undefined {
    const versions = this.#options.versionsAt(endpoint)
    return versions && isBare(versions)
  }
}

function isBare(versions: readonly number[]): boolean {
  return !hasFeature(splitVersions(versions).protocol, 'packet-tags')
}

function tagOf(key: Uint8Array, packet: Uint8Array): Uint8Array {
  return createHmac('sha256', key).update(packet).digest().subarray(0, TAG_BYTES)
}

/** The text of an endpoint on loopback; undefined for any other. */
function peerOf({ address, port }: Endpoint): string | undefined {
  const host = ipText(address)
  return host.startsWith('127.') || host === '::1' ? `${host} ${port}` : undefined
}
