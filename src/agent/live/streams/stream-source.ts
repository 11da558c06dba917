/** Reads the source of a stream: cuts its bytes into pieces, and hands them on. */
import { setTimeout as sleep } from 'node:timers/promises'
import { PIECE_MS, TsCutter, type CutPiece } from '../../../core/live/ts-cutter.ts'
import { fail } from '../../../system/errors.ts'

/** The place that a source's pieces go to. */
export interface Sink {
  readonly name: string
  /** Aborts when the source is to be read no more. */
  readonly signal: AbortSignal
  write(pieces: readonly CutPiece[]): Promise<void>
  /** The next piece is there, and is due after this time. So the source is not silent meanwhile. */
  expect(delayMs: number): void
}

/** After this many bytes without a packet, the source is not a transport stream. */
const MAX_STRAY_BYTES = 64 * 1024
/** Normally a frame ends a piece. Bytes that no frame has followed for this time are written by themselves. */
const FLUSH_MS = 1.5 * PIECE_MS
/** A source that has sent for this long without a frame has nothing to play. A pause counts as `MAX_STEP_MS` at most. */
const FRAMELESS_MS = 10_000
const MAX_STEP_MS = 1000

/**
 * Reads a source to its end. With `isPaced` it is read at playing speed, as a file must be. Returns the number of bytes in its packets,
 * and the piece that would end the stream. Errors: stream-unreadable, stream-unplayable, and those of the sink and the source.
 */
export async function feed(
  sink: Sink,
  source: AsyncIterable<Uint8Array>,
  { isPaced, program }: { readonly isPaced: boolean; readonly program?: number },
): Promise<{ bytes: number; end: readonly CutPiece[] }> {
  const cutter = new TsCutter(program)
  const begunAt = performance.now()
  let bytes = 0
  let heardAt = begunAt
  let sendingMs = 0
  let flushing: Promise<void> | undefined
  let timer: NodeJS.Timeout | undefined
  const write = async (pieces: readonly CutPiece[]): Promise<void> => {
    if (pieces.length === 0) return
    clearTimeout(timer)
    timer = undefined
    for (const group of isPaced ? pieces.map((piece) => [piece]) : [pieces]) {
      if (isPaced) await waitFor(sink, begunAt + group[0]!.mediaMs - performance.now())
      await sink.write(group)
      for (const { packets } of group) bytes += packets.length
    }
  }
  const refuseUnplayable = (isDue: boolean): void => {
    const reason = cutter.problem(isDue)
    if (reason !== undefined) throw fail('stream-unplayable', { name: sink.name, reason })
  }
  const hasSentLongEnough = (): boolean => {
    if (sendingMs >= FRAMELESS_MS) return true
    const now = performance.now()
    sendingMs += Math.min(MAX_STEP_MS, now - heardAt)
    heardAt = now
    return sendingMs >= FRAMELESS_MS
  }
  const flush = (): void => {
    timer = undefined
    flushing = write(cutter.flush())
    flushing.catch(() => undefined) // It is awaited with the next bytes.
  }
  try {
    for await (const next of source) {
      await flushing
      const pieces = cutter.push(next)
      refuseUnplayable(hasSentLongEnough())
      await write(pieces)
      if (cutter.strayBytes > MAX_STRAY_BYTES) throw unreadable(sink, `${cutter.strayBytes} bytes in a row belong to no packet`)
      if (!isPaced) timer ??= setTimeout(flush, FLUSH_MS)
    }
    await flushing
    refuseUnplayable(true)
    await write(cutter.flush())
    if (bytes === 0) throw unreadable(sink, 'it ended without a packet')
    return { bytes, end: cutter.end() }
  } finally {
    clearTimeout(timer)
  }
}

async function waitFor(sink: Sink, delayMs: number): Promise<void> {
  sink.expect(Math.max(0, delayMs))
  await sleep(Math.max(0, delayMs), undefined, { signal: sink.signal })
}

function unreadable({ name }: Sink, reason: string): Error {
  return fail('stream-unreadable', { name, reason })
}
