/** Turns a negative reply of an FTP server into an error. Servers use a few codes for many causes, so the text counts too. */
import type { FTPResponse } from 'basic-ftp'
import { fail } from '../../../../system/errors.ts'
import { portOf } from '../location.ts'
import { TransientError } from '../network-failure.ts'
import type { FtpLocation } from './ftp-location.ts'

/** The subject of the refused command. `listed-file` is a file whose size the server has told, so it exists. */
export type Refused = 'login' | 'path' | 'listed-file' | 'other'

/** ProFTPD and others give 530 for this, like for a wrong password. */
const IS_FULL = /(?:too many|max|limit).*(?:connection|client|user|session)|(?:connection|client|user|session)s? limit/i
const IS_OF_FAILED_LOGINS = /fail|attempt|incorrect|invalid/i
const IS_DENIED = /permission|denied|not allowed/i
const WANTS_TLS = /\b(?:tls|ssl)\b|encrypt|cleartext/i
const MAX_QUOTED_CHARACTERS = 200

/** A TransientError, source-forbidden, source-not-found or source-failed. `step` names the refused command in the message. */
export function refusalError(reply: FTPResponse, step: string, refused: Refused, location: FtpLocation): Error {
  const { code, message } = reply
  const { shown: url, server, isSecure } = location
  const text = quoted(message, location)
  const hint = !isSecure && WANTS_TLS.test(text) ? `; for TLS, write ftps://${server.hostname}:${portOf(server)}/…` : ''
  const cause = `${text === '' ? '' : `: ${text}`}${hint}`
  const reason = `it answered ${step} with FTP ${code}${cause}`
  const params = { url, protocol: 'FTP ', status: code, cause }
  if (code === 430) return fail('source-forbidden', params)
  if ((code >= 400 && code < 500) || (IS_FULL.test(message) && !IS_OF_FAILED_LOGINS.test(message))) return new TransientError(reason)
  if (refused === 'login' || (refused !== 'other' && code === 530)) return fail('source-forbidden', params)
  if (refused === 'other' || (code !== 550 && code !== 553)) return fail('source-failed', { url, reason })
  return fail(refused === 'listed-file' || IS_DENIED.test(message) ? 'source-forbidden' : 'source-not-found', params)
}

/** The text of a reply as one line. It is empty if the server repeats the user or the password. */
function quoted(message: string, { login }: FtpLocation): string {
  if ([login?.user ?? '', login?.password ?? ''].some((secret) => secret !== '' && message.includes(secret))) return ''
  return Buffer.from(message.replaceAll(/^\d{3}[ -]?/gm, ''), 'latin1')
    .toString('utf8')
    .replaceAll(/[\p{Cc}\s]+/gu, ' ')
    .trim()
    .slice(0, MAX_QUOTED_CHARACTERS)
    .replace(/\.$/, '')
}
