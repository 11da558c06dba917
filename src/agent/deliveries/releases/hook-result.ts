/** How one run of a hook ended. It is part of a receipt. */
import { z } from 'zod'
import { milliseconds, sentence, unlisted } from '../../cluster/calls/call-fields.ts'

export type HookResult = z.output<typeof hookResult>
export const hookResult = z.object({
  name: unlisted(z.string().max(128)),
  exitCode: z.optional(z.int()),
  signal: z.optional(unlisted(z.string().max(32))),
  output: sentence.describe('the last 4 KiB of standard output and standard error'),
  durationMs: milliseconds,
  /** Such as "exited with 1" or "ran longer than 60 s". */
  problem: z.optional(sentence.describe('set exactly when it failed')),
})
