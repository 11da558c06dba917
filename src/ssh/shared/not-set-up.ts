import { fail, type PolycastError } from '../../system/errors.ts'

/** The error of a host that `polycast up --ssh` could not set up. */
export function notSetUp(reason: string, remedy = 'Fix that on the host'): PolycastError {
  return fail('host-not-set-up', { reason, remedy })
}
