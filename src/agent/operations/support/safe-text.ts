/**
 * Frees running text of secrets, for an archive that leaves the machine. It is stricter than the log's own scrubbing: a URL keeps only
 * its host and its last name. Only text from a list of fields gets here at all (safe-log.ts).
 */
import { ERRORS } from '../../../system/error-table.ts'
import { scrubText } from '../../monitoring/log-scrub.ts'

export const LEFT_OUT = '[left out]'

/** Tokens of Polycast, private keys, keys in base64, ids of AWS keys, and JSON web tokens. */
const KNOWN_FORMS =
  /\bpc[a-z]?\d\.[\w.-]{16,}|-----BEGIN [A-Z ]*KEY-----[^]*|[A-Za-z0-9+/]{22,}={1,2}(?![\w/=])|\bA[KS]IA[A-Z0-9]{12,}|\beyJ[\w-]+\.[\w.-]+/g

/** The part of a URL between its host and its last name. Some servers take a token there. A `file:` URL has no host, and stays. */
const FOLDERS = /(:\/\/[^/]+)\/.*\//

/**
 * The errors of the configuration quote values, which may be the commands of hooks. Each is known by the words around its first
 * placeholder, which names the option or the file.
 */
const CONFIG_ERRORS = Object.entries(ERRORS)
  .filter(([code]) => code.startsWith('config-'))
  .map(([, { message }]) => message.split(/\{\??\w+\}/))

/** The text without secrets, cut to 8 Ki characters. */
export function safeText(text: string): string {
  return scrubText(withoutConfigValues(text))
    .replace(KNOWN_FORMS, LEFT_OUT)
    .replace(/\S+/g, (word) => safeWord(word).replace(FOLDERS, '$1/…/'))
}

/** A JSON document with each of its texts made safe. */
export function safeJson(document: unknown): string {
  return `${JSON.stringify(document, (_key, value: unknown) => (typeof value === 'string' ? safeText(value) : value), 2)}\n`
}

/** Cuts an error of the configuration behind the name of the option or of the file. */
function withoutConfigValues(text: string): string {
  let safe = text
  for (const [before = '', after = ''] of CONFIG_ERRORS) {
    const start = safe.indexOf(before) + before.length
    if (start < before.length || !safe.includes(after, start)) continue
    safe = `${safe.slice(0, start)}${/^[\w./-]*/.exec(safe.slice(start))![0]}${after}${LEFT_OUT}`
  }
  return safe
}

/** Cuts the user and the query out of a word that may be a URL, with or without its scheme. */
function safeWord(word: string): string {
  const scheme = word.indexOf('://')
  const start = scheme < 0 ? 0 : scheme + 3
  const at = word.lastIndexOf('@')
  // An image's digest and a package's scope have an @ too.
  const hasUser =
    at >= start && !word.startsWith('@sha256:', at) && (scheme >= 0 || word.slice(0, at).includes(':')) && word[at - 1] !== '/'
  const query = word.slice(start).search(scheme < 0 ? /\?./ : /[?#]./) + start
  if (query >= start && hasUser && query < at) return `${word.slice(0, start)}…`
  const rest = query < start ? word : `${word.slice(0, query)}?…`
  return hasUser ? `${rest.slice(0, start)}…${rest.slice(at)}` : rest
}
