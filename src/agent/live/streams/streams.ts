/** The live streams of a node: takes sources, and serves viewers and playlists (docs/messages.md#live-streams). */
import { streamProblem } from '../../../core/live/topic-names.ts'
import { pause } from '../../../system/waiting.ts'
import { BusyInterval } from '../../../system/time/busy-interval.ts'
import type { Chains } from '../chains/chains.ts'
import type { Listed } from '../chains/chain-directory.ts'
import { overview } from '../chains/overview.ts'
import { fail } from '../../../system/errors.ts'
import { Playlists } from './playlists.ts'
import { Recorder, type RecorderOptions } from './recorder.ts'
import { isAwaited, SOURCE_MS } from './source-change.ts'
import { Sources, type SourceOptions } from './stream-sources.ts'
import { chainOfStream, Viewer, type Screen, type Watcher } from './viewer.ts'
import type { SentStream, StreamList } from './stream-api.ts'

/** A stream that has just begun elsewhere is known here within this time, ms. */
const GOSSIP_MS = 2000
/** Viewers without a source are cut off after this time. A source whose input has ended writes the stream's end before that. */
const UNFED_MS = SOURCE_MS + 4000
/** A player gets an error if a live stream has had nothing to begin with for this long. */
const STARVED_MS = 14_000
const SWEEP_MS = 1000

export class Streams {
  readonly counters: { skips: number } = { skips: 0 }
  readonly #chains: Chains
  readonly #sources: Sources
  /** Each viewer, with the last times at which it had a source, and at which it was not starved. */
  readonly #viewers: Map<Watcher, { fedAt: number; servedAt: number }> = new Map()
  readonly #playlists: Playlists
  readonly #sweeping: BusyInterval = new BusyInterval(() => this.#sweep(), {
    everyMs: SWEEP_MS,
    isBusy: () => this.viewers + this.#playlists.size > 0,
  })

  constructor(chains: Chains) {
    this.#chains = chains
    this.#sources = new Sources(chains)
    this.#playlists = new Playlists({
      clock: chains.host.clock,
      time: chains.host.time,
      record: (name, screen, backMs) => this.#record(name, { screen, backMs, mayLose: true }),
    })
  }

  get viewers(): number {
    return this.#viewers.size
  }

  /**
   * Publishes a source until it ends.
   * Errors: stream-invalid, stream-taken, stream-unreadable, too-many-topics, no-space, quota-exceeded.
   */
  async send(name: string, source: AsyncIterable<Uint8Array>, options: SourceOptions): Promise<SentStream> {
    const { time } = this.#chains.host
    checkName(name)
    const begunAt = time.now()
    return { name, bytes: await this.#sources.send(name, source, options), durationMs: Math.round(time.now() - begunAt) }
  }

  /** The chain of a stream; with `mayHaveEnded` also a recording. Errors: stream-invalid, stream-not-found. */
  async find(name: string, mayHaveEnded: boolean): Promise<Listed> {
    return this.#lookFor(name, () => {
      const listed = chainOfStream(this.#chains.host.directory, name)
      // A new chain is announced a moment before it is live, and is no recording.
      return listed !== undefined && (listed.head.isLive || (mayHaveEnded && listed.head.tip.number > 0)) ? listed : undefined
    })
  }

  /** Shows a stream from its newest key frame on. */
  view(listed: Listed, screen: Screen): Watcher {
    return this.#watch((onEnd) => new Viewer(this.#chains, listed, { screen, onSkip: () => this.counters.skips++, onEnd }))
  }

  /** Shows every piece of a stream from `backMs` ago on; with `mayLose` only those that can be had. */
  record({ head }: Listed, screen: Screen, backMs: number, mayLose: boolean): Watcher {
    return this.#record(head.name, { screen, backMs, mayLose })
  }

  /** The text of a stream's playlist. Errors: those of `find` and `Playlists.text`. */
  async playlist(name: string, player: string): Promise<string> {
    // Players get the end of a list that they have played.
    if (!this.#playlists.has(name)) await this.#lookFor(name, () => this.#isOn(name) || undefined)
    return this.#playlists.text(name, this.#isOn(name), player)
  }

  /** Errors: those of `find` and `Playlists.segment`. */
  async segment(name: string, number: number): Promise<readonly Uint8Array[]> {
    if (!this.#playlists.has(name)) await this.find(name, true)
    return this.#playlists.segment(name, this.#isOn(name), number)
  }

  /** The names of the streams that are live, in order. */
  channels(): string[] {
    const { directory } = this.#chains.host
    const live = directory.find('stream', '**').filter(({ publisher, head }) => head.isLive && directory.isUp(publisher))
    return [...new Set(live.map(({ head }) => head.name))].toSorted()
  }

  async list(): Promise<StreamList> {
    return { streams: await overview(this.#chains, 'stream', '**') }
  }

  close(): void {
    this.#sweeping.stop()
    this.#sources.close()
    for (const viewer of this.#viewers.keys()) viewer.end(fail('shutting-down', {}))
  }

  /** Whether a stream is live, or waits for its next source. */
  #isOn(name: string): boolean {
    const { host } = this.#chains
    return chainOfStream(host.directory, name)?.head.isLive === true || isAwaited(host, name)
  }

  /** Gives gossip a moment if `look` finds nothing. Errors: stream-invalid, stream-not-found. */
  async #lookFor<T>(name: string, look: () => T | undefined): Promise<T> {
    const { directory, clock } = this.#chains.host
    checkName(name)
    if (look() === undefined) {
      const heard = new AbortController()
      const unwatch = directory.heads.add(() => (look() === undefined ? undefined : heard.abort()))
      await pause(clock, GOSSIP_MS, heard.signal).finally(unwatch)
    }
    const found = look()
    if (found === undefined) throw fail('stream-not-found', { name })
    return found
  }

  #record(name: string, options: Omit<RecorderOptions, 'onEnd'>): Recorder {
    return this.#watch((onEnd) => new Recorder(this.#chains, name, { ...options, onEnd }))
  }

  #watch<T extends Watcher>(create: (onEnd: () => void) => T): T {
    const now = this.#chains.host.time.now()
    const watcher: T = create(() => this.#viewers.delete(watcher))
    this.#viewers.set(watcher, { fedAt: now, servedAt: now })
    this.#sweeping.wake()
    return watcher
  }

  #sweep(): void {
    const now = this.#chains.host.time.now()
    for (const [viewer, times] of this.#viewers) {
      if (!viewer.isStarved) times.servedAt = now
      else if (now - times.servedAt > STARVED_MS) viewer.end(fail('stream-not-ready', { name: viewer.name, lack: 'key frame' }))
      if (viewer.followSource() || viewer.isReplaying) times.fedAt = now
      else if (now - times.fedAt > UNFED_MS) viewer.end(fail('stream-not-found', { name: viewer.name }))
    }
    this.#playlists.sweep()
  }
}

function checkName(name: string): void {
  const reason = streamProblem(name)
  if (reason !== undefined) throw fail('stream-invalid', { name: JSON.stringify(name.slice(0, 200)), reason })
}
