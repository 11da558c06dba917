/**
 * Sockets that read straight into the reusable buffers of their link.
 *
 * Node offers this only for sockets that dial (`onread`). For accepted sockets it allocates fresh memory at every read. That doubles the
 * CPU per byte, and its garbage triggers collections of the whole heap. So the handle of an accepted connection is moved to a socket of the
 * first kind. An encrypted socket cannot be moved, so it is changed in place.
 */
import { connect, Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { readInto, type OnRead } from '../../../../system/files/read-into.ts'
import type { Link } from './link.ts'

/** The destination of a socket's bytes. `link` is set once the link exists. */
export interface Intake {
  link: Link | undefined
  /** `count` bytes were read into the link's `space()`. */
  readonly onRead: (link: Link, count: number) => void
}

/** The socket asks for its first buffer before there is a link: those bytes are copied. */
const FIRST_READ_BYTES = 4096

/** A sink for the bytes that still arrive on an encrypted connection after its link has ended. */
const unwanted = Buffer.alloc(FIRST_READ_BYTES)

/** Begins a connection that reads into its link. */
export function dialInto(target: { readonly host: string; readonly port: number }, intake: Intake): Socket {
  return connect({ ...target, onread: intoLink(intake) })
}

/** An accepted connection, on which nothing was read yet (`pauseOnConnect`); the socket given must not be used any more. */
export function acceptInto(accepted: Socket, intake: Intake): Socket {
  // `_handle` is undocumented, but the same in all versions of Node. Without it the bytes are copied.
  const owner = accepted as unknown as { _handle?: object | null }
  const handle = owner._handle
  if (typeof handle !== 'object' || handle === null) {
    accepted.on('data', (bytes: Buffer) => copyInto(intake, bytes))
    accepted.resume()
    return accepted
  }
  owner._handle = null
  accepted.destroy()
  const socket = new Socket({ handle, onread: intoLink(intake) } as ConstructorParameters<typeof Socket>[0])
  socket.resume()
  return socket
}

/**
 * Makes an encrypted connection read into its link. Data comes in records of at most 16 KiB, so the work per record is kept small: the link
 * takes the bytes only once a frame may be whole. `onTurn` is called once per turn of the event loop, or more often under a download limit.
 * It gets the bytes that have come, and the part of them that the link has not taken yet.
 */
export function sealedInto(socket: TLSSocket, link: Link, onTurn: (link: Link, count: number, untakenBytes: number) => void): void {
  let space: Uint8Array = unwanted
  let untakenBytes = 0
  let count = 0
  const endTurn = (): void => {
    const come = count
    count = 0
    if (come > 0) onTurn(link, come, untakenBytes)
  }
  const come = (bytes: number): void => {
    if (count === 0) setImmediate(endTurn)
    count += bytes
  }
  // These bytes came with the end of the handshake.
  const early: Intake = {
    link,
    onRead: (_link, bytes) => {
      come(bytes)
      link.take(bytes)
    },
  }
  for (let bytes: unknown = socket.read(); bytes instanceof Uint8Array; bytes = socket.read()) copyInto(early, bytes)
  if (!link.isClosed) space = link.space()
  const isDirect = readInto(socket, {
    buffer: () => space.subarray(untakenBytes),
    callback: (bytes) => {
      come(bytes)
      untakenBytes += bytes
      if (untakenBytes >= link.missingBytes || untakenBytes >= space.length) {
        link.take(untakenBytes)
        untakenBytes = 0
        space = link.isClosed ? unwanted : link.space()
      }
      if (count >= link.mostReadBytes) endTurn()
      return true
    },
  })
  if (!isDirect) socket.on('data', (bytes: Buffer) => copyInto(early, bytes))
  socket.resume()
}

/** The option `onread` of a socket that reads into its link. */
export function intoLink(intake: Intake): OnRead {
  const first = Buffer.alloc(FIRST_READ_BYTES)
  return {
    buffer: () => intake.link?.space() ?? first,
    callback: (count, buffer) => {
      if (intake.link === undefined) return true
      if (buffer === first) copyInto(intake, first.subarray(0, count))
      else intake.onRead(intake.link, count)
      return true
    },
  }
}

function copyInto({ link, onRead }: Intake, bytes: Uint8Array): void {
  for (let taken = 0; link !== undefined && taken < bytes.length && !link.isClosed;) {
    const space = link.space()
    const count = Math.min(space.length, bytes.length - taken)
    space.set(bytes.subarray(taken, taken + count))
    taken += count
    onRead(link, count)
  }
}
