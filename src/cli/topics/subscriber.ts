/** A program's subscription. It resumes when its agent comes back, and never hands out a message twice. */
import { EventEmitter, once } from 'node:events'
import type { Missed, SlowPolicy, Waiting } from '../../agent/live/topics/topic-api.ts'
import { MAX_SENT_ENTRIES, Position, UNKNOWN_EPOCH } from '../../core/live/position.ts'
import { isExpired, splitRecords, WORKER_RECORDS_TYPE } from '../../core/live/message-records.ts'
import type { ApiClient } from '../client/api-client.ts'
import { Failure, failure } from '../client/failure.ts'
import { ConnectionBacklog } from './connection-backlog.ts'
import { framesOf } from './subscription-frames.ts'
import { Inbox } from './inbox.ts'
import { expiredFrom, messagesOf, runOf, type Message, type Run } from './message.ts'
import { topicPath } from './topic-path.ts'
import { Absence, isAway } from '../client/agent-absence.ts'

export interface SubscribeOptions {
  /**
   * `last`, `from` or `since` says where to begin: with the last messages, at a sequence number, or some time ago (`10m`). Default: now.
   */
  readonly last?: number | undefined
  readonly from?: number | undefined
  readonly since?: string | undefined
  /** Begin with the last value of each key instead, the newest over all publishers. */
  readonly lastPerKey?: boolean | undefined
  readonly slow?: SlowPolicy | undefined
  /** The agent remembers the acknowledged position under this name, and the next subscription resumes there. */
  readonly as?: string | undefined
  /** How long to wait for a publisher that is down, such as `6h`. Default: an hour with `as`, else 30 s. */
  readonly publisherTimeout?: string | undefined
  /** Called for each missed range, in its place among the messages. Default: a process warning. */
  readonly onMissed?: (missed: Missed) => void
  /** Called when messages wait for a publisher that is down or out of reach. Default: a process warning. */
  readonly onWaiting?: (waiting: Waiting) => void
  /** Called once each time that the agent has gone. */
  readonly onLost?: (error: Error) => void
}

/** A closed subscriber tries this often to give its last acknowledgement to an agent that is away. */
const LAST_TRIES = 33
/** The timeout for a silent connection. An agent sends something every 25 s. */
const SILENCE_MS = 60_000
/** This many objects at a time are still collected young. */
const BATCH_MESSAGES = 1024

export class Subscriber implements AsyncIterable<Message> {
  readonly #api: ApiClient
  readonly #patterns: readonly string[]
  readonly #options: SubscribeOptions
  readonly #inbox: Inbox
  /** The position of the received messages. `#taken` is that of the messages handed out and not yet acknowledged. */
  readonly #received = new Position()
  #taken = new Position()
  /** Whether `#taken` has messages, and not only missed ranges. */
  #isWorking = false
  /** The short form of `#received`, which a new connection begins with. */
  #resumeAt = new Position()
  #worker: string | undefined
  /** Emits `change` when the inbox changes, or the subscription is ready or over. */
  readonly #events = new EventEmitter()
  readonly #closing = new AbortController()
  readonly #absence = new Absence({ onGone: (error) => this.#options.onLost?.(error) })
  #wasReady = false
  #error: unknown

  private constructor(api: ApiClient, patterns: readonly string[], options: SubscribeOptions) {
    this.#api = api
    this.#patterns = patterns
    this.#options = options
    this.#inbox = new Inbox(options.slow ?? 'wait')
  }

  /**
   * Errors: api-unreachable, topic-invalid, and any other that the agent answers.
   * @internal The library's declarations leave it out, because `ApiClient` needs the types of the whole agent.
   */
  static async open(api: ApiClient, patterns: readonly string[], options: SubscribeOptions): Promise<Subscriber> {
    const subscriber = new Subscriber(api, patterns, options)
    void subscriber.#run()
    await once(subscriber.#events, 'change')
    if (subscriber.#error !== undefined) throw subscriber.#error
    return subscriber
  }

  /** Yields one message at a time. With `as`, each is acknowledged when the next is asked for. Leaving the loop closes the subscription. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Message> {
    const isPlain = this.#options.as === undefined && (this.#options.slow ?? 'wait') === 'wait'
    for await (const run of this.#runs(isPlain ? BATCH_MESSAGES : 1))
      for (const message of messagesOf(run)) {
        if (run.ttlMs > 0 && isExpired(run, performance.now())) {
          this.#tell(expiredFrom(run, message.seq))
          break
        }
        yield message
      }
  }

  /** The same with many messages at a time, for millions a second. */
  async *batches(maxCount: number = BATCH_MESSAGES): AsyncGenerator<Message[]> {
    for await (const run of this.#runs(maxCount)) yield messagesOf(run)
  }

  /** Up to `maxCount` of the next messages, still as records. Undefined once the subscription is closed. */
  async next(maxCount: number): Promise<Run | undefined> {
    while (!this.#closing.signal.aborted) {
      if (this.#error !== undefined) throw this.#error
      const item = this.#inbox.take(maxCount, performance.now())
      if (item === undefined) {
        const isTold = this.#options.as !== undefined && !this.#isWorking && this.#taken.size > 0
        await (isTold ? this.acknowledge() : once(this.#events, 'change'))
        continue
      }
      this.#events.emit('change')
      advance(this.#taken, item)
      this.#isWorking ||= item.type === 'records'
      if (item.type === 'records') return item
      this.#tell(item)
    }
    return undefined
  }

  /** With `as`, acknowledges all messages that were handed out. Waits while the agent is away. Errors: subscription-taken. */
  async acknowledge(): Promise<void> {
    const { as: name } = this.#options
    if (name === undefined || this.#taken.size === 0) return
    const taken = this.#taken
    const worker = this.#worker
    this.#taken = new Position()
    this.#isWorking = false
    let left = LAST_TRIES
    const giveUp = (error: unknown): void => {
      if (this.#closing.signal.aborted && --left === 0) throw error
    }
    const give = (body: { after: string; worker?: string }): Promise<unknown> =>
      new Absence().answerTo(() => this.#api.json('PUT /v1/subscriptions/{name}', { path: { name }, body, isFrequent: true }), giveUp)
    await give({ after: taken.text(), ...(worker !== undefined && { worker }) })
  }

  /** Ends the subscription. A loop that is at work still acknowledges its message, so this stops a worker without a repeat. */
  close(): void {
    this.#closing.abort()
    this.#events.emit('change')
  }

  async *#runs(maxCount: number): AsyncGenerator<Run> {
    try {
      for (let run = await this.next(maxCount); run !== undefined; run = await this.next(maxCount)) {
        yield run
        await this.acknowledge()
      }
    } finally {
      this.close()
    }
  }

  #tell(missed: Missed): void {
    ;(this.#options.onMissed ?? warn)(missed)
  }

  async #run(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      const error = await this.#read().catch((raw: unknown) => (raw instanceof Failure ? raw : this.#gone(String(raw))))
      if (this.#closing.signal.aborted) return
      if (!this.#wasReady || !isAway(error)) {
        this.#error = error
        return void this.#events.emit('change')
      }
      await this.#absence.wait(error)
    }
  }

  /** Reads one connection, and gives why it has ended. */
  async #read(): Promise<Failure> {
    const { last, from, since, slow, as } = this.#options
    const { signal } = this.#closing
    const waiting = { worker: this.#worker, 'publisher-timeout': this.#options.publisherTimeout }
    const [first = '', ...also] = this.#patterns
    const query = { also, last, 'last-per-key': this.#options.lastPerKey, from, since, slow, as, ...waiting }
    const position = this.#resumeAt.text(MAX_SENT_ENTRIES)
    const headers = { accept: WORKER_RECORDS_TYPE, 'last-event-id': position }
    const response = await this.#api.bytes('GET /v1/topics/{topic}', { path: await topicPath(first), query, headers, signal })
    response.socket.setTimeout(SILENCE_MS).on('timeout', () => (this.#inbox.isFull ? undefined : response.destroy()))
    const backlog = new ConnectionBacklog()
    for await (const { body, ...head } of framesOf(response)) {
      if (head.type === 'error') return new Failure(head.error)
      if (head.type === 'ready' || head.type === 'position') {
        this.#resumeAt = new Position()
        this.#resumeAt.add(head.position)
        if (head.type === 'ready') this.#worker = head.worker
        this.#wasReady = true
        this.#absence.end()
      } else if (head.type === 'waiting') (this.#options.onWaiting ?? warnOfWaiting)(head)
      else if (head.type === 'records') {
        const { firstSeq, count, at, expiry } = head
        const time = expiry ? backlog.localTimeOf(expiry.sentAt, { now: performance.now(), idleMs: idleMs() }) - expiry.ageMs : 0
        this.#came(runOf(head, { firstSeq, count, at, time, ttlMs: expiry?.ttlMs ?? 0, body }))
      } else if (head.type !== 'alive') this.#came(head)
      this.#events.emit('change')
      while (this.#inbox.isFull && !signal.aborted) {
        const before = idleMs()
        await once(this.#events, 'change')
        backlog.paused(idleMs() - before)
      }
    }
    return this.#gone('it has ended the subscription')
  }

  /** Messages may come again if the agent has lost a bookmark. They are dropped here. */
  #came(item: Run | Missed): void {
    advance(this.#resumeAt, item)
    const mark = this.#received.of(item.epoch)
    const knownSeq = mark?.epoch === item.epoch ? mark.seq : 0
    if ((lastSeqOf(item) ?? Infinity) <= knownSeq) return
    advance(this.#received, item)
    const isPartlyKnown = item.type === 'records' && item.firstSeq <= knownSeq
    this.#inbox.add(isPartlyKnown ? runOf(item, splitRecords(item, knownSeq + 1 - item.firstSeq)[1]) : item, performance.now())
  }

  #gone(reason: string): Promise<Failure> {
    return failure('api-unreachable', { url: this.#api.url, reason })
  }
}

const REASONS: Readonly<Record<Missed['reason'], string>> = {
  slow: 'this subscriber was slow',
  expired: 'they have expired',
  gone: 'they are not kept any more',
  reset: 'the publisher has lost or removed its last messages',
}

/** A range that was missed, in words. */
export function describeMissed({ topic, publisher, epoch, from, to, reason }: Missed): string {
  if (epoch === UNKNOWN_EPOCH)
    return `may have missed an unknown number of messages on ${topic}: the agent cannot tell all that has ended while this subscriber was away`
  const range = to === undefined ? `any messages from ${from} on` : from === to ? `message ${from}` : `messages ${from} to ${to}`
  return `missed ${range} of ${publisher || 'a former publisher'} on ${topic}: ${REASONS[reason]}`
}

/** A publisher that is waited for, in words. */
export function describeWaiting({ topic, publisher, error }: Waiting): string {
  return `waiting for ${publisher || 'a publisher'} on ${topic}: ${error.message} ${error.advice}`
}

function warnOfWaiting(waiting: Waiting): void {
  process.emitWarning(describeWaiting(waiting))
}

function warn(missed: Missed): void {
  process.emitWarning(describeMissed(missed))
}

/** The time that this thread has spent waiting for events. */
function idleMs(): number {
  return performance.nodeTiming.idleTime
}

function lastSeqOf(item: Run | Missed): number | undefined {
  return item.type === 'records' ? item.firstSeq + item.count - 1 : item.to
}

function advance(position: Position, item: Run | Missed): void {
  const seq = lastSeqOf(item)
  if (seq === undefined) position.close(item.epoch)
  else position.set(item.epoch, seq)
}
