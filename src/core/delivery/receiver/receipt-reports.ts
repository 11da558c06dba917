/** Sends each receipt to the delivery's coordinator, again and again until that acknowledges it. */
import { GIVE_UP_MS, RepeatedCall } from './receiver-context.ts'
import type { ReceiverContext } from './receiver-context.ts'
import { coordinatorOf } from './receiver-ledger.ts'
import type { Failure } from './receiver-types.ts'

export class ReceiptReports<Terms, Receipt> {
  readonly #context: ReceiverContext<Terms, Receipt>
  /** By delivery. There is no call until the receipt is on the disk. */
  readonly #reports: Map<string, { call?: RepeatedCall<Terms, Receipt> }> = new Map()

  constructor(context: ReceiverContext<Terms, Receipt>) {
    this.#context = context
  }

  /** The receipts whose first call is not over yet. */
  get untried(): number {
    return [...this.#reports.values()].filter(({ call }) => (call?.failures ?? 0) === 0).length
  }

  /** Sends a receipt once it is recorded, or once that has failed. */
  add(id: string): void {
    const report: { call?: RepeatedCall<Terms, Receipt> } = {}
    this.#reports.set(id, report)
    this.#context.whenRecorded(id, () => (report.call = new RepeatedCall(this.#context)))
  }

  delete(id: string): void {
    this.#reports.delete(id)
  }

  wake(): void {
    for (const { call } of this.#reports.values()) call?.wake()
  }

  nextDeadline(): number {
    let earliest = Infinity
    for (const { call } of this.#reports.values()) earliest = Math.min(earliest, call?.dueAt ?? Infinity)
    return earliest
  }

  /** Makes the calls that are due. A receipt that is given up stays in the ledger. */
  advance(): void {
    const { now, options, isClosing } = this.#context
    if (isClosing) this.#reports.clear()
    for (const [id, { call }] of this.#reports) {
      if (call === undefined || call.dueAt > now) continue
      const record = options.ledger.inbounds.get(id)
      if (record?.receipt === undefined || record.isAcknowledged || now - record.endedAt! > GIVE_UP_MS) this.#reports.delete(id)
      else call.send(coordinatorOf(record), { method: 'receipt', params: { id, attempt: record.attempt, receipt: record.receipt } })
    }
  }

  answered(number: number, failure: Failure | undefined): void {
    for (const [id, { call }] of this.#reports) {
      if (call?.number !== number) continue
      if (failure !== undefined && failure.code !== 'delivery-not-found') return call.backOff()
      this.#reports.delete(id)
      this.#context.acknowledge(id)
    }
  }
}
