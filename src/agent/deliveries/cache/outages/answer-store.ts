/**
 * The last answers on this node's disk, one file for each (docs/specs/20-cache.md §5).
 *
 *     file = the body, the JSON of a `KeptAnswer` with its checksum, the length of that JSON in 4 bytes (big-endian)
 *
 * The name of a file is its key, and its date is the time at which the upstream last gave that answer. Nothing is synced: a file that a
 * power cut has damaged has no valid end, or a body with another digest. Two callers never write the same file, because it gets its name by
 * a rename.
 */
import { createHash, hash, randomBytes } from 'node:crypto'
import { open, readdir, rm, stat, utimes, type FileHandle } from 'node:fs/promises'
import { join } from 'node:path'
import { z } from 'zod'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { matchesChecksum, withChecksum } from '../../../../core/wire/json-checksum.ts'
import { errnoOf, explainError } from '../../../../system/errno.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Inferred } from '../../../schemas/inferred.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { Queues } from '../../../../system/queues.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { FailureLog } from '../../../../system/serving/failure-log.ts'
import { bytes, hex } from '../../../cluster/calls/call-fields.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { checked } from '../../contents/blobs/passing-blob.ts'
import { MAX_SMALL_BYTES } from '../file-naming.ts'
import { namedFile, PIECE_BYTES, writtenHead } from '../written-head.ts'
import { AnswerDraft } from './answer-draft.ts'

/** A longer body is not kept. */
export const MAX_BODY_BYTES: number = 128 * 1024 * 1024

export type KeptAnswer = Inferred<typeof keptAnswer>
export const keptAnswer = z.object({
  /** Undefined if the answer could not be kept. It then hides the older ones. */
  head: writtenHead.optional(),
  /** For a large file, the blob that holds the body. */
  file: namedFile.optional(),
  /** A hash of the request's values for the headers in `Vary`. */
  variant: hex.optional(),
  isIndex: z.boolean().optional(),
  /** Set if this only stands for a bulky answer on another node: the version of that answer. */
  withheld: hex.optional(),
  /** Whether the answer needed credentials. A private answer never leaves this node. */
  isPrivate: z.boolean(),
  bodyBytes: bytes.max(MAX_BODY_BYTES),
  bodyHash: hex,
  /** The same for answers that differ only in headers such as `Date`. */
  version: hex,
})

/** The parts of a kept answer that are known before its body. */
export type AnswerFacts = Omit<KeptAnswer, 'bodyBytes' | 'bodyHash' | 'version'>

export interface AgedAnswer extends KeptAnswer {
  readonly ageMs: number
}

/** The version of a kept answer, and the time at which the upstream last gave it. */
export interface Stamp extends Pick<KeptAnswer, 'version' | 'isPrivate'> {
  readonly givenAt: number
  readonly isBulky: boolean
}

export interface AnswerStoreParts extends Pick<Node, 'clock' | 'log' | 'dataDirectory'> {
  /** The option `stale-tags`. */
  readonly staleMs: number
  /** The room on the disk. */
  readonly freeBytes: () => Promise<number>
  /** Replaces `LIMITS`, for tests. */
  readonly limits?: typeof LIMITS
}

/** Beyond these limits bulky answers are removed, and then the oldest. A sweep runs each time a tenth of a limit has been written. */
const LIMITS = { bytes: 1024 ** 3, files: 50_000 }
/** When more answers than this are waiting to be written, clients wait for the disk too. */
const MAX_UNWRITTEN = 32
/** How many stamps are cached in memory. The least recently used one is dropped, and is read from its file when it is needed again. */
const MAX_STAMPS = affordable(10_000)
/** An answer is kept this long after it has become too old, ms. A 304 may still renew it. */
const RENEWABLE_MS = 7 * 86_400_000
const SWEEP_MS = 3_600_000
const MAX_JSON_BYTES = 256 * 1024
const TELLING_HEADERS = 'etag last-modified content-type content-length content-encoding link x-repo-commit x-error-code'.split(' ')

/** Whether an answer is a large file that could not become a blob. Its body stays on its node, and is removed before all others. */
export function isBulky({ isIndex, bodyBytes }: KeptAnswer): boolean {
  return isIndex !== true && bodyBytes > MAX_SMALL_BYTES
}

export class AnswerStore {
  readonly #parts: AnswerStoreParts
  readonly #directory: string
  readonly #failures: FailureLog
  readonly #turns = new Queues()
  /** Marks this process's unfinished files. A sweep removes those of earlier ones. */
  readonly #mark = `.${randomBytes(4).toString('hex')}.`
  readonly #stamps = new Map<string, Stamp>()
  #drafts = 0
  #unwritten = 0
  #unswept = { bytes: 0, files: 0, since: -Infinity }

  constructor(parts: AnswerStoreParts) {
    this.#parts = parts
    this.#directory = join(parts.dataDirectory, 'answers')
    this.#failures = new FailureLog(parts.clock, (_, fields) =>
      parts.log.warn({ logCode: 'cache-answer-not-kept', ...fields }, 'an answer of an upstream cannot be kept for an outage'),
    )
  }

  /** Never rejects. */
  find(key: string): Promise<AgedAnswer | undefined> {
    return this.#turns.run(key, () => this.#load(key))
  }

  /** Cheaper than `find`. Never rejects. */
  stampOf(key: string): Promise<Stamp | undefined> {
    return this.#turns.run(key, () => this.#stampOf(key))
  }

  /** Yields a whole body, and removes the answer if that is damaged. Errors: digest-mismatch, and those of `read`. */
  async *readWhole(key: string, { version, bodyBytes, bodyHash }: KeptAnswer): AsyncGenerator<Uint8Array, void> {
    try {
      yield* checked(this.read(key, version, 0, bodyBytes), 'a last answer', `sha256:${bodyHash}`, bodyBytes)
    } catch (error) {
      if (isPolycastError(error, 'digest-mismatch')) await this.#succeeds(this.#remove(key))
      throw error
    }
  }

  /** Yields a range of a body. Only the whole body has a digest, so that is checked first. Errors: as `readWhole`. */
  async *readRange(key: string, answer: KeptAnswer, from: number, to: number): AsyncGenerator<Uint8Array, void> {
    for await (const _piece of this.readWhole(key, answer));
    yield* this.read(key, answer.version, from, to)
  }

  /** Yields the body from one offset up to another, unchecked. Errors: content-not-found, if that version is not here any more. */
  async *read(key: string, version: string, from: number, to: number): AsyncGenerator<Uint8Array, void> {
    const gone = (cause?: unknown): Error => fail('content-not-found', { id: key, where: 'among the last answers of upstreams' }, cause)
    const file = await open(this.#pathOf(key)).catch((error: unknown) => Promise.reject(gone(error)))
    try {
      const answer = await this.#answerIn(file)
      if (answer?.version !== version) throw gone()
      const end = Math.min(to, answer.bodyBytes)
      for (let at = from; at < end; at += PIECE_BYTES) yield await readAt(file, at, Math.min(PIECE_BYTES, end - at))
    } finally {
      await file.close()
    }
  }

  /**
   * Yields the pieces of a body, and keeps the answer once they have ended, unless a newer one is here. The caller does not wait for the
   * end of that, but a later look-up does. A fault of the disk is logged, and does not disturb the pieces. With `onlyVersion`, an
   * answer of another version is not kept. Errors: those of `pieces`.
   */
  async *keeping(
    key: string,
    facts: AnswerFacts,
    pieces: AsyncIterable<Uint8Array> | [],
    ageMs = 0,
    onlyVersion?: string,
  ): AsyncGenerator<Uint8Array, void> {
    const givenAt = this.#parts.clock.now() - ageMs
    const draft = new AnswerDraft(this.#pathOf(`${key}${this.#mark}${this.#drafts++}`), this.#parts.freeBytes)
    const bodyHash = createHash('sha256')
    let [bodyBytes, isWritten, isWhole] = [0, true, false]
    try {
      for await (const piece of pieces) {
        isWritten &&= (bodyBytes += piece.length) <= MAX_BODY_BYTES && (await this.#succeeds(draft.add(piece)))
        if (isWritten) bodyHash.update(piece)
        else await draft.drop()
        yield piece
      }
      isWhole = true
    } finally {
      if (!isWhole) await draft.drop()
    }
    const answer = withVersion({ ...facts, bodyBytes, bodyHash: bodyHash.digest('hex') })
    if (onlyVersion !== undefined && answer.version !== onlyVersion) return draft.drop()
    const kept = this.#turns.run(key, async () => {
      if (!(await this.#renew(key, answer.version, givenAt))) await this.#replace(key, isWritten ? draft : undefined, answer, givenAt)
      await draft.drop()
      this.#unwritten--
    })
    if (++this.#unwritten > MAX_UNWRITTEN) await kept
  }

  /** As `keeping`, for a caller that does not need the pieces. */
  async keep(key: string, facts: AnswerFacts, pieces: AsyncIterable<Uint8Array> | [] = [], ageMs = 0, onlyVersion?: string): Promise<void> {
    for await (const _ of this.keeping(key, facts, pieces, ageMs, onlyVersion));
  }

  /**
   * Notes that the upstream gave this version at `givenAt`. Returns false if the answer has to be written, because the store has neither
   * this version nor a newer answer. Never rejects.
   */
  renew(key: string, version: string, givenAt: number = this.#parts.clock.now()): Promise<boolean> {
    return this.#turns.run(key, () => this.#renew(key, version, givenAt))
  }

  /** Removes the answers that are too old or beyond the limits, and the leftovers of earlier processes. Never rejects. */
  async sweep(): Promise<void> {
    const { clock, limits = LIMITS } = this.#parts
    this.#unswept = { bytes: 0, files: 0, since: clock.now() }
    await this.#succeeds(this.#turns.run('sweep', () => this.#sweep(limits)))
  }

  /** Resolves when no file is being replaced or removed. */
  async idle(): Promise<void> {
    await this.#turns.ended()
    // The last answer may have started a sweep.
    await this.#turns.ended()
  }

  async #renew(key: string, version: string, givenAt: number): Promise<boolean> {
    const old = await this.#stampOf(key)
    // Ages are rounded to milliseconds.
    if (old === undefined || old.givenAt > givenAt + 1) return old !== undefined
    if (old.version !== version) return false
    this.#stamps.delete(key)
    try {
      await utimes(this.#pathOf(key), givenAt / 1000, givenAt / 1000)
    } catch {
      return false // The file was removed, and has to be written again.
    }
    remember(this.#stamps, key, { ...old, givenAt }, MAX_STAMPS)
    return true
  }

  /** If the new answer cannot be written, the old one is removed, because it is not the last one any more. */
  async #replace(key: string, draft: AnswerDraft | undefined, answer: KeptAnswer, givenAt: number): Promise<void> {
    const json = Buffer.from(JSON.stringify(withChecksum(answer)))
    const end = Buffer.concat([json, Buffer.alloc(4)])
    end.writeUInt32BE(json.length, json.length)
    const path = this.#pathOf(key)
    if (draft === undefined || json.length > MAX_JSON_BYTES || !(await this.#succeeds(draft.finish(end, givenAt, path))))
      return void (await this.#succeeds(this.#remove(key)))
    remember(this.#stamps, key, stampFor(answer, givenAt), MAX_STAMPS)
    this.#count(answer.bodyBytes + end.length)
  }

  async #stampOf(key: string): Promise<Stamp | undefined> {
    if (!this.#stamps.has(key)) await this.#load(key)
    return this.#stamps.get(key)
  }

  async #load(key: string): Promise<AgedAnswer | undefined> {
    // A file that cannot be read counts as missing, and one that was only read loses nothing if it cannot be closed.
    const file = await open(this.#pathOf(key)).catch(() => undefined)
    const answer = file && (await this.#answerIn(file))
    await file?.close().catch(() => undefined)
    if (answer === undefined) return void this.#stamps.delete(key)
    remember(this.#stamps, key, stampFor(answer, this.#parts.clock.now() - answer.ageMs), MAX_STAMPS)
    return answer
  }

  async #answerIn(file: FileHandle): Promise<AgedAnswer | undefined> {
    try {
      const { size, mtimeMs } = await file.stat()
      const jsonBytes = (await readAt(file, size - 4, 4)).readUInt32BE()
      if (jsonBytes > Math.min(MAX_JSON_BYTES, size - 4)) return undefined
      const json = parseJson(String(await readAt(file, size - 4 - jsonBytes, jsonBytes)))
      if (!matchesChecksum(Object(json) as object)) return undefined
      const answer = keptAnswer.safeParse(json).data
      if (answer?.bodyBytes !== size - 4 - jsonBytes) return undefined
      return { ...answer, ageMs: Math.max(0, Math.round(this.#parts.clock.now() - mtimeMs)) }
    } catch {
      return undefined // The file is too short, or cannot be read.
    }
  }

  #count(writtenBytes: number): void {
    const { clock, limits = LIMITS } = this.#parts
    const unswept = this.#unswept
    unswept.bytes += writtenBytes
    unswept.files++
    if (unswept.bytes < limits.bytes / 10 && unswept.files < limits.files / 10 && clock.now() - unswept.since < SWEEP_MS) return
    void this.sweep()
  }

  async #sweep(limits: typeof LIMITS): Promise<void> {
    const { clock, staleMs } = this.#parts
    const files: { name: string; size: number; mtimeMs: number; isLast: boolean }[] = []
    for (const name of await readdir(this.#directory)) {
      if (name.includes(this.#mark)) continue
      // A file may be removed meanwhile.
      const { size = 0, mtimeMs = -Infinity } = (await stat(this.#pathOf(name)).catch(() => undefined)) ?? {}
      const isLast = name.includes('.') || (size > MAX_SMALL_BYTES && (await this.stampOf(name))?.isBulky !== false)
      files.push({ name, size, isLast, mtimeMs: name.includes('.') ? -Infinity : mtimeMs })
    }
    let sum = 0
    const ranked = files.toSorted((a, b) => Number(a.isLast) - Number(b.isLast) || b.mtimeMs - a.mtimeMs || 0)
    for (const [rank, { name, size, mtimeMs }] of ranked.entries()) {
      const isTooMuch = (sum += size) > limits.bytes || rank >= limits.files
      if (isTooMuch || staleMs === 0 || clock.now() - mtimeMs > staleMs + RENEWABLE_MS) await this.#remove(name)
    }
  }

  async #remove(name: string): Promise<void> {
    await rm(this.#pathOf(name), { force: true })
    this.#stamps.delete(name)
  }

  #pathOf(name: string): string {
    return join(this.#directory, name)
  }

  /** Returns whether `work` succeeds, and logs its error if it does not. */
  async #succeeds(work: Promise<void>): Promise<boolean> {
    try {
      await work
      return true
    } catch (error) {
      this.#failures.note(undefined, { path: this.#directory, code: errnoOf(error) ?? 'no-space', reason: explainError(error) })
      return false
    }
  }
}

function stampFor(answer: KeptAnswer, givenAt: number): Stamp {
  return { version: answer.version, isPrivate: answer.isPrivate, isBulky: isBulky(answer), givenAt }
}

function withVersion(answer: Omit<KeptAnswer, 'version'>): KeptAnswer {
  const { head, file, variant, isIndex, withheld, isPrivate, bodyHash } = answer
  const told = head && [head.status, head.next, head.hubHeaders, TELLING_HEADERS.map((name) => head.headers[name])]
  const blob = file && [file.digest, file.version, file.totalBytes, head?.headers['x-linked-etag']]
  return { ...answer, version: hash('sha256', JSON.stringify([told, blob, variant, isIndex, withheld, isPrivate, bodyHash])) }
}

async function readAt(file: FileHandle, offset: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset)
  return buffer.subarray(0, bytesRead)
}
