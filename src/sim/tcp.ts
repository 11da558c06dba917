/**
 * The effect of loss on a TCP connection, as far as the simulator needs it: a limit on the rate, and delays. Every lost packet is
 * retransmitted, so no data is lost.
 *
 * The rate follows Mathis, Semke, Mahdavi, Ott, "The macroscopic behavior of the TCP congestion avoidance algorithm" (1997). A lost packet
 * costs one round trip by fast retransmit. If the retransmission is lost too, it costs a timeout that doubles (RFC 6298).
 */
import type { Random } from '../core/lib/random.ts'

const PACKET_BYTES = 1460
const MIN_TIMEOUT_MS = 200

/** The highest rate of a connection, bytes/ms; Infinity without loss. `loss` is the share of packets lost. */
export function lossyRate(loss: number, roundTripMs: number): number {
  return loss === 0 || roundTripMs === 0 ? Infinity : (PACKET_BYTES / roundTripMs) * Math.sqrt(1.5 / loss)
}

/** Draws the retransmitted bytes of a frame, and the delay that they cause to its last byte. */
export function retransmission(random: Random, bytes: number, loss: number, roundTripMs: number): { bytes: number; delayMs: number } {
  let again = 0
  let delayMs = 0
  for (let packet = Math.ceil(bytes / PACKET_BYTES); packet > 0; packet--) {
    if (random.float() >= loss) continue
    again++
    let packetDelayMs = roundTripMs
    for (let timeoutMs = Math.max(MIN_TIMEOUT_MS, 2 * roundTripMs); random.float() < loss; timeoutMs *= 2) {
      again++
      packetDelayMs += timeoutMs
    }
    delayMs = Math.max(delayMs, packetDelayMs)
  }
  return { bytes: again * PACKET_BYTES, delayMs }
}
