/** The threads that make and apply differences, for layers and files alike. Their module is loaded at the first use. */
import { join } from 'node:path'
import type { DifferenceThreads } from '../../transfer/differences/difference-threads.ts'

/** Older versions are taken apart on the disk only while this much space stays free. */
const SCRATCH_FREE_BYTES = 1024 ** 3

export class SharedThreads {
  readonly #directory: string
  #loading: Promise<DifferenceThreads> | undefined

  constructor(dataDirectory: string) {
    this.#directory = join(dataDirectory, 'images', 'scratch')
  }

  readonly load = (): Promise<DifferenceThreads> =>
    (this.#loading ??= import('../../transfer/differences/difference-threads.ts').then(
      ({ DifferenceThreads }) => new DifferenceThreads({ directory: this.#directory, keepFreeBytes: SCRATCH_FREE_BYTES }),
    ))

  async close(): Promise<void> {
    // A failure to load was reported to the caller that needed the threads.
    await (await this.#loading?.catch(() => undefined))?.close()
  }
}
