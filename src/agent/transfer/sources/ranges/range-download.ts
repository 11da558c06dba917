/**
 * Downloads a content in ranges, side by side. This thread only hands out ranges; the lanes read and write their bytes.
 *
 * Ranges are taken in order, so the prefix of the file advances steadily. The rest of a broken or slow range goes back to the front of the
 * queue. A failure counts against `source-retries` only when a single connection is left, so a server's limit on connections never fails a
 * download. An object whose ranges stop working is finished by one stream, which also explains the errors that are final.
 */
import { setMaxListeners } from 'node:events'
import { fail } from '../../../../system/errors.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { cancelledBy } from '../cancel.ts'
import { TransientError } from '../network-failure.ts'
import { Retries, type RetrySettings } from '../retry-pause.ts'
import type { DownloadPlan, Gap, RemoteObject } from './download-plan.ts'
import type { DownloadTarget } from './download-target.ts'
import type { GuessedChunks } from './guessed-chunks.ts'
import { RangeControl } from './range-control.ts'
import type { RangeResult, RangeSettings } from './range-reader.ts'
import { isInFile, writeInto } from './target-file.ts'

export interface DownloadOptions {
  readonly settings: RangeSettings
  readonly retrying: RetrySettings
  readonly maxConnections: number
  /** The node's limit for all that it receives. */
  readonly limit: { readonly bytesPerSec: number; waitMs(): number; take(bytes: number): void; taken(bytes: number): Promise<void> }
  /** Bytes have come from the source. */
  readonly onReceived: (bytes: number) => void
  /** Called with `RangeControl.isAtLimit` whenever bytes of a range have arrived. */
  readonly onLimit?: (isReached: boolean) => void
  /** The rest of an object comes as one stream, because its ranges do not work. */
  readonly onStream?: () => void
}

/** A range that a lane reads. */
interface Range extends Gap {
  readonly lane: number
  readonly begunAt: number
  /** Whether only one connection was allowed when the range began. */
  readonly isAlone: boolean
  readonly abort: AbortController
  /** How many of the range's bytes are in the file. */
  bytes: number
}

/** The running ranges are looked at this often, even if none reports. */
const LOOK_MS = 250
/** The first few guesses of a range are wrong, so a range is cut while it arrives only if it has this many chunks. */
const MIN_GUESSED_CHUNKS = 24

/** Carries out a plan. Errors: source-…, no-space, data-dir-unusable, cancelled, and those of the plan and of a lane that dies. */
export function downloadInRanges(plan: DownloadPlan, options: DownloadOptions, target: DownloadTarget): Promise<void> {
  return new RangeDownload(options, target).run(plan)
}

class RangeDownload {
  readonly #options: DownloadOptions
  readonly #target: DownloadTarget
  readonly #control: RangeControl
  readonly #retries: Retries
  /** Aborts with the first error. */
  readonly #failed = new AbortController()
  /** The gaps that no range covers, in order. */
  readonly #gaps: Gap[] = []
  #gapBytes = 0
  readonly #running = new Set<Range>()
  /** Lanes that have just ended a range, and so have an open connection. */
  readonly #warmLanes: number[] = []
  readonly #movedTo = new WeakMap<RemoteObject, string>()
  /** Objects that are to be finished by one stream. */
  readonly #unranged = new Set<RemoteObject>()
  /** The plan is known up to this position. */
  #planned = 0
  #isPlanning = true
  #prefix = 0
  /**
   * The position of the running stream. The prefix does not advance past it, because the stream may yet turn out to be of another version.
   */
  #streamedTo = Infinity
  #receivedBytes = 0
  #pausedUntil = 0
  /** All gaps were handed out at once, because their credential expires. */
  #isLastRound = false
  #wake: () => void = () => undefined

  constructor(options: DownloadOptions, target: DownloadTarget) {
    this.#options = options
    this.#target = target
    this.#control = new RangeControl(options.maxConnections, performance.now(), target.readers.length)
    this.#retries = new Retries(options.retrying)
    setMaxListeners(0, this.#failed.signal)
  }

  async run(plan: DownloadPlan): Promise<void> {
    const { signal } = this.#failed
    const unlisten = onAbort(this.#target.signal, () => this.#fail(cancelledBy(this.#target.signal)))
    void this.#follow(plan)
    while (this.#isPlanning || this.#running.size > 0 || (this.#gaps.length > 0 && !signal.aborted)) {
      const [object] = this.#unranged
      if (signal.aborted) await this.#sleep(LOOK_MS)
      else if (object === undefined) await this.#sleep(this.#handOut())
      else if (this.#running.size > 0 || this.#planned < object.position + object.bytes) await this.#sleep(LOOK_MS)
      else await this.#finishByStream(object).catch((error: unknown) => this.#fail(error))
    }
    unlisten()
    if (signal.aborted) throw signal.reason
  }

  /** Writes the bytes that are here, and queues the gaps. */
  async #follow(plan: DownloadPlan): Promise<void> {
    const { signal } = this.#failed
    try {
      for await (const step of plan()) {
        if (signal.aborted) break
        if (step instanceof Uint8Array) {
          await writeInto(this.#target, step, this.#planned)
          this.#planned += step.length
          this.#advance()
        } else {
          this.#planned = step.end
          this.#queue(step)
          this.#wake()
        }
      }
    } catch (error) {
      this.#fail(error)
    }
    this.#isPlanning = false
    this.#wake()
  }

  #queue(gap: Gap): void {
    if (gap.position === gap.end) return
    const isLast = gap.position > (this.#gaps.at(-1)?.position ?? -1)
    this.#gaps.splice(isLast ? this.#gaps.length : this.#gaps.findIndex(({ position }) => position > gap.position), 0, gap)
    this.#gapBytes += gap.end - gap.position
  }

  /** Begins as many ranges as are allowed. Returns the time until it has to be called again, ms. */
  #handOut(): number {
    const now = performance.now()
    this.#cutSlowHead(now)
    const { limit } = this.#options
    const last = this.#gaps.at(-1)
    if (last === undefined) return LOOK_MS
    if (now < this.#pausedUntil) return this.#pausedUntil - now
    const isToEnd = last.end === last.object.position + last.object.bytes
    if (!this.#isLastRound && isToEnd && Date.now() >= last.object.lastRequestAt) this.#beginLastRound()
    while (this.#gaps.length > 0 && this.#running.size < this.#control.connections) {
      const { object } = this.#gaps[0]!
      if (object.version === undefined) {
        this.#unranged.add(object)
        return 0
      }
      const waitMs = this.#isLastRound ? 0 : Math.min(LOOK_MS, limit.waitMs())
      if (waitMs > 0) return waitMs
      this.#begin(this.#isLastRound ? Infinity : this.#control.rangeBytes(this.#gapBytes, limit.bytesPerSec))
    }
    return LOOK_MS
  }

  /** Cuts the last gap into one long range for each open connection. Earlier gaps are the short rests of broken ranges. */
  #beginLastRound(): void {
    this.#isLastRound = true
    const { object, position, end } = this.#gaps.pop()!
    const bytes = Math.ceil((end - position) / Math.max(1, this.#running.size + this.#warmLanes.length))
    for (let at = position; at < end; at += bytes) this.#gaps.push({ object, position: at, end: Math.min(end, at + bytes) })
  }

  #cutSlowHead(now: number): void {
    const head = [...this.#running].find(({ position, bytes }) => position + bytes === this.#prefix)
    if (head === undefined || head.abort.signal.aborted || this.#isLastRound) return
    if (this.#control.cutsHead({ ...head, leftBytes: head.end - this.#prefix }, now)) head.abort.abort()
  }

  /** Takes up to `bytes` from the first gap, and has a lane read them. */
  #begin(bytes: number): void {
    const gap = this.#gaps[0]!
    const { object, position } = gap
    const end = Math.min(gap.end, position + bytes)
    if (end === gap.end) this.#gaps.shift()
    else this.#gaps[0] = { ...gap, position: end }
    this.#gapBytes -= end - position
    const { connections } = this.#control
    const range: Range = {
      object,
      position,
      end,
      lane: this.#warmLanes.pop() ?? this.#idlestLane(),
      begunAt: performance.now(),
      isAlone: connections === 1,
      abort: new AbortController(),
      bytes: 0,
    }
    this.#running.add(range)
    const { fd, path, readers, guessing } = this.#target
    const averageBytes = guessing?.averageBytes ?? Infinity
    const request = {
      headers: object.headers,
      movedTo: this.#movedTo.get(object),
      version: object.version!,
      offset: position - object.position,
      end: end - object.position,
      fd,
      path,
      position,
      averageChunkBytes: end - position >= MIN_GUESSED_CHUNKS * averageBytes ? averageBytes : undefined,
      bytesPerSec: this.#options.limit.bytesPerSec / connections,
      settings: this.#options.settings,
    }
    const unlisten = onAbort(this.#failed.signal, () => range.abort.abort())
    const read = (url: string): Promise<RangeResult> =>
      readers[range.lane]!.call('read', { ...request, url }, (...progress) => this.#progressed(range, ...progress), range.abort.signal)
    read(object.url())
      .then(async (result) => {
        const url = result.kind === 'unusable' && result.bytes === 0 ? await object.renewUrl?.() : undefined
        return url === undefined ? result : read(url)
      })
      .then((result) => this.#ended(range, result))
      .catch((error: unknown) => {
        this.#fail(error)
        this.#running.delete(range)
      })
      .finally(() => {
        unlisten()
        this.#wake()
      })
  }

  #idlestLane(): number {
    const loads = this.#target.readers.map(() => 0)
    for (const { lane } of this.#running) loads[lane]!++
    return loads.indexOf(Math.min(...loads))
  }

  #progressed(range: Range, writtenBytes: number, guessed?: GuessedChunks): void {
    const { limit, onReceived } = this.#options
    if (guessed !== undefined) this.#target.guessing?.onGuessed(guessed)
    const bytes = writtenBytes - range.bytes
    range.bytes = writtenBytes
    if (bytes === 0) return
    this.#receivedBytes += bytes
    limit.take(bytes)
    onReceived(bytes)
    const { connections } = this.#control
    if (!this.#isLastRound) this.#control.received(bytes, performance.now(), this.#running.size)
    this.#options.onLimit?.(this.#control.isAtLimit)
    if (this.#control.connections > connections) this.#wake()
    else if (this.#control.connections < connections && this.#control.isTryingAlone) this.#leaveFirstAlone()
    this.#advance()
  }

  /** Ends all ranges but the first. Their bytes stay, and their rests go back to the queue. */
  #leaveFirstAlone(): void {
    for (const { abort } of [...this.#running].toSorted((a, b) => a.position - b.position).slice(1)) abort.abort()
  }

  #ended(range: Range, result: RangeResult): void {
    const { object, position, end, lane, begunAt } = range
    this.#progressed(range, result.bytes, result.guessed)
    this.#running.delete(range)
    this.#queue({ object, position: position + result.bytes, end })
    this.#advance()
    if (this.#failed.signal.aborted) return
    const now = performance.now()
    switch (result.kind) {
      case 'read':
        this.#control.rangeRead(result.bytes, now - begunAt, result.answerMs)
        if (this.#running.size + this.#warmLanes.length < this.#control.connections) this.#warmLanes.push(lane)
        if (result.movedTo === undefined) this.#movedTo.delete(object)
        else this.#movedTo.set(object, result.movedTo)
        return
      case 'failed':
        this.#movedTo.delete(object)
        return this.#retry(range, new TransientError(result.message, result), now)
      case 'unusable':
        // Some servers answer with 403 or a page of their own when there are too many connections.
        // So ranges are given up only if this one ran alone.
        if (range.isAlone) return void this.#unranged.add(object)
        if (this.#running.size === 0) this.#pausedUntil = now + this.#options.retrying.retryPauseMs
        return this.#control.refused(this.#running.size, now)
      case 'aborted':
        // A server with few workers accepts a connection and lets it wait.
        if (result.bytes === 0 && !this.#control.isTryingAlone) this.#control.refused(this.#running.size, now)
    }
  }

  /** Throws if there is to be no retry. */
  #retry({ object, isAlone, bytes }: Range, error: TransientError, now: number): void {
    const { retrying } = this.#options
    if (bytes === 0) this.#control.refused(this.#running.size, now, error.retryAfterMs)
    if (this.#running.size > 0) return retrying.onRetry(0)
    const fetch = { url: object.location, position: this.#prefix - object.position, totalBytes: object.bytes }
    this.#pausedUntil = now + (isAlone ? this.#retries.pauseAfter(error, fetch, this.#receivedBytes) : this.#retries.pauseFor(error, fetch))
  }

  /** Fills all gaps of an object from one stream. */
  async #finishByStream(object: RemoteObject): Promise<void> {
    const { limit, onReceived } = this.#options
    this.#unranged.delete(object)
    const first = this.#gaps.find((gap) => gap.object === object)
    if (first === undefined) return
    this.#options.onStream?.()
    const { offset, isUnproved = false, chunks } = await object.stream(first.position - object.position, this.#failed.signal)
    let position = object.position + offset
    this.#streamedTo = position
    const changed = (reason: string): Error => fail('source-changed', { url: object.location, reason })
    for await (const chunk of chunks) {
      onReceived(chunk.length)
      if (position + chunk.length > object.position + object.bytes) throw changed(`it had ${object.bytes} bytes and has more now`)
      if (!(await this.#fill(chunk, position, isUnproved))) throw changed('its bytes are not the same at the second reading')
      position += chunk.length
      this.#streamedTo = position - 1
      this.#advance()
      await limit.taken(chunk.length)
    }
    if (position < object.position + object.bytes) throw changed(`it had ${object.bytes} bytes and has ${position - object.position} now`)
    this.#streamedTo = Infinity
    this.#advance()
  }

  /** Writes those of a stream's bytes that fall into gaps. With `isCompared` it returns false if the others differ from the file. */
  async #fill(chunk: Uint8Array, begin: number, isCompared: boolean): Promise<boolean> {
    for (let position = begin; position < begin + chunk.length;) {
      const index = this.#gaps.findIndex(({ end }) => end > position)
      const gap = this.#gaps[index]
      const isMissing = gap?.position === position
      const bytes = chunk.subarray(position - begin, ((isMissing ? gap.end : gap?.position) ?? Infinity) - begin)
      if (!isMissing && isCompared && !(await isInFile(this.#target, bytes, position))) return false
      position += bytes.length
      if (!isMissing) continue
      await writeInto(this.#target, bytes, gap.position)
      this.#gaps.splice(index, 1, ...(position < gap.end ? [{ ...gap, position }] : []))
      this.#gapBytes -= bytes.length
    }
    return true
  }

  #advance(): void {
    let prefix = Math.min(this.#gaps[0]?.position ?? this.#planned, this.#streamedTo)
    for (const { position, bytes } of this.#running) prefix = Math.min(prefix, position + bytes)
    if (prefix <= this.#prefix || this.#failed.signal.aborted) return
    this.#prefix = prefix
    this.#target.onPrefix(prefix)
  }

  #fail(error: unknown): void {
    this.#failed.abort(error)
    this.#wake()
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }
}
