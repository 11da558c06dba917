/** The contents of the fake data plane: whole buffers in pieces of a fixed length. Their ids are plain hashes, not those of manifests. */
import { createHash } from 'node:crypto'

/** The unit that fake transfers move and reuse. */
export const PIECE_BYTES = 1024

/** A source that a test controls. */
export interface FakeSource {
  bytes: Buffer
  /** How often it was fetched. */
  fetches: number
  /** How often it said that nothing had changed. */
  unchanged: number
  /** The source answers no request before this resolves. */
  answers?: Promise<void>
  /** The error of a source that cannot be reached or refuses. */
  failure?: Error
  /** The source names no versions. */
  isNameless?: boolean
  /** The headers of the last request. */
  headers: Readonly<Record<string, string>> | undefined
  /** Bytes sent, without those that the reader already had. */
  sentBytes?: number
  /** Refuses requests by their headers. */
  refuses?: (headers: Readonly<Record<string, string>> | undefined) => Error | undefined
  /** Holds back the end of the fetch until it resolves; a rejection is the source's failure. */
  gate?: Promise<void>
}

/** One content in a fake store. */
export interface Content {
  id: string
  aliases: string[]
  name: string
  bytes: Buffer
  have: Set<number>
  isSealed: boolean
  pinned: boolean
  isForImages?: boolean
}

/** The data that survives a crash of its node. */
export interface FakeDisk {
  readonly directory: string
  readonly contents: Map<string, Content>
}

/** The id of sealed bytes. */
export function idOf(bytes: Buffer): string {
  return createHash('sha256').update('content').update(bytes).digest('hex')
}

/** The number of pieces of a buffer. */
export function pieceCount(bytes: Buffer): number {
  return Math.ceil(bytes.length / PIECE_BYTES)
}

/** One piece of bytes. */
export function pieceAt(bytes: Buffer, index: number): Buffer {
  return bytes.subarray(index * PIECE_BYTES, (index + 1) * PIECE_BYTES)
}
