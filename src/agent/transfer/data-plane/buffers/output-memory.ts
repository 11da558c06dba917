/**
 * Reserves the memory for writing directories. Staging files early only saves time, so a stage does not wait for memory: it begins only if
 * the memory is free. The output that follows takes over the stage's reservation.
 */
import { MIN_EARLY_FILE_BYTES } from '../../store/content-output.ts'
import { listBytes, requireMemoryForChanges } from '../../../../system/memory/directory-memory.ts'
import { Reservation } from '../../../../system/memory/reservation.ts'
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import { withLittleGarbage } from '../../../../system/threads/garbage-limit.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { within } from '../../../../system/waiting.ts'
import type { StoredContent } from '../../store/contract.ts'
import { readEntryCount } from '../entry-count.ts'
import { countChanges } from '../../store/placed/planned-changes.ts'
import { blake3 } from '../blake3.ts'
import type { NodeParts } from '../node-parts.ts'
import type { OutputRequest } from '../output-request.ts'
import { likelyListBytes, writingBytes } from './memory-needs.ts'

/** A stage has written its last files within this time after its fetch. Its output may come much later, as in a rolling delivery. */
const STAGING_MS = 10_000
/** With more spare memory than this, the changes of a directory are counted only if they might not fit. Counting takes time. */
const AMPLE_BYTES = 512 * 2 ** 20

type Host = Pick<NodeParts, 'budget' | 'store'>

export class OutputMemory {
  readonly #host: Host
  /** The reservation of each stage, by the id of its content in the store. */
  readonly #stages: Map<string, Reservation> = new Map()

  constructor(host: Host) {
    this.#host = host
  }

  /** Runs `stage`, and holds its memory until a while after `fetched` has resolved. Rejects with `overloaded` if the memory is not free. */
  async forStage({ id, manifest }: StoredContent, fetched: Promise<unknown>, stage: () => Promise<void>): Promise<void> {
    const isSmallFile = manifest.treeBytes === 0 && (manifest.expectedBytes ?? 0) < MIN_EARLY_FILE_BYTES
    if (isSmallFile || this.#stages.has(id)) return
    const memory = new Reservation(this.#host.budget)
    const release = (): void => void (this.#stages.get(id) === memory && this.#take(id)?.release())
    this.#stages.set(id, memory)
    const staged = memory.need(writingBytes(manifest.expectedBytes ?? Infinity) + likelyListBytes(manifest)).then(stage)
    void fetched.then(() => within(systemClock, STAGING_MS, Promise.allSettled([staged])).then(release))
    await staged.finally(release)
  }

  /** Runs `write` once its memory is reserved. The signal ends only the wait. Errors: too-little-memory, cancelled. */
  async forOutput<T>(
    stored: StoredContent,
    dest: string,
    request: OutputRequest,
    write: () => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    const { treeBytes, knownBytes } = stored.manifest
    if (treeBytes === 0) return write()
    const entries = await readEntryCount(stored)
    const changes = await this.#changesAt(dest, stored, entries, request)
    const memory = this.#take(stored.id) ?? new Reservation(this.#host.budget, 'finishing')
    try {
      const neededBytes = writingBytes(knownBytes) + listBytes(entries, changes)
      await memory.run(() => memory.need(neededBytes), signal)
      return await (changes > 0 && neededBytes > spareMemoryBytes() ? withLittleGarbage(write) : write())
    } finally {
      memory.release()
    }
  }

  /** The most entries that an output will change or remove in place. Errors: too-little-memory. */
  async #changesAt(dest: string, stored: StoredContent, entries: number, request: OutputRequest): Promise<number> {
    const isReplacedWhole = request.placing?.replace === true && (request.spared ?? []).length === 0
    const record = isReplacedWhole ? undefined : await this.#host.store().delivered.open(dest)
    if (record === undefined) return 0
    try {
      if (spareMemoryBytes() > Math.max(AMPLE_BYTES, listBytes(entries, entries))) return entries
      const { manifest } = stored
      const changes = await countChanges(
        record,
        { manifest, encodedTree: await stored.readBytes(0, manifest.treeBytes), hash: blake3 },
        request,
      )
      requireMemoryForChanges(dest, { entries, changes, treeBytes: manifest.treeBytes })
      return changes
    } finally {
      await record.close()
    }
  }

  #take(id: string): Reservation | undefined {
    const memory = this.#stages.get(id)
    this.#stages.delete(id)
    return memory
  }
}
