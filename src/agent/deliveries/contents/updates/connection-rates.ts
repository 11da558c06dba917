/**
 * Tells a slow link from busy machines (docs/specs/13-differences.md §9). A receiver sees only that chunks come slowly. The kernel of a
 * sender knows for how long each connection had bytes under way, and that time does not grow when either end is short of CPU.
 */
import type { TransferFacts } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import { QUICK_BYTES_PER_SEC } from './paces-file.ts'
import { CONTENT_RATES, type RatesResult } from './update-messages.ts'
import type { UpdateParts } from './update-parts.ts'

/** Fewer bytes may pass a slow link in one burst. */
const MIN_BYTES = 512 * 1024
const CALL_MS = 2000
/** All receivers of a delivery ask at about the same time, so they share one reading of the facts. */
const READING_MS = 250

export class ConnectionRates {
  readonly #parts: Pick<UpdateParts, 'dataPlane' | 'calls' | 'clock' | 'closing'>
  #reading: { readonly at: number; readonly transfers: Promise<TransferFacts[]> } | undefined

  constructor(parts: Pick<UpdateParts, 'dataPlane' | 'calls' | 'clock' | 'closing'>) {
    this.#parts = parts
    parts.calls.handle(CONTENT_RATES, async ({ swarmId }, from) => ratesOf(await this.#linksOf(swarmId), from.name))
  }

  /**
   * The least rate at which the network could have brought a swarm's chunks here; 0 if that is unknown. It is judged by the connection
   * from the main provider, and by the tracker's slowest one, since the chunks may have come through that. Never rejects.
   */
  async leastOf(swarmId: string, tracker: string): Promise<number> {
    const { calls, closing } = this.#parts
    const ask = async (name: string): Promise<RatesResult> =>
      calls.isAgent(name) ? calls.call({ name }, CONTENT_RATES, { swarmId }, { timeoutMs: CALL_MS, signal: closing }) : {}
    try {
      const [provider] = (await this.#linksOf(swarmId)).toSorted((a, b) => b.receivedBytes - a.receivedBytes)
      const near = provider === undefined ? {} : await ask(provider.peer)
      if ((near.toCaller ?? 0) < QUICK_BYTES_PER_SEC) return 0
      return Math.min(near.toCaller!, (provider!.peer === tracker ? near.toCaller : (await ask(tracker)).slowest) ?? 0)
    } catch {
      return 0 // A member has gone, and the receiver's own measurement stands.
    }
  }

  async #linksOf(swarmId: string): Promise<TransferFacts['links']> {
    const at = this.#parts.clock.now()
    if (this.#reading === undefined || at - this.#reading.at > READING_MS)
      this.#reading = { at, transfers: this.#parts.dataPlane.transferFacts() }
    return (await this.#reading.transfers).findLast((one) => one.swarmId === swarmId || one.contentId === swarmId)?.links ?? []
  }
}

/** The answer of a sender with these links. */
export function ratesOf(links: TransferFacts['links'], caller: string): RatesResult {
  const rates = new Map<string, number>()
  for (const { peer, sentBytes, tcp } of links)
    if (tcp !== undefined && sentBytes >= MIN_BYTES) rates.set(peer, Math.ceil((1000 * sentBytes) / Math.max(1, tcp.busyMs)))
  return { toCaller: rates.has(caller) ? rates.get(caller)! : undefined, slowest: rates.size > 0 ? Math.min(...rates.values()) : undefined }
}
