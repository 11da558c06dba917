import type { FileList } from './disk/file-list.ts'
import type { Stamp } from './disk/look.ts'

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
  /** The looks at files of the destination that the source took a moment ago, if it has any. Each is given only once. */
  takeRecentLooks?(): Pick<FileList, 'paths' | 'looks'> | undefined
  /**
   * Stops reading these ranges from the destination's files, because they are about to be replaced. Without `isRequired`, a source that
   * has no room for copies may go on reading them there.
   */
  detach?(ranges: readonly Range[], isRequired: boolean): Promise<void>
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
   * Reports that the synced file `path` now holds the content's bytes from `offset` on, so the store may drop its own copy. It is called
   * again when the file is renamed. With a `stamp` the path is a real one, and the file need not be looked at.
   */
  liesAt(path: string, offset: number, bytes: number, stamp?: Stamp): Promise<void>
  /** As `liesAt`, for the files that an earlier delivery wrote and that stay as they are. It is called before `liesAt`. */
  staysIn?(files: FileList): void
}

/** The range of a content's bytes that belongs to one file. */
export interface Range {
  readonly offset: number
  readonly bytes: number
}
