/**
 * Decides where the segments of HLS end, and numbers them (docs/specs/16-chains.md §8). It runs at the source, so all nodes agree.
 *
 * The target duration must never change, and no segment may exceed it (RFC 8216 §6.2.1, §4.3.3.1). So the first segment fixes it, and
 * later ones end between key frames if they have to.
 */

/** A segment that has ended. */
export interface SegmentMark extends Numbering {
  readonly durationMs: number
}

export interface Numbering {
  /** The media sequence number. */
  readonly number: number
  /** The discontinuity sequence number. */
  readonly breaks: number
  /** 0 until the first segment has fixed it. */
  readonly targetSeconds: number
}

/** The head of a stream's chain carries this, so that the next source can go on with the numbers. */
export interface Handover extends Numbering {
  /** The chain's tip when `number` was the next one. */
  readonly batch: number
}

/** An earlier chain of a stream, as its head tells of it. */
export interface Predecessor {
  readonly isLive: boolean
  readonly tip: { readonly number: number }
  readonly segments?: Handover
}

const FIRST_NUMBERING: Numbering = { number: 0, breaks: 0, targetSeconds: 0 }

const MIN_SEGMENT_MS = 900
const MAX_TARGET_SECONDS = 10
/** Durations are rounded to seconds before they are compared with the target. */
const ROUNDING_MS = 499
/** The first segment may exceed whole seconds by this much without raising the target, ms. */
const JITTER_MS = 100
/** A source makes fewer segments than this between two of its heads. */
const UNTOLD_SEGMENTS = 100

/** The chain of a stream's latest source. Each source begins with higher numbers than the head of the one before. */
export function latestOf<T extends { readonly head: Predecessor }>(chains: readonly T[]): T | undefined {
  return chains.toSorted((a, b) => highestFirst(toldBy(a.head), toldBy(b.head)))[0]
}

/** Whether a chain may have segments that its head does not count, as after the loss of its node. */
export function hasUntoldSegments({ isLive, tip, segments }: Predecessor): boolean {
  return segments !== undefined && (isLive || segments.batch !== tip.number)
}

/**
 * The numbers that a new source begins with. `heard` has the next numbers by the pieces that nodes hold of the latest chain.
 * If no node knows them, room is left for the untold segments. No list has the older segments then, so none shows the jump.
 */
export function numberingAfter(latest: Predecessor | undefined, heard: readonly Numbering[] = []): Numbering {
  if (latest === undefined) return FIRST_NUMBERING
  const told = toldBy(latest)
  const { number, breaks, targetSeconds } = [told, ...heard].toSorted(highestFirst)[0]!
  const untold = hasUntoldSegments(latest) && heard.length === 0 ? Math.max(0, latest.tip.number - told.batch) + UNTOLD_SEGMENTS : 0
  return { number: number + untold, breaks: breaks + untold + 1, targetSeconds }
}

export class Segmenter {
  /** The numbers of the open segment, or of the next one. */
  next: Numbering
  /** `pause` has ended a segment, so the next one need not begin with a key frame. */
  isPaused = false
  #open: { readonly beginMs: number; readonly isStart: boolean } | undefined
  #lastMs = 0
  /** The longest step between two pieces of the open segment. */
  #stepMs = 0

  constructor(first: Numbering) {
    this.next = first
  }

  /** Takes a piece that begins with a frame. Returns undefined unless a segment begins with it. `ended` is the segment before. */
  take(mediaMs: number, isStart: boolean, isBreak: boolean): { readonly ended: SegmentMark | undefined } | undefined {
    const open = this.#open
    if (!isBreak) {
      this.#stepMs = Math.max(this.#stepMs, mediaMs - this.#lastMs)
      this.#lastMs = mediaMs
    }
    const isDue = open === undefined ? isStart || this.isPaused : isBreak || this.#isOver(mediaMs - open.beginMs, isStart, open.isStart)
    if (!isDue) return undefined
    const ended = isBreak ? this.end() : this.#finish(mediaMs)
    if (isBreak && (ended !== undefined || this.isPaused)) this.next = { ...this.next, breaks: this.next.breaks + 1 }
    this.isPaused = false
    this.#open = { beginMs: mediaMs, isStart }
    this.#lastMs = mediaMs
    this.#stepMs = 0
    return { ended }
  }

  /** Ends the open segment after its last piece. */
  end(): SegmentMark | undefined {
    return this.#finish(this.#lastMs + this.#stepMs)
  }

  /** As `end`, for a stream that may go on. */
  pause(): SegmentMark | undefined {
    this.isPaused ||= this.#open !== undefined
    return this.end()
  }

  #isOver(playedMs: number, isStart: boolean, beganAtStart: boolean): boolean {
    if (isStart && playedMs >= (beganAtStart ? MIN_SEGMENT_MS : 1)) return true
    return playedMs + this.#stepMs > 1000 * (this.next.targetSeconds || MAX_TARGET_SECONDS) + ROUNDING_MS
  }

  #finish(endMs: number): SegmentMark | undefined {
    if (this.#open === undefined) return undefined
    const playedMs = Math.max(1, Math.round(endMs - this.#open.beginMs))
    const { number, breaks } = this.next
    const targetSeconds = this.next.targetSeconds || Math.min(MAX_TARGET_SECONDS, Math.max(1, Math.ceil((playedMs - JITTER_MS) / 1000)))
    this.#open = undefined
    this.next = { number: number + 1, breaks, targetSeconds }
    // Only a still picture without sound lasts longer, and it cannot be cut.
    return { number, breaks, targetSeconds, durationMs: Math.min(playedMs, 1000 * targetSeconds + ROUNDING_MS) }
  }
}

/** Nodes number a stream without numbers by themselves, never above its batches. */
function toldBy({ tip, segments }: Predecessor): Handover {
  const most = tip.number + UNTOLD_SEGMENTS
  return segments ?? { number: most, breaks: most, targetSeconds: 0, batch: tip.number }
}

function highestFirst(a: Numbering, b: Numbering): number {
  return b.number - a.number || b.breaks - a.breaks
}
