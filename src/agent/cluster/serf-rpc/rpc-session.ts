/**
 * The state of one RPC client: its streams, its monitor, its own queries, and the incoming queries that it may answer.
 *
 * A stream sends records under the sequence number of the request that opened it, until the client stops it or disconnects. Streams,
 * monitors and queries send nothing until `begin` is called, so the response to the opening request always comes first.
 */
import { setImmediate } from 'node:timers/promises'
import { asPolycastError } from '../../../system/errors.ts'
import type { IncomingQuery, MemberEvent, QueryOptions } from '../gossip/gossip.ts'
import type { EventFilter, EventType } from './stream-filter.ts'
import { serfLevel } from './log-tap.ts'
import { memberRecord } from './member-record.ts'
import { LONG_TEXT, MEMBER_LIST, PAYLOAD, TEXT } from './rpc-messages.ts'
import type { RpcParts } from './parts.ts'
import { bodyOf, encodeResponse, errorText, ERROR_TEXTS, type Body } from './rpc-protocol.ts'
import { BOOLEAN, struct, U64 } from '../../../core/gossip/codec/msgpack-kinds.ts'
import { remember } from '../../../core/lib/remember.ts'

/** The most streams, monitors and queries that one client can have open. Further ones are refused. */
export const MAX_STREAMS = 64
/** The most incoming queries that one client may still answer. The oldest one is dropped. */
const MAX_PENDING_QUERIES = 1024

// The records of streams.
const MEMBER_EVENT_RECORD = struct({ Event: TEXT, Members: MEMBER_LIST })
const USER_EVENT_RECORD = struct({ Event: TEXT, LTime: U64, Name: LONG_TEXT, Payload: PAYLOAD, Coalesce: BOOLEAN })
const QUERY_EVENT_RECORD = struct({ Event: TEXT, ID: U64, LTime: U64, Name: LONG_TEXT, Payload: PAYLOAD })
const QUERY_REPLY_RECORD = struct({ Type: TEXT, From: TEXT, Payload: PAYLOAD })
const LOG_RECORD = struct({ Log: TEXT })

/** The result of opening a stream, monitor or query: an error, or the function that starts it. */
export type Opening = { readonly error: string } | { readonly error: undefined; readonly begin: () => void }

export class Session {
  /** The protocol version from the handshake; 0 before it. */
  version = 0
  isAuthenticated: boolean
  readonly parts: RpcParts
  readonly #write: (bytes: Uint8Array) => void
  /** The function that ends each stream, by sequence number. */
  readonly #streams: Map<number, () => void> = new Map()
  #monitor: { readonly seq: number; readonly end: () => void } | undefined
  readonly #queries: Set<AbortController> = new Set()
  /** Incoming queries, by the id that the client was given. */
  readonly #pending: Map<number, IncomingQuery> = new Map()
  #lastQueryId = 0
  #isClosed = false

  constructor(parts: RpcParts, write: (bytes: Uint8Array) => void) {
    this.parts = parts
    this.isAuthenticated = parts.authKey === undefined
    this.#write = write
  }

  openStream(seq: number, filter: EventFilter): Opening {
    if (this.#streams.has(seq)) return { error: ERROR_TEXTS.streamExists }
    if (this.#isFull()) return { error: ERROR_TEXTS.tooManyStreams }
    const ends: (() => void)[] = []
    this.#streams.set(seq, () => {
      for (const end of ends) end()
    })
    const { gossip } = this.parts
    return {
      error: undefined,
      begin: () => {
        if (this.#isClosed) return
        ends.push(
          gossip.onMemberEvent((event) => this.#sendMemberEvent(seq, filter, event)),
          gossip.onEvent(({ name, payload, time, canCoalesce }) => {
            if (!filter('user', name)) return
            this.#send(seq, bodyOf(USER_EVENT_RECORD, { Event: 'user', LTime: time, Name: name, Payload: payload, Coalesce: canCoalesce }))
          }),
          gossip.onQuery((query) => {
            if (!filter('query', query.name)) return
            const { name, payload, time } = query
            const record = { Event: 'query', ID: this.#remember(query), LTime: time, Name: name, Payload: payload }
            this.#send(seq, bodyOf(QUERY_EVENT_RECORD, record))
          }),
        )
      },
    }
  }

  openMonitor(seq: number, levelName: string): Opening {
    const level = serfLevel(levelName.toUpperCase())
    if (level === undefined) return { error: `Unknown log level: ${levelName.toUpperCase()}` }
    if (this.#monitor !== undefined) return { error: ERROR_TEXTS.monitorExists }
    if (this.#isFull()) return { error: ERROR_TEXTS.tooManyStreams }
    let end: (() => void) | undefined
    this.#monitor = { seq, end: () => end?.() }
    return {
      error: undefined,
      begin: () => {
        if (this.#isClosed) return
        end = this.parts.logTap?.listen(level, (line) => this.#send(seq, bodyOf(LOG_RECORD, { Log: line })))
      },
    }
  }

  /**
   * Sends a query to the members. If gossip refuses the query, the response must carry that error. So this waits until gossip has answered
   * a later request: gossip answers in order, and a refusal has arrived by then.
   */
  async openQuery(seq: number, name: string, payload: Uint8Array, options: QueryOptions): Promise<Opening> {
    if (this.#isFull()) return { error: ERROR_TEXTS.tooManyStreams }
    const { gossip, log } = this.parts
    const controller = new AbortController()
    this.#queries.add(controller)
    let hasBegun = false
    const early: Body[] = []
    const reply = (type: string, from: string, answer: Uint8Array): void => {
      const body = bodyOf(QUERY_REPLY_RECORD, { Type: type, From: from, Payload: answer })
      if (hasBegun) this.#send(seq, body)
      else early.push(body)
    }
    let failure: unknown
    const ended = gossip
      .query(name, payload, options, (one) => reply(one.type, one.from, one.type === 'response' ? one.payload : NOTHING), controller.signal)
      .catch((error: unknown) => {
        failure = error
        log.debug({ query: name, reason: asPolycastError(error).message }, 'a query failed')
      })
      .then(() => {
        this.#queries.delete(controller)
        reply('done', '', NOTHING)
      })
    const nextTurn = (): Promise<void> => setImmediate()
    await Promise.race([ended, gossip.gossipStats().then(nextTurn, nextTurn)])
    if (failure !== undefined) return { error: errorText(asPolycastError(failure)) }
    return {
      error: undefined,
      begin: () => {
        hasBegun = true
        for (const body of early) this.#send(seq, body)
      },
    }
  }

  /** Answers a query that this client received on a stream. */
  async respond(id: number, payload: Uint8Array): Promise<string | undefined> {
    const query = this.#pending.get(id)
    if (query === undefined || query.deadlineAt < this.parts.clock.now()) return ERROR_TEXTS.invalidQueryId
    await this.parts.gossip.respond(query.id, payload)
    return undefined
  }

  /** Ends the stream and the monitor with that sequence number, if any. */
  stop(seq: number): void {
    this.#streams.get(seq)?.()
    this.#streams.delete(seq)
    if (this.#monitor?.seq !== seq) return
    this.#monitor.end()
    this.#monitor = undefined
  }

  /** Ends everything: the client has gone. */
  close(): void {
    this.#isClosed = true
    for (const seq of [...this.#streams.keys()]) this.stop(seq)
    this.#monitor?.end()
    this.#monitor = undefined
    for (const controller of this.#queries) controller.abort()
    this.#queries.clear()
    this.#pending.clear()
  }

  #sendMemberEvent(seq: number, filter: EventFilter, { change, member }: MemberEvent): void {
    const type = TYPE_OF_CHANGE[change]
    if (type === undefined || !filter(type)) return
    this.#send(seq, bodyOf(MEMBER_EVENT_RECORD, { Event: type, Members: [memberRecord(member)] }))
  }

  #send(seq: number, body: Body): void {
    if (!this.#isClosed) this.#write(encodeResponse(seq, '', body))
  }

  #remember(query: IncomingQuery): number {
    const now = this.parts.clock.now()
    for (const [id, { deadlineAt }] of this.#pending) {
      if (deadlineAt < now) this.#pending.delete(id)
    }
    remember(this.#pending, ++this.#lastQueryId, query, MAX_PENDING_QUERIES, () => this.parts.counters.forgottenQueries++)
    return this.#lastQueryId
  }

  #isFull(): boolean {
    const count = this.#streams.size + this.#queries.size + (this.#monitor === undefined ? 0 : 1)
    if (count < MAX_STREAMS) return false
    this.parts.counters.refusedStreams++
    return true
  }
}

const NOTHING: Uint8Array = new Uint8Array(0)

/** Serf has no events for suspicions, nor for a member that is about to leave. */
const TYPE_OF_CHANGE: Readonly<Record<MemberEvent['change'], EventType | undefined>> = {
  joined: 'member-join',
  updated: 'member-update',
  failed: 'member-failed',
  left: 'member-leave',
  reaped: 'member-reap',
  leaving: undefined,
  suspected: undefined,
  cleared: undefined,
}
