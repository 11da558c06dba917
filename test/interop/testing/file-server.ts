/**
 * An upstream of the cache: a web server with validators and ranges, at an address of its own. It records requests, and misbehaves on
 * command.
 */
import { once } from 'node:events'
import http, { type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { nextAddress, sha256 } from '../../testing/cluster.ts'

export interface FileRequest {
  readonly method: string
  /** As it was sent: a path, or a whole URL where the server is taken for a proxy. */
  readonly url: string
  readonly headers: IncomingMessage['headers']
  sentBytes: number
}

export interface FileFault {
  /** A status to answer with instead of the file. The response asks the client to retry after a second. */
  readonly status?: number
  /** The connection is closed when the body reaches this offset of the file. With `resumesAfter` it only waits there. */
  readonly cutAt?: number
  readonly resumesAfter?: Promise<unknown>
  /** The headers announce this many more bytes than the file has. */
  readonly extraBytes?: number
}

interface ServedFile {
  readonly bytes: Buffer
  readonly headers: OutgoingHttpHeaders & { readonly etag: string }
}

/** The date of the first file, which is long ago because a cache trusts only dates well in the past. Each `put` is one second later. */
const FIRST_DATE = Date.UTC(2020, 0)

export class FileServer {
  readonly requests: FileRequest[] = []
  /** The faults by URL. The function is called for every GET of its URL. */
  readonly faults: Map<string, () => FileFault | undefined> = new Map()
  /** The wait before each answer. */
  latencyMs = 0
  /** The status of every answer, while the server is broken. */
  outageStatus: number | undefined
  origin = ''
  readonly #files = new Map<string, ServedFile>()
  #puts = 0

  static async start(t: Pick<TestContext, 'after'>): Promise<FileServer> {
    const files = new FileServer()
    const server = http.createServer((request, response) => void files.#serve(request, response))
    server.on('connect', ({ url = '', headers }, socket) => {
      files.requests.push({ method: 'CONNECT', url, headers, sentBytes: 0 })
      socket.on('error', () => socket.destroy()).end('HTTP/1.1 403 Forbidden\r\n\r\n')
    })
    await once(server.listen(0, nextAddress()), 'listening')
    const { address, port } = server.address() as AddressInfo
    files.origin = `http://${address}:${port}`
    t.after(() => server.close().closeAllConnections())
    return files
  }

  put(url: string, content: Buffer | string, type: string = 'application/octet-stream'): void {
    const bytes = Buffer.from(content)
    const date = new Date(FIRST_DATE + 1000 * this.#puts++).toUTCString()
    this.#files.set(url, { bytes, headers: { etag: `"${sha256(bytes)}"`, 'last-modified': date, 'content-type': type } })
  }

  /** The bytes of bodies that were written for a URL. */
  sentBytes(url: string): number {
    return this.requests.reduce((sum, request) => sum + (request.url === url ? request.sentBytes : 0), 0)
  }

  async #serve({ method = '', url = '', headers: asked }: IncomingMessage, response: ServerResponse): Promise<void> {
    const request = { method, url, headers: asked, sentBytes: 0 }
    this.requests.push(request)
    if (this.latencyMs > 0) await delay(this.latencyMs)
    if (this.outageStatus !== undefined) return void response.writeHead(this.outageStatus).end()
    const file = this.#files.get(url)
    if (file === undefined) return void response.writeHead(404).end()
    const { status, cutAt = Infinity, resumesAfter, extraBytes = 0 } = (method === 'GET' ? this.faults.get(url)?.() : undefined) ?? {}
    if (status !== undefined) return void response.writeHead(status, { 'retry-after': '1' }).end()
    const { bytes, headers } = file
    if (asked['if-none-match'] === headers.etag) return void response.writeHead(304, headers).end()
    if ((asked['if-match'] ?? headers.etag) !== headers.etag) return void response.writeHead(412).end()
    const isSame = [undefined, headers.etag, headers['last-modified']].includes(asked['if-range']?.toString())
    const [, from, to] = (isSame ? /^bytes=(\d+)-(\d*)$/.exec(asked.range ?? '') : null) ?? []
    const totalBytes = bytes.length + extraBytes
    const [first, end] = [Number(from ?? 0), to ? Math.min(totalBytes, Number(to) + 1) : totalBytes]
    if (from !== undefined && first >= end) return void response.writeHead(416, { 'content-range': `bytes */${totalBytes}` }).end()
    const range = from === undefined ? {} : { 'content-range': `bytes ${first}-${end - 1}/${totalBytes}` }
    response.writeHead(from === undefined ? 200 : 206, { ...headers, ...range, 'accept-ranges': 'bytes', 'content-length': end - first })
    if (method === 'HEAD') return void response.end()

    const closed = new Promise((resolve) => response.once('close', resolve))
    const write = async (part: Buffer): Promise<void> => {
      if (response.destroyed) return
      request.sentBytes += part.length
      await Promise.race([new Promise((resolve) => response.write(part, resolve)), closed])
    }
    const stop = Math.min(end, Math.max(first, cutAt))
    await write(bytes.subarray(first, stop))
    if (stop < end && resumesAfter !== undefined) await resumesAfter.then(() => write(bytes.subarray(stop, end)))
    if (request.sentBytes < end - first) response.destroy()
    else response.end()
  }
}
