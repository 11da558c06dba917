/** The types of topics that the library `polycast/topics` publishes. topic-schemas.ts holds the HTTP API to them. */
import type { Report } from '../chains/audience.ts'
import type { ErrorBody } from '../../../system/errors.ts'

/** A slow subscriber reads on at its own pace, skips to the newest message, or gets the newest of each key. */
export type SlowPolicy = 'wait' | 'newest' | 'keys'

/** One publisher's log on one topic. */
export interface Source {
  topic: string
  publisher: string
  epoch: string
}

/** Messages that were written. */
export interface Published extends Source {
  firstSeq: number
  count: number
  report?: Report
}

/** Messages that the subscriber does not get. After a `reset` nobody knows how many there were, and `to` is left out. */
export interface Missed extends Source {
  type: 'missed'
  from: number
  to?: number
  reason: 'slow' | 'expired' | 'gone' | 'reset'
}

/** The publisher is down or out of reach, and its messages wait. Publisher and epoch are empty if a retained value has no publisher. */
export interface Waiting extends Source {
  type: 'waiting'
  error: ErrorBody
}

/** The publishers whose retained values were cleared. A pending one could not be reached, and gets the clear when it is back. */
export interface Cleared {
  topic: string
  publishers: { publisher: string; isPending: boolean }[]
}
