/** Turns the output of a failed ssh login into an error with suitable advice. The patterns match the messages of OpenSSH. */
import { fail, type PolycastError } from '../../system/errors.ts'

/** ssh ends with this code for its own failures, and otherwise with that of the remote command. */
const SSH_FAILED = 255
const MAX_LINES = 3
const MAX_CHARACTERS = 500

/** The first match decides. A jump host's refusal is followed by a line about a closed connection, so `dropped` comes last. */
const CAUSES = [
  ['host-key', /Host key verification failed/],
  ['expired', /(?:password|account) has expired|change your password immediately|Password change required/i],
  ['login', /Permission denied(?: \(|, please try again)|Too many authentication failures/],
  ['unreachable', /Could not resolve|connect to host|open failed/],
  ['dropped', /_exchange_identification|Connection (?:closed|reset) by/],
] as const

export function loginFailure(host: string, code: number | null, output: string): PolycastError {
  const reason =
    lastWords(output) || `it ended with ${code ?? 'a signal'}, and gave no reason${code === SSH_FAILED ? ', as with ssh -q' : ''}`
  const other = code === SSH_FAILED ? undefined : /^env: /m.test(output) ? 'local' : 'no-shell'
  const variant = CAUSES.find(([, pattern]) => pattern.test(output))?.[0] ?? other
  return fail('ssh-failed', { host, reason, variant })
}

/** The last lines of a program's output as a phrase. */
export function lastWords(output: string): string {
  const lines = output.split(/[\r\n]+/).map((line) => line.trim().replace(/\.$/, ''))
  const telling = lines.filter((line) => !/^$|^Warning: Permanently added|^at |^Node\.js v|^[{}^]+$|by UNKNOWN port/.test(line))
  return telling.slice(-MAX_LINES).join('; ').slice(-MAX_CHARACTERS)
}
