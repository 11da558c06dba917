/**
 * Tells whether a URL is read with credentials. Such a source has no modes that could say who may read it, so its files are delivered as
 * private ones. The answer follows from the order alone, so it is known before the source is opened, and it is signed with the order.
 */
import type { Placing } from './placing.ts'

export type SourceModes = Pick<Placing, 'hasNoModes' | 'isPrivate'>

/** The fields of a send or a get that name its source. */
export interface SourceAccess {
  readonly source: string
  readonly headers?: Readonly<Record<string, string>>
  readonly s3?: { readonly anonymous?: boolean | undefined }
  readonly hub?: { readonly token?: string | undefined }
}

/** These headers only choose the form of the answer. Any other may hold a token. */
const PLAIN_HEADER = /^(?:accept(?:-.*)?|user-agent|referer|cache-control|pragma|.*-api-version)$/i
const SECRET_PARAMETER = /token|key|secret|sig|auth|pass|pwd|credential|session|ticket|jwt|hmac|^(?:code|sas|otp)$/i
const FTP_GUEST = /^ftps?:\/\/(?:anonymous|ftp)[:@]/i

/** The fields of a placing that stand in for the modes of a source. None for a path or a content id. */
export function modesOfSource(order: SourceAccess): SourceModes {
  if (!/^(?!file:)[a-z][a-z\d+.-]*:\/\//i.test(order.source)) return {}
  return hasCredentials(order) ? { isPrivate: true } : { hasNoModes: true }
}

function hasCredentials({ source, headers = {}, s3, hub }: SourceAccess): boolean {
  // An order without keys is signed with those of the agent.
  if (/^s3:/i.test(source)) return s3?.anonymous !== true
  if (hub?.token !== undefined || Object.keys(headers).some((name) => !PLAIN_HEADER.test(name))) return true
  const url = URL.parse(source)
  if (url === null) return false
  const hasLogin = url.username + url.password !== '' && !FTP_GUEST.test(source)
  return hasLogin || url.searchParams.keys().some((name) => SECRET_PARAMETER.test(name))
}
