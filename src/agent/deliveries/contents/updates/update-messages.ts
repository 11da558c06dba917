/** The calls by which a receiver asks for a difference, and finds out whether its link is slow (docs/specs/13-differences.md §9). */
import { z } from 'zod'
import type { Inferred } from '../../../schemas/inferred.ts'
import { bytes, hex, priority, ticket, time } from '../../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'

const optional = z.optional

/** `content.difference`. Without `older` it only asks the tracker to keep this version, because the caller will want the next one so. */
export type UpdateParams = Inferred<typeof updateParams>
const updateParams = z.object({
  swarmId: hex,
  /** That of the caller's ticket, in a secured cluster. */
  pass: optional(z.string().max(64)),
  older: optional(z.object({ id: hex, proof: hex })),
  /** How fast chunks come to the caller. Absent if bytes count more than time. */
  bytesPerSec: optional(time.positive()),
  /** The limit and the priority of the order, which hold for the difference too. */
  rateBytesPerSec: time,
  priority,
})

/** `changedBytes` are those that would travel without the difference. */
export type UpdateResult = Inferred<typeof updateResult>
const updateResult = z.discriminatedUnion('state', [
  z.object({ state: z.literal('made'), ticket, changedBytes: bytes }),
  z.object({ state: z.literal('none'), reason: z.string().max(32) }),
])

export const CONTENT_DIFFERENCE = nodeCall('content.difference', updateParams, updateResult)

/** `content.rates`: the bytes per second of a sender's connections in one swarm, by its kernel. Those that carried little have none. */
export type RatesResult = Inferred<typeof ratesResult>
const ratesResult = z.object({ toCaller: optional(time.positive()), slowest: optional(time.positive()) })

export const CONTENT_RATES = nodeCall('content.rates', z.object({ swarmId: hex }), ratesResult)
