/**
 * The chunks of one content that were verified on their way into the data file, in the pass that is still going on. Only they are read
 * without a second hash, so a first delivery hashes each byte once. The disk is not believed for any other chunk.
 *
 * A pass is one arrival of a content, with the outputs and the relaying that follow it at once. It ends after a pause, at its maximum age,
 * when the next order comes, and when another program changes the complete file.
 */
import { statSync } from 'node:fs'
import { Bitfield } from '../../../../core/lib/bitfield.ts'

/** A pass ends when none of its chunks was written or read for this long. */
export const MAX_PAUSE_MS = 15_000
export const MAX_PASS_MS = 3_600_000

interface Pass {
  readonly chunks: Bitfield
  readonly begunAt: number
  usedAt: number
  /** The ctime of the complete data file. Unlike the mtime, no program can set it back. */
  changedAt?: number
  /** The orders for which the content came have ended. */
  isServed?: true
}

export class FreshChunks {
  readonly #path: string
  readonly #now: () => number
  #pass: Pass | undefined

  /** `path` is that of the data file. */
  constructor(path: string, now: () => number) {
    this.#path = path
    this.#now = now
  }

  /** Notes consecutive chunks that have just been verified. */
  add(firstChunk: number, count: number): void {
    const now = this.#now()
    const { chunks } = this.#use(now) ?? (this.#pass = { chunks: new Bitfield(0), begunAt: now, usedAt: now })
    if (chunks.length < firstChunk + count) chunks.grow(firstChunk + count)
    chunks.setRange(firstChunk, count)
  }

  /** Whether consecutive chunks may be read without verifying them. */
  has(firstChunk: number, count: number): boolean {
    const pass = this.#use(this.#now())
    if (pass?.chunks.hasRange(firstChunk, count) !== true) return false
    if (pass.changedAt === undefined || pass.changedAt === this.#changedAt()) return true
    this.end()
    return false
  }

  /**
   * The content is complete. Call it before the last sync, so that a change during the sync ends the pass, and after it, because the time
   * of the sync is no pause. With `isFinal` the store writes no more to the file.
   */
  completed(isFinal: boolean): void {
    if (this.#pass === undefined) return
    this.#pass.usedAt = this.#now()
    this.#pass.changedAt = isFinal ? (this.#pass.changedAt ?? this.#changedAt()) : undefined
  }

  /** No order needs the complete content any more. The pass goes on, because the client of a get reads after the get has ended. */
  served(): void {
    if (this.#pass !== undefined) this.#pass.isServed = true
  }

  /** An order needs the content. */
  ordered(): void {
    if (this.#pass?.isServed === true) this.end()
  }

  end(): void {
    this.#pass = undefined
  }

  /** The pass, unless its time is over. */
  #use(now: number): Pass | undefined {
    const pass = this.#pass
    if (pass === undefined) return undefined
    // The clock may have been set back.
    if (Math.abs(now - pass.usedAt) > MAX_PAUSE_MS || now - pass.begunAt > MAX_PASS_MS) this.end()
    pass.usedAt = now
    return this.#pass
  }

  #changedAt(): number {
    try {
      return statSync(this.#path).ctimeMs
    } catch {
      return NaN // It equals no time, so the chunks are verified, which reports the fault.
    }
  }
}
