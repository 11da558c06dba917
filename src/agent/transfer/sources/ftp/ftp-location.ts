/**
 * Parses an `ftp:` or `ftps:` URL into a server, a login and a path (RFC 1738 §3.2).
 *
 * Each component of the path but the last is a folder to change into, starting at the folder of the login. `%2F` is a slash inside a
 * component, so `ftp://host/%2Fetc/motd` starts at the root. As in curl, `ftp://host//etc/motd` does too.
 *
 * Names, user and password have one character for each byte. So they reach the server as they were encoded, in UTF-8 or not.
 */
import { fail } from '../../../../system/errors.ts'
import { decodePercent, safeName, showUrl } from '../location.ts'

export interface FtpLocation {
  /** The URL without credentials, for messages. */
  readonly shown: string
  /** The host and port of the control connection, as an `ftp:` URL. */
  readonly server: URL
  /** Whether both connections need TLS. */
  readonly isSecure: boolean
  /** Undefined for an anonymous login. */
  readonly login: Login | undefined
  readonly folders: readonly string[]
  readonly file: string
  /** The content's name. */
  readonly name: string
}

export interface Login {
  readonly user: string
  readonly password: string
}

/** Explains the refusal of a URL that names a folder. */
export const IS_FOLDER = 'it is a folder, and only single files are read by FTP'

const IMPLICIT_TLS_PORT = '990'

/** The login is the header of Basic authentication, into which an order turns the credentials of its URL. Errors: source-unsupported. */
export function parseFtpLocation(url: URL, headers: Readonly<Record<string, string>>): FtpLocation {
  const shown = showUrl(url)
  const refuse = (reason: string): Error => fail('source-unsupported', { url: shown, reason })
  const isSecure = url.protocol === 'ftps:'
  // The URL parser leaves the host of an `ftps:` URL as it was written.
  const server = URL.parse(`ftp://${url.hostname}:${url.port === '' && isSecure ? IMPLICIT_TLS_PORT : url.port}/`)
  if (server === null) throw refuse('it has no valid host')
  // FTP has no queries: a question mark is part of a name.
  const [, path = '', type = 'i'] = /^\/?(.*?)(?:;type=([aid]))?$/i.exec(url.pathname + url.search)!
  if (type.toLowerCase() === 'a') throw refuse('files are read in binary mode only; leave out ;type=a')
  const components = path.split('/')
  const last = components.pop()!
  if (last === '' || type.toLowerCase() === 'd') throw refuse(IS_FOLDER)
  const folders = components.map((one, index) => (one === '' && index === 0 ? '/' : bytesOf(one))).filter((one) => one !== '')
  const file = bytesOf(last)
  if ([...folders, file].some(breaksLine)) throw refuse('its path holds a line break or NUL')
  const { authorization, ...others } = headers
  const login = authorization === undefined ? undefined : loginOf(authorization)
  if (login === null || Object.keys(others).length > 0)
    throw refuse('FTP has no headers; only "Authorization: Basic …" is taken, as the user and password')
  if (login !== undefined && breaksLine(login.user + login.password)) throw refuse('its user or password holds a line break or NUL')
  return { shown, server, isSecure, login, folders, file, name: safeName(decodePercent(last)) ?? 'content' }
}

/** Null for another scheme than Basic. */
function loginOf(authorization: string): Login | null {
  const encoded = /^\s*basic +(\S+)\s*$/i.exec(authorization)?.[1]
  if (encoded === undefined) return null
  const [user = '', ...password] = Buffer.from(encoded, 'base64').toString('latin1').split(':')
  return { user, password: password.join(':') }
}

function bytesOf(component: string): string {
  return component.replaceAll(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
}

function breaksLine(argument: string): boolean {
  return /[\0\r\n]/.test(argument)
}
