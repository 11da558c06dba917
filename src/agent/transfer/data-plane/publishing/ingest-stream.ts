/** The input of an ingest: a stream of bytes, with the facts that are known about it in advance. */
import type { Manifest } from '../../../../core/content/index.ts'
import type { FileList } from '../../../../outputs/disk/file-list.ts'
import type { Download } from '../../sources/ranges/download-target.ts'
import type { KeptBytes } from '../../store/placed/kept-bytes.ts'
import type { PlacedSource } from '../../store/placed/placed-source.ts'
import type { VerifiedContent } from '../plane-types.ts'
import type { SourceMeter } from '../meters/source-meter.ts'
import type { Digests } from './digest-check.ts'

/** A stream to read, with the facts that are known in advance. */
export interface IngestStream {
  readonly totalBytes: number | undefined
  readonly treeBytes: number
  readonly name: string
  readonly mediaType: string
  readonly chunks: AsyncIterable<Uint8Array>
  /** Set if lanes download the source. `totalBytes` is then known, and `chunks` is not read. */
  readonly download?: Download
  /** A pause of the source ends a chunk, so that receivers get all bytes without waiting for the next ones. */
  readonly isUrgent?: boolean
  /** The disk space that the content takes, if it is sparse. */
  readonly diskBytes?: number
  /** The parts of the source that were left out, with the reasons. */
  readonly warnings?: readonly string[]
  /** The digest that the whole content must have, or the digests of its files. */
  readonly digest?: Digests
  /** See `UrlInput`. */
  readonly onVerified?: (content: VerifiedContent) => void
  /** Whether the content is read for container images. */
  readonly isForImages?: boolean
  /** See `NewContent`. */
  readonly sentFrom?: string
  /** Set if the bytes come from files of this machine. */
  readonly origin?: Origin
  /** Set for a directory whose chunks are known. Its bytes stay in its files, and `chunks` is not read. */
  readonly known?: { readonly manifest: Manifest; readonly source: PlacedSource; readonly kept: KeptBytes | undefined }
}

export interface Origin {
  readonly path: string
  readonly files: FileList
  /** The marks of each file. See `marksOf` in steady-file.ts. */
  readonly marks: readonly (number | undefined)[]
  /** The encoded tree of a directory. */
  readonly tree?: Uint8Array
  /** See `TreeStream`. */
  readonly isInUse?: boolean
  /** The store keeps a copy. Otherwise the bytes may stay in the files. */
  readonly isKept: boolean
}

/** A stream that is being read. */
export interface Reading extends IngestStream {
  /** The ingest reports to this meter the bytes that it reads and the time that it waits for them, also during a download. */
  readonly meter: SourceMeter
  readonly signal: AbortSignal
}
