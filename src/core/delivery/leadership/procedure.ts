/** The state that the procedures of the leadership machine share, and the form of their steps. */
import { assert } from '../../lib/assert.ts'
import { compareBallots } from '../../lib/ballot.ts'
import type { Random } from '../../lib/random.ts'
import type { Timers } from '../../lib/timers.ts'
import type { Failure, Job, LeadershipOptions, LeadershipOutput, LeadershipView, Obstacle } from './leadership-types.ts'
import type { Request, Result, Warrant } from './leadership-types.ts'

/** The jobs of callers, and those that the machine gives itself. */
export type AnyJob =
  | Job
  | { readonly type: 'write-due' | 'check' | 'refresh' }
  | { readonly type: 'release'; readonly term: number }
  | { readonly type: 'take-over' | 'claim'; readonly warrant: Warrant }

/** A procedure ends with a result, or waits in a phase for the result of a request or of another job. */
export type Step<Phase> = Result | { readonly phase: Phase; readonly request: Request } | { readonly phase: Phase; readonly job: AnyJob }

/** A standby's knowledge of an order that another node coordinates. */
export interface Watch {
  readonly coordinator: string
  /** When the coordinator was found to be gone, or not to know the order. */
  goneAt?: number
  obstacle?: Obstacle
}

/** The changes of one order that are not written yet. */
export interface Due {
  readonly members: Set<string>
  hasOrder: boolean
  /** Writes in a row that too few voters took. */
  readonly misses: number
}

export interface Context extends LeadershipOptions {
  readonly view: LeadershipView
  readonly random: Random
  /** These four are by the order's id. */
  readonly watches: Map<string, Watch>
  readonly checkTimers: Timers<string>
  readonly due: Map<string, Due>
  readonly writeTimers: Timers<string>
  /** The standing orders that this node coordinates. */
  readonly standing: Set<string>
  /** The orders from before a restart that are not known to run still. New voters would bring one back that has ended. */
  readonly unverified: Set<string>
  now: number
  /** Infinity until the members are known. */
  startedAt: number
  isStopped: boolean
  emit(output: LeadershipOutput): void
  /** Starts a job whose result nobody waits for. */
  spawn(id: string, job: AnyJob): void
}

export const DONE: { readonly type: 'done' } = { type: 'done' }

export function failed(code: string, params: Failure['params']): Result {
  return { type: 'failed', failure: { code, params } }
}

export function moved(id: string, coordinator: string): Result {
  return failed('delivery-moved', { id, driver: coordinator })
}

/** Narrows a result to the type that its request has. */
export function resultOf<Type extends Result['type']>(type: Type, result: Result): Extract<Result, { type: Type }> {
  assert(result.type === type, 'a result fits its request')
  return result as Extract<Result, { type: Type }>
}

/** Whether this node coordinates an order, or did so to its end, and knows of no higher ballot. */
export function isCoordinator({ view, self }: Context, id: string): boolean {
  const lead = view.own(id)?.lead
  return lead?.driver === self && compareBallots({ term: lead.term, by: self }, view.ballot(id)) >= 0
}

export function unwatch({ watches, checkTimers }: Context, id: string): void {
  watches.delete(id)
  checkTimers.delete(id)
}
