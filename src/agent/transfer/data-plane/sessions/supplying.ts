/** Hands bytes that the main thread makes to the sessions that are fetching their contents (supplied-bytes.ts). */
import type { SuppliedBytes } from './supplied-bytes.ts'
import type { TransferParts } from './fetching.ts'

export class Supplying {
  readonly #host: TransferParts
  readonly #running: Map<number, Promise<SuppliedBytes | undefined>> = new Map()

  constructor(host: TransferParts) {
    this.#host = host
  }

  async begin(supplyId: number, swarmId: string, isPartial: boolean): Promise<void> {
    const { fetching, sessions } = this.#host
    // The transfer may just have been ordered. It reports its own failure.
    const supplied = Promise.allSettled([fetching.joining(swarmId)]).then(() => sessions.get(swarmId)?.intake.supply(isPartial))
    this.#running.set(supplyId, supplied)
    await supplied
  }

  /** Resolves when more can be taken, with false when nothing more is needed. */
  async add(supplyId: number, offset: number, bytes: Uint8Array): Promise<boolean> {
    const supplied = await this.#running.get(supplyId)
    await supplied?.add(offset, bytes)
    return supplied !== undefined && !supplied.isEnded
  }

  async end(supplyId: number): Promise<void> {
    const supplied = this.#running.get(supplyId)
    this.#running.delete(supplyId)
    ;(await supplied)?.finish()
  }
}
