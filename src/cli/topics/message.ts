/** A message as a program gets it. It is a view of the received bytes. Key and payload are made on demand. */
import type { Missed, Source } from '../../agent/live/topics/topic-api.ts'
import { RecordReader, type Records } from '../../core/live/message-records.ts'

/** Consecutive messages with their source. */
export type Run = Source & Records & { readonly type: 'records' }

export class Message {
  readonly topic: string
  /** The node that has published it. */
  readonly publisher: string
  /** Epoch and sequence number together name the message in the whole cluster. */
  readonly epoch: string
  readonly seq: number
  readonly #run: Run
  readonly #keyStart: number
  readonly #payloadStart: number
  readonly #end: number

  constructor(run: Run, seq: number, { keyStart, payloadStart, end }: RecordReader) {
    this.topic = run.topic
    this.publisher = run.publisher
    this.epoch = run.epoch
    this.seq = seq
    this.#run = run
    this.#keyStart = keyStart
    this.#payloadStart = payloadStart
    this.#end = end
  }

  /** By the publisher's clock, ms since 1970. */
  get at(): number {
    return this.#run.at
  }

  get key(): string | undefined {
    return this.#keyStart === this.#payloadStart ? undefined : this.#bytes(this.#keyStart, this.#payloadStart).toString()
  }

  get payload(): Buffer {
    return this.#bytes(this.#payloadStart, this.#end)
  }

  /** The payload as UTF-8. */
  get text(): string {
    return this.payload.toString()
  }

  #bytes(from: number, to: number): Buffer {
    const { body } = this.#run
    return Buffer.from(body.buffer, body.byteOffset + from, to - from)
  }
}

export function messagesOf(run: Run): Message[] {
  const reader = new RecordReader(run.body)
  const messages = new Array<Message>(run.count)
  let count = 0
  for (; reader.next(); count++) messages[count] = new Message(run, run.firstSeq + count, reader)
  messages.length = count
  return messages
}

/** The messages of a run from a sequence number on, as a range that has expired. */
export function expiredFrom({ topic, publisher, epoch, firstSeq, count }: Run, from: number): Missed {
  return { type: 'missed', topic, publisher, epoch, from, to: firstSeq + count - 1, reason: 'expired' }
}

/** Makes a run. All runs are made here, because spread objects get so many shapes in V8 that each read of a field becomes a search. */
export function runOf({ topic, publisher, epoch }: Source, { firstSeq, count, at, time, ttlMs, body }: Records): Run {
  return { type: 'records', topic, publisher, epoch, firstSeq, count, at, time, ttlMs, body }
}
