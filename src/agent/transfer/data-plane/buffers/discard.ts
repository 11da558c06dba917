/**
 * Frees buffers from another thread at once, without waiting for the garbage collector. V8 counts such buffers as old memory. With 300 KB
 * per multicast block it collected the whole heap every 9 MB (measured: a third of a receiver's CPU). The buffers of long reads are kept
 * for a moment instead, and go back to the data plane with the next read.
 */
import { isMarkedAsUntransferable, MessageChannel } from 'node:worker_threads'
import { handOver } from '../../../../system/threads/thread-port.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'

/** Reads of this length or more get a spare buffer. A new buffer costs a page fault for each 4 KiB, which is more than the read. */
const MIN_SPARE_READ_BYTES = 512 * 1024
/** The length of a spare buffer is a multiple of this. */
const SPARE_UNIT_BYTES = 2 * 1024 * 1024
const MAX_SPARE_BYTES = affordable(32 * 1024 * 1024)
/** Spare buffers are freed after this long without a new one. */
const SPARE_MS = 2000

const { port1: nobody, port2 } = new MessageChannel()
port2.close()
/** Buffers that the data plane has read for one user in this thread. */
const read = new WeakSet<ArrayBufferLike>()
const spares: ArrayBuffer[] = []
let spareTimer: NodeJS.Timeout | undefined

/** Frees a buffer, which is empty afterwards. A part of a pool and shared memory are left alone. */
export function discard({ buffer, byteLength }: Uint8Array): void {
  if (!(buffer instanceof ArrayBuffer) || buffer.byteLength - byteLength > 65_536 || isMarkedAsUntransferable(buffer)) return
  // The transfer detaches the buffer, and the closed port drops it.
  nobody.postMessage(undefined, [buffer])
}

/** Marks bytes that the data plane has read for a single user, so that `discardRead` may free them. */
export function noteRead(bytes: Uint8Array): Uint8Array {
  read.add(bytes.buffer)
  return bytes
}

/**
 * Gives up the whole buffer under a view, if the data plane has read it. The view is empty afterwards, and a large buffer is kept for
 * `takeSpare`. Bytes from elsewhere may be shared, and stay.
 */
export function discardRead({ buffer }: Uint8Array): void {
  if (!read.delete(buffer) || !(buffer instanceof ArrayBuffer)) return
  const keptBytes = spares.reduce((sum, { byteLength }) => sum + byteLength, buffer.byteLength)
  if (buffer.byteLength === 0 || buffer.byteLength % SPARE_UNIT_BYTES !== 0 || keptBytes > MAX_SPARE_BYTES)
    return discard(new Uint8Array(buffer))
  spares.push(structuredClone(buffer, { transfer: [buffer] }))
  spareTimer ??= setTimeout(() => {
    for (const spare of spares.splice(0)) discard(new Uint8Array(spare))
  }, SPARE_MS).unref()
  spareTimer.refresh()
}

/** A buffer for the data plane to read `length` bytes into, marked to be handed over. Undefined for a short read. */
export function takeSpare(length: number): Uint8Array | undefined {
  if (length < MIN_SPARE_READ_BYTES || length > MAX_SPARE_BYTES) return undefined
  const index = spares.findLastIndex(({ byteLength }) => byteLength >= length)
  const buffer = index < 0 ? new ArrayBuffer(Math.ceil(length / SPARE_UNIT_BYTES) * SPARE_UNIT_BYTES) : spares.splice(index, 1)[0]!
  return handOver(new Uint8Array(buffer), [buffer])
}
