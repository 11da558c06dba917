/** Picks the measurements that say something about a link. A transfer that yields is slow on purpose. */
import type { LinkRate } from '../../transfer/data-plane/data-plane.ts'
import type { TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { MIN_YIELDED_SHARE, yieldedMs } from '../../transfer/data-plane/meters/yield-meter.ts'

/** The rates that were not measured during a transfer that yielded. */
export function tellingRates(rates: readonly LinkRate[], transfers: readonly TransferFacts[]): LinkRate[] {
  const yielded = transfers.filter((facts) => yieldedMs(facts) > MIN_YIELDED_SHARE * facts.activeMs)
  return rates.filter(({ at, bytes, bytesPerSec }) =>
    yielded.every(({ begunAt, activeMs }) => at < begunAt || at - (1000 * bytes) / bytesPerSec > begunAt + activeMs),
  )
}
