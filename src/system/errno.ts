/** Turns the operating system's error numbers into errors of the table, and into words. */
import { firstFailure, isRecord } from '../core/lib/unknown-values.ts'
import { asPolycastError, diskFull, fail, isPolycastError, PolycastError, tooManyOpenFiles } from './errors.ts'
import { mountOf, refreshMounts } from './mounts/mount-table.ts'

/** The operation that failed. It decides which error an errno becomes. */
export type ErrnoContext =
  | { readonly doing: 'read-path'; readonly path: string } // a file or directory that the user wants to send
  | { readonly doing: 'write-dest'; readonly path: string; readonly isOnHost?: boolean } // a destination, here or over ssh
  | { readonly doing: 'data-dir'; readonly path: string } // anything below the data directory
  | { readonly doing: 'listen'; readonly address: string; readonly purpose: string }
  | { readonly doing: 'multicast'; readonly address: string; readonly group: string; readonly interface: string }

/** Converts an error of the operating system. A PolycastError passes unchanged, and an error without an errno becomes `internal`. */
export function fromErrno(thrown: unknown, context: ErrnoContext): PolycastError {
  const error = firstFailure(thrown)
  if (error instanceof PolycastError) return error
  const errno = errnoOf(error)
  if (errno === undefined) return asPolycastError(error)
  const reason = explainErrno(errno)
  if (errno === 'EMFILE' || errno === 'ENFILE') return tooManyOpenFiles(errno, 'path' in context ? context.path : context.address, error)
  switch (context.doing) {
    case 'read-path':
      if (errno === 'ENOENT' || errno === 'ENOTDIR') return fail('path-not-found', { path: context.path }, error)
      return fail('path-not-readable', { path: context.path, reason }, error)
    case 'write-dest':
      if (errno === 'ENOSPC' || errno === 'EDQUOT') return diskFull(errno, context.path, error)
      if (errno === 'ENOENT') return fail('dest-missing-directory', { path: parentOf(context.path) }, error)
      if (errno === 'ENOTDIR') return fail('dest-missing-directory', { path: parentOf(context.path), variant: 'not-a-directory' }, error)
      if (errno === 'EISDIR') return fail('dest-exists-as-directory', { path: context.path }, error)
      if (errno === 'EEXIST' || errno === 'ENOTEMPTY') return fail('dest-exists', { path: context.path }, error)
      if (context.isOnHost === true || !isDiskFault(errno)) return fail('dest-not-writable', { path: context.path, reason }, error)
      return fail('dest-not-writable', { path: context.path, reason: reason + mountNote(context.path) }, error)
    case 'data-dir':
      if (errno === 'ENOSPC' || errno === 'EDQUOT') return diskFull(errno, context.path, error)
      return fail('data-dir-unusable', { path: context.path, reason, variant: isDiskFault(errno) ? 'disk' : undefined }, error)
    case 'listen':
      if (errno === 'EADDRINUSE') return fail('address-in-use', { address: context.address, purpose: context.purpose }, error)
      return fail('address-unusable', { address: context.address, purpose: context.purpose, reason }, error)
    case 'multicast': {
      const params = { group: context.group, interface: context.interface, reason }
      if (errno === 'EADDRINUSE') return fail('address-in-use', { address: context.address, purpose: 'multicast' }, error)
      if (errno === 'ENODEV' || errno === 'EADDRNOTAVAIL' || errno === 'ENXIO') return fail('multicast-interface-gone', params, error)
      // Above net.core.optmem_max, Linux refuses a group of IPv4 with ENOBUFS, and one of IPv6 with ENOMEM.
      if (errno === 'ENOBUFS' || errno === 'ENOMEM') return fail('multicast-too-many-groups', params, error)
      if (errno === 'ENETUNREACH' || errno === 'EHOSTUNREACH') return fail('multicast-no-route', params, error)
      return fail('multicast-unusable', params, error)
    }
  }
}

/** Whether an errno tells of a whole file system, and not of one file. A FUSE file system gives ENOTCONN once its program has ended. */
export function isDiskFault(errno: string | undefined): boolean {
  return ['EIO', 'EROFS', 'ESTALE', 'ENOTCONN', 'EUCLEAN'].includes(errno ?? '')
}

/** The end of a sentence about a bad file system, which names it. Empty for the root file system. */
export function mountNote(path: string): string {
  refreshMounts(0)
  const mount = mountOf(path)
  return mount === undefined ? '' : `; its mount point is ${mount.point}`
}

/** `fromErrno` as the argument of a promise's `catch`. */
export function rethrow(doing: 'read-path' | 'write-dest' | 'data-dir', path: string): (error: unknown) => never {
  return (error) => {
    throw fromErrno(error, { doing, path })
  }
}

/** The argument of a promise's `catch`, for a write that may be left out on a full disk. Other errors are thrown again. */
export function unlessNoSpace(error: unknown): void {
  if (fromErrno(error, { doing: 'data-dir', path: '' }).code !== 'no-space') throw error
}

/** The errno name of an error of Node (`ENOSPC`). Causes and aggregated errors are searched too. */
export function errnoOf(error: unknown): string | undefined {
  let current = firstFailure(error)
  for (let depth = 0; depth < 8 && isRecord(current); depth++) {
    if (typeof current['code'] === 'string' && /^E[A-Z0-9_]+$/.test(current['code']) && !current['code'].startsWith('ERR_'))
      return current['code']
    const nested: unknown = Array.isArray(current['errors']) ? current['errors'][0] : undefined
    current = firstFailure(nested ?? current['cause'])
  }
  return undefined
}

/** Whether a member's machine has refused the connection, so that no agent listens there. The error may come from another thread. */
export function isConnectionRefused(error: unknown): boolean {
  return isPolycastError(error, 'member-unreachable') && error.params['errno'] === 'ECONNREFUSED'
}

const ERRNO_TEXTS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EADDRINUSE: 'address in use',
  EADDRNOTAVAIL: 'this machine does not have that address',
  EAI_AGAIN: 'its name cannot be resolved at the moment',
  EBADMSG: 'it does not match its checksum',
  EBUSY: 'busy',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'the connection was reset',
  EDQUOT: 'disk quota exceeded',
  EEXIST: 'it exists already',
  EHOSTUNREACH: 'no route to the host',
  EIO: 'input/output error of the disk',
  EISDIR: 'it is a directory',
  ELOOP: 'too many symbolic links',
  ENAMETOOLONG: 'the name is too long',
  ENETDOWN: 'the interface is down',
  ENETUNREACH: 'the network is unreachable',
  ENOBUFS: 'no buffer space available',
  ENODEV: 'there is no such interface',
  ENOENT: 'it does not exist',
  ENOSPC: 'no space left on the disk',
  ENOTDIR: 'part of its path is not a directory',
  ENOTEMPTY: 'the directory is not empty',
  ENOTFOUND: 'its name cannot be resolved',
  EPERM: 'operation not permitted',
  EPIPE: 'the connection was closed',
  EROFS: 'the file system is read-only',
  ESTALE: 'stale file handle of a network file system',
  ETIMEDOUT: 'timed out',
  ETXTBSY: 'the file is being executed',
  EXDEV: 'on another file system',
}

/** An errno name in words, with the name behind it: `permission denied (EACCES)`. */
export function explainErrno(errno: string): string {
  const text = ERRNO_TEXTS[errno]
  return text === undefined ? errno : `${text} (${errno})`
}

/** An error's message, or its errno in words where it has one. */
export function explainError(error: unknown): string {
  const errno = errnoOf(error)
  if (errno !== undefined) return explainErrno(errno)
  return error instanceof Error ? error.message : String(error)
}

/** Like `explainError`, but an error without a code keeps its own message, which already describes its causes. */
export function explainOutermost(error: unknown): string {
  return error instanceof Error && !('code' in error) ? error.message : explainError(error)
}

function parentOf(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash <= 0 ? '/' : path.slice(0, slash)
}
