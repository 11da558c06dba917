/** Creates a session's rate control from the options and the interface's speed. */
import { SessionRate } from '../../../../core/multicast/rate/rate-control.ts'
import { linkAttribute } from '../../../../system/network/interfaces.ts'
import type { SenderSettings } from './session-protocol.ts'

/** The default rate of mode `fixed`, bytes per second. */
const FIXED_BYTES_PER_SEC = 12_500_000

export function rateOf(settings: SenderSettings, now: number): SessionRate {
  const { mode, rateBytesPerSec, knownBytesPerSec = 0 } = settings
  if (mode === 'fixed') {
    const rate = rateBytesPerSec > 0 ? rateBytesPerSec : FIXED_BYTES_PER_SEC
    return new SessionRate({ mode, initialBytesPerSec: rate, mostBytesPerSec: rate }, now)
  }
  const most = Math.min(rateBytesPerSec > 0 ? rateBytesPerSec : Infinity, linkBytesPerSec(settings.interface) ?? Infinity)
  return new SessionRate({ mode, knownBytesPerSec, mostBytesPerSec: most < Infinity ? most : undefined }, now)
}

/** The interface's speed; undefined if the system does not report it. */
function linkBytesPerSec(interfaceName: string): number | undefined {
  const megabits = Number(linkAttribute(interfaceName, 'speed'))
  return megabits > 0 ? megabits * 125_000 : undefined
}
