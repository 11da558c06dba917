/** Turns the request of a subscriber into its outlet, in the form that the request asks for. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Writable } from 'node:stream'
import type { WebSocket, WebSocketServer } from 'ws'
import { WORKER_RECORDS_TYPE, type Records } from '../../../core/live/message-records.ts'
import type { Outlet, Progress } from '../../live/topics/subscription.ts'
import type { Source } from '../../live/topics/topic-api.ts'
import { beginEndless, limitUnsent } from './endless-answer.ts'
import { JSON_LINES, RECORD_FRAMES, SERVER_SENT_EVENTS, SHORT_RECORD_FRAMES, WEB_SOCKET, type Form, type Written } from './topic-forms.ts'
import { wantsWebSocket } from './upgrade.ts'
import type { Notice } from '../../live/topics/topic-schemas.ts'

/** "Going away", RFC 6455 §7.4.1. */
const GOING_AWAY = 1001
/** The time that a client gets to read the last lines. */
const LAST_WORDS_MS = 500
/** Clients have nothing to send, so their messages are kept small. */
const MAX_CLIENT_BYTES = 1024

let handshakes: Promise<WebSocketServer> | undefined

/** Undefined where the client has gone, or its handshake was refused. */
export async function openOutlet(request: IncomingMessage, response: ServerResponse): Promise<Outlet | undefined> {
  if (wantsWebSocket(request)) return openWebSocket(request, response)
  if (request.socket.destroyed) return undefined
  const { accept = '' } = request.headers
  const form = accept.includes(WORKER_RECORDS_TYPE)
    ? SHORT_RECORD_FRAMES
    : ([SERVER_SENT_EVENTS, RECORD_FRAMES].find(({ contentType }) => accept.includes(contentType)) ?? JSON_LINES)
  beginEndless(response, form.contentType)
  return new FormOutlet(form, response, undefined)
}

async function openWebSocket(request: IncomingMessage, response: ServerResponse): Promise<Outlet | undefined> {
  handshakes ??= import('ws').then((ws) => new ws.WebSocketServer({ noServer: true, clientTracking: false, maxPayload: MAX_CLIENT_BYTES }))
  const server = await handshakes
  const { socket } = request
  let outlet: Outlet | undefined
  response.detachSocket(socket)
  // Without a `verifyClient` it calls back at once, or not at all.
  server.handleUpgrade(request, socket, Buffer.alloc(0), (webSocket) => {
    limitUnsent(socket)
    response.statusCode = 101
    outlet = new FormOutlet(WEB_SOCKET, socket, webSocket)
  })
  return outlet
}

class FormOutlet implements Outlet {
  readonly #form: Form
  readonly #out: Writable
  readonly #webSocket: WebSocket | undefined

  constructor(form: Form, out: Writable, webSocket: WebSocket | undefined) {
    this.#form = form
    this.#out = out
    this.#webSocket = webSocket
    webSocket?.on('error', ignore)
  }

  get maxEntries(): number {
    return this.#form.maxEntries
  }

  get isFull(): boolean {
    return this.#out.writableNeedDrain || !this.#isOpen
  }

  records(source: Source, records: Records, position: Progress, ageMs: number): void {
    this.#write(this.#form.records(source, records, position, ageMs))
  }

  notice(notice: Notice, position: Progress): void {
    this.#write(this.#form.notice(notice, position))
  }

  beat(): void {
    this.#write(this.#form.beat)
  }

  gather(): void {
    if (this.#out.writableCorked > 0 || this.#webSocket === undefined) return
    this.#out.cork()
    process.nextTick(() => this.#out.uncork())
  }

  end(): void {
    if (this.#webSocket === undefined) this.#out.end()
    else this.#webSocket.close(GOING_AWAY)
    setTimeout(() => this.#out.destroy(), LAST_WORDS_MS).unref()
  }

  listen({ drained, closed }: Parameters<Outlet['listen']>[0]): void {
    this.#out.on('drain', drained).on('close', closed)
  }

  get #isOpen(): boolean {
    if (this.#webSocket !== undefined) return this.#webSocket.readyState === this.#webSocket.OPEN
    return !this.#out.writableEnded && !this.#out.destroyed
  }

  #write(written: Written): void {
    if (!this.#isOpen) return
    if (Array.isArray(written)) for (const part of written) this.#out.write(part)
    else this.#out.write(written)
  }
}

/** `ws` closes the connection of a client that breaks the protocol, and that ends its subscription. */
function ignore(): void {}
