/** A chain as the HTTP API shows it. The chains themselves import only the type. */
import { z } from 'zod'
import { optional, text } from '../../schemas/api-fields.ts'
import { answer } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const whole = z.int().min(0)

export type ChainInfo = Inferred<typeof chainInfo>
export const chainInfo = answer(
  'ChainInfo',
  "One publisher's topic, or a stream. Figures are left out where their node did not answer, or more than 256 nodes are involved.",
  {
    name: text,
    publisher: text,
    epoch: text,
    state: z.enum(['quiet', 'busy', 'live', 'silent', 'standby', 'ended', 'down']),
    lastSeq: optional(whole),
    bytesPerSec: optional(whole),
    listeners: z.array(
      z.object({
        node: text,
        readers: optional(whole.describe('subscribers or players there')),
        delayMs: optional(whole.describe('from the publisher to that node, of the last batch')),
        skipped: optional(whole.describe('messages that subscribers have missed, or times that players have skipped')),
        trouble: optional(text.describe('why that node cannot ask the publisher, which is up')),
      }),
    ),
  },
)
