/**
 * Keeps a node's knowledge of images across restarts: each change goes to a log in the data directory. A full disk loses these records, but
 * fails no pull.
 */
import type { ServiceLog } from '../../../cluster/calls/member-calls.ts'
import { DurableTable } from '../../../../system/files/durable-table.ts'
import { asPolycastError, isPolycastError } from '../../../../system/errors.ts'
import { ImageKnowledge, type ImageRecord } from './image-knowledge.ts'

export class ImageBook {
  readonly known: ImageKnowledge = new ImageKnowledge()
  readonly #log: ServiceLog
  readonly #table: DurableTable<ImageRecord>
  /** The last record could not be written, and the warning was logged. */
  #isFailing = false

  private constructor(file: string, log: ServiceLog) {
    this.#log = log
    this.#table = new DurableTable(file, this.known)
  }

  /** Never rejects. */
  static async open(file: string, log: ServiceLog): Promise<ImageBook> {
    const book = new ImageBook(file, log)
    await book.#table.load().catch((error: unknown) => book.#failed(error))
    return book
  }

  note(record: ImageRecord): void {
    this.#table.change(record).then(
      () => (this.#isFailing = false),
      (error: unknown) => this.#failed(error),
    )
  }

  /** Notes records that must outlast a crash. Errors: data-dir-unusable, no-space; the records then hold only until the agent stops. */
  async noteDurably(records: readonly ImageRecord[]): Promise<void> {
    await Promise.all(records.map((record) => this.#table.change(record, true)))
  }

  close(): Promise<void> {
    return this.#table.close()
  }

  #failed(error: unknown): void {
    // Calls from members may bring records after the end.
    if (isPolycastError(error, 'shutting-down')) return
    if (!this.#isFailing)
      this.#log.warn(
        { logCode: 'image-records-not-written', reason: asPolycastError(error).message },
        'the records of images cannot be written, and will be lost at the next start',
      )
    this.#isFailing = true
  }
}
