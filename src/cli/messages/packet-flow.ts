/** Steps that the bytes of a transport stream pass on their way through a command. */
import { TsCutter } from '../../core/live/ts-cutter.ts'
import { GAP_PACKET, PACKET_BYTES } from '../../core/live/ts-packets.ts'

/** A file is sent this far ahead of its playing time. The agent evens that out. */
const LEAD_MS = 500
/** A file that is later than this has been held up. It goes on from there, without a rush to catch up. */
const MAX_LATE_MS = 2000
/** Half a second of radio at 64 kbit/s. */
const STEP_BYTES = 22 * PACKET_BYTES

/** Leaves out a last packet that is cut off, so that the bytes of the next connection can follow. */
export async function* wholePackets(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest: Buffer = Buffer.alloc(0)
  for await (const next of bytes) {
    const all = rest.length === 0 ? next : Buffer.concat([rest, next])
    const end = all.length - (all.length % PACKET_BYTES)
    rest = all.subarray(end)
    if (end > 0) yield all.subarray(0, end)
  }
}

/** Takes each `GAP_PACKET` out of whole packets, and calls `onGap` in its place. */
export async function* withoutGapPackets(bytes: AsyncIterable<Buffer>, onGap: () => void): AsyncGenerator<Buffer> {
  for await (const packets of bytes) {
    let from = 0
    for (let at = packets.indexOf(GAP_PACKET); at >= 0; at = packets.indexOf(GAP_PACKET, from)) {
      if (at > from) yield packets.subarray(from, at)
      onGap()
      from = at + PACKET_BYTES
    }
    if (from < packets.length) yield packets.subarray(from)
  }
}

/** Yields a file at its playing speed. Sockets would otherwise hold minutes of it, which play on after a stop and are lost at a restart. */
export async function* atPlayingSpeed(
  bytes: AsyncIterable<Buffer>,
  time: { readonly now: () => number; readonly sleep: (ms: number) => Promise<void> },
  cutter: TsCutter = new TsCutter(),
): AsyncGenerator<Buffer> {
  let begunAt = time.now()
  for await (const next of bytes) {
    let from = 0
    for (let at = 0; at < next.length; at += STEP_BYTES) {
      const last = cutter.push(next.subarray(at, at + STEP_BYTES)).at(-1)
      if (last === undefined) continue
      const earlyMs = begunAt + last.mediaMs - LEAD_MS - time.now()
      if (earlyMs < -MAX_LATE_MS) begunAt = time.now() - last.mediaMs
      if (earlyMs <= 0) continue
      yield next.subarray(from, (from = at + STEP_BYTES))
      await time.sleep(earlyMs)
    }
    if (from < next.length) yield next.subarray(from)
  }
}

/** Yields the bytes that follow the first occurrence of `mark`, and calls `onFound` there. */
export async function* bytesAfter(bytes: AsyncIterable<Buffer>, mark: Buffer, onFound: () => void): AsyncGenerator<Buffer> {
  let seen: Buffer | undefined = Buffer.alloc(0)
  for await (const next of bytes) {
    if (seen === undefined) {
      yield next
      continue
    }
    seen = Buffer.concat([seen.subarray(Math.max(0, seen.length - mark.length)), next])
    const at = seen.indexOf(mark)
    if (at < 0) continue
    const rest = seen.subarray(at + mark.length)
    seen = undefined
    onFound()
    if (rest.length > 0) yield rest
  }
}
