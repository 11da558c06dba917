/**
 * How a content is put onto a machine: rights, owner, times, and the fate of files that the source lacks. This is plain data. It travels
 * from the order through the origin's ledger to each receiver's store, which writes the files.
 */

/** The placing options of an order. docs/operating/deliveries.md gives the defaults. */
export interface Placing {
  /** Permission bits in octal, such as `0640`, instead of the source's. Directories also get the execute bit for each read bit. */
  mode?: string
  /** User and group, each a name or a number of the receiving machine. */
  owner?: string
  group?: string
  /** Every entry keeps the mtime that it has at the source. */
  times?: boolean
  /** A directory loses everything that the source lacks, not only files of earlier deliveries. */
  delete?: boolean
  /** A directory is replaced whole, in one step. With `delete` too, its own, edited and excluded files are discarded. */
  replace?: boolean
  /** The most files and links that may be removed: a number, or a share such as `10%`. With more, nothing is changed. */
  maxDelete?: string
  /** The rules by which the source was chosen (selection.ts). Paths that they exclude are never removed. */
  spare?: readonly string[]
  /** The content is the fingerprints of the source. Nothing is written, and the receipt has a preview. */
  dryRun?: true
  /** The codes of the hazards that the order allows (core/lib/hazards/hazard-table.ts). */
  allow?: readonly string[]
  /** The id of the source's path or URL (hazards/source-lineage.ts). An order of 0.6.0 has none. */
  sourceId?: string
  /** The source's name, with its final slash if it had one. Set if rsync would write elsewhere (hazards/misread-slashes.ts). */
  typedName?: string
  /** For a release: its destination was typed with a slash at the end. */
  hasSlash?: true
  /** For a release: the paths that are not shared any more, although the running release may link them. */
  unshared?: readonly string[]
  /** The source is a URL, so the modes in its tree are only defaults, and the receiver's umask applies to them. */
  hasNoModes?: true
  /** The source is read with credentials, so its entries count as closed to all but their owner (private-source.ts). */
  isPrivate?: true
  /** No file inherits set-uid, set-gid or capabilities from the one that it replaces. The receiver decides this, not the order. */
  isUnprivileged?: true
}

/**
 * The fields of a placing that an agent of 0.6.0 may ignore, so they have a signature of their own. It has no checks for hazards, and
 * applies no umask.
 */
export const CHECK_FIELDS = ['allow', 'sourceId', 'typedName', 'hasSlash', 'unshared', 'hasNoModes'] as const

/** The attributes of the delivered file or directory itself at its source. Those of a directory's entries are in its tree. */
export interface FileAttributes {
  /** Permission bits, with the sticky bit of a directory. */
  mode: number
  /** Milliseconds since 1970. */
  modifiedAtMs: number
  /** Each entry at the top of the content is a source of its own. The destination only holds them, and takes nothing from the order. */
  hasSeveralSources?: true
}

/** How a content is to be written to a path of this machine. */
export interface OutputRequest {
  /** Replaces existing files. In a directory they are replaced one by one. */
  overwrite?: boolean
  placing?: Placing
  /** A `get` asks for the output. It may write into a release, as hooks do. */
  isGet?: true
  attributes?: FileAttributes
  /** The destination's real path must be below one of these directories, and links are followed there. If absent, it may be anywhere. */
  roots?: readonly string[]
  /** The destination is the real path of a release's folder, or of its single file. No link is followed; one in the way is replaced. */
  isRelease?: boolean
  /** Paths below the destination that stay untouched, with everything in them, because newer deliveries have written them. */
  spared?: readonly string[]
  /** The host itself has chosen the destination, which may lie among its own files. No order can set this. */
  mayBeReserved?: boolean
  /** The content was fetched for this output a moment ago. Files that the fetch found unchanged are not looked at a second time. */
  followsFetch?: boolean
  /** Paths that may hold the same files, such as the release before. Equal files share their blocks where the file system can do that. */
  similar?: readonly string[]
  /** The other users who have delivered to the destination since this one, each with a list of their own (ssh/shared/other-lists.ts). */
  otherUsers?: readonly number[]
  /** The list of delivered files does not outlast the command, as with `--ssh-clean`. So a missing list proves no first delivery. */
  keepsNoList?: boolean
  /** The folders that may take the machine's own files before they are replaced or removed, the best first. Without them none is saved. */
  rescueRoots?: readonly string[]
  /** Set for a member. It takes the destination's lock before it changes anything, because other members may share the destination. */
  writer?: LockOwner
  /** For an order that the agent had begun before it restarted: when it had accepted it, in milliseconds since 1970; 0 if unknown. */
  resumedFrom?: number
}

/** An agent, as the others that share a destination know it. */
export interface LockOwner {
  readonly name: string
  /** The name that a waiting writer is told, if it is not the member's. */
  readonly shownName?: string
  /** Sixteen hex digits. No two running agents have the same, and a restart keeps them. */
  readonly id: string
}

/** Counts of a destination's files and symbolic links, by outcome. */
export interface PlacedFiles {
  /** Files and links that are new or were replaced. */
  written: number
  /** Already equal to the source's, and not touched. */
  unchanged: number
  /** No longer in the source. Only files of earlier deliveries are removed, unless `delete` is set. */
  removed: number
  /** The written files that had been changed on this machine since the last delivery. */
  changedHere: number
  /** The machine's own and edited files that were replaced or removed. */
  rescued?: Rescued
  /** Entries that were moved out of the way and could not be removed. They lie in a directory named `.polycast-…`. */
  left?: PathList
  /** The files and directories that more users may read than before. */
  opened?: PathList
  /** The unchanged files that were in place although this member had not written them. */
  found?: number
  /** For a release: the other member that has written its folder, as the shared history says. An output itself cannot know that. */
  writtenBy?: string
  /** Sentences about anything that was not done as ordered. */
  warnings?: readonly string[]
}

/** Paths below a destination. `paths` has only the first ones of a long list. */
export interface PathList {
  count: number
  paths: readonly string[]
}

/** Files that are kept outside their destination. Each has its whole real path below `folder`. */
export interface Rescued extends PathList {
  folder: string
}

/** The changes that an output would make to the files and symbolic links of a destination. */
export interface Preview {
  /** Files and links that would be new. */
  written: PathList
  replaced: PathList
  /** Entries that keep their bytes, but get different rights or a different mtime. */
  adjusted: PathList
  removed: PathList
  unchanged: number
  /** Bytes of the written and replaced files that are not in their place yet. Fewer may travel, if the machine has them elsewhere. */
  lackingBytes: number
  /** The machine's own and edited files that would be kept, in a new folder below this one. */
  rescued?: Rescued
  /** Entries that should be removed and cannot be. */
  left?: PathList
  /** The files and directories that more users could read than before. */
  opened?: PathList
}

/** How an output ended. */
export interface OutputResult {
  /** `reflink`: its blocks are shared with the store's copy; `move`: the store's copy became it; `copy`. */
  method: string
  files?: PlacedFiles
}
