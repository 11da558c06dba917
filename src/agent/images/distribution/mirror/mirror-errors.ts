/** Errors as the distribution specification has them: `{"errors":[{"code":"…","message":"…","detail":…}]}`. */
import type { PolycastError } from '../../../../system/errors.ts'
import type { ErrorCode } from '../../../../system/error-table.ts'
import type { RegistryResponse } from '../registry/registry-response.ts'
import type { MirrorRequest } from './mirror-request.ts'

/** An error response for a client. */
export interface MirrorError {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export type RequestKind = MirrorRequest['kind'] | 'other'

const UNKNOWN: Readonly<Partial<Record<RequestKind, string>>> = { manifest: 'MANIFEST_UNKNOWN', blob: 'BLOB_UNKNOWN' }

/** The specification's codes for a registry's statuses. */
const REFUSALS: Readonly<Record<number, string>> = { 401: 'UNAUTHORIZED', 403: 'DENIED', 404: 'NAME_UNKNOWN', 429: 'TOOMANYREQUESTS' }

/** The specification's codes for errors of the agent. All other errors become UNAVAILABLE. */
const CODES: Readonly<Partial<Record<ErrorCode, string>>> = {
  'image-name-invalid': 'NAME_INVALID',
  'image-not-found': 'MANIFEST_UNKNOWN',
  'mirror-unsupported': 'UNSUPPORTED',
  'request-refused': 'DENIED',
  'registry-blocked': 'DENIED',
  'source-refused': 'DENIED',
  'source-forbidden': 'DENIED',
  'source-not-found': 'BLOB_UNKNOWN',
}

/** The response for an error of the agent. */
export function toldError({ code, status, message, advice, params }: PolycastError): MirrorError {
  const told = /digest/.test(String(params['reason'])) && code === 'image-name-invalid' ? 'DIGEST_INVALID' : (CODES[code] ?? 'UNAVAILABLE')
  return { status, headers: status === 405 ? { allow: 'GET, HEAD' } : {}, body: errorBody(told, message, { advice, code }) }
}

/** The response for a registry's refusal, with the registry's challenge. */
export function toldRefusal({ status, challenge, retryAfter, reason }: RegistryResponse, kind: RequestKind): MirrorError {
  const code = (status === 404 ? UNKNOWN[kind] : undefined) ?? REFUSALS[status] ?? 'UNAVAILABLE'
  return {
    status: status === 0 ? 502 : status,
    headers: {
      ...(challenge === undefined ? {} : { 'www-authenticate': challenge }),
      ...(retryAfter === undefined ? {} : { 'retry-after': retryAfter }),
    },
    body: errorBody(code, reason ?? `the registry answered with HTTP ${status}`, null),
  }
}

function errorBody(code: string, message: string, detail: unknown): string {
  return JSON.stringify({ errors: [{ code, message, detail }] })
}
