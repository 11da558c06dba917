/** One keep-alive connection to a source. It reads into one buffer for its whole life, and hands bodies on in large pieces. */
import { validateHeaderName, validateHeaderValue } from 'node:http'
import type { Socket } from 'node:net'
import { readInto } from '../../../../system/files/read-into.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { Connections, MAX_HEAD_BYTES, requestHead, type ConnectionOptions } from '../connections.ts'
import { toldFailure, TransientError } from '../network-failure.ts'
import type { Proxy } from '../proxies/proxy.ts'
import { parseHead, type AnswerHead } from './answer-head.ts'
import { inOwnTurn } from './read-turns.ts'

/** One request, and the receiver of its answer. */
export interface Exchange {
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly idleTimeoutMs: number
  /** The highest rate of the body; Infinity for none. */
  readonly bytesPerSec: number
  /** Gives the length of the body, or undefined to drop it together with the connection. */
  readonly onHead: (head: AnswerHead) => number | undefined
  /** Takes the next bytes of the body, which are valid only during the call. If it throws, the exchange ends. */
  readonly onBody: (bytes: Uint8Array) => void
  readonly signal: AbortSignal
}

interface Running {
  readonly exchange: Exchange
  readonly end: (error?: unknown) => void
  /** Undefined until the head has come. */
  body?: { readonly bytes: number; readonly begunAt: number; readonly isKeptAlive: boolean; handedBytes: number }
}

/** The read buffer is large enough for the longest head, and still fits into the processor's cache. */
const BUFFER_BYTES = Math.max(MAX_HEAD_BYTES + 64 * 1024, affordable(1024 * 1024))
/** Bytes wait in the buffer for this long at most, if more follow. */
const HAND_ON_MS = 50
/** Under a rate limit, one read takes the bytes that the limit allows in `HAND_ON_MS`, but at least this many. */
const MIN_READ_BYTES = 1024

export class RangeConnection {
  /** The proxy that reads the requests, and that may write the answers. */
  readonly proxy: Proxy | undefined
  readonly #socket: Socket
  readonly #buffer: Buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  #filled = 0
  #running: Running | undefined
  #heardAt = 0
  #handedAt = 0
  #resuming: Disposable | undefined

  private constructor(socket: Socket, proxy: Proxy | undefined) {
    this.proxy = proxy
    this.#socket = socket
    socket.on('error', (error) => this.#broke(toldFailure(error)))
    socket.on('close', () => this.#broke(new TransientError('the connection was closed before the end', { isShort: true })))
    readInto(socket, { buffer: () => this.#space(), callback: (count, space) => this.#read(space.subarray(0, count)) })
    // This is the fallback for a version of Node in which `readInto` cannot redirect the socket's reads.
    socket.on('data', (bytes: Buffer) => {
      for (let at = 0; at < bytes.length && this.isOpen; at += MIN_READ_BYTES) this.#read(bytes.subarray(at, at + MIN_READ_BYTES))
    })
    socket.resume()
  }

  /** Connects to the origin of a URL. Throws TransientError, or another error if a retry is useless. */
  static async open(url: URL, options: ConnectionOptions, signal: AbortSignal): Promise<RangeConnection> {
    const connections = new Connections(options)
    const unlisten = onAbort(signal, () => connections.close())
    try {
      const proxy = connections.readerOf(url)
      return new RangeConnection(await connections.connect(url), proxy)
    } finally {
      unlisten()
    }
  }

  /** Whether it can take another request. */
  get isOpen(): boolean {
    return this.#socket.writable
  }

  close(): void {
    this.#socket.destroy()
  }

  /**
   * Sends a request, and resolves when its body was handed on or dropped. Nothing is handed on afterwards. Rejects with a TransientError
   * for a fault of the network, with the error of a callback, or with the signal's reason.
   */
  async run(exchange: Exchange): Promise<void> {
    const { idleTimeoutMs, signal } = exchange
    const text = requestText(exchange, this.proxy)
    const ended = new Promise<void>((resolve, reject) => {
      this.#running = { exchange, end: (error) => (error === undefined ? resolve() : reject(error)) }
    })
    this.#heardAt = performance.now()
    const look = (): void => {
      if (this.#resuming !== undefined || performance.now() - this.#heardAt < idleTimeoutMs) return
      const what = this.#running?.body === undefined ? 'did not answer' : 'sent nothing'
      this.#broke(new TransientError(`it ${what} for ${idleTimeoutMs / 1000} s`))
    }
    // A slow disk may have held up this thread. So `setImmediate` lets the socket be polled before it is judged silent.
    const watch = setInterval(() => setImmediate(look), idleTimeoutMs / 4)
    this.#socket.write(text, 'latin1')
    const unlisten = onAbort(signal, () => this.#broke(signal.reason))
    try {
      await ended
    } finally {
      clearInterval(watch)
      unlisten()
    }
  }

  #space(): Uint8Array {
    const bytesPerSec = this.#running?.exchange.bytesPerSec ?? MIN_READ_BYTES
    const most = Math.max(MIN_READ_BYTES, Math.ceil((bytesPerSec * HAND_ON_MS) / 1000))
    return this.#buffer.subarray(this.#filled, Math.min(BUFFER_BYTES, this.#filled + most))
  }

  /** Returns false to stop the reading of the socket. */
  #read(bytes: Uint8Array): boolean {
    const running = this.#running
    if (running === undefined) {
      // Bytes have arrived although no request is running, so the connection is out of step.
      this.close()
      return true
    }
    if (bytes.buffer !== this.#buffer.buffer || bytes.byteOffset !== this.#filled) this.#buffer.set(bytes, this.#filled)
    this.#filled += bytes.length
    this.#heardAt = performance.now()
    try {
      if (running.body === undefined) this.#readHead(running)
      return running.body === undefined || this.#readBody(running.exchange, running.body)
    } catch (error) {
      this.#end(error)
      return true
    }
  }

  #readHead(running: Running): void {
    for (;;) {
      const head = parseHead(this.#buffer.subarray(0, this.#filled))
      if (head === 'incomplete') return
      if (head === 'malformed') throw new Error('it does not speak HTTP as it should')
      this.#buffer.copyWithin(0, head.bytes, this.#filled)
      this.#filled -= head.bytes
      // An interim answer, such as 103 Early Hints.
      if (head.status < 200) continue
      const bytes = running.exchange.onHead(head)
      if (bytes !== undefined) running.body = { bytes, begunAt: this.#heardAt, isKeptAlive: head.isKeptAlive, handedBytes: 0 }
      else {
        this.close()
        this.#end()
      }
      return
    }
  }

  #readBody({ bytesPerSec }: Exchange, body: NonNullable<Running['body']>): boolean {
    const comeBytes = body.handedBytes + this.#filled
    if (comeBytes > body.bytes) throw new Error('it continues past the end of the range')
    const isFull = this.#filled > BUFFER_BYTES - MIN_READ_BYTES
    if (comeBytes === body.bytes || isFull || this.#heardAt - this.#handedAt >= HAND_ON_MS) this.#handOn()
    if (comeBytes === body.bytes) {
      if (!body.isKeptAlive) this.close()
      this.#end()
      return true
    }
    const aheadMs = body.begunAt + (1000 * comeBytes) / bytesPerSec - this.#heardAt
    if (this.#resuming !== undefined || (aheadMs < 1 && !isFull)) return true
    this.#socket.pause()
    this.#resuming = aheadMs < 1 ? inOwnTurn(() => this.#resume()) : setTimeout(() => this.#resume(), aheadMs)
    return false
  }

  #resume(): void {
    this.#resuming?.[Symbol.dispose]()
    this.#resuming = undefined
    this.#heardAt = performance.now()
    this.#socket.resume()
  }

  #handOn(): void {
    const body = this.#running?.body
    if (body === undefined || this.#filled === 0) return
    const bytes = this.#buffer.subarray(0, this.#filled)
    this.#filled = 0
    this.#handedAt = this.#heardAt
    body.handedBytes += bytes.length
    this.#running!.exchange.onBody(bytes)
  }

  /** Fails the running exchange. The bytes that have already arrived are good, so they are handed on first. */
  #broke(error: unknown): void {
    if (this.#running === undefined) return
    try {
      this.#handOn()
      this.#end(error)
    } catch (own) {
      this.#end(own)
    }
  }

  #end(error?: unknown): void {
    const running = this.#running
    this.#running = undefined
    this.#filled = 0
    if (error !== undefined) this.close()
    if (this.#resuming !== undefined) this.#resume()
    running?.end(error)
  }
}

function requestText({ url, headers: own }: Exchange, proxy: Proxy | undefined): string {
  const { path, headers } = requestHead(url, proxy, own)
  const lines = Object.entries(headers).map(([name, value]) => {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    return `${name}: ${value}\r\n`
  })
  return `GET ${path} HTTP/1.1\r\n${lines.join('')}\r\n`
}
