/**
 * The declaration of a call between nodes. The caller and the handler both name it, so the compiler checks one against the other.
 * Each subject lists its calls in one table, at the end of its file of messages.
 */
import type { z } from 'zod'
import type { CallName } from '../../credentials/rights/call-rights.ts'
import type { Inferred } from '../../schemas/inferred.ts'

export interface NodeCall<Params, Result> {
  /** The name on the wire. */
  readonly name: CallName
  /** The called node checks the parameters with it. */
  readonly params: z.ZodType<Params>
  /** The caller checks the answer with it. */
  readonly result: z.ZodType<Result>
}

export function nodeCall<Params extends z.ZodType, Result extends z.ZodType>(name: CallName, params: Params, result: Result) {
  return { name, params, result } as NodeCall<Inferred<Params>, Inferred<Result>>
}
