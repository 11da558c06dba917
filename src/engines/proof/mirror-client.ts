/** The requests that `polycast image check` itself sends to the mirror. They carry no credential. */
import { randomUUID } from 'node:crypto'
import { request, type IncomingHttpHeaders } from 'node:http'
import type { NotedRequest, NotedRequests } from '../../core/lib/mirror/mirror-requests.ts'
import { ENGINE_HEADER } from '../../core/lib/mirror/registry-settings.ts'
import { asRecord, errorCode, parseJson } from '../../core/lib/unknown-values.ts'
import type { Mirror } from '../image-names.ts'
import { portOf } from '../mirror-address.ts'

/** Asks the agent's API for the mirror's requests. Without a query it returns only the next number. */
export type AskAgent = (query?: { readonly from: number; readonly containing: string }) => Promise<NotedRequests>

export interface MirrorAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** The body as JSON; empty if it is not JSON, or is larger than a manifest. */
  readonly document: Readonly<Record<string, unknown>>
}

const PING_MS = 5000
/** The mirror may have to wait for a slow registry. */
const IDLE_MS = 5 * 60_000
const MAX_MANIFEST_BYTES = 4 * 1024 * 1024
const ACCEPT = ['oci.image.index.v1', 'oci.image.manifest.v1', 'docker.distribution.manifest.list.v2', 'docker.distribution.manifest.v2']
  .map((type) => `application/vnd.${type}+json`)
  .join(', ')

/** Sends a nonce to the address, and has the agent confirm that it arrived at that very port. Returns the reason if it did not. */
export async function whyNotAgents(mirror: Mirror, askAgent: AskAgent): Promise<string | undefined> {
  const nonce = randomUUID()
  try {
    await askMirror(mirror, { method: 'GET', target: `/v2/?check=${nonce}` }, AbortSignal.timeout(PING_MS))
  } catch (error) {
    if (errorCode(error) === 'ECONNREFUSED') return 'connection refused: no agent runs, or it has no mirror there'
    return errorCode(error) === 'ABORT_ERR' ? `no answer within ${PING_MS / 1000} s` : messageOf(error)
  }
  try {
    const { requests } = await askAgent({ from: 0, containing: nonce })
    return requests.some(({ port }) => port === portOf(mirror)) ? undefined : 'another program listens there, not this agent'
  } catch (error) {
    return `a program listens there, but no agent confirms that it is its mirror: ${messageOf(error)}`
  }
}

/** Reads an answer to its end. Rejects if it breaks off. */
export function askMirror(
  { url }: Mirror,
  { method, target, engine }: Pick<NotedRequest, 'method' | 'target' | 'engine'>,
  signal: AbortSignal,
): Promise<MirrorAnswer> {
  return new Promise((resolve, reject) => {
    const headers = { accept: ACCEPT, 'user-agent': 'polycast-check', ...(engine !== undefined && { [ENGINE_HEADER]: engine }) }
    const call = request(url, { method, path: target, headers, signal, timeout: IDLE_MS, agent: false }, (response) => {
      const pieces: Buffer[] = []
      let bytes = 0
      response.on('data', (piece: Buffer) => {
        bytes += piece.length
        if (bytes <= MAX_MANIFEST_BYTES) pieces.push(piece)
      })
      response.on('error', reject)
      response.on('end', () => {
        const document = asRecord(parseJson(Buffer.concat(pieces).toString('utf8')))
        resolve({ status: response.statusCode ?? 0, headers: response.headers, document })
      })
    })
    call.on('timeout', () => call.destroy(new Error(`no answer within ${IDLE_MS / 1000} s`)))
    call.on('error', reject)
    call.end()
  })
}

/** The status of a failed answer, with the mirror's explanation. */
export function refusalOf({ status, document: { errors } }: MirrorAnswer): string {
  const { message } = asRecord(Array.isArray(errors) ? errors[0] : undefined)
  return typeof message === 'string' ? `HTTP ${status}: ${message}` : `HTTP ${status}`
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
