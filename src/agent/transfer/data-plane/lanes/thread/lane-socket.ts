/** A connection that the data plane's thread has made and handed to this lane. That thread keeps its own descriptor open meanwhile. */
import { Socket } from 'node:net'
import { onAbort } from '../../../../../system/waiting.ts'
import { fail } from '../../../../../system/errors.ts'
import type { DetachedConnection } from '../../links/link.ts'
import { descriptors } from '../../../../../system/sockets/descriptors.ts'
import { RecordCipher } from '../../../../../system/native/record-cipher.ts'

/** Node's option `onread`. A callback that returns false pauses the socket. */
export interface OnRead {
  readonly buffer: () => Uint8Array
  readonly callback: (count: number) => boolean
}

export class LaneSocket {
  readonly cipher: RecordCipher | undefined
  readonly #fd: number

  constructor({ fd, key }: DetachedConnection, role: 'sender' | 'receiver') {
    this.#fd = descriptors()!.duplicate(fd)
    if (this.#fd < 0) throw fail('too-many-open-files', { reason: 'EMFILE', path: 'a connection of a lane' })
    this.cipher = key === undefined ? undefined : new RecordCipher(key, role)
  }

  /** Begins to read. `closed` resolves with the reason for the connection's end. */
  open(onread: OnRead, signal: AbortSignal): { readonly socket: Socket; readonly closed: Promise<string> } {
    const socket = new Socket({ fd: this.#fd, readable: true, writable: true, onread })
    const unlisten = onAbort(signal, () => socket.destroy())
    let reason = 'the connection ended'
    socket.on('error', (error) => (reason = error.message))
    socket.on('end', () => socket.destroy())
    const closed = new Promise<string>((resolve) => {
      socket.on('close', () => {
        unlisten()
        this.cipher?.free()
        resolve(reason)
      })
    })
    return { socket, closed }
  }
}
