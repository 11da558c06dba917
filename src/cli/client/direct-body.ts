/**
 * Reads the body of a GET from its socket into one reused buffer. node:http reads 64 KiB at a time, and copies each read into a new buffer,
 * which costs several times the CPU. Only the usual answer is understood here: a success with a length. The caller leaves all others to
 * node:http.
 */
import { connect, type Socket } from 'node:net'
import type { Guard } from './secret-guard.ts'

/** A request for a body. */
export interface DirectRequest {
  readonly headers: Readonly<Record<string, string>>
  /** Each read is yielded at once. Otherwise all pieces but the last fill the buffer. */
  readonly isEager: boolean
  readonly signal: AbortSignal | undefined
  readonly guard?: Guard
}

/** Small enough to stay in the processor's cache between the read and the write. */
const BUFFER_BYTES = 1024 * 1024
const MAX_HEAD_BYTES = 16 * 1024
const HEAD_END = '\r\n\r\n'

export class DirectBody {
  readonly #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  readonly #socket: Socket
  readonly #isEager: boolean
  #filledBytes = 0
  /** The bytes of the body that were not yielded yet. Undefined until the head is read. */
  #leftBytes: number | undefined
  /** Set when no more bytes will come. */
  #end: Error | undefined
  #wake: () => void = () => undefined

  private constructor(url: URL, { headers, isEager, signal, guard }: DirectRequest) {
    this.#isEager = isEager
    this.#socket = connect({
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: Number(url.port === '' ? 80 : url.port),
      ...(signal === undefined ? {} : { signal }),
      // Node asks for the next buffer right after each read. Once a piece is ready, the socket is paused until that piece was used.
      onread: { buffer: () => this.#buffer.subarray(this.#isReady ? 0 : this.#filledBytes), callback: (bytes) => this.#read(bytes) },
    })
    const end = (error: Error): void => {
      this.#end ??= error
      this.#wake()
    }
    this.#socket.on('error', end).on('close', () => end(new Error('it ended in the middle of its answer')))
    const lines = Object.entries({ host: url.host, connection: 'close', ...headers }).map(([name, value]) => `${name}: ${value}`)
    const send = (): void => void this.#socket.write([`GET ${url.pathname}${url.search} HTTP/1.1`, ...lines].join('\r\n') + HEAD_END)
    if (guard === undefined) send()
    else this.#socket.once('connect', () => void guard(this.#socket).then(send, (error: Error) => this.#socket.destroy(error)))
  }

  /** Sends the request to an http URL. Resolves with undefined unless the answer is a success with a length. */
  static async open(url: URL, request: DirectRequest): Promise<DirectBody | undefined> {
    const body = new DirectBody(url, request)
    await body.#until(() => body.#leftBytes !== undefined)
    return body.#leftBytes === undefined ? undefined : body
  }

  /** Yields the body. A piece is valid until the next one is asked for. Throws after the last bytes that came if the body breaks off. */
  async *pieces(): AsyncGenerator<Uint8Array, void> {
    try {
      for (let left = this.#leftBytes ?? 0; left > 0;) {
        await this.#until(() => this.#isReady)
        const bytes = Math.min(this.#filledBytes, left)
        if (bytes === 0) throw this.#end!
        yield this.#buffer.subarray(0, bytes)
        this.#leftBytes = left -= bytes
        this.#filledBytes = 0
        if (left > 0) this.#socket.resume()
      }
    } finally {
      this.#socket.destroy()
    }
  }

  get #isReady(): boolean {
    return this.#leftBytes !== undefined && this.#filledBytes >= Math.min(this.#leftBytes, this.#isEager ? 1 : BUFFER_BYTES)
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds() && this.#end === undefined) await new Promise<void>((resolve) => (this.#wake = resolve))
  }

  /** Returns whether the socket may read on. */
  #read(bytes: number): boolean {
    this.#filledBytes += bytes
    if (this.#leftBytes === undefined) this.#readHead()
    if (!this.#isReady) return true
    this.#wake()
    return false
  }

  #readHead(): void {
    const text = this.#buffer.toString('latin1', 0, Math.min(this.#filledBytes, MAX_HEAD_BYTES))
    const end = text.indexOf(HEAD_END)
    if (end < 0 && text.length < MAX_HEAD_BYTES) return
    this.#leftBytes = end < 0 ? undefined : bodyLength(text.slice(0, end))
    if (this.#leftBytes === undefined) return void this.#socket.destroy()
    this.#buffer.copyWithin(0, end + HEAD_END.length, this.#filledBytes)
    this.#filledBytes -= end + HEAD_END.length
    this.#wake()
  }
}

/** The length of a successful answer's body, if its head gives exactly one. */
function bodyLength(head: string): number | undefined {
  const [status = '', ...fields] = head.split('\r\n')
  const [only = '', ...others] = fields.filter((field) => /^(content-length|transfer-encoding):/i.test(field))
  const digits = /^content-length: *(\d{1,15})$/i.exec(only)?.[1]
  return /^HTTP\/1\.1 20[06] /.test(status) && others.length === 0 && digits !== undefined ? Number(digits) : undefined
}
