/**
 * Decides when a session's runs travel in lanes instead of its links, and keeps the bundles. A link gets a bundle once it has carried a
 * part of a large content at a quick rate, if both nodes have cores to spare. Until the bundle is open, and if it cannot be opened, the
 * link carries the runs itself.
 */
import { asPolycastError, type PolycastError } from '../../../../system/errors.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { DetachedConnection, Link } from '../links/link.ts'
import { threadTimes } from '../meters/cpu-times.ts'
import type { LaneObstacle, ThreadTimes } from '../meters/transfer-facts.ts'
import { ALWAYS_LANES_BYTES, ContentLanes, MIN_LANE_CONTENT_BYTES } from './content-lanes.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'
import { IncomingBundle } from './incoming-bundle.ts'
import { QUICK_BYTES_PER_SEC, type BundleHost } from './lane-bundle.ts'
import { OutgoingBundle, type BundleSender } from './outgoing-bundle.ts'
import { canEncryptRecords } from '../../../../system/native/record-cipher.ts'
import type { TakenRun } from './thread/run-receiver.ts'
import type { Run } from './thread/run-records.ts'

/** The parts of a session that its lanes use. `Session` documents them. */
export interface LanesOwner extends BundleSender {
  readonly stored: StoredContent
  readonly isOrigin: boolean
  readonly uploadBytesPerSec: number
  readonly intake: { fromLane(link: Link, runs: readonly TakenRun[]): void }
  fail(error: PolycastError): void
}

/** A link's rate is judged each time it has had this many bytes acknowledged. */
const SAMPLE_BYTES = 4 * 1024 * 1024
/** After a bundle has ended, the link carries the runs for this long. The receiver may have declined. */
const AGAIN_MS = 5000
/** An entry of a tree takes about 40 bytes. So in a directory below this multiple of its tree, the average file has less than 20 KiB. */
const SMALL_FILES_TREE_RATIO = 512
/** A write that takes longer than this for each MiB has waited for the disk. */
const QUICK_WRITE_MS = 8
/** If this thread already waits for a core for this share of its running time, further threads would only compete with it. */
const MAX_QUEUED_SHARE = 0.5

/** A link that the content is sent on. */
interface Route {
  bundle: OutgoingBundle | undefined
  /** The link's totals when its rate was last judged, and the time before which it is not judged again. */
  bytes: number
  busyMs: number
  notBefore: number
}

export class SessionLanes {
  readonly content: ContentLanes
  readonly #host: BundleHost
  readonly #owner: LanesOwner
  readonly #routes: Map<Link, Route> = new Map()
  readonly #incoming: Map<Link, IncomingBundle> = new Map()
  /** This thread's times at the beginning; undefined for a short content. */
  readonly #firstTimes: ThreadTimes | undefined
  /** The time that lanes have reported for slow writes, averaged over the receiving lanes. */
  #slowWritesMs = 0
  /** The time between ticks that found a lane in a slow call. It is counted here because a lane never reports a write that hangs. */
  #hangingMs = 0
  #tickedAt: number | undefined
  #isEnded = false

  constructor(host: BundleHost, owner: LanesOwner) {
    this.#host = host
    this.#owner = owner
    this.content = new ContentLanes(host.pool, owner.stored, owner.isOrigin, (error) => owner.fail(error))
    this.#firstTimes = this.content.totalBytes < MIN_LANE_CONTENT_BYTES ? undefined : ownTimes()
  }

  /** Whether further threads would make the transfer quicker. */
  get wouldPay(): boolean {
    // With many small files, a lane would have to open each file again, although its bytes have just been read.
    if (this.#owner.stored.isInSmallFiles) return false
    const first = this.#firstTimes ?? { runMs: 0, queuedMs: 0 }
    if (this.content.totalBytes >= ALWAYS_LANES_BYTES || this.content.running.length > 0) return true
    // A directory of small files goes as fast as they are created, and lanes would take its chunks past the receiver's early stage.
    if (this.content.totalBytes < SMALL_FILES_TREE_RATIO * this.#owner.stored.manifest.treeBytes) return false
    const { runMs, queuedMs } = ownTimes()
    return queuedMs - first.queuedMs <= MAX_QUEUED_SHARE * (runMs - first.runMs)
  }

  /** Whether lanes send to some peer. */
  get isSending(): boolean {
    return [...this.#routes.values()].some(({ bundle }) => bundle?.isOpen === true)
  }

  /** The time that receiving lanes have spent in slow writes, ms. It includes their waits for a processor, which `LaneMeter` takes off. */
  get diskMs(): number {
    return Math.max(this.#slowWritesMs, this.#hangingMs)
  }

  /** Whether a link should send nothing now, because its bundle is about to open. */
  isAwaited(link: Link): boolean {
    return this.#routes.get(link)?.bundle?.isAwaited === true
  }

  /** The connections that send beside a link. */
  connectionsOf(link: Link): Pick<DetachedConnection, 'fd'>[] {
    return [...this.ownConnectionsOf(link), ...link.parallel]
  }

  /** The connections beside a link that carry only this content. */
  ownConnectionsOf(link: Link): DetachedConnection[] {
    return this.#routes.get(link)?.bundle?.connections ?? []
  }

  /** The reason on this node why a large content gets no lanes beside a link, if there is one. */
  obstacleOn(link: Link): LaneObstacle | undefined {
    if (this.content.totalBytes < MIN_LANE_CONTENT_BYTES) return undefined
    if (!canHaveLanes(link)) return 'unsupported'
    return this.#host.hasFailed(link) ? 'failed' : undefined
  }

  /** Sends a run by a lane. Returns false if the link has to send it. */
  send(link: Link, run: Run): boolean {
    if (this.content.totalBytes < MIN_LANE_CONTENT_BYTES) return false
    const { stored } = this.#owner
    const bundle = this.#bundleTo(link)
    if (bundle?.isOpen !== true || !stored.have.hasRange(run.firstChunk, run.count)) return false
    const location = stored.locate(stored.manifest.chunkOffset(run.firstChunk), run.bytes)
    if (location === undefined) return false
    this.content.follow()
    bundle.send({ run, location })
    return true
  }

  /** Answers a sender's request for a bundle. Resolves with true once the lanes are ready for the bundle's connections. */
  async accept(link: Link, token: string): Promise<boolean> {
    if (this.content.totalBytes < MIN_LANE_CONTENT_BYTES || !canHaveLanes(link) || !this.wouldPay) return false
    let bundle: IncomingBundle | undefined
    let isRecalled = false
    const writing = await this.#owner.stored.shareWriting(() => {
      isRecalled = true
      bundle?.end()
    })
    if (writing === undefined) return false
    try {
      if (isRecalled || this.#isEnded || link.isClosed || this.#host.bundles.has(token)) return false
      const held = this.content.hold()
      this.#incoming.get(link)?.end()
      bundle = new IncomingBundle(this.#host, link, token, held, writing, {
        onReport: ({ runs, bytes, diskMs }, lane) => {
          if (diskMs > (QUICK_WRITE_MS * bytes) / 2 ** 20) this.#slowWritesMs += diskMs / this.#receivingLanes
          for (const { firstChunk, count } of runs) this.content.passed(firstChunk, count, lane)
          this.#owner.intake.fromLane(link, runs)
        },
        onFault: (error) => this.#owner.fail(error),
      })
      this.#incoming.set(link, bundle)
      await held.ready
      return !bundle.isEnded
    } finally {
      if (bundle === undefined) writing.release()
    }
  }

  tick(): void {
    for (const { bundle } of this.#routes.values()) bundle?.tick()
    const now = this.#host.now()
    if (!this.#owner.isOrigin && this.content.slowCall !== undefined) this.#hangingMs += now - (this.#tickedAt ?? now)
    this.#tickedAt = now
  }

  /** Ends the bundles beside a link. Call it when the peer has left the content, or the link has ended. */
  forget(link: Link): void {
    this.#routes.get(link)?.bundle?.end()
    this.#incoming.get(link)?.end()
    this.#routes.delete(link)
    this.#incoming.delete(link)
  }

  end(): void {
    this.#isEnded = true
    for (const link of [...this.#routes.keys(), ...this.#incoming.keys()]) this.forget(link)
  }

  /** The number of lanes that have a connection to receive on; at least 1. */
  get #receivingLanes(): number {
    const connections = [...this.#incoming.values()].reduce((sum, bundle) => sum + bundle.connections.length, 0)
    return Math.max(1, Math.min(connections, this.content.latest.length))
  }

  /** The bundle beside a link. Opens one if the link has turned out quick. */
  #bundleTo(link: Link): OutgoingBundle | undefined {
    const { acknowledgedBytes: bytes, busyMs } = link
    const route = this.#routes.get(link) ?? { bundle: undefined, bytes, busyMs, notBefore: 0 }
    this.#routes.set(link, route)
    if (route.bundle?.isEnded === false) return route.bundle
    const now = this.#host.now()
    if (route.bundle !== undefined) Object.assign(route, { bundle: undefined, notBefore: now + AGAIN_MS })
    if (bytes - route.bytes < SAMPLE_BYTES || now < route.notBefore) return undefined
    // On a lossy path the link has parallel connections. The few connections of a bundle would carry less than they do.
    if (link.window.connections > 1) return undefined
    const bytesPerSec = Math.min((1000 * (bytes - route.bytes)) / (busyMs - route.busyMs), this.#owner.uploadBytesPerSec)
    Object.assign(route, { bytes, busyMs })
    if (bytesPerSec < QUICK_BYTES_PER_SEC || !canHaveLanes(link) || this.#host.hasFailed(link) || !this.wouldPay) return undefined
    try {
      route.bundle = new OutgoingBundle(this.#host, link, this.content, this.#owner)
    } catch (error) {
      // The system cannot start another thread, so the link carries the content alone.
      this.#host.failed(link, asPolycastError(error).message)
    }
    return route.bundle
  }
}

function ownTimes(): ThreadTimes {
  return threadTimes('/proc/thread-self', performance)
}

function canHaveLanes(link: Link): boolean {
  return descriptors() !== undefined && (link.peer === undefined || canEncryptRecords())
}
