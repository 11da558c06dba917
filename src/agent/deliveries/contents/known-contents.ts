/** A node's memory of where its contents came from. The ledger keeps it; this is the part that the modules of this folder need. */
import type { KnownRights, RightsRecord } from './source-rights.ts'

/** The content that a URL stood for when it was last fetched, and the source's version of it, if it names one. */
export interface KnownName {
  readonly contentId: string
  readonly version?: string
  /** For the paths that a prefix itself left out, if there are any. */
  readonly rules?: readonly string[]
}

/** The parts of a source that its content lacks. */
export interface LeftOut {
  /** The parts that could not be delivered and why, one sentence each. */
  readonly warnings?: readonly string[]
  /** The rules of a prefix's ignore file, and one for each archived object. Receivers need them to spare those paths. */
  readonly rules?: readonly string[]
}

/** A thing to remember: which content a URL, a digest or a path stands for. */
export type KnownRecord =
  | ({ t: 'name'; url: string } & KnownName)
  | { t: 'digest'; digest: string; contentId: string }
  | { t: 'path'; path: string; stamp: string; contentId: string }
  /** The members of this selector were given the content. An empty selector means any member that proves its access at the source. */
  | { t: 'given'; contentId: string; to: string }
  | RightsRecord

/** Looks up and records the origins of contents. */
export interface KnownContents extends KnownRights {
  /** The content that a URL stood for when it was last fetched. */
  nameOf(url: string): KnownName | undefined
  /** The content id whose bytes were found to have a digest (`sha256:…`, `blake3:…`). */
  contentOfDigest(digest: string): string | undefined
  /** The content id that was read from a file when it had this stamp (path-stamp.ts). */
  contentOfPath(path: string, stamp: string): string | undefined
  /** The stamp and the content of a path when it was last read. */
  knownPath(path: string): { readonly stamp: string; readonly contentId: string } | undefined
  /** Applies the record at once. Resolves when it would survive the end of the process. */
  record(record: KnownRecord): Promise<void>
}
