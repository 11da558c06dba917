/**
 * The requests for one block, gathered until it is repaired. The answer is fresh parity for the largest request, because each new symbol
 * serves all receivers. Only when parity is used up are old symbols resent, first those that the most receivers lack.
 * docs/specs/07-multicast.md §6.
 */
import { hasSymbol, uniteSets } from '../packets/symbol-set.ts'

/** One receiver's request. */
interface Request {
  readonly receiver: number
  missing: number
  held: Uint8Array
}

export class RepairRequests {
  readonly #maxRequests: number
  readonly #requests: Request[] = []
  #need = 0

  constructor(maxRequests: number) {
    this.#maxRequests = maxRequests
  }

  /** The largest request, in symbols; 0 if there is none. */
  get need(): number {
    return this.#need
  }

  /** The largest request of at most `limit` symbols; 0 if there is none. */
  needWithin(limit: number): number {
    let most = 0
    for (const { missing } of this.#requests) if (missing <= limit && missing > most) most = missing
    return most
  }

  /** A receiver lacks `missing` symbols and has `held`, which may be empty. This replaces its earlier request. */
  add(receiver: number, missing: number, held: Uint8Array): void {
    this.#need = Math.max(this.#need, missing)
    const before = this.#requests.find((request) => request.receiver === receiver)
    if (before !== undefined) {
      before.missing = missing
      before.held = held
      return
    }
    if (this.#requests.length < this.#maxRequests) {
      this.#requests.push({ receiver, missing, held })
      return
    }
    // The list is full, so merge it into the last request, keeping the symbols that both lack. A receiver left short asks again.
    const last = this.#requests[this.#maxRequests - 1] as Request
    last.missing = Math.max(last.missing, missing)
    last.held = uniteSets(last.held, held)
  }

  clear(): void {
    this.#requests.length = 0
    this.#need = 0
  }

  /**
   * Chooses among the first `sent` symbols enough to serve all requests, with `extra` more for each if possible. Cost: requests × symbols.
   */
  chooseSent(sent: number, extra: number): number[] {
    const open = this.#requests.map(({ missing, held }) => ({ missing: missing + extra, held }))
    const lacking = new Uint16Array(sent)
    for (let index = 0; index < sent; index++) for (const { held } of open) if (!hasSymbol(held, index)) lacking[index]!++
    const order = Array.from({ length: sent }, (_, index) => index)
    order.sort((a, b) => lacking[b]! - lacking[a]! || a - b)
    const chosen: number[] = []
    for (const index of order) {
      let serves = false
      for (const request of open) {
        if (request.missing <= 0 || hasSymbol(request.held, index)) continue
        request.missing--
        serves = true
      }
      if (serves) chosen.push(index)
    }
    return chosen.sort((a, b) => a - b)
  }
}
