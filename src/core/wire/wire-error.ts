/**
 * The value that a decoder returns for bytes that a correct peer would not have sent. Failed operations use the agent's named errors
 * instead, and bugs use `assert`.
 */

/**
 * How to treat the peer:
 * - `ignore`: drop the message. The peer did no wrong: the message is late, early, or the author's fault.
 * - `penalise`: the peer's data failed verification.
 * - `disconnect`: the peer does not speak the protocol.
 */
export type Disposition = 'ignore' | 'penalise' | 'disconnect'

/** A broken or hostile message, as a value: decoders never throw. */
export interface WireError {
  readonly kind: 'wire-error'
  readonly disposition: Disposition
  readonly message: string
}

/** A `WireError` of that disposition and message. */
export function wireError(disposition: Disposition, message: string): WireError {
  return { kind: 'wire-error', disposition, message }
}

/** Whether a decoder's result is its `WireError`. */
export function isWireError(value: unknown): value is WireError {
  return typeof value === 'object' && value !== null && (value as { kind?: unknown }).kind === 'wire-error'
}
