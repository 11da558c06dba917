/** Holds the fetch of an order back while a timetable of this node says `pause`. */
import { pause } from '../../../../system/waiting.ts'
import { siteOfMember } from '../../../cluster/membership/member.ts'
import type { InboundRecord } from '../ledger/ledger-records.ts'
import type { ReceivingParts } from './order-kind.ts'

/** How often the timetables are read during a fetch. They change with the clock, with a reload and with `polycast rate`. */
const LOOK_MS = 1000

/** Resolves when the order's pause begins if `isPaused` is true, or else when it is over. It also resolves when the signal aborts. */
export async function untilPause(isPaused: boolean, parts: ReceivingParts, record: InboundRecord, signal: AbortSignal): Promise<void> {
  while (!signal.aborted && (await mustPause(parts, record)) !== isPaused) await pause(parts.clock, LOOK_MS, signal)
}

/** An undo, an urgent order and one that is being put into place never wait. Nor does one whose bytes are all here. */
async function mustPause({ pausedWays, calls, dataPlane }: ReceivingParts, record: InboundRecord): Promise<boolean> {
  const { priority, steps, isPlacing, origin, ticket, image } = record
  const paused = pausedWays?.()
  if (paused === undefined || priority === 'high' || steps?.undoes !== undefined || isPlacing === true) return false
  const sender = calls.member(origin.name)
  if (origin.name === calls.selfName || (paused === 'offsite' && sender && siteOfMember(sender) === siteOfMember(calls.self))) return false
  // The fetch reports a fault of the store.
  return (image ?? steps?.images) !== undefined || (await dataPlane.content(ticket.swarmId).catch(() => undefined))?.state !== 'complete'
}
