/**
 * The compression of one session's runs (docs/specs/21-compression.md §3). A run that comes compressed is kept as it came, for the peers
 * that it is passed on to. Other runs are compressed for links that are slower than the codec, and then kept in the same way.
 */
import type { CompressionWish } from '../../../../core/swarm/frames.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { descriptorOf } from '../../../../system/sockets/system-calls.ts'
import { RelayCache } from '../buffers/relay-cache.ts'
import { Payload, Slab } from '../buffers/slabs.ts'
import type { Run } from '../lanes/thread/run-records.ts'
import type { DetachedConnection, Link } from '../links/link.ts'
import { tcpTotals } from '../meters/tcp-totals.ts'
import type { LinkRate } from '../plane-types.ts'
import type { ManifestView } from '../sessions/manifest-view.ts'
import { decompress, MAX_RATIO } from './compressed-bytes.ts'
import { CODEC_BYTES_PER_SEC, Compressor, MIN_COMPRESSED_BYTES } from './compressor.ts'
import { LinkSpeed, type KernelTimes } from './link-speed.ts'

/** The parts of a session that compression uses. `Session` documents them. */
export interface CompressionOwner {
  readonly host: {
    readonly options: { readonly isCompressing: boolean }
    readonly downloadLimit: { readonly bytesPerSec: number }
    linkRates(): readonly LinkRate[]
    isUncompressed(swarmId: string): boolean
  }
  readonly swarmId: string
  readonly view: ManifestView
  readonly peer: { readonly isDone: boolean }
  readonly peers: { readonly links: Iterable<Link> }
  readonly lanes: { connectionsOf(link: Link): readonly Pick<DetachedConnection, 'fd'>[] }
  readonly uploadBytesPerSec: number
}

/** The bytes of compressed runs that a session keeps. On a link that is slow enough for compression, this is seconds of traffic. */
const KEPT_BYTES = affordable(8 * 1024 * 1024)
/** The weight of the newest run in the expected share. */
const SHARE_WEIGHT = 1 / 4

/** The speed of each link. It is kept outside the sessions, because a link outlasts them. */
const speeds = new WeakMap<Link, LinkSpeed>()

export class SessionCompression {
  /** The bytes that compression has saved in sending and in receiving. Of the received bytes, only new ones count. */
  savedSentBytes = 0
  savedReceivedBytes = 0
  readonly compressor: Compressor = new Compressor()
  readonly #session: CompressionOwner
  readonly #kept: RelayCache = new RelayCache(KEPT_BYTES)
  /**
   * Each peer's wish for compression.
   * The key is the peer's name, because two nodes that dial each other at once may each send on a different link.
   */
  readonly #wishes: Map<string, CompressionWish> = new Map()
  #share = 1

  constructor(session: CompressionOwner) {
    this.#session = session
  }

  // ---- agreeing ----

  /** Tells a peer whether this node takes compressed runs. It has to precede the first subscription or request. */
  tell(link: Link): void {
    const { host, swarmId, view, peer } = this.#session
    if (peer.isDone || view.isLive || (view.manifest.expectedBytes ?? Infinity) < MIN_COMPRESSED_BYTES) return
    const isOff = !host.options.isCompressing || host.isUncompressed(swarmId)
    const wish = isOff ? 'never' : host.downloadLimit.bytesPerSec < CODEC_BYTES_PER_SEC ? 'always' : 'auto'
    link.send(swarmId, { type: 'compression', wish })
  }

  /** Tells all neighbours again, after a change. */
  tellAll(): void {
    for (const link of this.#session.peers.links) this.tell(link)
  }

  heard(link: Link, wish: CompressionWish): void {
    this.#wishes.set(link.name, wish)
  }

  /** Whether a peer may be sent compressed runs. */
  isAgreed(link: Link | undefined): boolean {
    return link !== undefined && this.#session.host.options.isCompressing && (this.#wishes.get(link.name) ?? 'never') !== 'never'
  }

  // ---- out ----

  /** The share of their length that runs are expected to keep on a link. */
  shareOn(link: Link): number {
    return this.isAgreed(link) ? this.#share : 1
  }

  /** Returns the compressed form of a run, if it has been kept and the peer accepts compressed runs. */
  kept(link: Link, { firstChunk, count }: Run): Payload | undefined {
    return this.isAgreed(link) ? this.#kept.get(firstChunk, count) : undefined
  }

  /** Whether the next run for a link should be given to `compress`. */
  wantsNext(link: Link): boolean {
    if (!this.isAgreed(link)) return false
    const kernelTimes = (): ReturnType<KernelTimes> => this.#kernelTimes(link)
    const speed = speeds.get(link) ?? new LinkSpeed(link, this.#session.host.linkRates(), kernelTimes)
    speeds.set(link, speed)
    const isLimited = this.#wishes.get(link.name) === 'always' || this.#session.uploadBytesPerSec < CODEC_BYTES_PER_SEC
    return (isLimited || speed.isSlow(this.#share < 1, kernelTimes)) && this.compressor.wantsNext()
  }

  /** Takes over one use of a run's bytes, and returns the bytes to send, compressed or plain. */
  compress(run: Run, plain: Payload): Payload {
    // Another link may have asked for the same run while it was read.
    const compressed = this.#kept.get(run.firstChunk, run.count)?.bytes ?? this.compressor.compress(plain.bytes)
    if (compressed === undefined) {
      this.#expect(1)
      return plain
    }
    plain.release()
    return this.#keep(run, compressed)
  }

  // ---- in ----

  /** The unverified bytes of a compressed run; undefined if it does not have the run's length, or is malformed. */
  decompress(compressed: Uint8Array, { bytes }: Run): Payload | undefined {
    if (bytes > MAX_RATIO * compressed.length) return undefined
    const slab = Slab.take(bytes)
    const plain = slab.buffer.subarray(0, bytes)
    if (decompress(compressed, plain)) return new Payload(plain, slab)
    slab.release()
    return undefined
  }

  /**
   * Call when a compressed run has been verified; `newBytes` of it were missing here.
   * The run is kept as a copy, because the original lies in a much larger slab.
   */
  verified(run: Run, compressed: Uint8Array, newBytes: number): void {
    this.savedReceivedBytes += Math.round(newBytes * (1 - compressed.length / run.bytes))
    this.#keep(run, new Uint8Array(compressed))
  }

  end(): void {
    this.#kept.clear()
  }

  #kernelTimes(link: Link): ReturnType<KernelTimes> {
    const lanes = this.#session.lanes.connectionsOf(link).map((connection) => [connection, tcpTotals(connection.fd)?.busyMs] as const)
    return new Map<object, number | undefined>([[link, tcpTotals(descriptorOf(link.socket))?.busyMs], ...lanes])
  }

  #keep({ firstChunk, count, bytes }: Run, compressed: Uint8Array): Payload {
    const payload = new Payload(compressed)
    this.#kept.add(firstChunk, count, payload)
    this.#kept.written(firstChunk)
    this.#expect(compressed.length / bytes)
    return payload
  }

  /** Updates the moving average of the share of their length that runs keep. The first compressed run replaces the initial value. */
  #expect(share: number): void {
    this.#share += (share - this.#share) * (this.#share === 1 ? 1 : SHARE_WEIGHT)
  }
}
