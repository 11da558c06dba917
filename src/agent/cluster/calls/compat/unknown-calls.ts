/**
 * The fallback for a call that an agent of 0.6.0 does not know (docs/specs/04-gossip.md §3).
 *
 * A caller normally asks `Calls.supports` first. That believes gossip, which any member can forge. So a call that guards against forged
 * gossip is made in any case, and only the member's own answer shows that it is too old.
 */
import { isPolycastError } from '../../../../system/errors.ts'

/** A handler for the `catch` of a call. It runs `fallback` if the member does not know the call, and throws any other error. */
export function ifTooOld<T>(call: { readonly name: string }, fallback: () => T): (error: unknown) => T {
  return (error) => {
    if (!isPolycastError(error, 'bad-request') || error.params['unknownCall'] !== call.name) throw error
    return fallback()
  }
}
