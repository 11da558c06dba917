/** Publishes for a program. One request per topic is under way at a time, and the next one takes all messages that have come meanwhile. */
import type { Published } from '../../agent/live/topics/topic-api.ts'
import { MAX_KEY_BYTES, MAX_PAYLOAD_BYTES, RECORDS_TYPE, RecordWriter } from '../../core/live/message-records.ts'
import type { ApiClient } from '../client/api-client.ts'
import { failure, type Failure } from '../client/failure.ts'
import { topicPath } from './topic-path.ts'

export interface PublishOptions {
  /** The last value of each key is kept, for subscribers with `lastPerKey`. */
  readonly key?: string
  /** The message is not handed out once it is older. */
  readonly ttlMs?: number
  /** Wait for the nodes that listen and for the copies of the retained value; the result says which are missing. */
  readonly report?: boolean
}

interface Request {
  readonly writer: RecordWriter
  readonly options: PublishOptions
  readonly published: Promise<Published>
  isSent: boolean
}

const REQUEST_BYTES = 2 * 1024 * 1024
/** A program that never waits is refused beyond this. */
const MAX_WAITING_BYTES = 256 * 1024 * 1024
const PLAIN: PublishOptions = {}

/** @internal As `Subscriber.open`. */
export class Publisher {
  readonly #api: ApiClient
  /** The last request of each topic that is not answered yet. */
  readonly #last: Map<string, Request> = new Map()
  #waitingBytes = 0

  constructor(api: ApiClient) {
    this.#api = api
  }

  publish(topic: string, payload: string | Uint8Array, options: PublishOptions = PLAIN): Promise<Published> {
    const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload
    const key = options.key === undefined ? undefined : Buffer.from(options.key)
    if (bytes.length > MAX_PAYLOAD_BYTES) return refuse(failure('message-too-long', { limit: MAX_PAYLOAD_BYTES }))
    if ((key?.length ?? 0) > MAX_KEY_BYTES) return refuse(failure('usage', { reason: `A key may have ${MAX_KEY_BYTES} bytes.` }))
    if (this.#waitingBytes > MAX_WAITING_BYTES)
      return refuse(failure('overloaded', { reason: `${this.#waitingBytes} bytes wait to be published` }))
    const last = this.#last.get(topic)
    const isAlike = last !== undefined && last.options.ttlMs === options.ttlMs && last.options.report === options.report
    const { writer, published } = isAlike && !last.isSent && last.writer.bytes < REQUEST_BYTES ? last : this.#next(topic, options, last)
    this.#waitingBytes -= writer.bytes
    writer.add(bytes, key)
    this.#waitingBytes += writer.bytes
    return published
  }

  /** Queues a request. If the one before it fails, so does this one, because the log would otherwise have a hole. */
  #next(topic: string, options: PublishOptions, before: Request | undefined): Request {
    const published = Promise.resolve(before?.published)
      .then(() => this.#send(topic, request))
      .finally(() => {
        this.#waitingBytes -= request.writer.bytes
        if (this.#last.get(topic) === request) this.#last.delete(topic)
      })
    const request: Request = { writer: new RecordWriter(), options: { ...options }, published, isSent: false }
    this.#last.set(topic, request)
    return request
  }

  async #send(topic: string, request: Request): Promise<Published> {
    request.isSent = true
    const { ttlMs, report } = request.options
    const query = { ttl: ttlMs === undefined ? undefined : `${ttlMs}ms`, report }
    const body = { bytes: request.writer.finish(), headers: { 'content-type': RECORDS_TYPE } }
    return this.#api.json('POST /v1/topics/{topic}', { path: await topicPath(topic), query, ...body, isFrequent: true })
  }
}

async function refuse(why: Promise<Failure>): Promise<never> {
  throw await why
}
