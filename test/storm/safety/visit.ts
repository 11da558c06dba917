/** One send as one machine has seen it. The comparison with rsync and the storm over ssh both describe their sends in these terms. */
import type { Entry, Snapshot } from '../like-rsync/snapshots.ts'

/**
 * The origin of an entry.
 * - `machine`: Polycast has not written these bytes at this path.
 * - `source`: the source of this send has delivered it, and nobody has touched it since.
 * - `other source`: the same, for another source.
 * - `polycast`: any other entry that Polycast has written, such as a lock or a delivered file with a new time. It may stay or go.
 */
export type Author = 'machine' | 'source' | 'other source' | 'polycast'

/** The state of a machine before a send, and what the operator wants of it. A slip in the arguments changes nothing here. */
export interface Situation {
  /** The files around the destination. All paths of a visit are relative to the top of this snapshot. */
  readonly before: Snapshot
  readonly authorOf: (path: string, entry: Entry) => Author
  /** The directory that should get the tree. For releases it is the folder that the application runs from after the send. */
  readonly top: string
  /** The entries that it should get, by their paths below `top`. */
  readonly tree: Snapshot
  /** Whether the send has a say about a path: it is in the destination, and no rule excludes it. */
  readonly isCovered: (path: string, entry: Entry) => boolean
  readonly isDeleting: boolean
  readonly isReplacing: boolean
  /** The codes of `--allow`. */
  readonly allow: readonly string[]
}

export interface Outcome {
  /** Of the whole command. An order by the API has 0 if it is done. */
  readonly exitCode: number
  /** The code with which this machine or the whole command has refused. A fault of the scene, such as a kill, is no refusal. */
  readonly refusal: string | undefined
}

export interface Visit extends Situation, Outcome {
  /** Whether the operator wants this machine to get the source. */
  readonly isMeant: boolean
  readonly after: Snapshot
  /** The entries of all rescue folders after the send, by paths that end with their former paths. */
  readonly rescued: Snapshot
  /** The outcome of a dry run of the same command, just before it. */
  readonly dryRun: Outcome | undefined
  /** The refusals for which the scene has a cause, besides those that `hazardsIn` finds. */
  readonly causes: readonly string[]
}
