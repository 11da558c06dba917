/**
 * The knowledge of this node about blobs beyond its own store: who has and who reads those whose keeper it is, and which contents of its own have a
 * part of one. In a secured cluster it also has the locks of these contents (blob-locks.ts).
 *
 * It is a log of records, so that a keeper that was restarted sends nobody to a registry for what the cluster has. All of it may be wrong by
 * now: who uses it asks those that it names. No URL is in it, and no credential.
 */
import { asPolycastError } from '../errors.ts'
import type { ServiceLog } from './calls.ts'
import { remember } from '../remember.ts'
import { RecordLog } from './record-log.ts'

/** A blob that somebody has whole. */
export interface WholeBlob {
  readonly contentId: string
  readonly totalBytes: number
  /** Names of members that have it, or were about to. */
  readonly holders: readonly string[]
}

type BlobRecord =
  | ({ readonly t: 'whole'; readonly digest: string } & WholeBlob)
  /** Nobody has it any more. */
  | { readonly t: 'gone'; readonly digest: string }
  /** The node that reads it; none where there is no name. */
  | { readonly t: 'reader'; readonly digest: string; readonly reader?: string }
  /** Contents of this node that have some of it; none once it is whole. */
  | { readonly t: 'parts'; readonly digest: string; readonly parts: readonly string[] }
  /** The lock of a content of this node; not known where there is none. */
  | { readonly t: 'lock'; readonly contentId: string; readonly lock?: string }

/** Blobs that are remembered, the last ones: those of some thousand images. */
const MAX_WHOLE = 50_000
const MAX_READERS = 4_096
const MAX_PARTS = 1_024
/** A blob has two: one for its growing id, one for its content id. */
const MAX_LOCKS = 2 * MAX_WHOLE
/** Names for each blob: one of them will be there. */
const MAX_HOLDERS = 8
/** Parts of one blob: each reader that died has left one. */
const MAX_PARTS_OF_ONE = 4

/** The register of one data directory, opened by `BlobRegister.open`. */
export class BlobRegister {
  readonly #log: RecordLog
  readonly #service: ServiceLog
  readonly #state: State
  #isClosed = false

  private constructor(log: RecordLog, service: ServiceLog, state: State) {
    this.#log = log
    this.#service = service
    this.#state = state
  }

  /** Opens or creates the register at a path. Errors: data-dir-unusable, no-space. */
  static async open(path: string, service: ServiceLog): Promise<BlobRegister> {
    const state = new State()
    const log = await RecordLog.open(path, (record) => state.apply(record as BlobRecord))
    log.keepShort(() => state.records())
    return new BlobRegister(log, service, state)
  }

  /** The nodes that have a blob whole. */
  whole(digest: string): WholeBlob | undefined {
    return this.#state.whole.get(digest)
  }

  /** The node that was reading a blob when that was last heard of. */
  reader(digest: string): string | undefined {
    return this.#state.readers.get(digest)
  }

  /** Contents of this node that have some of a blob. */
  parts(digest: string): readonly string[] {
    return this.#state.parts.get(digest) ?? []
  }

  /** Blobs of which this node has such contents. */
  partial(): string[] {
    return [...this.#state.parts.keys()]
  }

  lock(contentId: string): string | undefined {
    return this.#state.locks.get(contentId)
  }

  noteLock(contentId: string, lock: string | undefined): void {
    if (this.lock(contentId) !== lock) this.#note({ t: 'lock', contentId, ...(lock === undefined ? {} : { lock }) })
  }

  /** Somebody has a blob whole, or is about to. */
  noteHolder(digest: string, { contentId, totalBytes }: Omit<WholeBlob, 'holders'>, holder: string): void {
    const known = this.whole(digest)
    const before = known?.contentId === contentId ? known.holders : []
    // A thousand that come together are not written down one by one: a few of them will do.
    if (before.includes(holder) || before.length >= MAX_HOLDERS) return
    this.#note({ t: 'whole', digest, contentId, totalBytes, holders: [...before, holder] })
  }

  /** Those who were named have it no more, and this one does. */
  replaceHolders(digest: string, blob: Omit<WholeBlob, 'holders'>, holder: string): void {
    this.#note({ t: 'whole', digest, contentId: blob.contentId, totalBytes: blob.totalBytes, holders: [holder] })
  }

  noteGone(digest: string): void {
    if (this.whole(digest) !== undefined) this.#note({ t: 'gone', digest })
  }

  noteReader(digest: string, reader: string | undefined): void {
    if (this.reader(digest) !== reader) this.#note({ t: 'reader', digest, ...(reader === undefined ? {} : { reader }) })
  }

  notePart(digest: string, contentId: string): void {
    const before = this.parts(digest)
    if (!before.includes(contentId)) this.#note({ t: 'parts', digest, parts: [...before, contentId].slice(-MAX_PARTS_OF_ONE) })
  }

  forgetPart(digest: string, contentId: string): void {
    const before = this.parts(digest)
    if (before.includes(contentId)) this.#note({ t: 'parts', digest, parts: before.filter((id) => id !== contentId) })
  }

  /** Anything that is learned afterwards is not written down. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.#log.close()
  }

  #note(record: BlobRecord): void {
    this.#state.apply(record)
    if (this.#isClosed) return
    this.#log.append(record).catch((error: unknown) => {
      this.#service.warn(
        { reason: asPolycastError(error).message },
        'what is known of blobs cannot be written down; after a restart a registry may be asked again',
      )
    })
  }
}

/** The sum of the records. */
class State {
  readonly whole = new Map<string, WholeBlob>()
  readonly readers = new Map<string, string>()
  readonly parts = new Map<string, readonly string[]>()
  readonly locks = new Map<string, string>()

  apply(record: BlobRecord): void {
    if (record.t === 'lock') return keep(this.locks, record.contentId, record.lock, MAX_LOCKS)
    const { digest } = record
    switch (record.t) {
      case 'whole': {
        const { contentId, totalBytes, holders } = record
        keep(this.whole, digest, { contentId, totalBytes, holders }, MAX_WHOLE)
        return
      }
      case 'gone':
        this.whole.delete(digest)
        return
      case 'reader':
        keep(this.readers, digest, record.reader, MAX_READERS)
        return
      case 'parts':
        keep(this.parts, digest, record.parts.length === 0 ? undefined : record.parts, MAX_PARTS)
        return
      default:
        // A record of a later version: what this version can't understand it doesn't act on.
        record satisfies never
    }
  }

  *records(): Generator<BlobRecord> {
    for (const [digest, blob] of this.whole) yield { t: 'whole', digest, ...blob }
    for (const [digest, reader] of this.readers) yield { t: 'reader', digest, reader }
    for (const [digest, parts] of this.parts) yield { t: 'parts', digest, parts }
    for (const [contentId, lock] of this.locks) yield { t: 'lock', contentId, lock }
  }
}

/** Remembers a value, or takes out what was there where there is none. */
function keep<T>(map: Map<string, T>, key: string, value: T | undefined, limit: number): void {
  if (value === undefined) map.delete(key)
  else remember(map, key, value, limit)
}
