/** Failures on the way to a source: which of them are worth a retry, and how they are worded. */
import { fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { explainFailure } from '../../../system/network/connection-failure.ts'
import { AddressRefusedError } from './address-filter.ts'

/** A failure that a retry may overcome, such as a network fault or a server that restarts. */
export class TransientError extends Error {
  override readonly name: string = 'TransientError'
  /** The pause that the server asked for, in milliseconds. */
  readonly retryAfterMs: number | undefined
  /** True when the body ended early but cleanly, so the server thinks that it has sent all. */
  readonly isShort: boolean

  constructor(message: string, options: { retryAfterMs?: number; isShort?: boolean; cause?: unknown } = {}) {
    super(message, { cause: options.cause })
    this.retryAfterMs = options.retryAfterMs
    this.isShort = options.isShort ?? false
  }
}

/** Whether a status is transient, so that a retry may succeed. */
export function isPassing(status: number): boolean {
  return status >= 500 || status === 408 || status === 425 || status === 429
}

const TRANSIENT = new Set(['ECONNRESET', 'ECONNREFUSED', 'ECONNABORTED', 'EPIPE', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH', 'EAI_AGAIN'])

/**
 * Words a failure, as a TransientError if a retry may help. `where` prefixes the message. An error that is worded already stays as it is.
 */
export function toldFailure(error: unknown, where: string = ''): Error {
  if (error instanceof TransientError && where === '') return error
  if (isPolycastError(error) || error instanceof AddressRefusedError) return error
  const { code = '' } = error as NodeJS.ErrnoException
  const words = `${where}${explainFailure(error)}`
  return error instanceof TransientError || TRANSIENT.has(code)
    ? new TransientError(words, { cause: error })
    : new Error(words, { cause: error })
}

/** Judges a failure on the way to the source at `url`: a TransientError is worth a retry, and any other result is final. */
export function sourceFailure(error: unknown, url: string, where: string = ''): TransientError | PolycastError {
  if (error instanceof AddressRefusedError) return fail('source-refused', { url, address: error.address }, error)
  const told = toldFailure(error, where)
  return told instanceof TransientError || isPolycastError(told) ? told : fail('source-failed', { url, reason: told.message }, error)
}

const OF_PROXY = new WeakSet<Error>()

/** Marks an error as the fault of a proxy or of its setting, and returns it. */
export function ofProxy<E extends Error>(error: E): E {
  OF_PROXY.add(error)
  return error
}

/** The codes of Node and OpenSSL for a certificate that is refused, and for a handshake that the two ends cannot agree on. */
const TLS_CODE = /CERT|CRL|^ERR_(?:TLS|SSL|OSSL)_|^UNABLE_TO_|^INVALID_(?:CA|PURPOSE)$|^PATH_LENGTH_EXCEEDED$|^EPROTO$/

/** Whether a failure comes from TLS or from the proxy. The source itself may then be well, and answer clients with other settings. */
export function isTlsOrProxyFault(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return OF_PROXY.has(error) || TLS_CODE.test(String((error as NodeJS.ErrnoException).code)) || isTlsOrProxyFault(error.cause)
}
