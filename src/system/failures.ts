/**
 * The failures of an output. The caller owns the error table and words the message. This room only names the table's row with its
 * parameters, or the path at which a system call failed.
 */
import type { TreeEntry } from '../core/content/tree.ts'
import type { HazardRefusal } from '../core/lib/hazards/hazard-table.ts'
import { errorCode, firstFailure } from '../core/lib/unknown-values.ts'

/** Rows of the table of errors that outputs name, with their params. */
export type Refusal =
  | HazardRefusal
  | { readonly code: 'dest-exists' | 'dest-exists-as-directory' | 'dest-missing-directory'; readonly params: { readonly path: string } }
  | {
      readonly code: 'dest-not-writable'
      readonly params: { readonly path: string; readonly reason: string; readonly variant?: 'link' | 'overtaken' | 'other-kind' }
    }
  | { readonly code: 'dest-behind-release-link'; readonly params: { readonly path: string; readonly target: string } }
  | { readonly code: 'dest-outside-root'; readonly params: { readonly path: string; readonly roots: string; readonly variant: 'link' } }
  | {
      readonly code: 'too-many-removals'
      readonly params: { readonly path: string; readonly removed: number; readonly files: number; readonly limit: string }
    }
  | { readonly code: 'no-space'; readonly params: { readonly path: string; readonly neededBytes: number; readonly freeBytes: number } }
  | { readonly code: 'no-space'; readonly params: { readonly path: string; readonly shortage: string } }
  // The failure's `cause` says why.
  | { readonly code: 'dest-unfinished'; readonly params: { readonly path: string } }
  | { readonly code: 'content-damaged'; readonly params: { readonly id: string; readonly reason: string } }

/** An output was refused, or one of its system calls failed. */
export class OutputFailure extends Error {
  /** Undefined if a system call failed. `cause` is then its error. */
  readonly refusal: Refusal | undefined
  /** The affected path, as the user knows it. */
  readonly path: string | undefined

  private constructor(message: string, refusal: Refusal | undefined, path: string | undefined, cause: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.refusal = refusal
    this.path = path
  }

  static refused(refusal: Refusal, cause?: unknown): OutputFailure {
    const path = 'path' in refusal.params ? String(refusal.params.path) : undefined
    return new OutputFailure(refusal.code, refusal, path, cause)
  }

  static at(path: string, cause: unknown): OutputFailure {
    return new OutputFailure(cause instanceof Error ? cause.message : String(cause), undefined, path, cause)
  }
}

/** A destination, or something in it, that cannot be written, and why. */
export function notWritable(path: string, reason: string, cause?: unknown): OutputFailure {
  return OutputFailure.refused({ code: 'dest-not-writable', params: { path, reason } }, cause)
}

/** An entry that may not go is in the place of one of another kind. */
export function inTheWay(path: string, reason: string): OutputFailure {
  return OutputFailure.refused({ code: 'dest-not-writable', params: { path, reason, variant: 'other-kind' } })
}

/** An entry of a destination that the source lacks, and that cannot be removed. `path` is below `dest`. */
export function cannotRemove(dest: string, path: string): OutputFailure {
  const reason = `the source lacks ${path}, and this user may not remove it: it is read-only, immutable or another user's (--exclude spares it)`
  return notWritable(dest, reason)
}

/** This writer has lost the destination's lock. */
export function overtaken(path: string): OutputFailure {
  const reason = 'another member has written to it while this one was away, perhaps a newer version; send again'
  return OutputFailure.refused({ code: 'dest-not-writable', params: { path, reason, variant: 'overtaken' } })
}

/** Another program has removed or changed an entry in a stage. A new try may succeed. */
export function disturbed(path: string, cause?: unknown): OutputFailure {
  return notWritable(path, DISTURBED, cause)
}

/** Whether an error came from `disturbed`, even if it is wrapped in `dest-unfinished`. */
export function isDisturbed(error: unknown): boolean {
  if (!(error instanceof OutputFailure)) return false
  const { refusal, cause } = error
  return refusal?.code === 'dest-unfinished'
    ? isDisturbed(cause)
    : refusal?.code === 'dest-not-writable' && refusal.params.reason === DISTURBED
}

const DISTURBED = 'another program removes or changes it while it is staged; make cleaners and jobs skip directories named .polycast-*'

/** The reason given when a file system treats two names of the source as one. */
export const TAKEN_FOR_ANOTHER = 'its file system takes the name for that of another file of the source'

export const NO_LINKS = 'its file system has no symbolic links'

/** Explains an error of making a name in a private directory, where only the file system can be the cause. */
export function whyNot(errno: string, kind: TreeEntry['kind']): string | undefined {
  if (errno === 'EEXIST') return TAKEN_FOR_ANOTHER
  if (['ENOENT', 'EINVAL', 'EILSEQ', 'ENAMETOOLONG'].includes(errno)) return 'its file system allows no such name'
  if (kind === 'symlink' && ['EPERM', 'ENOSYS', 'ENOTSUP', 'EOPNOTSUPP'].includes(errno)) return NO_LINKS
  return undefined
}

/** The reason given when the ordered owner or rights cannot be set. */
export const NOT_TO_THEM = 'the user that runs the agent may not give files to that owner or group'

/** Runs `work`, and attaches `path` to any system error. */
export async function about<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (thrown) {
    const error = firstFailure(thrown)
    throw errnoName(error) === undefined || error instanceof OutputFailure ? error : OutputFailure.at(path, error)
  }
}

/** The errno name of a node:fs error, such as `ENOENT`, even if it is wrapped in an `OutputFailure`. */
export function errnoName(thrown: unknown): string | undefined {
  const error = firstFailure(thrown)
  if (error instanceof OutputFailure && error.refusal === undefined) return errnoName(error.cause)
  return error instanceof Error && 'syscall' in error ? errorCode(error) : undefined
}

/** Whether an error says that an entry or a directory above it is missing, or has been replaced. */
export function isGone(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ELOOP'].includes(errnoName(error) ?? '')
}

/** Rethrows all errors but those of `isGone`. */
export function goneOrThrow(error: unknown): 'gone' {
  if (isGone(error)) return 'gone'
  throw error
}

/** The reason why a path of `OutputHost.isReserved` cannot be written. */
export const AGENTS_OWN = 'the agent keeps its own state there'
