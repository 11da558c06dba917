/**
 * Gives back the memory of buffers that came from another thread, at once and not when they are collected. The engine counts such buffers as
 * old memory: with 300 KB for each block of multicast it collected the whole heap for every 9 MB (measured: a third of a receiver's CPU).
 */
import { MessageChannel } from 'node:worker_threads'

const { port1: nobody, port2 } = new MessageChannel()
port2.close()
/** Buffers that the data plane has read for one user in this thread. */
const read = new WeakSet<ArrayBufferLike>()

/** Frees a buffer, which is empty from here on. Where it is not one of its own (a part of a pool, shared memory) nothing happens. */
export function discard({ buffer, byteLength }: Uint8Array): void {
  if (!(buffer instanceof ArrayBuffer) || buffer.byteLength - byteLength > 65_536) return
  // What is transferred is this thread's no more, and what nobody gets is freed.
  nobody.postMessage(undefined, [buffer])
}

/** Notes bytes that the data plane has read for one user, who may `discardRead` them. */
export function noteRead(bytes: Uint8Array): Uint8Array {
  read.add(bytes.buffer)
  return bytes
}

/** Frees the whole buffer under a view, if the data plane has read it. Bytes from elsewhere may be shared, and stay. */
export function discardRead({ buffer }: Uint8Array): void {
  if (read.delete(buffer)) discard(new Uint8Array(buffer))
}
