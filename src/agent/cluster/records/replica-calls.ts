/** Calls to the replicas of records. In a secured cluster nothing is told to a member that only calls itself a seed. */
import type { Calls } from '../calls/member-calls.ts'
import type { SteadyTime } from '../../../system/time/steady-time.ts'
import { isPolycastError } from '../../../system/errors.ts'
import type { Replicas } from './replicas.ts'
import { RECORDS_READ } from './record-messages.ts'
import type { ReadParams } from './record-messages.ts'
import { arrived } from './record-pages.ts'
import type { HeldRecord } from './record.ts'
import type { NodeCall } from '../calls/node-call.ts'

interface Parts {
  readonly calls: Calls
  readonly replicas: Replicas
  readonly time: SteadyTime
  readonly isSecured: boolean
  readonly closing: AbortSignal
}

/** A replica that takes longer is skipped. RecordRepair brings it up to date later. */
const CALL_TIMEOUT_MS = 5_000
/** Pages of one reading: twice the room of the largest kind. */
const MAX_PAGES = 1024

export class ReplicaCalls {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** `owner` is the member that the subject belongs to: it needs no role. Errors: as `Calls.call`, not-a-seed. */
  async call<P, R>(name: string, call: NodeCall<P, R>, params: NoInfer<P>, owner?: string): Promise<R> {
    const { calls, replicas, isSecured, closing: signal } = this.#parts
    const options = { timeoutMs: CALL_TIMEOUT_MS, signal, needsSeedRole: isSecured && name !== owner }
    try {
      return await calls.call({ name }, call, params, options)
    } catch (error) {
      if (isPolycastError(error, 'not-a-seed'))
        for (const one of [name, calls.selfName]) if (error.params['name'] === one) replicas.passOver(one)
      throw error
    }
  }

  /** Reads one subject, or all of a kind, at one member. `floor` is 0 unless the member lacks the one subject. */
  async read(name: string, what: ReadParams, owner?: string): Promise<{ found: Map<string, HeldRecord[]>; floor: number }> {
    const found = new Map<string, HeldRecord[]>()
    let params = what
    for (let page = 0; page < MAX_PAGES; page++) {
      const { subjects, hasMore, floor } = await this.call(name, RECORDS_READ, params, owner)
      if (floor !== undefined) return { found: new Map(), floor }
      for (const { subject, records } of subjects) {
        if ('subject' in what ? subject !== what.subject : !subject.startsWith(`${what.kind}/`)) continue
        found.set(subject, [...(found.get(subject) ?? []), ...arrived(records, this.#parts.time.now())])
        params = { ...what, after: [subject, records.at(-1)?.key ?? ''] }
      }
      if (!hasMore || subjects.length === 0) break
    }
    return { found, floor: 0 }
  }
}
