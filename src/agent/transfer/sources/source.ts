/**
 * A source is a place outside the cluster from which a content comes when no node has it. The one node that fetches reads it once, from
 * beginning to end or in ranges (ranges/). A source knows nothing of chunks, stores or swarms.
 *
 * testing/source-conformance.ts checks the contract below on every kind of source.
 */

/**
 * Identifies one version of a source, as text that only the same kind of source understands. It is kept beside a partial content, so that a
 * later run can resume, or refuse to if the source has changed.
 */
export type Validator = string

interface FetchOptions {
  /** Ends the fetch, and every connection or file that it holds, with `cancelled`. */
  readonly signal: AbortSignal
  /**
   * The caller expects a large content, which it will read in ranges. The source is then asked for one byte at first, so that none are
   * sent in vain. That would use up a URL that works only once.
   */
  readonly expectsRanges?: boolean
}

export interface OpenOptions extends FetchOptions {
  /** The first byte wanted; 0 when left out. Above 0 it needs the validator of the bytes before it. */
  readonly offset?: number
  /** The version that must still be there; otherwise `source-changed`. */
  readonly validator?: Validator
  /** The bytes just before the offset, if the caller has them. A source that cannot prove where a transfer begins compares them. */
  readonly lastBytes?: Uint8Array
}

/** The wanted range of a content that the caller verifies as a whole by its digest. */
export interface PartOptions extends FetchOptions {
  /** The first byte wanted. */
  readonly offset: number
  /** The byte before which it ends; the end of the content when left out. */
  readonly end?: number
}

/** A place to read one content from; it can be opened any number of times, also at the same time. */
export interface VersionedSource {
  /** The location as it may be shown and logged: without credentials. */
  readonly location: string
  /**
   * Starts reading; resolves once the source has answered. The stream must then be read, or the signal aborted: until then it
   * holds a connection or a file. Rejects with a PolycastError.
   */
  open(options: OpenOptions): Promise<SourceStream>
  /** Like `open`, by one conditional request. Undefined if the source still has the version that the caller holds whole. */
  openIfChanged(held: Validator, options: FetchOptions): Promise<SourceStream | undefined>
}

/** A source that can also give parts, as blobs need. */
export interface Source extends VersionedSource {
  /**
   * Starts reading a part of any version. The digest of the whole tells whether the parts fit, so a fetch can resume even at servers that
   * send no validators.
   */
  openPart(options: PartOptions): Promise<SourceStream>
}

export interface SourceStream {
  /** Size of the whole content, also when opened at an offset; undefined when the source does not tell. */
  readonly totalBytes: number | undefined
  /** The content's name: one path component, never empty. */
  readonly name: string
  /** Media type without parameters, `application/octet-stream` when unknown. */
  readonly mediaType: string
  /**
   * The version of the last answer, which is the content's version once it was read to its end.
   * Undefined when a later run could not tell whether the source has changed.
   */
  readonly validator: Validator | undefined
  /** The source has begun before the offset: those bytes are read and dropped. */
  readonly ignoresRanges?: boolean
  /** The body has no length and ends with its connection, and the source cannot be asked for more. So a cut would go unnoticed. */
  readonly mayBeCut?: boolean
  /** The source says that it gives ranges, or has just given one. */
  readonly ranges?: 'offered' | 'given'
  /**
   * The bytes from the offset on, in order, each exactly once. An array is valid until the next one is requested.
   * The iteration ends only when the content is whole, and otherwise throws a PolycastError. It can be read once. Leaving the loop early
   * closes everything.
   */
  readonly chunks: AsyncIterable<Uint8Array>
}
