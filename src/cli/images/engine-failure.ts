/** Converts the failures of src/engines to errors of the table. */
import type { Refusal } from '../../engines/setup-failure.ts'
import { Failure } from '../client/failure.ts'

/** Runs `work`, and converts its failures. */
export async function wordedForEngines<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (error instanceof Failure) throw error
    const [{ EngineFailure }, { fail, serialiseError }, { explainErrno }, { wordedFailure }] = await Promise.all([
      import('../../engines/setup-failure.ts'),
      import('../../system/errors.ts'),
      import('../../system/errno.ts'),
      import('../../system/output-failure.ts'),
    ])
    if (!(error instanceof EngineFailure)) {
      const path = error instanceof Error && 'path' in error ? String(error.path) : 'a file of an engine'
      throw new Failure(
        serialiseError(fail('engine-not-written', { reason: wordedFailure(error, path).message.replace(/\.$/, '') }, error)),
      )
    }
    const { code, params }: Refusal = error.refusal
    const worded = 'reason' in params ? { ...params, reason: explainErrno(params.reason) } : params
    throw new Failure(serialiseError(fail(code, worded as never, error)))
  }
}
