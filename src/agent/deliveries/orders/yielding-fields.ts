/** The reasons why members hold a transfer back, as calls and the HTTP API have them. */
import { z } from 'zod'
import { YIELD_CAUSES } from '../../../core/lib/priority.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { bytes, nodeName } from '../../cluster/calls/call-fields.ts'

export const yielding = z.object({
  to: z.enum(YIELD_CAUSES).describe("`traffic`: traffic that is not Polycast's; `priority`: transfers with a higher priority"),
  bytesPerSec: bytes.describe('the rate of that traffic; 0 where only a growing delay shows it'),
})

export type YieldingMembers = Inferred<typeof yieldingMembers>
export const yieldingMembers = z
  .array(yielding.extend({ member: nodeName }))
  .max(64)
  .describe('some of the members that hold it back now, the one with the most other traffic first; left out if none does')
