/** The limits of a node at 10.0.0.1 without a zone, for tests. None of them is set. */
import { byPriority } from '../../../../core/sharing/priority-limits.ts'
import type { NodeParts } from '../node-parts.ts'
import { OffsiteLimits } from '../rates/offsite-limits.ts'
import { Precedence } from '../rates/precedence.ts'
import { RateLimit } from '../rates/rate-limit.ts'
import type { SourceLimitHost } from '../rates/source-limit.ts'

export function nodeLimits(now: () => number = () => 0): SourceLimitHost & Pick<NodeParts, 'uploadLimit' | 'now'> {
  const offsite = new OffsiteLimits({ self: () => ({ name: 'self', address: '10.0.0.1:1', zone: '' }), placeOf: () => undefined, now })
  const sharing = { sourceLimits: byPriority(() => new RateLimit(0, now)), met: () => undefined, yielding: () => undefined }
  return {
    sharing,
    uploadLimit: new RateLimit(0, now),
    downloadLimit: new RateLimit(0, now),
    offsite,
    precedence: new Precedence(now),
    now,
  }
}
