/** The facts that the checks of a plan read. An agent gathers them from its disk (job-facts.ts), and the direct way from a host's shell. */
import { dirname } from 'node:path/posix'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import type { TreeEntry } from '../../core/content/tree.ts'
import type { Look } from '../../system/files/look.ts'
import type { Step } from '../job.ts'
import type { RemovedFiles } from '../path-tally.ts'
import type { Entries } from '../phases/planned-entries.ts'
import type { Terms } from '../phases/step-rules.ts'

/** A plan, and its destination. The functions are called only for an unusual plan, so an ordinary one costs no further look. */
export interface PlanFacts extends Pick<Terms, 'placing' | 'attributes' | 'before' | 'rights' | 'isRelease'> {
  /** The destination's real path. */
  readonly path: string
  readonly entries: Entries
  readonly removed: RemovedFiles
  readonly hasChanges: boolean
  /** The plan is that of a get, which has no source id. */
  readonly isGet?: boolean
  /** The list of delivered files is there, and cannot be read. */
  readonly isListDamaged: boolean
  /** The other users who have delivered to the destination since this one, each with a list of their own. */
  readonly otherUsers: readonly number[]
  /** See `OutputRequest.keepsNoList`. */
  readonly keepsNoList: boolean
  /** The mount points that /etc/fstab lists, and that have nothing mounted. */
  readonly absentDisks: readonly string[]
  /** For a release: the path at which the one in use has the content, and whether a path there has entries or bytes. */
  readonly inUse?: { readonly path: string; isFilled(path: string): Promise<boolean> }
  /** Undefined if the writer may give files to any owner and group, as root may. */
  readonly writer: Writer | undefined
  readonly machine: MachineProbes
  readonly steps: readonly Step[]
  /** The steps with those below new directories, in the content's order. */
  stepsWithInner(): Iterable<Step>
  /** The steps that put an entry of this kind in the place of an existing entry. */
  replacing(kind: TreeEntry['kind']): Iterable<Step>
  /** Whether the destination has a file or link at the path of an entry, and whether the last source has written one there. */
  isFound(index: number): boolean
  isRecorded(index: number): boolean
}

/** The user who writes the files. */
export interface Writer {
  readonly uid: number
  readonly groups: readonly number[]
  /** A new file always gets the group of its directory, as on BSD and macOS. */
  readonly inheritsGroups: boolean
}

/** Questions to the receiving machine. All paths are absolute. */
export interface MachineProbes {
  /** Those of the paths that lead somewhere, through any links. A path that may not be looked at counts too. */
  existing(paths: readonly string[]): Promise<Set<string>>
  isDirectory(path: string): Promise<boolean>
  /** The entries of some directories. */
  inside(directories: readonly string[]): Promise<{ path: string; isDirectory: boolean }[]>
  /** The directory in which a step's new entry is made. */
  homeOf(step: Step): Promise<Look | undefined>
  /** The existing directories above the destination, the innermost first. */
  directoriesAbove(): Promise<Look[]>
  /** The paths of those replaced programs that have capabilities which the writer cannot give to a new file. */
  losingCapabilities(programs: readonly Step[]): Promise<string[]>
  /** The destination of the release that the path belongs to, if there is one. */
  releasesAbove(): Promise<string | undefined>
  /** Whether the destination, or its parent, has a history of releases. */
  hasHistory(directory: string): Promise<boolean>
  /** Whether a delivery has written the destination's parent as a whole. */
  isParentDelivered(): Promise<boolean>
}

/** Returns the refusal if a plan meets its hazard. */
export type PlanCheck = (facts: PlanFacts) => HazardRefusal | undefined | Promise<HazardRefusal | undefined>

/** Whether earlier deliveries may have left files that the list lacks. */
export function isListInDoubt({ before, isListDamaged, otherUsers }: Pick<PlanFacts, 'before' | 'isListDamaged' | 'otherUsers'>): boolean {
  return isListDamaged || otherUsers.length > 0 || before?.isPartial === true
}

/** The indexes of the entries that are whole sources: each of several, or the content itself. */
export function wholeSources({ entries, attributes }: Pick<PlanFacts, 'entries' | 'attributes'>): number[] {
  return attributes?.hasSeveralSources === true ? entries.childrenOf(0) : [0]
}

/** The indexes of the files and links at or below an entry. */
export function* filesOf(entries: Entries, top: number): Generator<number, void> {
  for (let index = top, end = entries.endOf(top); index < end; index++) if (entries.kindAt(index) !== 'directory') yield index
}

/** The paths above an absolute one, the innermost first. */
export function pathsAbove(path: string): string[] {
  return path === '/' ? [] : [dirname(path), ...pathsAbove(dirname(path))]
}

/** A path for a message, with the number of the others. */
export function andMore(first: string, count: number): string {
  return count === 1 ? first : `${first} and ${count - 1} more`
}
