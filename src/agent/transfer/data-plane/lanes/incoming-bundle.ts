/** The receiving end of a bundle. It deals the sender's connections to the content's lanes, which write to the store's file. */
import type { PolycastError } from '../../../../system/errors.ts'
import type { SharedWriting } from '../../store/disk/file-ranges.ts'
import type { DetachedConnection, Link } from '../links/link.ts'
import type { HeldLanes } from './content-lanes.ts'
import { MAX_LANES } from './cut-order.ts'
import { LaneBundle, type BundleHost } from './lane-bundle.ts'
import type { RunReport } from './thread/run-receiver.ts'

export interface IncomingListener {
  onReport(report: RunReport, lane: number): void
  onFault(error: PolycastError): void
}

/** The lanes take turns over all bundles, so senders with few connections do not all get the first lane. */
let turn = 0

export class IncomingBundle extends LaneBundle {
  readonly #writing: SharedWriting
  readonly #listener: IncomingListener
  readonly #firstLane: number = turn++
  #adopted = 0

  constructor(host: BundleHost, link: Link, token: string, held: HeldLanes, writing: SharedWriting, listener: IncomingListener) {
    super(host, link, token, held)
    this.#writing = writing
    this.#listener = listener
  }

  get takesMore(): boolean {
    return !this.isEnded && this.#adopted < MAX_LANES
  }

  adopt(connection: DetachedConnection): void {
    const { id, lanes } = this.held
    const lane = (this.#firstLane + this.#adopted++) % lanes.length
    const { file } = this.#writing
    const onReport = (report: RunReport): void => {
      this.bytes += report.bytes
      const waitMs = this.link.receivedByLane(report.bytes)
      if (waitMs > 0) for (const { remote } of lanes) remote.tell('rest', id, waitMs)
      this.#listener.onReport(report, lane)
    }
    this.carry(connection, (signal) => lanes[lane]!.remote.call('receive', id, connection, file, onReport, signal))
  }

  protected override onFault(error: PolycastError): void {
    this.#listener.onFault(error)
  }

  protected onStopped(closed: Promise<unknown>): void {
    void closed.then(this.#writing.release)
  }

  protected override onSettled(theirBytes: number): void {
    if (theirBytes > this.bytes) this.link.lostByLanes(theirBytes - this.bytes)
  }
}
