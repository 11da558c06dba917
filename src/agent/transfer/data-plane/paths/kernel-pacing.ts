/**
 * Makes Linux spread a connection's packets over the round trip.
 *
 * CUBIC sends a whole run at the rate of the interface. When the runs of several senders meet, they overflow the receiver's buffer
 * although its link has room. On a long path a connection then needs many seconds to regain its window.
 */
import { systemCalls } from '../../../../system/sockets/system-calls.ts'

/** SOL_SOCKET and SO_MAX_PACING_RATE of socket(7). */
const LEVEL = 1
const OPTION = 47
/**
 * Since Linux 4.13, any limit turns on TCP's own pacing. This is the highest limit in 32 bits, 34 Gbit/s, because all ones means no limit.
 */
const HIGHEST_BYTES_PER_SEC = 0xff_ff_ff_fe

/** Paces at TCP's own rate, or at most at `bytesPerSec`. Does nothing where koffi is missing. */
export function pacePackets(descriptor: number, bytesPerSec: number = Infinity): void {
  systemCalls()?.setOption(descriptor, LEVEL, OPTION, Math.min(HIGHEST_BYTES_PER_SEC, Math.ceil(bytesPerSec)))
}
