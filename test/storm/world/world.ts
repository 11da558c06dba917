import type { Recorder } from '../recorder.ts'
import type { Fleet } from './fleet.ts'
import type { Place } from './place.ts'
import type { Sandbox } from './sandbox.ts'
import type { Upstreams } from './upstreams.ts'

/** Everything that scenes and faults act on. */
export interface World {
  readonly recorder: Recorder
  readonly fleet: Fleet
  readonly upstreams: Upstreams
  /** Undefined where the machine allows no namespaces. */
  readonly sandbox: Sandbox | undefined
  readonly sourceFolder: string
  /** All destinations so far, the oldest first. */
  readonly places: Place[]
  /** Aborts when the storm's time is over. Faults heal then, and scenes give no further orders. */
  readonly over: AbortSignal
}
