/** What a node remembers of where contents came from, as those who bring contents here need it. The catalog keeps it. */

/** The content that a URL stood for when it was last fetched, and the source's version of it, where it names one. */
export interface KnownName {
  readonly contentId: string
  readonly version?: string
}

/** A thing to remember: which content a URL, a digest or a path stands for. */
export type KnownRecord =
  | { t: 'name'; url: string; contentId: string; version?: string }
  | { t: 'digest'; digest: string; contentId: string }
  | { t: 'path'; path: string; stamp: string; contentId: string }
  /** Members of this selector were given the content; an empty one stands for whoever proves at its source that he may have it. */
  | { t: 'given'; contentId: string; to: string }

/** What is remembered. */
export interface KnownContents {
  /** What a URL stood for when it was last fetched. */
  nameOf(url: string): KnownName | undefined
  /** The content id whose bytes were found to have a digest (`sha256:…`, `blake3:…`). */
  contentOfDigest(digest: string): string | undefined
  /** The content id that was read from a file when it looked like this (path-stamp.ts). */
  contentOfPath(path: string, stamp: string): string | undefined
  /** What a path was when it was last read, and its content. */
  knownPath(path: string): { readonly stamp: string; readonly contentId: string } | undefined
  /** Remembers it at once; resolves when that outlives the process. */
  record(record: KnownRecord): Promise<void>
}
