/** Keeps tokens, credentials and uploads from a program of another user that listens at the API's address. */
import { existsSync } from 'node:fs'
import type { Socket } from 'node:net'
import { failure } from './failure.ts'

/** A request, as far as it may hold secrets. */
export interface Shown {
  readonly route: string
  readonly query?: object
  readonly body?: unknown
  readonly bytes?: unknown
}

/** Throws unless the request may be sent on this connection. Errors: api-of-another-user. */
export type Guard = (socket: Socket) => Promise<void>

/** The fields with the credentials of sources, and URLs with a login or a query. */
const CREDENTIALS = /"(?:headers|credentials|login)":\{"|"token":"|:\/\/[^"]*[@?]/

/** The connections that may carry every secret. One that is kept alive is so checked only once. */
const cleared = new WeakSet<Socket>()

/** The guard of a request with a token that the user has given. The user also chooses its agent, unless that is the machine's service. */
export function guardOfGiven(url: string, isUsualAddress: boolean): Guard | undefined {
  if (!isUsualAddress) return undefined
  return async (socket) => {
    if (existsSync(await systemDirectory())) await guardOf(url, 'the token')(socket)
  }
}

/**
 * The guard of any other request, if it holds a secret. The token that was found in `tokenFile` may also go to that file's owner. Other
 * secrets may not, because the listener has named the file.
 */
export function guardOfRequest(url: string, { route, query, body, bytes }: Shown, tokenFile: string | undefined): Guard | undefined {
  if (bytes !== undefined || route.includes('/v1/uploads')) return guardOf(url, 'the data')
  if ((body !== undefined && route.includes('/v1/keys')) || CREDENTIALS.test(JSON.stringify([query, body])))
    return guardOf(url, 'the credentials')
  return tokenFile === undefined ? undefined : guardOf(url, 'the token', tokenFile)
}

function guardOf(url: string, secret: string, tokenFile?: string): Guard {
  return async (socket) => {
    if (cleared.has(socket)) return
    const { strangerAt } = await import('../../system/serving/api-listener.ts')
    const uid = strangerAt(socket, [await systemDirectory(), process.env['POLYCAST_DATA'], tokenFile])
    if (uid !== undefined) throw await failure('api-of-another-user', { url, uid, secret })
    if (tokenFile === undefined) cleared.add(socket)
  }
}

async function systemDirectory(): Promise<string> {
  return (await import('../../agent/operations/config/config-path.ts')).SYSTEM_DATA_DIRECTORY
}
