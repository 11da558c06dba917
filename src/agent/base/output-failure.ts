/** The words for what an output fails with: src/outputs names rows of the table of errors, which it doesn't know. */
import { OutputFailure } from '../../outputs/failures.ts'
import { fail, type ErrorParams, type PolycastError } from './errors.ts'
import { fromErrno } from './errno.ts'
import { type ErrorCode } from './error-table.ts'

/** What writing to `dest` failed with, from the table of errors. */
export function wordedFailure(error: unknown, dest: string): PolycastError {
  if (!(error instanceof OutputFailure)) return fromErrno(error, { doing: 'write-dest', path: dest })
  const { refusal, path, cause } = error
  if (refusal !== undefined) return fail<ErrorCode>(refusal.code, refusal.params as ErrorParams<ErrorCode>, cause)
  return fromErrno(cause, { doing: 'write-dest', path: path ?? dest })
}
