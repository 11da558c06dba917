import type { FileList } from './disk/file-list.ts'
import type { Looks } from './disk/looks.ts'
import type { Paths } from './disk/path-column.ts'

/** The content that an output writes. An agent's store implements this, and so does a client of an agent's API. */
export interface OutputSource {
  readonly id: string
  readonly totalBytes: number
  /** Length of the encoded tree that it begins with; 0 for a file. */
  readonly treeBytes: number
  /** Reads verified bytes of the content. The result may lie in `spare`, which saves a new buffer. */
  readBytes(offset: number, length: number, spare?: Uint8Array): Promise<Uint8Array>
  /** Yields a range's verified bytes, if the source has a cheaper way than `readBytes`. A piece is valid until the next is asked for. */
  readPieces?(offset: number, length: number): AsyncIterable<Uint8Array>
  /**
   * An id for a range that is known without reading it, or undefined if there is none. Equal ids prove equal bytes. Equal bytes may have
   * different ids.
   */
  rangeId(offset: number, length: number): string | undefined
  /** The looks at files of the destination that the source took a moment ago, if it has any. The caller may free them. */
  takeRecentLooks?(): RecentLooks | undefined
  /**
   * Stops reading these ranges from the destination's files, because they are about to be replaced. Without `isRequired`, a source that
   * has no room for copies may go on reading them there.
   */
  detach?(ranges: readonly Range[], isRequired: boolean): Promise<void>
  /** Reports that a range can be read from its new file. */
  wrote?(offset: number, bytes: number): void
  /** Called before staged files are removed, so that the source can save their bytes. With false they stay. */
  mayUnstage?(): Promise<boolean>
  /** The most bytes that new files can take on the disk of a directory, including those that the source would free for them. */
  roomAt?(path: string): Promise<number>
  /** Makes the new file `path` with the whole content without copying its bytes; false, and no file, where that is not possible. */
  cloneTo(path: string): Promise<boolean>
  /**
   * Gives away the store's own copy of the whole content. `prepare` sets its rights, and then it is renamed to `path`. An existing file is
   * replaced only with `replaces`. Returns false, with nothing changed, if there is no copy to give.
   */
  giveTo(path: string, replaces: boolean, prepare: (fd: number) => Promise<void>): Promise<boolean>
  /**
   * Reports that those of `files` that begin at `start` or later are synced and hold the content's bytes, so the store may drop its own
   * copy. They are in the content's order, and have real paths. While they are staged, the same list may come with ever lower starts.
   * The last call has their final names and their stamps.
   */
  liesIn?(files: FileList, start: number): Promise<void>
}

export interface RecentLooks {
  /** Real paths. */
  readonly paths: Paths
  readonly looks: Looks
  /** When the first was taken, in milliseconds since 1970. */
  readonly begunAt: number
}

/** The range of a content's bytes that belongs to one file. */
export interface Range {
  readonly offset: number
  readonly bytes: number
}
