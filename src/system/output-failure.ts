/** Converts failures of src/outputs to PolycastErrors. That room names error codes, but cannot import the table. */
import { OutputFailure } from './failures.ts'
import { fail, noRoom, type ErrorParams, type PolycastError } from './errors.ts'
import { fromErrno } from './errno.ts'
import { type ErrorCode } from './error-table.ts'

/** The PolycastError for a failed write to `dest`. `isOnHost` says that the path is another machine's. */
export function wordedFailure(error: unknown, dest: string, isOnHost: boolean = false): PolycastError {
  if (!(error instanceof OutputFailure)) return fromErrno(error, { doing: 'write-dest', path: dest, isOnHost })
  const { refusal, path, cause } = error
  if (refusal?.code === 'no-space' && 'neededBytes' in refusal.params)
    return noRoom(refusal.params.path, refusal.params.neededBytes, refusal.params.freeBytes)
  if (refusal?.code === 'dest-unfinished')
    return fail('dest-unfinished', { ...refusal.params, reason: wordedFailure(cause, dest, isOnHost).message.replace(/\.$/, '') }, cause)
  if (refusal !== undefined) return fail<ErrorCode>(refusal.code, refusal.params as ErrorParams<ErrorCode>, cause)
  return fromErrno(cause, { doing: 'write-dest', path: path ?? dest, isOnHost })
}
