/**
 * Chooses the read coordinator of a key: the first candidate in rendezvous order that answers. Nodes that see the same members choose the
 * same one without any message. If no candidate answers, the caller reads the source itself.
 */
import { asPolycastError, isPolycastError } from '../../../../system/errors.ts'
import { rendezvousOrder, weightOf } from '../../../cluster/membership/rendezvous.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import { ofProxy } from '../../../transfer/sources/network-failure.ts'

/** The read coordinators of one kind of source. */
export class Coordinators {
  readonly #candidates: () => readonly Member[]
  readonly #maxSilent: number

  /** All releases must name the same candidates for a kind of source. After `maxSilent` of them have failed, no further one is asked. */
  constructor(candidates: () => readonly Member[], maxSilent: number) {
    this.#candidates = candidates
    this.#maxSilent = maxSilent
  }

  /** The candidates in the order in which they coordinate a key. */
  of(key: string): Member[] {
    return rendezvousOrder(this.#candidates(), key)
  }

  /** Whether a name ranks high enough for `ask` to reach it. It need not be a candidate here, because this node may not know it yet. */
  mayBeAsked(name: string, key: string): boolean {
    const weight = weightOf(name, key)
    let ahead = 0
    return !this.#candidates().some((other) => weightOf(other.name, key) > weight && ++ahead === this.#maxSilent)
  }

  /** The first answer to `call` that is not undefined. `onFailure` may throw, to end the search. */
  async ask<T>(
    key: string,
    call: (coordinator: Member) => Promise<T | undefined>,
    onFailure?: (coordinator: Member, error: unknown) => void,
  ): Promise<T | undefined> {
    let silent = 0
    for (const coordinator of this.of(key)) {
      try {
        const answer = await call(coordinator)
        if (answer !== undefined) return answer
      } catch (error) {
        onFailure?.(coordinator, error)
        if (++silent === this.#maxSilent) break
      }
    }
    return undefined
  }
}

/** Has a seed ask a server that only seeds may reach, trying them in the order for a key. `failure` makes the error if none does. */
export async function askSeeds<T>(
  calls: Calls,
  key: string,
  ask: (seed: string) => Promise<T>,
  failure: (reason: string) => Error,
): Promise<T> {
  let reason = 'none is alive'
  let isOutage = true
  for (const { name } of rendezvousOrder(calls.seeds(), key)) {
    try {
      return await ask(name)
    } catch (error) {
      if (!isNodeFault(error) && !isPolycastError(error, 'not-a-seed')) throw error
      reason = `${name} says: ${asPolycastError(error).message}`
      if (isPolycastError(error, 'bad-request')) isOutage = false
    }
  }
  const error = failure(`only seeds may reach it, and ${reason}`)
  // The seeds act as this node's proxy. A seed that refuses has different settings, so its refusal is reported as a fault of
  // the proxy and not as an outage.
  throw isOutage ? error : ofProxy(error)
}

/** Whether the called node, and not the source, is at fault, so that another node may do better. */
export function isNodeFault(error: unknown): boolean {
  const codes = ['member-unreachable', 'shutting-down', 'overloaded', 'bad-request', 'data-dir-unusable', 'data-dir-lost', 'thread-stuck']
  return isPolycastError(error) && codes.includes(error.code)
}
