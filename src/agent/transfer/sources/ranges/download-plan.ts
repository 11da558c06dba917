/** The input of a download: which bytes of a content are on this node already, and which objects have the others. */
import type { RangeVersion } from './range-version.ts'

/** Shorter contents come by one request: more connections would save less than they cost. */
export const MIN_RANGED_BYTES: number = 16 * 1024 * 1024

/** A file on the web, an object of S3 or a blob. Its bytes are one stretch of the content. */
export interface RemoteObject {
  /** Its present URL, whose signature may have been renewed. */
  readonly url: () => string
  /** Gives the URL with a new signature, or undefined. A refused range is asked for once more with it. */
  readonly renewUrl?: () => Promise<string | undefined>
  readonly headers: Readonly<Record<string, string>>
  /** Its name in messages, without credentials. */
  readonly location: string
  /** Undefined if ranges of one version cannot be asked for. */
  readonly version: RangeVersion | undefined
  /** The place of its first byte in the content, and its length. */
  readonly position: number
  readonly bytes: number
  /** No request begins after this time if that can be avoided, ms since 1970. */
  readonly lastRequestAt: number
  /** Opens it as one stream, where ranges do not work. The errors of this stream are those that the user sees. */
  readonly stream: (offset: number, signal: AbortSignal) => Promise<ObjectStream>
}

/** The bytes of an object up to its end. The download counts them. */
export interface ObjectStream {
  /** Its first byte in the object: the one that was asked for, or an earlier one. */
  readonly offset: number
  /** Its version is not proved, so it begins at 0 and has to repeat all bytes that have come before. */
  readonly isUnproved?: boolean
  readonly chunks: AsyncIterable<Uint8Array>
}

/** Bytes of the content, from `position` to before `end`, that have to come from an object. */
export interface Gap {
  readonly object: RemoteObject
  readonly position: number
  readonly end: number
}

/** The whole content in order: bytes that are here, each valid until the next step is asked for, and gaps. */
export type DownloadPlan = () => AsyncIterable<Uint8Array | Gap> | Iterable<Uint8Array | Gap>
