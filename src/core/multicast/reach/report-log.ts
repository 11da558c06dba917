/**
 * One node's latest reports about others, kept encoded. Only the doctor reads them. On a link of N nodes each beacon brings up to N reports
 * to N receivers, so decoding them on arrival would cost N² per beacon.
 */
import { decodeReports, REPORT_BYTES, type PeerReport } from './beacon.ts'

export class ReportLog {
  /** A ring; the oldest reports are overwritten. */
  readonly #bytes: Uint8Array
  #at = 0
  #isFull = false

  constructor(maxReports: number) {
    this.#bytes = new Uint8Array(maxReports * REPORT_BYTES)
  }

  /** Copies the reports of a beacon. If they exceed the log's size, only the first ones are kept. */
  add(reportBytes: Uint8Array): void {
    const size = this.#bytes.length
    const room = size - this.#at
    if (reportBytes.length < room) {
      this.#bytes.set(reportBytes, this.#at)
      this.#at += reportBytes.length
      return
    }
    const rest = reportBytes.subarray(room, size)
    this.#bytes.set(reportBytes.subarray(0, room), this.#at)
    this.#bytes.set(rest)
    this.#at = rest.length
    this.#isFull = true
  }

  /** The newest report about each node. */
  newest(): Map<number, PeerReport> {
    const older = this.#isFull ? decodeReports(this.#bytes.subarray(this.#at)) : []
    return new Map([...older, ...decodeReports(this.#bytes.subarray(0, this.#at))].map((report) => [report.node, report]))
  }
}
