/** Puts the failure of a connection into words. Joining, links and sources all use it, so that one cause has one wording. */
import { explainErrno } from '../errno.ts'

/** The kind of program that should be at the other end. It decides what a failed TLS handshake means. */
export type OtherEnd = 'server' | 'member' | 'seed'

/** The explanation if something that is no agent answers a TLS handshake. */
export const FOREIGN_TLS = 'something else answers TLS there, such as a web server or a firewall that inspects it'

const WITHOUT_TLS: Readonly<Record<OtherEnd, string>> = {
  server: 'it seems to speak plain http, and not https (wrong version number)',
  member:
    'its agent does not encrypt deliveries, and this cluster does; polycast token create, on a seed, prints the command for that machine',
  seed: 'that is no swarm port, or its agent is in no secured cluster; polycast up secures an agent',
}

/** Describes a failure in words, followed by its code. An error without a code is worded already, and keeps its message. */
export function explainFailure(error: unknown, otherEnd: OtherEnd = 'server'): string {
  const { code, message, reason } = error as NodeJS.ErrnoException & { readonly reason?: string }
  if (typeof code !== 'string') return message
  if (isPlainText(error)) return WITHOUT_TLS[otherEnd]
  // The rest of OpenSSL's message is about its own source code.
  if (code.startsWith('ERR_SSL_'))
    return otherEnd === 'seed' ? `${FOREIGN_TLS} (${code})` : `the connection could not be encrypted (${reason ?? code})`
  if (code.startsWith('HPE_')) return `it does not speak HTTP as it should (${message})`
  return /^E[A-Z_]+$/.test(code) && !code.startsWith('ERR_') ? explainErrno(code) : message
}

/** Whether a handshake has failed because the other end speaks without TLS. The code depends on the version of OpenSSL. */
export function isPlainText(error: unknown): boolean {
  const { code } = (error ?? {}) as NodeJS.ErrnoException
  return code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG'
}
