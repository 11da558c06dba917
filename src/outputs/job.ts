/** The types of one output: its job, which all phases share, and its steps. */
import type { FileHandle } from 'node:fs/promises'
import { join } from 'node:path/posix'
import type { Delivered, DeliveredEntry, DeliveredRecords, Mark, OpenRecord } from './delivered.ts'
import type { Directories, Directory, Roots } from '../system/files/directory.ts'
import { MIN_BATCH_ENTRIES, runBatchHere, runBatchInPool, type RunBatch } from './disk/file-batches.ts'
import type { Look } from '../system/files/look.ts'
import type { Looks } from './disk/looks.ts'
import type { Mounts } from './mounts/mounts.ts'
import type { NativePath } from '../system/files/native-path.ts'
import type { OutputSource } from './output-source.ts'
import type { Entries, PlannedEntry } from './phases/planned-entries.ts'
import type { FileAttributes, Placing } from './placing.ts'
import type { ReadOnly } from './read-only.ts'
import type { OrderedRights, Rights } from './disk/rights.ts'

/** The state kept by a long-running writer, such as the agent. A command that writes one file needs none of it. */
export interface OutputHost {
  /**
   * Remembers paths from before they are made until they are removed, so that the next start can clean up after a crash. With `isDurable`
   * these paths, and all that it was told before, also survive a power cut.
   */
  begin(paths: readonly string[], isDurable: boolean): Promise<void>
  end(paths: readonly string[]): Promise<void>
  /** The paths of the locks that this agent held or was waiting for when it crashed, and did not hold when it started again. */
  readonly lostLocks?: () => Promise<ReadonlySet<string>>
  /** Whether a name in a directory (its real path) is one that outputs must not touch. */
  isReserved(realParent: string, name: string): boolean
  readonly records: DeliveredRecords | undefined
  /** Whether a file has the bytes of a content, by that content's manifest. Undefined if the host lacks it, or cannot read the file. */
  readonly isContent?: (id: string, path: NativePath) => Promise<boolean | undefined>
  /** Receives the events that are worth logging. */
  tell(event: OutputEvent): void
  /** Follows the writing of a file, to write it back early. Without this, a file goes to the disk when it is synced. */
  readonly followCopy?: (handle: FileHandle, contentBytes: number) => FileCopy
  /** Runs batches of calls in another thread. Without this, writes block the calling thread. */
  readonly runBatch?: RunBatch
}

/** Something that happened to files of the machine. */
export type OutputEvent =
  // A directory is replaced whole. `removes` counts its files that the source lacks.
  | { readonly what: 'replacing'; readonly path: string; readonly removes: number }
  // Delivered files that the source now lacks were kept, because they were changed locally.
  | { readonly what: 'kept'; readonly path: string; readonly files: number }
  // The machine's own or edited files were saved before they were replaced or removed.
  | { readonly what: 'rescued'; readonly path: string; readonly files: number; readonly folder: string }
  // The record could not be written, so the delivered files count as the machine's own.
  | { readonly what: 'unrecorded'; readonly path: string; readonly reason: string }

/** One output in progress. */
export interface Job {
  readonly source: OutputSource
  readonly host: OutputHost
  readonly placing: Placing
  readonly attributes: FileAttributes | undefined
  readonly rights: OrderedRights
  readonly mayReplace: boolean
  readonly isRelease: boolean
  readonly spared: readonly string[]
  /** The directory that holds the destination, and the destination's name in it. Links are already resolved as far as they are followed. */
  readonly parent: Directory
  readonly name: string
  readonly directories: Directories
  readonly readOnly: ReadOnly
  readonly roots: Roots
  readonly mounts: Mounts
  readonly entries: Entries
  /** The record of earlier deliveries to this destination, without the unchanged entries. */
  readonly before: Delivered | undefined
  readonly unchanged: Unchanged
  /** Set if an existing directory is replaced in one step. */
  readonly old: OldDirectory | undefined
  /** See `OutputRequest.similar`. */
  readonly similar: readonly string[]
  readonly isGet: boolean
  /** The destination has a record that cannot be read. */
  readonly isListDamaged: boolean
  /** See `OutputRequest.otherUsers`. */
  readonly otherUsers: readonly number[]
  /** See `OutputRequest.keepsNoList`. */
  readonly keepsNoList: boolean
  /** See `OutputRequest.rescueRoots`. */
  readonly rescueRoots?: readonly string[]
  /** For `PlacedFiles.warnings`. */
  readonly warnings: string[]
}

/** The plan for one entry of the content. */
export interface Step extends PlannedEntry {
  /** For a new directory: how many of the next entries are below it. Their steps are made when they are needed (inner-steps.ts). */
  readonly inner: number
  /** The existing directory in which the entry is placed, as a path for `Directories`. */
  readonly home: string
  /** Its path below `home`. It has several names if the directories on the way are new. */
  readonly below: string
  /**
   * - `keep`: it is already right, except perhaps for its rights.
   * - `make`: it is staged and then renamed.
   * - `fill`: the existing file is overwritten in place.
   * - `given`: the source's own copy has become the file.
   */
  readonly action: 'keep' | 'make' | 'fill' | 'given'
  readonly rights: Rights
  /** The entry that currently has this name on the disk. */
  readonly found: Look | undefined
  /** The existing entry must go first, because a rename cannot swap a directory for a file, or a file for a directory. */
  readonly isInTheWay: boolean
  /** A delivery had put it there, and it was changed locally since. */
  readonly isChangedHere: boolean
  /** The entry to record; undefined for a directory that belongs to the machine. */
  readonly record: DeliveredEntry | undefined
  /** `record` is already recorded. */
  readonly isKnown: boolean
  /** The change that an interrupted output of the same content made here. It counts as made by this one. */
  readonly mark: Mark | undefined
}

/** The way to run batches for a number of entries. */
export function batchesOf({ host: { runBatch = runBatchHere } }: Pick<Job, 'host'>, count: number): RunBatch {
  return count < MIN_BATCH_ENTRIES ? runBatchInPool(runBatch) : runBatch
}

/** For each directory that gets new entries, the first step that makes one. */
export function firstOfEachHome(steps: readonly Step[]): Step[] {
  const first = new Map<string, Step>()
  for (const step of steps) if (step.action === 'make' && !first.has(step.home)) first.set(step.home, step)
  return [...first.values()]
}

/** Converts a path below the destination to a path below the destination's parent. */
export function pathIn({ name }: Pick<Job, 'name'>, path: string): string {
  return path === '' ? name : `${name}/${path}`
}

/** The path of an inner entry relative to the step's own entry, with a leading slash. */
export function pathBelow({ entry }: Step, path: string): string {
  return entry.path === '' ? `/${path}` : path.slice(entry.path.length)
}

/** The full path of an entry, for messages. */
export function shownPath({ parent, name }: Pick<Job, 'parent' | 'name'>, path: string): string {
  return join(parent.real, name, path)
}

/** Splits a path into its directory, '' for none, and its last name. */
export function splitPath(path: string): [directory: string, name: string] {
  const slash = path.lastIndexOf('/')
  return slash < 0 ? ['', path] : [path.slice(0, slash), path.slice(slash + 1)]
}

/** The first name of a relative path. */
export function topOf(path: string): string {
  return path.split('/', 1)[0]!
}

/** The entries that were set aside as unchanged. */
export interface Unchanged {
  /** How many of them are files. */
  readonly files: number
  /** The looks of the entries, by their indexes. */
  readonly looks: Looks
  /** Reads their lines of the record. */
  lines(): AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** The directory that an output replaces in one step, by the indexes of the content's entries. */
export interface OldDirectory {
  /** The looks of the old entries at the content's paths. An entry behind a link counts as a failed look. */
  readonly looks: Looks
  /** The rights for an entry that replaces a file or directory of the same kind; undefined if the old one is not in the record. */
  rightsAt(index: number): Rights | undefined
  isChangedAt(index: number): boolean
  readonly hasOwnFiles: boolean
  /**
   * The old directory has every entry of the content at the right size, and this member wrote none of its files. So another member may
   * already have delivered the same content.
   */
  readonly mayBeEqual: boolean
  /** Undefined if it has none that can be trusted. */
  readonly record: OpenRecord | undefined
}

/** Follows the writes to one file, so that they reach the disk while more are made. */
export interface FileCopy {
  /** Notes that a range was written. Resolves when the next range may be written. */
  wrote(position: number, bytes: number): Promise<void>
  /** Syncs the file. Also rejects if an earlier write to the disk has failed. */
  sync(): Promise<void>
  /** Resolves once the file may be closed. */
  stop(): Promise<void>
}
