/**
 * Checks of this program's own invariants. They stay on in production. Bad input from a peer or a user is not asserted: it gives a
 * `WireError` or a named error of an operation.
 */

/** An invariant did not hold. This is always a bug, never the fault of a peer or a user. */
export class AssertionError extends Error {
  override readonly name: string = 'AssertionError'
}

/** Throws an `AssertionError` with `message` unless `condition` holds. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}
