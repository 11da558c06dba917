/** Makes a socket that exists already read into its owner's buffers. Node otherwise allocates fresh memory at every read. */
import type { Socket } from 'node:net'

/** Node's option `onread` of sockets. */
export interface OnRead {
  readonly buffer: () => Uint8Array
  readonly callback: (count: number, buffer: Uint8Array) => boolean
}

/**
 * Applies the option `onread` to an existing socket. Returns false if this version of Node has other internals. Node cannot give the option
 * to a socket that encrypts an accepted connection. The symbols are the same in Node 24 and 26.
 */
export function readInto(socket: Socket, { buffer, callback }: OnRead): boolean {
  const inside = socket as unknown as Record<symbol, unknown> & {
    readonly _handle?: { useUserBuffer?: (buffer: Uint8Array) => void } | null
  }
  const named = (name: string): symbol | undefined => Object.getOwnPropertySymbols(inside).find(({ description }) => description === name)
  const [current, next, done] = [named('kBuffer'), named('kBufferGen'), named('kBufferCb')]
  const handle = inside._handle
  if (current === undefined || next === undefined || done === undefined || handle?.useUserBuffer === undefined) return false
  const first = buffer()
  inside[next] = buffer
  inside[done] = callback
  inside[current] = first
  handle.useUserBuffer(first)
  return true
}
