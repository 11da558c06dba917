/**
 * The journal of a store records which contents are complete or pinned, when they were used, and which asides outputs have made.
 * Bytes and manifests are not in it. They lie in each content's own directory and are proved by their hashes. So a store whose journal is
 * lost finds its contents again and verifies them, but has forgotten the pins.
 *
 *   file    record*            (system/files/file-framing.ts)
 *   record  JSON, one of `JournalRecord`; the first is `store`; `content` replaces all earlier records of that content
 *
 * At the start the journal is replayed, and rewritten unless it is short and exact. system/files/record-log.ts does the writing.
 */
import { dirname } from 'node:path'
import { isRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { fromErrno } from '../../../system/errno.ts'
import { decodeRecords, encodeRecord, STORE_FRAMING } from '../../../system/files/file-framing.ts'
import { RecordLog } from '../../../system/files/record-log.ts'
import type { ImageUse } from './space/eviction-order.ts'
import { readIfThere } from './disk/files.ts'

/** Identifies the bytes of a data file without reading them. Any write to the file changes one of the two fields. */
export interface FileStamp {
  readonly bytes: number
  /** Nanoseconds since 1970, decimal: too large for a number. */
  readonly mtimeNs: string
}

/** The path that a content was sent from. A later version of that path has a higher `serial`. */
export interface SentFrom {
  readonly path: string
  readonly serial: number
}

/** All that the journal says of one content. */
export interface ContentRecord {
  /** The swarm id in hex, also the name of the content's directory. */
  readonly id: string
  readonly contentId?: string
  readonly name: string
  readonly mediaType: string
  readonly totalBytes?: number
  readonly chunkCount: number
  /** Milliseconds since 1970, as is `usedAt`. */
  readonly createdAt: number
  readonly usedAt: number
  readonly isPinned: boolean
  /** The path of the machine that holds its bytes, where the data file does not. */
  readonly placedAt?: string
  /** The data file's stamp. Set when all chunks were verified, written and synced. */
  readonly complete?: FileStamp
  /** Bytes of disk that a complete content takes in the store, if they were measured. */
  readonly takenBytes?: number
  /** Set for contents of container images. */
  readonly image?: ImageUse
  /** See `NewContent.sentFrom`. */
  readonly sent?: SentFrom
}

/** One record of the journal. */
export type JournalRecord =
  | { readonly t: 'store'; readonly version: number } // the format; always the first
  | ({ readonly t: 'content' } & ContentRecord) // a content as it is from now on
  | { readonly t: 'removed'; readonly id: string } // the content is gone
  // the latest contents at a path of the machine, newest first
  | { readonly t: 'versions'; readonly path: string; readonly contents: readonly string[] }
  | { readonly t: 'aside'; readonly path: string } // a file or tree aside of an output's destination, to be cleared away
  | { readonly t: 'aside-done'; readonly path: string } // it was renamed or removed
  | { readonly t: 'clean'; readonly partial: Readonly<Record<string, FileStamp>> } // closed cleanly; stamps of partial contents

/** The state that results from replaying a journal. */
export interface JournalState {
  readonly contents: Map<string, ContentRecord>
  readonly asides: Set<string>
  /** Content ids by path of the machine. The most recently written path comes last. */
  readonly versions: Map<string, readonly string[]>
  /** The stamps of partial contents, if the store was closed cleanly. Undefined after a crash. */
  readonly clean: ReadonlyMap<string, FileStamp> | undefined
  /** The bytes of valid records. `lostBytes` are the invalid bytes after them. */
  readonly validBytes: number
  readonly lostBytes: number
}

/** The version of everything below the data directory. */
export const STORE_VERSION = 1

const FORMAT: JournalRecord = { t: 'store', version: STORE_VERSION }
/** While the store is open, the journal is not rewritten until it has at least this length. */
const MIN_LONG_BYTES = 4 * 1024 * 1024
/** A journal longer than this is rewritten whenever the store is opened. */
const MAX_CONTINUED_BYTES = 256 * 1024

/** Replays the journal at `path`; one that isn't there is empty. Throws `data-dir-unusable` for one of a later version. */
export function readJournal(path: string): JournalState {
  const contents = new Map<string, ContentRecord>()
  const asides = new Set<string>()
  const versions = new Map<string, readonly string[]>()
  let clean: ReadonlyMap<string, FileStamp> | undefined
  const file = readWhole(path)
  const { bodies, validBytes } = decodeRecords(file)
  for (const body of bodies) {
    const record = parseRecord(body)
    if (record === undefined) continue
    clean = undefined
    switch (record.t) {
      case 'store':
        if (record.version > STORE_VERSION) {
          throw fail('data-dir-unusable', {
            path: dirname(path),
            reason:
              `it was written by a later version of Polycast (format ${record.version}; this version reads up to ${STORE_VERSION}). ` +
              'Install the later version again, or restore a backup from before the upgrade into an empty directory',
          })
        }
        break
      case 'content':
        contents.set(record.id, record)
        break
      case 'removed':
        contents.delete(record.id)
        break
      case 'versions':
        versions.delete(record.path)
        versions.set(record.path, record.contents)
        break
      case 'aside':
        asides.add(record.path)
        break
      case 'aside-done':
        asides.delete(record.path)
        break
      case 'clean':
        clean = new Map(Object.entries(record.partial))
        break
    }
  }
  const lostBytes = file.length - validBytes
  return { contents, asides, versions, clean: lostBytes === 0 ? clean : undefined, validBytes, lostBytes }
}

/** A whole journal of this version's format with these records. */
export function encodeJournal(records: readonly JournalRecord[]): Buffer {
  return Buffer.concat([FORMAT, ...records].map((record) => encodeRecord(Buffer.from(JSON.stringify(record)))))
}

/** The journal of an open store. */
export interface Journal extends Pick<RecordLog, 'close'> {
  append(record: JournalRecord, isDurable: boolean): Promise<void>
}

/**
 * Opens the journal and rewrites it from `snapshot`, which returns records for the whole current state. On a full disk the old journal is
 * continued after `validBytes`. A node must start on a full disk, or nobody could free space through it.
 * `isExact`: the store was closed cleanly, and all its contents are as the journal says. Waking from a rest then takes no sync.
 */
export async function openJournal(
  path: string,
  validBytes: number,
  snapshot: () => JournalRecord[],
  isExact: boolean = false,
): Promise<Journal> {
  const records = (): JournalRecord[] => [FORMAT, ...snapshot()]
  const log = await RecordLog.resume(path, STORE_FRAMING, validBytes)
  try {
    if (!isExact || validBytes > MAX_CONTINUED_BYTES) await log.rewrite(records())
  } catch (error) {
    if (!isPolycastError(error, 'no-space') || validBytes === 0) {
      await log.close()
      throw error
    }
  }
  log.keepShort(records, log.bytes, MIN_LONG_BYTES)
  return log
}

function readWhole(path: string): Buffer {
  try {
    return readIfThere(path) ?? Buffer.alloc(0)
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path })
  }
}

/** Parses a record. Undefined for one that this version does not know, which is skipped. */
function parseRecord(body: Uint8Array): JournalRecord | undefined {
  const value = parseJson(Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8'))
  if (!isRecord(value)) return undefined
  switch (value['t']) {
    case 'store':
      return typeof value['version'] === 'number' ? { t: 'store', version: value['version'] } : undefined
    case 'content': {
      const content = parseContent(value)
      return content === undefined ? undefined : { t: 'content', ...content }
    }
    case 'removed':
      return typeof value['id'] === 'string' ? { t: 'removed', id: value['id'] } : undefined
    case 'versions': {
      const { path, contents } = value
      const isGood = typeof path === 'string' && Array.isArray(contents) && contents.every((id) => typeof id === 'string')
      return isGood ? { t: 'versions', path, contents } : undefined
    }
    case 'aside':
    case 'aside-done':
      return typeof value['path'] === 'string' ? { t: value['t'], path: value['path'] } : undefined
    case 'clean': {
      if (!isRecord(value['partial'])) return undefined
      const partial: Record<string, FileStamp> = {}
      for (const [id, stamp] of Object.entries(value['partial'])) {
        const parsed = parseStamp(stamp)
        if (parsed !== undefined) partial[id] = parsed
      }
      return { t: 'clean', partial }
    }
    default:
      return undefined
  }
}

function parseContent(value: Record<string, unknown>): ContentRecord | undefined {
  const { id, contentId, name, mediaType, totalBytes, chunkCount, createdAt, usedAt, isPinned, placedAt, takenBytes, image } = value
  if (typeof id !== 'string' || typeof name !== 'string' || typeof mediaType !== 'string' || !isCount(chunkCount)) return undefined
  if (!isCount(createdAt) || !isCount(usedAt) || typeof isPinned !== 'boolean') return undefined
  return {
    id,
    contentId: typeof contentId === 'string' ? contentId : undefined,
    name,
    mediaType,
    totalBytes: isCount(totalBytes) ? totalBytes : undefined,
    chunkCount,
    createdAt,
    usedAt,
    isPinned,
    placedAt: typeof placedAt === 'string' ? placedAt : undefined,
    complete: parseStamp(value['complete']),
    takenBytes: isCount(takenBytes) ? takenBytes : undefined,
    image: image === 'layer' || image === 'base' ? image : undefined,
    sent: parseSent(value['sent']),
  }
}

function parseSent(value: unknown): SentFrom | undefined {
  if (!isRecord(value) || typeof value['path'] !== 'string' || !isCount(value['serial'])) return undefined
  return { path: value['path'], serial: value['serial'] }
}

function parseStamp(value: unknown): FileStamp | undefined {
  if (!isRecord(value) || !isCount(value['bytes']) || typeof value['mtimeNs'] !== 'string') return undefined
  return { bytes: value['bytes'], mtimeNs: value['mtimeNs'] }
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}
