/**
 * The lanes of one content. Its ingest and its connections share them, so a run can be sent by the lane that has it in memory.
 * The lanes are taken from the pool for the first user, and given back after the last.
 */
import type { PolycastError } from '../../../../system/errors.ts'
import type { StoredContent } from '../../store/contract.ts'
import { laneFailure, type LanePool, type LaneThread, type SlowCall } from './lane-pool.ts'
import { SharedEntries } from './shared-entries.ts'

/** A content gets a lane for each this many bytes. Starting one costs as much CPU as carrying half of them. */
export const BYTES_PER_LANE: number = 64 * 1024 * 1024
/** Below this length one thread has done the work before lanes could help. */
export const MIN_LANE_CONTENT_BYTES: number = 2 * BYTES_PER_LANE
/** From this length on lanes repay their start on a busy machine too, because they need less CPU for each byte. */
export const ALWAYS_LANES_BYTES: number = 16 * BYTES_PER_LANE
const REMEMBERED_CHUNKS = 65_536

/** One user's hold on the lanes. */
export interface HeldLanes {
  /** The number by which the lanes know the content. */
  readonly id: number
  readonly lanes: readonly LaneThread[]
  /** Resolves when all lanes have started. Rejects with `lane-failed`. */
  readonly ready: Promise<unknown>
  release(): void
}

interface Group extends Omit<HeldLanes, 'release'> {
  readonly entries: SharedEntries
  readonly abort: AbortController
  users: number
}

let nextId = 1

/** A number that no other content or connection has in the lanes. */
export function newLaneId(): number {
  return nextId++
}

export class ContentLanes {
  /** The lanes that work for the content, or did so last. Each attachment makes a new array. */
  latest: readonly LaneThread[] = []
  readonly #pool: LanePool
  readonly #stored: StoredContent
  readonly #isOrigin: boolean
  readonly #onFailure: (error: PolycastError) => void
  #group: Group | undefined
  /** The groups that some lane has not left yet. A lane that hangs keeps its group here after the last user has gone. */
  readonly #attached: Set<Group> = new Set()
  /** For each recent chunk: one more than the index of the lane that had it. */
  #lastLanes: Uint8Array | undefined
  #turn = 0

  /** `onFailure` is called when a lane crashes or hangs, but not when it cannot start. The next user gets other lanes. */
  constructor(pool: LanePool, stored: StoredContent, isOrigin: boolean, onFailure: (error: PolycastError) => void) {
    this.#pool = pool
    this.#stored = stored
    this.#isOrigin = isOrigin
    this.#onFailure = onFailure
  }

  /** The content's length; 0 if that is not known. */
  get totalBytes(): number {
    const { manifest } = this.#stored
    return manifest.expectedBytes ?? 0
  }

  /** The lanes that work for the content now. */
  get running(): readonly LaneThread[] {
    return this.#group?.lanes ?? []
  }

  /** A slow call of the disk that holds up one of the content's lanes. */
  get slowCall(): SlowCall | undefined {
    return this.#attached.size === 0 ? undefined : this.#pool.slowCall([...this.#attached].flatMap(({ lanes }) => lanes))
  }

  /** Throws `lane-failed` if no thread can be started. */
  hold(): HeldLanes {
    const group = (this.#group ??= this.#attach())
    group.users++
    this.follow()
    const release = (): void => {
      if (--group.users === 0) this.#leave(group)
    }
    return { id: group.id, lanes: group.lanes, ready: group.ready, release }
  }

  /** Shows the lanes the manifest's new entries. That must happen before a peer is allowed to send their chunks. */
  follow(): void {
    this.#group?.entries.follow(this.#stored.manifest)
  }

  /** Notes the lane that has these chunks in its memory. */
  passed(firstChunk: number, count: number, lane: number): void {
    const lanes = (this.#lastLanes ??= new Uint8Array(REMEMBERED_CHUNKS))
    const from = firstChunk % REMEMBERED_CHUNKS
    lanes.fill(lane + 1, from, from + count).fill(lane + 1, 0, Math.max(0, from + count - REMEMBERED_CHUNKS))
  }

  /** The lane that should send a run, among the first `count`. A wrong guess costs only a read of the page cache. */
  laneOf(firstChunk: number, count: number): number {
    const noted = this.#lastLanes?.[firstChunk % REMEMBERED_CHUNKS] ?? 0
    return (noted > 0 ? noted - 1 : this.#turn++) % count
  }

  #attach(): Group {
    const entries = SharedEntries.forContent(this.totalBytes, this.#stored.manifest.averageBytes)
    const lease = this.#pool.take(Math.ceil(this.totalBytes / BYTES_PER_LANE))
    const { lanes } = lease
    const ready = Promise.all(lanes.map((lane) => lane.ready)).catch((error: unknown) => Promise.reject(laneFailure(error)))
    const group: Group = { id: newLaneId(), lanes, ready, entries, abort: new AbortController(), users: 0 }
    const role = !this.#isOrigin ? 'relay' : this.#stored.placedAt === undefined ? 'origin' : 'file-origin'
    const attached = lanes.map((lane) => lane.remote.call('attach', group.id, entries.memory, role, group.abort.signal))
    const crashed = (error: unknown): void => {
      if (group.abort.signal.aborted) return
      this.#leave(group)
      this.#onFailure(laneFailure(error))
    }
    ready.then(
      () => Promise.all(attached).catch(crashed),
      () => this.#leave(group),
    )
    this.latest = lanes
    this.#attached.add(group)
    void Promise.allSettled(attached).then(() => {
      this.#attached.delete(group)
      lease.release()
    })
    return group
  }

  #leave(group: Group): void {
    group.abort.abort()
    if (this.#group === group) this.#group = undefined
  }
}
