/**
 * Hands connections to other threads. Node closes a socket's descriptor with the socket and has no call to copy one, so the C library
 * does it. Without the library there are no lanes for links.
 */
import { closeSync, openSync } from 'node:fs'
import { fromCLibrary } from '../../../base/files/c-library.ts'

/** F_DUPFD_CLOEXEC of fcntl(2): the programs that the agent starts must not inherit the copy. */
const DUPLICATE = 1030
/** O_CLOEXEC of open(2), for the same purpose. */
const CLOSE_ON_EXEC = 0o2000000
/** SHUT_RDWR of shutdown(2). */
const BOTH_WAYS = 2
/** libuv never closes the descriptors of the standard streams. */
const LOWEST_DESCRIPTOR = 3

export interface Descriptors {
  /** A second descriptor of the same connection, for a new `Socket` to own; -1 if the process has none left. */
  duplicate(fd: number): number
  /** The same without a socket. It is open until `end`, or until the calling thread is ended. */
  hold(fd: number): number
  /** Closes a descriptor from `hold`, and ends its connection at once, even if a thread that hangs still has a copy. */
  end(fd: number): void
}

export const descriptors: () => Descriptors | undefined = fromCLibrary((program) => {
  const fcntl = program.func('fcntl', 'int', ['int', 'int', 'int'])
  const shutdown = program.func('shutdown', 'int', ['int', 'int'])
  const dup3 = program.func('dup3', 'int', ['int', 'int', 'int'])
  return {
    duplicate: (fd) => fcntl(fd, DUPLICATE, LOWEST_DESCRIPTOR) as number,
    hold: (fd) => {
      const own = openPlaceholder()
      if (own < 0 || dup3(fd, own, CLOSE_ON_EXEC) === own) return own
      closeSync(own)
      return -1
    },
    end: (fd) => {
      shutdown(fd, BOTH_WAYS)
      closeSync(fd)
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
