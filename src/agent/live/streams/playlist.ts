/**
 * Turns a stream's pieces into HTTP Live Streaming (RFC 8216): segments, and their list. The source says where segments end and which
 * numbers they have, so all nodes serve the same ones (docs/specs/16-chains.md §8).
 */
import type { Batch } from '../../../core/live/batch.ts'
import type { Piece } from '../../../core/live/piece.ts'
import { Segmenter, type SegmentMark } from '../../../core/live/segmenter.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { Screen } from './viewer.ts'

interface Media {
  /** It begins with a key frame. */
  readonly isStart: boolean
  bytes: number
  readonly parts: Uint8Array[]
}

type Segment = Media & SegmentMark

/** Players begin three segments before the end (§6.3.3). */
const MIN_LISTED = 3
/** A list lasts this many target durations, one more than §6.2.2 asks for, and at least `MIN_LIST_MS`. */
const LIST_TARGETS = 4
const MIN_LIST_MS = 6000
/** A list reaches back to a key frame if that keeps it below this duration. */
const MAX_LIST_MS = 60_000
const MAX_KEPT_BYTES = 256 * 1024 * 1024
const MAX_PLAYERS = 10_000

export class Playlist implements Screen {
  readonly isFull: boolean = false
  /** Whether it has had all pieces that there were at some moment. */
  hasCaughtUp = false
  isEnded = false
  /** Why it has ended without a segment. */
  error: PolycastError | undefined
  readonly #name: string
  /** The segments that are served, oldest first. */
  readonly #kept: Segment[] = []
  /** The newest segments whose numbers follow each other, as far as a list needs them. */
  #run: Segment[] = []
  #listed: readonly Segment[] = []
  #longestListMs = 0
  #open: Media | undefined
  #nextBatch = -1
  #isAbandoned = false
  /** Stands in for a source whose agent does not number segments. */
  #segmenter: Segmenter | undefined
  /** The players that have got the present list, and when. */
  readonly #givenAt: Map<string, number> = new Map()
  readonly #waiting: Set<() => void> = new Set()

  constructor(name: string) {
    this.#name = name
  }

  get length(): number {
    return this.#listed.length
  }

  /** Whether a player can begin. Chromium gives up on a shorter list, and on one that grows by many segments at once. */
  get isReady(): boolean {
    return this.isEnded || (this.hasCaughtUp && this.length >= MIN_LISTED)
  }

  /** Whether the list is so long that older segments would not be in it. */
  get isWhole(): boolean {
    return this.length > 0 && durationOf(this.#listed) >= listMsOf(this.#listed[0]!)
  }

  /** The number of the newest segment; undefined before the first one. */
  get newest(): number | undefined {
    return this.#kept.at(-1)?.number
  }

  show(piece: Piece, { isStart, number }: Batch, entry: 'first' | 'gap' | undefined): void {
    const isNumbered = piece.beginsSegment !== undefined
    // A segment with a hole would differ from that of other nodes.
    if (isNumbered && number !== this.#nextBatch) this.#open = undefined
    if (isNumbered) this.#segmenter = undefined
    this.#nextBatch = number + 1
    const { beginsSegment, ended } = isNumbered ? piece : this.#number(piece, isStart, number, entry !== undefined)
    this.#finish(ended)
    if (beginsSegment === true) this.#open = { isStart, bytes: 0, parts: [piece.tables] }
    if (this.#open === undefined) return
    this.#open.parts.push(piece.packets)
    this.#open.bytes += piece.packets.length
    if (this.#open.bytes > MAX_KEPT_BYTES) this.#open = undefined
  }

  caughtUp(): void {
    if (this.hasCaughtUp) return
    this.hasCaughtUp = true
    this.#changed()
  }

  /** Makes it ignore the end of its recorder, which is not the stream's end. */
  abandon(): void {
    this.#isAbandoned = true
  }

  end(error?: PolycastError): void {
    if (this.#isAbandoned) return
    this.#finish(this.#segmenter?.end())
    if (this.#run.length > 0) this.#listed = this.#run
    else this.error = error
    this.isEnded = true
    this.#changed()
  }

  /**
   * Whether a player asks for the same list again within its target duration (§6.3.4).
   * Chromium does so at its start, and gives up if nothing is new.
   */
  isAskedTooSoon(player: string, now: number): boolean {
    return !this.isEnded && now - (this.#givenAt.get(player) ?? -Infinity) < 1000 * (this.#listed[0]?.targetSeconds ?? 0)
  }

  noteGiven(player: string, now: number): void {
    remember(this.#givenAt, player, now, MAX_PLAYERS)
  }

  /** Calls back when it changes. The returned function unsubscribes. */
  watch(onChange: () => void): () => void {
    this.#waiting.add(onChange)
    return () => void this.#waiting.delete(onChange)
  }

  /** The list must have a segment. */
  text(): string {
    const first = this.#listed[0]!
    const lines = [
      '#EXTM3U',
      '#EXT-X-VERSION:3',
      `#EXT-X-TARGETDURATION:${first.targetSeconds}`,
      `#EXT-X-MEDIA-SEQUENCE:${first.number}`,
      `#EXT-X-DISCONTINUITY-SEQUENCE:${first.breaks}`,
      ...this.#listed.flatMap(({ number, breaks, durationMs }, index) => [
        ...(breaks > (this.#listed[index - 1] ?? first).breaks ? ['#EXT-X-DISCONTINUITY'] : []),
        `#EXTINF:${(durationMs / 1000).toFixed(3)},`,
        `${encodeURIComponent(this.#name)}~${number}.ts`,
      ]),
      ...(this.isEnded ? ['#EXT-X-ENDLIST'] : []),
    ]
    return `${lines.join('\n')}\n`
  }

  /** The bytes of a segment; undefined where it is not kept. */
  segment(number: number): readonly Uint8Array[] | undefined {
    return this.#kept.findLast((one) => one.number === number)?.parts
  }

  #number({ mediaMs, isEnd }: Piece, isStart: boolean, batch: number, isGap: boolean): Pick<Piece, 'beginsSegment' | 'ended'> {
    const last = this.#kept.at(-1)
    // Batches count faster than segments, so a later list of the same stream never goes back.
    this.#segmenter ??= new Segmenter(
      last === undefined ? { number: batch, breaks: 0, targetSeconds: 0 } : { ...last, number: last.number + 1, breaks: last.breaks + 1 },
    )
    if (isEnd) return {}
    const begun = this.#segmenter.take(mediaMs, isStart, isGap)
    return { beginsSegment: begun !== undefined, ended: begun?.ended }
  }

  #finish(mark: SegmentMark | undefined): void {
    if (mark === undefined || this.#open === undefined) return
    const segment = { ...this.#open, ...mark }
    this.#open = undefined
    const last = this.#run.at(-1)
    const follows = last?.number === mark.number - 1 && last.targetSeconds === mark.targetSeconds && mark.breaks - last.breaks <= 1
    this.#run = listOf(follows ? [...this.#run, segment] : [segment])
    this.#kept.push(segment)
    // After a jump of the numbers, players keep the old list until they can begin with the new one.
    if (this.#run.length >= Math.min(MIN_LISTED, this.length)) this.#listed = this.#run
    this.#forgetOld()
    this.#changed()
  }

  /** A segment is kept after it has left the list, for its own duration and that of the longest list (§6.2.2). */
  #forgetOld(): void {
    this.#longestListMs = Math.max(this.#longestListMs, durationOf(this.#listed))
    const keptMs = 2 * this.#longestListMs + 1000 * (this.#listed[0]!.targetSeconds + 1)
    const isTooMuch = (): boolean => this.#kept.reduce((sum, { bytes }) => sum + bytes, 0) > MAX_KEPT_BYTES
    while (this.#kept[0] !== this.#listed[0] && (durationOf(this.#kept.slice(1)) > keptMs || isTooMuch())) this.#kept.shift()
  }

  #changed(): void {
    this.#givenAt.clear()
    for (const onChange of this.#waiting) onChange()
  }
}

/** The newest segments that last long enough, from a key frame on if one is near enough. */
function listOf(segments: readonly Segment[]): Segment[] {
  const listMs = listMsOf(segments[0]!)
  const shortest = segments.findLastIndex((_, index) => durationOf(segments.slice(index)) >= listMs)
  const fromKey = segments.findLastIndex(({ isStart }, index) => isStart && index <= shortest)
  return segments.slice(fromKey >= 0 && durationOf(segments.slice(fromKey)) <= MAX_LIST_MS ? fromKey : Math.max(0, shortest))
}

/** Half a segment is taken off, so that segments just below the target don't make the list longer. */
function listMsOf({ targetSeconds }: Segment): number {
  return Math.max(MIN_LIST_MS, 1000 * LIST_TARGETS * targetSeconds) - 500 * targetSeconds
}

function durationOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { durationMs }) => sum + durationMs, 0)
}
