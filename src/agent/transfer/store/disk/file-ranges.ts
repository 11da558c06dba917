/** The store's files as other threads see them. These values are plain data, so they can be sent to a lane. */
import { constants } from 'node:fs'

/** A file of the machine may have been replaced by a link, or by a pipe whose opening would wait. */
export const READ_FLAGS: number = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK

/** Consecutive bytes of a file. */
export interface FileRange {
  readonly path: string
  /** Set while a sender holds the file open. The path may then lead elsewhere. */
  readonly fd?: number
  readonly position: number
  readonly bytes: number
}

/** Where consecutive bytes of a content lie at this moment. A reader must expect that they have moved since. */
export interface ByteLocation {
  readonly ranges: readonly FileRange[]
  /** Some lie in files of the machine, which anybody may change. */
  readonly mustVerify: boolean
}

/** The open data file of a content. */
export interface WritableFile {
  readonly fd: number
  readonly path: string
  /** Its unwritten ranges are holes, so zeros need not be written. */
  readonly hasHoles: boolean
}

/** A data file that other threads write to, until `release` is called. */
export interface SharedWriting {
  readonly file: WritableFile
  readonly release: () => void
}
