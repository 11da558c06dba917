/** Passes a signed order on to the seeds, one after the other, until one of them answers. */
import { isPolycastError } from '../../../system/errors.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { NodeCall } from '../../cluster/calls/node-call.ts'

export interface SeedsToAsk {
  /** In the order in which they are asked. */
  readonly seeds: readonly { readonly name: string }[]
  readonly timeoutMs: number
  /** The error if there is no seed to ask. */
  readonly withoutSeeds: unknown
}

/** A seed is passed over if it is unreachable or no longer a seed. If all are, the last one's error is thrown. */
export async function askSeeds<Params, Result>(
  calls: Pick<Calls, 'call'>,
  call: NodeCall<Params, Result>,
  order: Params,
  { seeds, timeoutMs, withoutSeeds }: SeedsToAsk,
): Promise<Result> {
  let last = withoutSeeds
  for (const { name } of seeds) {
    try {
      return await calls.call({ name }, call, order, { timeoutMs, needsSeedRole: true })
    } catch (error) {
      if (!isPolycastError(error, 'member-unreachable') && !isPolycastError(error, 'not-a-seed')) throw error
      last = error
    }
  }
  throw last
}
