/**
 * Hands connections to other threads. Node closes a socket's descriptor with the socket and has no call to copy one, so the C library
 * does it. Without the library there are no lanes for links.
 */
import { closeSync, openSync } from 'node:fs'
import { fromCLibrary } from '../native/c-library.ts'

/** F_DUPFD_CLOEXEC of fcntl(2): the programs that the agent starts must not inherit the copy. */
const DUPLICATE = 1030
/** O_CLOEXEC of open(2), for the same purpose. */
const CLOSE_ON_EXEC = 0o2000000
/** SHUT_RDWR of shutdown(2). */
const BOTH_WAYS = 2
/** libuv never closes the descriptors of the standard streams. */
const LOWEST_DESCRIPTOR = 3
/** MSG_PEEK | MSG_DONTWAIT of recv(2). */
const PEEK_NOW = 0x42
const MAX_PEEKED_BYTES = 2048

export const descriptors = fromCLibrary((program) => {
  const fcntl = program.func('fcntl', 'int', ['int', 'int', 'int'])
  const shutdown = program.func('shutdown', 'int', ['int', 'int'])
  const dup3 = program.func('dup3', 'int', ['int', 'int', 'int'])
  const recv = program.func('recv', 'long', ['int', 'void *', 'size_t', 'int'])
  return {
    /** A second descriptor of the same connection, for a new `Socket` to own; -1 if the process has none left. */
    duplicate: (fd: number) => fcntl(fd, DUPLICATE, LOWEST_DESCRIPTOR) as number,
    /** The same without a socket. It is open until `end`, or until the calling thread is ended. */
    hold: (fd: number) => {
      const own = openPlaceholder()
      if (own < 0 || dup3(fd, own, CLOSE_ON_EXEC) === own) return own
      closeSync(own)
      return -1
    },
    /** Closes a descriptor from `hold`, and ends its connection at once, even if a thread that hangs still has a copy. */
    end: (fd: number) => {
      shutdown(fd, BOTH_WAYS)
      closeSync(fd)
    },
    /** The bytes that wait, which stay unread: none if the connection has ended without any, and undefined if none can be had now. */
    peek: (fd: number): Buffer | undefined => {
      const bytes = Buffer.alloc(MAX_PEEKED_BYTES)
      const count = Number(recv(fd, bytes, bytes.length, PEEK_NOW))
      return count < 0 ? undefined : bytes.subarray(0, count)
    },
  }
})

/** At the end of a thread, Node closes the descriptors that the thread has got from `openSync`, and no others. */
function openPlaceholder(): number {
  try {
    return openSync('/dev/null', 'r')
  } catch {
    // The callers report that no descriptor is left.
    return -1
  }
}
