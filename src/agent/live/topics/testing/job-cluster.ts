/** A publisher and the node of a worker on `jobs/*`. Directory, endings and names are real; logs, disks and the network are not. */
import assert from 'node:assert/strict'
import { EMPTY_TIP } from '../../../../core/live/batch.ts'
import { covers } from '../../../../core/live/topic-names.ts'
import { chainId } from '../../../credentials/rights/member-limits.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { turns } from '../../../../system/testing/test-time.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { ChainGossip } from '../../../cluster/gossip/chain-gossip.ts'
import type { ChainHost } from '../../chains/chain.ts'
import { Directory } from '../../chains/chain-directory.ts'
import type { Chains } from '../../chains/chains.ts'
import type { Head } from '../../chains/chain-messages.ts'
import { RESTART_MS } from '../../chains/replica.ts'
import { Bookmarks, parsePosition } from '../bookmarks.ts'
import { EndingWatch } from '../ending-watch.ts'
import { NamedSubscriptions, type Claim } from '../named-subscriptions.ts'
import { Subscription } from '../subscription.ts'
import type { Missed } from '../topic-api.ts'
import type { Table, TopicTables } from '../topic-tables.ts'

interface Node {
  readonly host: ChainHost
  readonly named: NamedSubscriptions
}

const NAME = 'worker'
const PATTERN = 'jobs/*'
/** A worker looks this often for further losses before it stops. */
const REVIEWS = 3

export class JobCluster {
  /** The number of messages of each epoch. */
  readonly published: Map<string, number> = new Map()
  /** As EPOCH:SEQ. */
  readonly done: Set<string> = new Set()
  readonly told: Omit<Missed, 'type' | 'publisher'>[] = []
  readonly #clock = new ManualClock()
  readonly #disks = { publisher: memoryTables(), reader: memoryTables() }
  /** The publisher's node state, and its topics. */
  readonly #state: Map<string, Uint8Array> = new Map()
  readonly #heads: Map<string, Head> = new Map()
  #fate: 'up' | 'down' | 'forgotten' = 'up'
  #publisher: Node = this.#start('publisher')
  #reader: Node | undefined = this.#start('reader')

  get isReaderUp(): boolean {
    return this.#reader !== undefined
  }

  /** The worker's saved position. */
  get saved(): string {
    return this.#reader!.named.list()[0]!.position
  }

  /** Returns the epoch. */
  publish(name: string, count: number): string {
    this.#clock.advance(10)
    const epoch = this.#heads.get(name)?.epoch ?? chainId('publisher', `topic/${name}`) + String(this.published.size).padStart(8, '0')
    const total = (this.published.get(epoch) ?? 0) + count
    const tip = { ...EMPTY_TIP, seq: total + 1, time: this.#clock.now() }
    const head: Head = { kind: 'topic', name, epoch, bornAt: 0, keepMs: 1e9, tip, parts: [], isLive: false }
    this.published.set(epoch, total)
    this.#heads.set(name, head)
    this.#publisher.host.directory.announce(head)
    return epoch
  }

  remove(name: string): void {
    const head = this.lose(name)
    if (head !== undefined) this.#tellRemoval(head)
  }

  /** Removes a topic while a call with its head is on the way. The call arrives before or after the publisher's word of the removal. */
  removeDuringCall(name: string, arrival: 'before' | 'after'): void {
    const head = this.lose(name)!
    const arrive = (): unknown => this.#reader!.host.directory.heard('publisher', head)
    if (arrival === 'before') arrive()
    this.#tellRemoval(head)
    if (arrival === 'after') arrive()
  }

  /** Ends a topic without a word about its last message. */
  lose(name: string): Head | undefined {
    const head = this.#heads.get(name)
    if (this.#heads.delete(name)) this.#publisher.host.directory.withdraw(head!)
    return head
  }

  /** Publishes on a topic, and removes it. */
  churn(name: string, count: number): void {
    this.publish(name, count)
    this.remove(name)
  }

  stopReader(): void {
    this.#reader = undefined
  }

  restartReader(): void {
    this.#reader = this.#start('reader')
    for (const [key, value] of this.#state) this.#reader.host.gossip.take({ node: 'publisher', key, value })
  }

  stopPublisher(): void {
    this.#fate = 'down'
    for (const key of [...this.#state.keys()]) this.#spread(key, undefined)
  }

  restartPublisher(): void {
    this.stopPublisher()
    this.#fate = 'up'
    this.#publisher = this.#start('publisher')
    for (const head of this.#heads.values()) this.#publisher.host.directory.announce(head)
  }

  forgetPublisher(): void {
    this.stopPublisher()
    this.#fate = 'forgotten'
    this.#reader!.host.directory.nodes.call('publisher')
  }

  acknowledge(worker: string | undefined, text: string): Promise<void> {
    return this.#reader!.named.acknowledge(NAME, worker, parsePosition(text))
  }

  /** Lets a client take the name and stay connected, until the returned function is called. */
  connect(claim: Partial<Claim>): () => void {
    const { named } = this.#reader!
    named.claim(NAME, { patterns: [PATTERN], isReturning: false, worker: undefined, isStrict: true, ...claim })
    return named.connect(NAME, { end: () => undefined })
  }

  /** Lets a new worker take the name, do at most this many messages of each topic, and hear of its losses. Returns its token. */
  async work(most: number = Infinity): Promise<string> {
    const { host, named } = this.#reader!
    const { worker, position: saved } = named.claim(NAME, { patterns: [PATTERN], isReturning: false, worker: undefined, isStrict: true })
    const position = parsePosition(saved)
    position.since ??= this.#clock.now()
    const taken: string[] = []
    const advance = (entry: string): void => void (position.add(entry) && taken.push(entry))
    const watch = new EndingWatch(host, named.endings, {
      position,
      patienceMs: Infinity,
      wants: (topic) => covers(PATTERN, topic),
      lost: ({ topic }, losses) => {
        this.told.push(...losses.map((loss) => ({ ...loss, topic })))
        for (const { epoch, to } of losses) advance(to === undefined ? `x${epoch}` : `${epoch}:${to}`)
      },
      down: () => undefined,
      reviewSoon: () => undefined,
    })
    await named.begin(NAME, worker, position.since, [])
    for (const { publisher, head } of host.directory.find('topic', PATTERN)) {
      const first = watch.begin({ topic: head.name, publisher, epoch: head.epoch }, head) ?? 1
      for (let seq = first; seq < Math.min(first + most, head.tip.seq); seq++) {
        const entry = `${head.epoch}:${seq}`
        assert.ok(!this.done.has(entry), `${entry} is done twice`)
        this.done.add(entry)
        advance(entry)
      }
    }
    for (let left = REVIEWS; watch.review() && left > 0; left--) {
      await turns()
      this.#clock.advance(RESTART_MS)
    }
    watch.stop()
    await this.acknowledge(worker, taken.join(','))
    return worker
  }

  /**
   * Lets a subscriber without a name begin or resume, and stay while `meanwhile` runs. Returns its last position.
   * It reads no messages, so none of its topics may be listed in that time.
   */
  listen(after: string, meanwhile: () => void = () => undefined): string {
    const { host, named } = this.#reader!
    const whole = parsePosition(after)
    whole.since ??= this.#clock.now()
    const position = new Bookmarks(host, this.#disks.reader.bookmarks).shorten(whole)
    const wish = { patterns: [PATTERN], position, worker: undefined, mayRepeat: false, isResumed: after !== '', slow: 'wait' as const }
    const ignore = (): void => undefined
    const subscription = new Subscription({ host } as Chains, named.endings, wish, { delivered: 0, missed: 0 }, ignore)
    let last = after
    subscription.start({
      ...{ isFull: false, maxEntries: 64, records: ignore, beat: ignore, gather: ignore, end: ignore, listen: ignore },
      notice: (notice) => {
        if ('position' in notice) last = notice.position
        if (notice.type === 'missed') this.told.push(notice)
      },
    })
    meanwhile()
    subscription.end()
    return last
  }

  #tellRemoval(head: Head): void {
    this.#publisher.named.endings.removed({ head, tip: head.tip, now: () => this.#clock.now(), publisher: 'publisher' })
  }

  #spread(key: string, value: Uint8Array | undefined): void {
    this.#state.delete(key)
    if (value !== undefined) this.#state.set(key, value)
    this.#reader?.host.gossip.take({ node: 'publisher', key, value })
  }

  #start(selfName: 'publisher' | 'reader'): Node {
    const clock = this.#clock
    const gossip = new ChainGossip({
      set: async (key, value) => (selfName === 'publisher' ? this.#spread(key, value) : undefined),
      notify: () => Promise.resolve(),
    })
    const calls = {
      selfName,
      onChange: () => undefined,
      isLive: () => this.#fate === 'up',
      isForgotten: () => this.#fate === 'forgotten',
      call: async (_to: unknown, _call: unknown, params: { epoch: string } | { since: number }) => {
        const { endings } = this.#publisher.named
        return 'epoch' in params ? { fate: endings.fateOf(params.epoch) } : endings.removalsSince(params.since)
      },
    } as unknown as Calls
    const log = { debug: assert.fail, info: assert.fail, warn: assert.fail, error: assert.fail } as unknown as ChainHost['log']
    const host = { gossip, calls, clock, time: clock, log, directory: new Directory({ gossip, calls, clock, log }) } as unknown as ChainHost
    return { host, named: new NamedSubscriptions(host, this.#disks[selfName]) }
  }
}

export function memoryTables(): TopicTables {
  const table = <Value>(): Table<Value> => {
    const values = new Map<string, Value>()
    return {
      values,
      set: async (name, value) => void (value === undefined ? values.delete(name) : values.set(name, value)),
      close: async () => undefined,
    }
  }
  return { subscriptions: table(), closed: table(), workers: table(), sightings: table(), drops: table(), bookmarks: table() }
}
