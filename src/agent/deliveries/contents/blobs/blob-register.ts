/**
 * This node's records about blobs, beyond its own store. For the blobs whose coordinator it is, they name the holders and the reader. For
 * its own blobs they list the partial contents and, in a secured cluster, the locks (blob-locks.ts).
 *
 * The records are kept in a log, so that a restarted coordinator sends no node to a registry for a blob that the cluster has. Any record
 * may be out of date, so its user checks with the nodes that it names. The log holds no URL and no credential.
 */
import { asPolycastError, isPolycastError } from '../../../../system/errors.ts'
import type { ServiceLog } from '../../../cluster/calls/member-calls.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { DurableTable } from '../../../../system/files/durable-table.ts'

/** A blob that some member has whole. */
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
  /** The node that reads the blob. Without a name, no node does. */
  | { readonly t: 'reader'; readonly digest: string; readonly reader?: string }
  /** This node's partial contents of the blob; empty once it is whole. */
  | { readonly t: 'parts'; readonly digest: string; readonly parts: readonly string[] }
  /** The lock of a content of this node. Without `lock` it is unknown. */
  | { readonly t: 'lock'; readonly contentId: string; readonly lock?: string }

/** The newest blobs that are remembered: enough for some thousand images. */
const MAX_WHOLE = 50_000
const MAX_READERS = 4_096
const MAX_PARTS = 1_024
/** A blob has two locks: one for its growing id, one for its content id. */
const MAX_LOCKS = 2 * MAX_WHOLE
/** Holders that are recorded for each blob: enough that one of them is likely to be alive. */
const MAX_HOLDERS = 8
/** Partial contents of one blob. Each reader that died leaves one. */
const MAX_PARTS_OF_ONE = 4

/** The register of one data directory, opened by `BlobRegister.open`. */
export class BlobRegister {
  readonly #log: ServiceLog
  readonly #whole = new Map<string, WholeBlob>()
  readonly #readers = new Map<string, string>()
  readonly #parts = new Map<string, readonly string[]>()
  readonly #locks = new Map<string, string>()
  readonly #table: DurableTable<BlobRecord>

  private constructor(path: string, log: ServiceLog) {
    this.#log = log
    this.#table = new DurableTable(path, { apply: (record) => this.#apply(record), records: () => this.#records() })
  }

  /** Errors: data-dir-unusable. */
  static async open(path: string, log: ServiceLog): Promise<BlobRegister> {
    const register = new BlobRegister(path, log)
    await register.#table.load()
    return register
  }

  /** The nodes that have a blob whole. */
  whole(digest: string): WholeBlob | undefined {
    return this.#whole.get(digest)
  }

  /** The last known reader of a blob. */
  reader(digest: string): string | undefined {
    return this.#readers.get(digest)
  }

  /** This node's partial contents of a blob. */
  parts(digest: string): readonly string[] {
    return this.#parts.get(digest) ?? []
  }

  /** The blobs of which this node has partial contents. */
  partial(): string[] {
    return [...this.#parts.keys()]
  }

  lock(contentId: string): string | undefined {
    return this.#locks.get(contentId)
  }

  noteLock(contentId: string, lock: string | undefined): void {
    if (this.lock(contentId) !== lock) this.#note({ t: 'lock', contentId, lock })
  }

  /** Notes that a member has a blob whole, or soon will. */
  noteHolder(digest: string, { contentId, totalBytes }: Omit<WholeBlob, 'holders'>, holder: string): void {
    const known = this.whole(digest)
    const before = known?.contentId === contentId ? known.holders : []
    // A thousand nodes may ask together; recording a few of them is enough.
    if (before.includes(holder) || before.length >= MAX_HOLDERS) return
    this.#note({ t: 'whole', digest, contentId, totalBytes, holders: [...before, holder] })
  }

  /** Replaces the recorded holders, which no longer have the blob, by this one. */
  replaceHolders(digest: string, blob: Omit<WholeBlob, 'holders'>, holder: string): void {
    this.#note({ t: 'whole', digest, contentId: blob.contentId, totalBytes: blob.totalBytes, holders: [holder] })
  }

  noteGone(digest: string): void {
    if (this.whole(digest) !== undefined) this.#note({ t: 'gone', digest })
  }

  noteReader(digest: string, reader: string | undefined): void {
    if (this.reader(digest) !== reader) this.#note({ t: 'reader', digest, reader })
  }

  notePart(digest: string, contentId: string): void {
    const before = this.parts(digest)
    if (!before.includes(contentId)) this.#note({ t: 'parts', digest, parts: [...before, contentId].slice(-MAX_PARTS_OF_ONE) })
  }

  forgetPart(digest: string, contentId: string): void {
    const before = this.parts(digest)
    if (before.includes(contentId)) this.#note({ t: 'parts', digest, parts: before.filter((id) => id !== contentId) })
  }

  /** Closes the log. Later changes stay in memory only. */
  close(): Promise<void> {
    return this.#table.close()
  }

  #note(record: BlobRecord): void {
    this.#table.change(record).catch((error: unknown) => {
      if (isPolycastError(error, 'shutting-down')) return
      this.#log.warn(
        { logCode: 'image-records-not-written', reason: asPolycastError(error).message },
        'the records of blobs cannot be written; after a restart a registry may be asked again',
      )
    })
  }

  /** A record of a later version is ignored. */
  #apply(record: BlobRecord): void {
    switch (record.t) {
      case 'whole': {
        const { digest, contentId, totalBytes, holders } = record
        return keep(this.#whole, digest, { contentId, totalBytes, holders }, MAX_WHOLE)
      }
      case 'gone':
        return keep(this.#whole, record.digest, undefined, MAX_WHOLE)
      case 'reader':
        return keep(this.#readers, record.digest, record.reader, MAX_READERS)
      case 'parts':
        return keep(this.#parts, record.digest, record.parts.length === 0 ? undefined : record.parts, MAX_PARTS)
      case 'lock':
        return keep(this.#locks, record.contentId, record.lock, MAX_LOCKS)
    }
  }

  *#records(): Generator<BlobRecord> {
    for (const [digest, blob] of this.#whole) yield { t: 'whole', digest, ...blob }
    for (const [digest, reader] of this.#readers) yield { t: 'reader', digest, reader }
    for (const [digest, parts] of this.#parts) yield { t: 'parts', digest, parts }
    for (const [contentId, lock] of this.#locks) yield { t: 'lock', contentId, lock }
  }
}

/** Remembers a value, or deletes the key if the value is undefined. */
function keep<T>(map: Map<string, T>, key: string, value: T | undefined, limit: number): void {
  if (value === undefined) map.delete(key)
  else remember(map, key, value, limit)
}
