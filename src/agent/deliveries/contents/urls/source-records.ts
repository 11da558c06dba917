/**
 * Keeps the last content of a URL as a record on the replicas, so that the next owner of the URL knows it too (docs/specs/17-records.md
 * §6).
 *
 * A record holds no URL and no header. Its subject is a hash of the source's key. Headers and a query may hold a password, so they go
 * through scrypt first.
 */
import { hash } from 'node:crypto'
import { z } from 'zod'
import { valueOf } from '../../../cluster/records/record.ts'
import { slowHash } from '../../../credentials/keys/slow-hash.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { bytes, hex, rules } from '../../../cluster/calls/call-fields.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** The content that a source gave when it was last read. */
export type SourceRecord = Inferred<typeof sourceRecord>
const sourceRecord = z.object({
  contentId: hex,
  totalBytes: bytes,
  name: z.string().max(4096),
  /** The source's own version, if it names one. */
  version: z.optional(z.string().max(4096)),
  /** The source gave it without headers or a signature, and without rules. */
  isOpen: z.boolean(),
  /** The rules with which a prefix gave it without a signature. `isOpen` is false then. */
  openWith: z.optional(rules),
  /** A seed has read the source for a member without a token, so its address is not one that only seeds may name. */
  isForMembers: z.optional(z.boolean()),
})

/** The readings of a source that have not come to their end. */
export type Unfinished = Inferred<typeof unfinishedRecord>
const unfinishedRecord = z.object({
  /** The source's version, of which all their bytes are. */
  version: z.string().max(4096),
  /** The growing ids of their contents, the latest first. */
  parts: z.array(hex).max(16),
})

/** The records of one source. */
export interface RecordedSource {
  readonly last?: SourceRecord
  readonly unfinished?: Unfinished
}

/** One source as one asker sees it. A server may give other bytes for other headers. */
export interface SourceIdentity {
  readonly key: string
  /** The headers and the query as text; empty if there are none. */
  readonly headers: string
}

const KEY = 'content'
const UNFINISHED_KEY = 'unfinished'
/** The longest wait of an order for silent replicas. After that it reads the source. */
const READ_WITHIN_MS = 1_000
/** Sources with headers whose subject is remembered. */
const MAX_SUBJECTS = 4096

export class SourceRecords {
  readonly #node: Pick<Node, 'records' | 'calls' | 'isSecured'>
  readonly #subjects = new Map<string, Promise<string>>()
  /** One scrypt runs at a time: it shares its threads with the disk. */
  #turn: Promise<unknown> = Promise.resolve()

  constructor(node: Pick<Node, 'records' | 'calls' | 'isSecured'>) {
    this.#node = node
  }

  /**
   * With `isChecked` the caller checks the record at the source, so a replica may use its own copy. A stale copy costs one download, but
   * never gives a wrong content.
   */
  async find(source: SourceIdentity, isChecked: boolean = false): Promise<RecordedSource> {
    if (!this.#mayUse) return {}
    const subject = await this.#subjectOf(source)
    const { replicas } = this.#node.records
    const isOwnEnough = isChecked && replicas.isReplica(this.#node.calls.selfName, subject)
    const own = isOwnEnough ? this.#node.records.held(subject) : undefined
    // Wait for a majority, because a single replica may have lost its disk.
    const isEnough = (names: readonly string[]): boolean => replicas.areMost(names, subject)
    const records = own ?? (await this.#node.records.read(subject, { isEnough, withinMs: READ_WITHIN_MS })).records
    return {
      last: sourceRecord.safeParse(valueOf(records.get(KEY))).data,
      unfinished: unfinishedRecord.safeParse(valueOf(records.get(UNFINISHED_KEY))).data,
    }
  }

  /** Errors: those of `Records.write`. */
  async keep(source: SourceIdentity, value: SourceRecord): Promise<void> {
    if (this.#mayUse) await this.#node.records.write(await this.#subjectOf(source), [{ key: KEY, value }])
  }

  /** Undefined removes the record. Errors: those of `Records.write`. */
  async keepUnfinished(source: SourceIdentity, value: Unfinished | undefined): Promise<void> {
    if (this.#mayUse) await this.#node.records.write(await this.#subjectOf(source), [{ key: UNFINISHED_KEY, value }])
  }

  get #mayUse(): boolean {
    return !this.#node.isSecured || this.#node.calls.self.isSeed
  }

  #subjectOf({ key, headers }: SourceIdentity): Promise<string> {
    if (headers === '') return Promise.resolve(`source/${hash('sha256', key)}`)
    const known = hash('sha256', JSON.stringify([key, headers]))
    let subject = this.#subjects.get(known)
    if (subject === undefined) {
      subject = this.#turn.then(async () => `source/${await slowHash(headers, key)}`)
      this.#turn = subject.catch(() => this.#subjects.delete(known))
    }
    remember(this.#subjects, known, subject, MAX_SUBJECTS)
    return subject
  }
}
