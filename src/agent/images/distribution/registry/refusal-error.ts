/** Turns a registry's refusal into an error of this agent. */
import { fail, type PolycastError } from '../../../../system/errors.ts'
import { formatImage, type ImageName } from '../reference.ts'
import type { RegistryResponse } from './registry-response.ts'

/** A response without a status has the message of registry-failed as its reason, also if another node has asked. */
const FAILED = /^The registry (\S+) could not be asked: (.*)\.$/s
/** The end of the reason if a token server is at its limit. */
const TOKEN_LIMIT = 'no token (HTTP 429)'

/** The error names the tag or digest, if `image` has one. */
export function refusalError(image: ImageName, { status, reason, retryAfter = '' }: RegistryResponse): PolycastError {
  const name = formatImage(image)
  if (status === 401 || status === 403) return fail('image-forbidden', { host: image.host, name, status })
  if (status === 404) return fail('image-not-found', { name, where: 'at its registry' })
  const host = FAILED.exec(reason ?? '')?.[1] ?? image.host
  const cause = reason === undefined ? undefined : causeIn(reason)
  if (!isRateLimit({ status, reason })) return fail('registry-failed', { host, reason: cause ?? `it answered with HTTP ${status}` })
  const wait = /^\d{1,9}$/.test(retryAfter) ? `, and it asks to wait ${retryAfter} s` : ''
  return fail('registry-failed', { host, reason: `its rate limit is reached${wait}: ${cause ?? 'HTTP 429'}`, status: 429 })
}

/** Whether the registry or its token server refuses because the asker has used up its requests. */
export function isRateLimit({ status, reason }: Pick<RegistryResponse, 'status' | 'reason'>): boolean {
  return status === 429 || (reason !== undefined && causeIn(reason).endsWith(TOKEN_LIMIT))
}

/** The reason of a response as a clause that fits into another sentence. */
export function causeIn(reason: string): string {
  return FAILED.exec(reason)?.[2] ?? reason.replace(/\.$/, '')
}
