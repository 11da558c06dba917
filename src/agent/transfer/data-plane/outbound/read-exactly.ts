/** Reads a fixed number of bytes from a socket. */
import type { Socket } from 'node:net'
import { onAbort } from '../../../../system/waiting.ts'

/** Reads exactly `count` bytes. Later bytes belong to the next user of the connection. */
export function readExactly(socket: Socket, count: number, signal: AbortSignal): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let unlisten = (): void => undefined
    const end = (): void => {
      socket.off('readable', read).off('error', fail).off('end', cut)
      unlisten()
    }
    const read = (): void => {
      const bytes = socket.read(count) as Buffer | null
      if (bytes === null) return
      end()
      if (bytes.length === count) resolve(bytes)
      else reject(new Error('it closed the connection'))
    }
    const fail = (error: Error): void => {
      end()
      reject(error)
    }
    const cut = (): void => fail(new Error('it closed the connection'))
    const abort = (): void => {
      socket.destroy()
      fail(signal.reason as Error)
    }
    unlisten = onAbort(signal, abort)
    if (signal.aborted) return
    socket.on('readable', read).on('error', fail).on('end', cut)
    read()
  })
}
