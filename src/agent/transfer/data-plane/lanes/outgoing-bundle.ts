/** The sending end of a bundle: one connection from each of the content's lanes. */
import { randomBytes } from 'node:crypto'
import { appendTo } from '../../../../core/lib/multimaps.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import type { Link } from '../links/link.ts'
import { newLaneId, type ContentLanes } from './content-lanes.ts'
import { LaneBundle, TOKEN_BYTES, type BundleHost } from './lane-bundle.ts'
import type { LocatedRun } from './thread/run-sender.ts'
import type { Run } from './thread/run-records.ts'

/** A bundle ends when it has had nothing to send for this long. */
const IDLE_MS = 10_000
/** A bundle counts as broken when nothing is acknowledged for this long, although the link is alive. */
const STALLED_MS = 20_000

/**
 * While a bundle opens, its link carries at most this much, and then waits. A quick link would otherwise keep the data plane's thread
 * busy, and take the CPU from the lanes that are starting. The wait ends after `OPENING_MS`.
 */
const OPENING_BYTES = 8 * 1024 * 1024
const OPENING_MS = 2000

/** The session whose runs a bundle sends. */
export interface BundleSender {
  readonly swarmId: string
  /** The link may send again, after `isAwaited`. */
  offer(link: Link): void
  /** A lane could not read a run, so the link has to send it. */
  readAndSend(link: Link, run: Run): Promise<void>
  /** The connections beside a link are about to be closed, so their figures have to be read now. */
  meterLink(link: Link): void
}

export class OutgoingBundle extends LaneBundle {
  readonly #lanes: ContentLanes
  readonly #session: BundleSender
  /** The link's count of sent bytes at which it begins to wait for the bundle; Infinity once that is over. */
  #awaitedFrom: number
  /** The runs that go to each lane after the current work, in one message. */
  readonly #batches: Map<number, LocatedRun[]> = new Map()
  /** The number of each lane's connection. Empty until all are made. */
  #senders: readonly number[] = []
  /** Its runs have all arrived once the link has had this many bytes acknowledged. */
  #dueBytes = 0
  #acknowledgedBytes = 0
  #movedAt: number

  /** Begins to open. If the receiver declines or cannot be dialled, the bundle ends, and the link goes on alone. */
  constructor(host: BundleHost, link: Link, lanes: ContentLanes, session: BundleSender) {
    super(host, link, randomBytes(TOKEN_BYTES).toString('hex'), lanes.hold())
    this.#lanes = lanes
    this.#session = session
    this.#awaitedFrom = link.sentBytes + OPENING_BYTES
    this.#movedAt = host.timeouts.now()
    void this.#open(session.swarmId)
  }

  get isOpen(): boolean {
    return this.#senders.length > 0
  }

  /** Whether the link should send nothing until the bundle is open. */
  get isAwaited(): boolean {
    return this.link.sentBytes >= this.#awaitedFrom
  }

  /** Queues a run in the lane that has it. The bundle must be open. */
  send(located: LocatedRun): void {
    const { run } = located
    const lane = this.#lanes.laneOf(run.firstChunk, this.#senders.length)
    if (this.#batches.size === 0) void Promise.resolve().then(() => this.#sendBatches())
    appendTo(this.#batches, lane, located)
    this.bytes += run.bytes
    this.#dueBytes = this.link.sentByLane(run.bytes)
    this.#movedAt = this.host.timeouts.now()
  }

  /** Ends the bundle if it is idle or stalled. */
  tick(): void {
    const { acknowledgedBytes } = this.link
    const now = this.host.timeouts.now()
    if (this.#acknowledgedBytes < Math.min(acknowledgedBytes, this.#dueBytes)) this.#movedAt = now
    this.#acknowledgedBytes = acknowledgedBytes
    if (!this.isOpen) {
      if (now - this.#movedAt > OPENING_MS) this.#stopAwaiting()
    } else if (acknowledgedBytes >= this.#dueBytes && now - this.#movedAt > IDLE_MS) this.end()
    else if (now - this.#movedAt > STALLED_MS) this.broken(`nothing was acknowledged for ${STALLED_MS / 1000} s`)
  }

  protected onStopped(): void {
    this.#session.meterLink(this.link)
    this.link.window.lanes -= this.#senders.length
    this.#senders = []
    this.#batches.clear()
    this.#stopAwaiting()
  }

  #sendBatches(): void {
    for (const [lane, runs] of this.#batches) this.held.lanes[lane]!.remote.tell('queue', this.#senders[lane]!, runs)
    this.#batches.clear()
  }

  #stopAwaiting(): void {
    if (this.#awaitedFrom === Infinity) return
    this.#awaitedFrom = Infinity
    this.#session.offer(this.link)
  }

  async #open(swarmId: string): Promise<void> {
    const { host, link, held, token } = this
    const isAccepted = await host.calls.ask(link, 'swarm.lanes', { swarmId, token }).catch(() => false)
    if (isAccepted !== true || this.isEnded) return this.end()
    const onUnread = (run: Run): void => void this.#session.readAndSend(link, run)
    try {
      await held.ready
      const senders = await Promise.all(
        held.lanes.map(async ({ remote }) => {
          const connection = await host.dial(link, token)
          const id = newLaneId()
          this.carry(connection, (signal) => remote.call('send', held.id, id, connection, onUnread, signal))
          return id
        }),
      )
      if (this.isEnded) return
      this.#senders = senders
      this.#movedAt = host.timeouts.now()
      link.window.lanes += senders.length
      this.#stopAwaiting()
    } catch (error) {
      if (!this.isEnded && !link.isClosed) host.failed(link, asPolycastError(error).message)
      this.end()
    }
  }
}
