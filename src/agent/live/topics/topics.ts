/** The topics of a node: publishes, subscribes, and remembers how far named subscriptions have read (docs/messages.md). */
import type { Draft } from '../../../core/live/batch.ts'
import { patternProblem, topicProblem } from '../../../core/live/topic-names.ts'
import { draftsOf, MAX_PAYLOAD_BYTES, splitRecords } from '../../../core/live/message-records.ts'
import { BusyInterval } from '../../../system/time/busy-interval.ts'
import type { Chains } from '../chains/chains.ts'
import { overview } from '../chains/overview.ts'
import { fail } from '../../../system/errors.ts'
import { clearTopic } from './clear-topic.ts'
import { Bookmarks, parsePosition } from './bookmarks.ts'
import { firstNews } from './first-news.ts'
import { NamedSubscriptions } from './named-subscriptions.ts'
import type { Fate, RemovalPage } from './topic-calls.ts'
import type { Table, TopicTables } from './topic-tables.ts'
import { Subscription, type TopicCounters, type Wish } from './subscription.ts'
import type { Cleared, Published } from './topic-api.ts'
import type { Writer, Writers } from './writers.ts'
import type { TopicList } from './topic-schemas.ts'

export interface SubscribeOrder extends Omit<Wish, 'position' | 'isResumed' | 'worker' | 'mayRepeat'> {
  /** Begin with the messages since then, ms since 1970. */
  readonly since?: number
  /** A position to go on from. */
  readonly after?: string
  /** The node remembers the position under this name. */
  readonly as?: string
  /** The client connects again after a break, so it takes its name from nobody. Its token is `worker`, or an entry of the position. */
  readonly isReturning?: boolean
  readonly worker?: string
  /** The client shows its token with each acknowledgement. */
  readonly isStrict?: boolean
}

const MAX_PATTERNS = 64
/** A named subscription waits this long for a publisher that is down, unless it chooses another time. */
const NAMED_PATIENCE_MS = 3_600_000
/** Proxies close connections that are silent for 30 to 60 s. */
const BEAT_MS = 25_000

export class Topics {
  readonly counters: TopicCounters & { published: number } = { published: 0, delivered: 0, missed: 0 }
  readonly #chains: Chains
  readonly #writers: Writers
  readonly #keepMs: number
  readonly #tables: TopicTables
  readonly #named: NamedSubscriptions
  readonly #bookmarks: Bookmarks
  /** Whether this node has topics from before its start. */
  readonly #hasOldTopics: boolean
  readonly #subscriptions: Set<Subscription> = new Set()
  readonly #beats: BusyInterval = new BusyInterval(() => this.#subscriptions.forEach((one) => one.beat()), {
    everyMs: BEAT_MS,
    isBusy: () => this.subscribers > 0,
  })

  constructor(chains: Chains, tables: TopicTables, keepMs: number, writers: Writers) {
    this.#chains = chains
    this.#tables = tables
    this.#named = new NamedSubscriptions(chains.host, tables)
    this.#bookmarks = new Bookmarks(chains.host, tables.bookmarks)
    chains.removals.add((chain) => (chain.head.kind === 'topic' ? this.#named.endings.removed(chain) : undefined))
    const { directory } = chains.host
    directory.heads.add((listed) => {
      for (const subscription of [...this.#subscriptions]) subscription.headChanged(listed)
    })
    directory.nodes.add((node) => {
      if (this.subscribers > 0 && !directory.isUp(node)) for (const subscription of this.#subscriptions) subscription.reviewSoon()
    })
    this.#hasOldTopics = chains.host.records.values.values().some(({ kind }) => kind === 'topic')
    this.#writers = writers
    this.#keepMs = keepMs
  }

  get subscribers(): number {
    return this.#subscriptions.size
  }

  /**
   * Writes records, all or none, and resolves once they survive a power cut. Subscribers do not wait for that sync.
   * Errors: topic-invalid, message-too-long, bad-request, too-many-topics, no-space, quota-exceeded.
   */
  async publish(
    topic: string,
    records: Uint8Array,
    options: { readonly ttlMs: number; readonly wantsReport: boolean; readonly writer?: Writer },
  ): Promise<Published> {
    refuse(topic, topicProblem(topic))
    const drafts = draftsOf(records, options.ttlMs)
    if (drafts === 'too-long') throw fail('message-too-long', { limit: MAX_PAYLOAD_BYTES })
    if (drafts === 'cut-off') throw fail('bad-request', { reason: 'its last record is cut off' })
    const chain = await this.#chains.own({ kind: 'topic', name: topic }, this.#keepMs)
    const count = drafts.reduce((sum, draft) => sum + draft.count, 0)
    const draftsAfter = (written: number): Draft[] =>
      written === 0
        ? drafts
        : (draftsOf(
            splitRecords({ firstSeq: 0, count, at: 0, time: 0, ttlMs: 0, body: records }, written)[1].body,
            options.ttlMs,
          ) as Draft[])
    const { number, seq } = await (options.writer === undefined
      ? chain.append(drafts)
      : this.#writers.append(chain, options.writer, draftsAfter))
    this.counters.published += count
    await chain.sync()
    const published = { topic, publisher: chain.publisher, epoch: chain.head.epoch, firstSeq: seq, count }
    return options.wantsReport ? { ...published, report: await chain.audience.report(number) } : published
  }

  /**
   * A subscription that has found its places; the caller starts or ends it.
   * Errors: topic-invalid, bad-request, overloaded, no-space, subscription-taken, subscription-not-found.
   */
  async subscribe({ since, after = '', as: name, ...order }: SubscribeOrder): Promise<Subscription> {
    for (const pattern of order.patterns) refuse(pattern, patternProblem(pattern))
    if (order.patterns.length > MAX_PATTERNS) throw fail('bad-request', { reason: `it names more than ${MAX_PATTERNS} topics` })
    if (this.#hasOldTopics && (order.isLastPerKey || order.last)) await firstNews(this.#chains.host, this.#named.endings.startedAt)
    const { text, isExact } = await this.#bookmarks.expand(after)
    const shown = order.worker ?? (order.isReturning ? parsePosition(after).worker : undefined)
    const isReturning = shown !== undefined || order.isReturning === true
    const claim = { patterns: order.patterns, worker: shown, isReturning, isStrict: order.isStrict === true }
    const { worker, position: saved = '' } = name === undefined ? {} : this.#named.claim(name, claim)
    const whole = parsePosition([saved, text].filter(Boolean).join(','))
    whole.worker = undefined
    const isResumed = whole.since !== undefined
    whole.since ??= Math.max(0, Math.floor(since ?? this.#chains.host.clock.now()))
    const patienceMs = order.patienceMs ?? (name === undefined ? undefined : NAMED_PATIENCE_MS)
    const { patterns, slow, last, from, isLastPerKey } = order
    const position = this.#bookmarks.shorten(whole)
    // With a spread, V8 would give each wish a hidden class of its own, which takes 400 bytes.
    const wish = { patterns, slow, last, from, isLastPerKey, position, isResumed, worker, patienceMs, mayRepeat: !isExact }
    const subscription: Subscription = new Subscription(this.#chains, this.#named.endings, wish, this.counters, () => {
      this.#subscriptions.delete(subscription)
      disconnect?.()
    })
    const disconnect = name === undefined ? undefined : this.#named.connect(name, { end: (error) => subscription.end(error) })
    this.#subscriptions.add(subscription)
    this.#beats.wake()
    try {
      await subscription.place()
      if (name !== undefined) await this.#named.begin(name, worker!, whole.since, whole.marks())
    } catch (error) {
      subscription.end()
      throw error
    }
    return subscription
  }

  /** Notes how far a named subscription has read. Errors: subscription-not-found, subscription-taken, bad-request, no-space. */
  async acknowledge(name: string, after: string, worker?: string): Promise<void> {
    const given = parsePosition(after)
    const position = given.bookmark === undefined ? given : parsePosition((await this.#bookmarks.expand(after)).text)
    await this.#named.acknowledge(name, worker ?? given.worker, position)
  }

  /** Forgets a named subscription. Errors: subscription-not-found. */
  forget(name: string): Promise<void> {
    return this.#named.forget(name)
  }

  /** Answers `topic.fate`. */
  async fate(epoch: string): Promise<{ fate: Fate }> {
    await this.#chains.removed()
    return { fate: this.#named.endings.fateOf(epoch) }
  }

  /** Answers `topic.removals`. */
  removals(since: number): RemovalPage {
    return this.#named.endings.removalsSince(since)
  }

  /** Answers `topic.bookmark`. */
  bookmark(bookmark: string): { text: string; isExact: boolean } {
    return this.#bookmarks.trails.resolve(bookmark)
  }

  /** Removes this node's messages on a topic. Errors: topic-not-found. */
  async remove(topic: string): Promise<void> {
    if (!(await this.#chains.remove({ kind: 'topic', name: topic }))) throw fail('topic-not-found', { topic: topic.slice(0, 200) })
  }

  /** Errors: topic-invalid, and those of `clearTopic`. */
  async clear(topic: string, key: string | undefined): Promise<Cleared> {
    refuse(topic, topicProblem(topic))
    return clearTopic(this.#chains, topic, key)
  }

  /** Errors: topic-invalid. */
  async list(pattern: string): Promise<TopicList> {
    refuse(pattern, patternProblem(pattern))
    const { directory } = this.#chains.host
    return {
      topics: await overview(this.#chains, 'topic', pattern),
      listeners: [...directory.patterns('topic')].flatMap(([node, patterns]) => (directory.isUp(node) ? [{ node, patterns }] : [])),
      subscriptions: this.#named.list(),
    }
  }

  async close(): Promise<void> {
    this.#beats.stop()
    for (const subscription of this.#subscriptions) subscription.end(fail('shutting-down', {}))
    await Promise.all((Object.values(this.#tables) as Table<unknown>[]).map((table) => table.close()))
  }
}

function refuse(topic: string, reason: string | undefined): void {
  if (reason !== undefined) throw fail('topic-invalid', { topic: JSON.stringify(topic.slice(0, 200)), reason })
}
