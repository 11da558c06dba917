/** Puts chains, topics and streams together. They are loaded when a client or another node first needs them, not by an idle agent. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Chains, ChainsOptions } from '../chains/chains.ts'
import { fail } from '../../../system/errors.ts'
import type { LiveStats } from '../../monitoring/metrics.ts'
import type { Streams } from '../streams/streams.ts'
import type { Topics } from '../topics/topics.ts'
import type { LastRequest, Writers } from '../topics/writers.ts'

export interface Live {
  readonly chains: Chains
  readonly topics: Topics
  readonly streams: Streams
  readonly writers: Writers
}

const CHAIN_CALLS = [
  'chain.read',
  'chain.push',
  'chain.keep',
  'chain.values',
  'chain.clear',
  'chain.segments',
  'chain.figures',
  'chain.key',
]
const TOPIC_CALLS = ['topic.fate', 'topic.removals', 'topic.bookmark']

export class LiveService {
  readonly #options: ChainsOptions
  #opening: Promise<Live> | undefined
  #isClosed = false
  #start: () => void = () => undefined
  readonly #started: Promise<void> = new Promise((resolve) => (this.#start = resolve))

  constructor(options: ChainsOptions) {
    this.#options = options
    const answer = async (): Promise<void> => (await import('./live-calls.ts')).answerLiveCalls(options, () => this.open())
    options.calls.handleOnceLoaded([...CHAIN_CALLS, ...TOPIC_CALLS], answer)
  }

  /** Call this once gossip runs. A node that has published before, or holds copies, loads them at once. Errors: data-dir-unusable. */
  async start(): Promise<void> {
    this.#start()
    // Saved subscriptions must hear of topics that come and go while their workers are away.
    if (['own', 'held', 'clears', 'subscriptions'].some((name) => existsSync(join(this.#options.dataDirectory, 'chains', name))))
      await this.open()
  }

  /** Loads the parts at the first call. Errors: data-dir-unusable, shutting-down. */
  open(): Promise<Live> {
    if (this.#isClosed) return Promise.reject(fail('shutting-down', {}))
    this.#opening ??= this.#open().catch((error: unknown) => {
      this.#opening = undefined
      throw error
    })
    return this.#opening
  }

  /** The counters, or undefined if nothing is loaded. */
  async stats(): Promise<LiveStats | undefined> {
    const live = await this.#loaded()
    if (live === undefined) return undefined
    const { chains, topics, streams } = live
    const { received } = chains.host
    return {
      'live.published': topics.counters.published,
      'live.delivered': topics.counters.delivered,
      'live.missed': topics.counters.missed,
      'live.subscribers': topics.subscribers,
      'live.viewers': streams.viewers,
      'live.skips': streams.counters.skips,
      'live.delaySeconds': Math.max(0, ...chains.figures().map(({ delayMs }) => delayMs)) / 1000,
      'live.swarmBytes': received.swarm,
      'live.broadcastBytes': received.broadcast,
      'live.pushedBytes': received.push,
      'live.requestedBytes': received.request,
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#start()
    const live = await this.#loaded()
    live?.streams.close()
    await live?.topics.close()
    await live?.chains.close()
    await live?.writers.close()
  }

  async #loaded(): Promise<Live | undefined> {
    return this.#opening?.catch(() => undefined) // The caller of `open` gets the error.
  }

  async #open(): Promise<Live> {
    const [{ Chains }, { KeptTable }, { Topics }, { Streams }, { Writers }, { openTopicTables }] = await Promise.all([
      import('../chains/chains.ts'),
      import('../chains/kept-table.ts'),
      import('../topics/topics.ts'),
      import('../streams/streams.ts'),
      import('../topics/writers.ts'),
      import('../topics/topic-tables.ts'),
      this.#started,
    ])
    const tables = await openTopicTables(this.#options, this.#options.dataDirectory)
    const requests = await KeptTable.open<LastRequest>(join(this.#options.dataDirectory, 'chains', 'writers'))
    const chains = await Chains.open(this.#options)
    const writers = Writers.open(requests, (name) => chains.host.records.values.get(`topic/${name}`))
    return { chains, topics: new Topics(chains, tables, this.#options.topicKeepMs, writers), streams: new Streams(chains), writers }
  }
}
