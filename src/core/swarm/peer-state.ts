/**
 * The state that the parts of a peer machine share: the content, the neighbours, the plan, the timers and the outputs.
 *
 * It decides nothing. `peer.ts` takes the inputs, and each part has one job: announcements, downloads, the manifest, or the origin's order
 * of handing out.
 */
import { defined } from '../lib/json/optional-fields.ts'
import type { Bitfield } from '../lib/bitfield.ts'
import type { Random } from '../lib/random.ts'
import { Availability } from './availability.ts'
import type { ContentView } from './content-view.ts'
import type { SwarmMessage } from './frames.ts'
import type { Ranges } from './ranges.ts'
import type { Neighbour } from './neighbour.ts'
import { isOutboundAddress } from '../lib/outbound-address.ts'
import { BusyCores } from './busy-cores.ts'
import { Pace } from './pace.ts'
import { DEFAULT_PEER_LIMITS, LIVE_PEER_LIMITS, type PeerLimits, type PeerOptions, type PeerOutput } from './peer-types.ts'
import type { Strategy } from './strategy.ts'
import { Timers } from '../lib/timers.ts'

export type TimerName = 'tick' | 'have' | 'fastHave' | 'announce' | 'pick' | 'peers'

export class PeerState {
  readonly options: PeerOptions
  readonly limits: PeerLimits
  readonly content: ContentView
  readonly random: Random
  /** This peer is outbound: only the peers of its own site can dial it. */
  readonly isOutbound: boolean
  /** Chunks that are here. */
  readonly have: Bitfield
  readonly neighbours: Map<string, Neighbour> = new Map()
  readonly timers: Timers<TimerName> = new Timers()
  readonly pace: Pace = new Pace()
  readonly cores: BusyCores = new BusyCores()
  /** Whether the peer is in quiet mode, as of the last tick (`trees/quiet-mode.ts`). */
  isQuiet = false
  /** Whether it is quiet on busy cores, where pauses are long and say little about a parent. */
  isCrowded = false
  /** Chunks of one relay unit. */
  runChunks: number
  /** Consecutive runs that travel in the same stripe. */
  strideRuns: number
  /** The runs of the frame that was sent last. */
  frameRuns = 1
  availability: Availability
  stripes = 1
  /** Per stripe the planned parent's id; empty before there is a plan. */
  parents: (string | undefined)[] = []
  /** The rules for trees or for a mesh. The peer machine sets this in its constructor, and replaces it when the kind of plan changes. */
  strategy!: Strategy
  /** When a neighbour last made a request, ms. */
  askedAt: number = -Infinity
  /** This node gives a mesh its new runs. */
  isFeeding = false
  /** In a mesh: how long the last upload had to wait in this node's uplink, and when that was, ms. */
  uplinkWaitMs = 0
  uploadedAt = 0
  /** The present interval of the timer `tick`, ms. */
  tickMs = 0
  isTrackerUp = true
  /** Parents may send chunks below this. */
  clearedTo = 0
  /** Another route brings the missing chunks from here on. None of them is requested, and parents are told not to send them. */
  heldFrom: number = Infinity
  /** Chunks below this are not wanted. */
  wantedFrom = 0
  /** The manifest is complete and every chunk is here. */
  isDone = false
  /** All runs below this are here. */
  #firstMissing = 0
  #outputs: PeerOutput[] = []

  constructor(options: PeerOptions, have: Bitfield) {
    this.options = options
    this.limits = { ...DEFAULT_PEER_LIMITS, ...(options.isLive === true ? LIVE_PEER_LIMITS : {}), ...defined(options.limits) }
    this.content = options.content
    this.random = options.random
    this.isOutbound = isOutboundAddress(options.address)
    this.have = have
    this.runChunks = options.content.runChunks
    this.strideRuns = options.content.strideRuns
    this.availability = new Availability(this.runChunks)
  }

  emit(output: PeerOutput): void {
    this.#outputs.push(output)
  }

  send(to: string, message: Exclude<SwarmMessage, { type: 'data' }>): void {
    this.#outputs.push({ type: 'send', to, message })
  }

  /** Tells a neighbour not to send these runs. It will not push them either, even if it becomes their parent later. */
  cancel(neighbour: Neighbour, runs: readonly number[]): void {
    const ranges = this.rangesOf(runs)
    neighbour.leaveOut(ranges)
    this.send(neighbour.id, { type: 'cancel', ranges })
  }

  /** Lets a neighbour push cancelled runs again. */
  undoCancel({ id, leftOut }: Neighbour, runs: readonly number[]): void {
    for (const run of runs) {
      const end = Math.min((run + 1) * this.runChunks, leftOut.length)
      for (let chunk = run * this.runChunks; chunk < end; chunk++) leftOut.clear(chunk)
    }
    this.send(id, { type: 'lost', ranges: this.rangesOf(runs) })
  }

  /** There is something to send to a neighbour. */
  offer(neighbour: Neighbour): void {
    if (neighbour.isOffered) return
    neighbour.isOffered = true
    this.#outputs.push({ type: 'uploadable', to: neighbour.id })
  }

  drain(): PeerOutput[] {
    if (this.#outputs.length === 0) return NOTHING
    const outputs = this.#outputs
    this.#outputs = []
    return outputs
  }

  stripeOf(run: number): number {
    return Math.floor(run / this.strideRuns) % this.stripes
  }

  /** The parent of a stripe, if it is connected. */
  parentOf(stripe: number): Neighbour | undefined {
    const id = this.parents[stripe]
    return id === undefined ? undefined : this.neighbours.get(id)
  }

  /** Chunks of one run, as far as they are known. */
  runLength(run: number): number {
    return Math.min(this.runChunks, this.content.knownChunks - run * this.runChunks)
  }

  /** The chunks of runs, as ranges in order. */
  rangesOf(runs: readonly number[]): Ranges {
    return runs.toSorted((a, b) => a - b).flatMap((run) => [run * this.runChunks, this.runLength(run)])
  }

  runBytes(run: number): number {
    return this.content.rangeBytes(run * this.runChunks, this.runLength(run))
  }

  hasRun(run: number): boolean {
    return this.have.hasRange(run * this.runChunks, this.runLength(run))
  }

  hasAnnounced(neighbour: Neighbour, run: number): boolean {
    return neighbour.announced.hasRange(run * this.runChunks, this.runLength(run))
  }

  /** Until when this node has paused reading from a neighbour, ms. */
  unreadUntil({ id }: Neighbour): number {
    return this.options.unreadUntil?.(id) ?? -Infinity
  }

  /** Whether a neighbour has announced the whole content. */
  isFull({ announced }: Neighbour): boolean {
    return this.content.isComplete && announced.count === this.content.knownChunks
  }

  /**
   * The chunks among which runs may be requested, from the first missing run on. A run counts only if it is wholly known, was searched for
   * on this node's disk, and is not left to another route.
   */
  wantedSpan(): { from: number; to: number } {
    const { have, content, runChunks } = this
    const chunk = have.nextClear(Math.max(this.wantedFrom, this.#firstMissing * runChunks))
    if (this.wantedFrom < content.knownChunks) this.#firstMissing = Math.floor(chunk / runChunks)
    const end = Math.min(content.knownChunks, this.clearedTo, this.heldFrom)
    return { from: chunk, to: end === this.contentEnd() ? end : end - (end % runChunks) }
  }

  /** Visits the first `most` missing runs of `wantedSpan`, in order. */
  eachMissing(most: number, visit: (run: number) => void): void {
    const { from, to } = this.wantedSpan()
    for (let count = 0, chunk = from; count < most && chunk < to; count++) {
      const run = Math.floor(chunk / this.runChunks)
      visit(run)
      chunk = this.have.nextClear((run + 1) * this.runChunks)
    }
  }

  /** Restarts the search for missing runs, after the run size changed or chunks were lost. */
  searchAnew(): void {
    this.#firstMissing = 0
  }

  /** Where the last run ends; Infinity as long as that is not known. */
  contentEnd(): number {
    return this.content.isComplete ? this.content.knownChunks : Infinity
  }
}

const NOTHING: PeerOutput[] = []
