/**
 * Calls between nodes over their link. A call carries a method's name and JSON, and its reply carries JSON or an error.
 *
 *     call  = varint id | text method | text params [ | text name ]
 *     reply = varint id | u8 1 | text result   or   varint id | u8 0 | text error
 *
 * `name` is the member that is meant, and is sent only to versions that read it. Any other node refuses the call.
 */
import { FRAME_TYPES, MAX_CALL_BODY_BYTES } from '../../../../core/swarm/frames.ts'
import { Reader } from '../../../../core/wire/reader.ts'
import { Writer } from '../../../../core/wire/writer.ts'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { systemClock, type Clock } from '../../../../system/time/clock.ts'
import { checkMayMake } from '../../../credentials/rights/call-rights.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { deserialiseError, fail, serialiseError } from '../../../../system/errors.ts'
import type { Caller } from '../plane-types.ts'
import { callerOf } from './call-checks.ts'
import type { Link } from './link.ts'
import { SWARM_CALL_TIMEOUTS_MS, type SwarmCalls } from './swarm-calls.ts'

/** Answers a call that has arrived on `link`. */
export type CallHandler = (method: string, params: unknown, from: Caller, link: Link) => Promise<unknown>

/** The call that carries another one through seeds (`outbound/forwarding.ts`). */
export const FORWARD_CALL = 'link.forward'

const MAX_METHOD_BYTES = 128
const MAX_NAME_BYTES = 255
/** The most calls of one link that may wait for their handlers at once. */
const MAX_RUNNING_PER_LINK = 1024
/** Replaces `MAX_RUNNING_PER_LINK` for a link on which a seed forwards the calls of many members. */
const MAX_FORWARDED_PER_LINK = 16_384

interface Waiting {
  readonly link: Link
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

export class LinkCalls {
  readonly #self: string
  readonly #handler: CallHandler
  readonly #timeouts: Clock
  readonly #waiting: Map<number, Waiting> = new Map()
  readonly #running: WeakMap<Link, number> = new WeakMap()
  #runningCount = 0
  #nextId = 1

  /** `self` is the name of this node. */
  constructor(self: string, handler: CallHandler, timeouts: Clock = systemClock) {
    this.#self = self
    this.#handler = handler
    this.#timeouts = timeouts
  }

  /** Whether any call of either direction has no answer yet. */
  get isBusy(): boolean {
    return this.#waiting.size + this.#runningCount > 0
  }

  /** Calls a method at the other end; rejects with the error it raised, or `member-unreachable` when the link ends. */
  call(link: Link, method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    // A link can close between the end of its dial and this call: the hello and the bye may come in one read.
    if (link.isClosed) return Promise.reject(unreachable(link, 'the link has closed'))
    const id = this.#nextId++
    const body = new Writer(256)
    body.varint(id)
    body.text(method)
    body.text(JSON.stringify(params ?? null))
    body.text(link.name)
    const encoded = body.finish()
    if (encoded.length > MAX_CALL_BODY_BYTES) return Promise.reject(fail('internal', { reason: `a call of ${encoded.length} bytes` }))
    if (signal.aborted) return Promise.reject(signal.reason as Error)
    const answered = new Promise((resolve, reject) => this.#waiting.set(id, { link, resolve, reject }))
    link.sendCall(FRAME_TYPES.call, encoded)
    return unlessAborted(answered, signal).finally(() => this.#waiting.delete(id))
  }

  /** Makes one of the data plane's own calls. Rejects with `member-unreachable` after its timeout. */
  async ask<Name extends keyof SwarmCalls>(link: Link, name: Name, params: SwarmCalls[Name], signal?: AbortSignal): Promise<unknown> {
    const timeoutMs = SWARM_CALL_TIMEOUTS_MS[name]
    const late = new AbortController()
    const cancel = this.#timeouts.schedule(timeoutMs, () => late.abort(unreachable(link, `no answer to ${name} within ${timeoutMs} ms`)))
    try {
      return await this.call(link, name, params, signal === undefined ? late.signal : AbortSignal.any([signal, late.signal]))
    } finally {
      cancel()
    }
  }

  /** Handles an incoming call or reply. */
  receive(link: Link, frameType: number, body: Buffer): void {
    const input = new Reader(body)
    const id = input.varint()
    if (frameType === FRAME_TYPES.call) {
      const method = input.text(MAX_METHOD_BYTES)
      const params = parseJson(input.text(MAX_CALL_BODY_BYTES))
      const meant = input.text(MAX_NAME_BYTES)
      if (input.failed || !input.done() || params === undefined) return link.close('its call is not understood')
      const from = callerOf(link.name, link.remote!.address, link.peer?.identity)
      const maxRunning = method === FORWARD_CALL || from.hasSeedRole === true ? MAX_FORWARDED_PER_LINK : MAX_RUNNING_PER_LINK
      if ((this.#running.get(link) ?? 0) >= maxRunning) return link.close('it has too many calls running')
      void this.#serve(link, id, meant, () => {
        checkMayMake(from.name, from.limits, method)
        return this.#handler(method, params, from, link)
      })
      return
    }
    const isResult = input.u8() === 1
    const answer = parseJson(input.text(MAX_CALL_BODY_BYTES))
    if (input.failed || !input.done() || answer === undefined) return link.close('its reply is not understood')
    const waiting = this.#waiting.get(id)
    if (waiting === undefined || waiting.link !== link) return
    if (isResult) waiting.resolve(answer)
    else waiting.reject(deserialiseError(answer))
  }

  linkClosed(link: Link, reason: string): void {
    for (const waiting of this.#waiting.values()) {
      if (waiting.link === link) waiting.reject(unreachable(link, reason))
    }
  }

  async #serve(link: Link, id: number, meant: string, handle: () => Promise<unknown>): Promise<void> {
    this.#running.set(link, (this.#running.get(link) ?? 0) + 1)
    this.#runningCount++
    const reply = new Writer(256)
    reply.varint(id)
    try {
      if (meant !== this.#self) throw fail('member-unreachable', { address: meant, reason: `this is ${this.#self}, not ${meant}` })
      const result = await handle()
      reply.u8(1)
      reply.text(JSON.stringify(result ?? null))
    } catch (error) {
      reply.u8(0)
      reply.text(JSON.stringify(serialiseError(error)))
    }
    this.#running.set(link, (this.#running.get(link) ?? 1) - 1)
    this.#runningCount--
    link.sendCall(FRAME_TYPES.reply, reply.finish())
  }
}

function unreachable(link: Link, reason: string): Error {
  return fail('member-unreachable', { address: link.remote?.address ?? 'unknown', reason })
}
