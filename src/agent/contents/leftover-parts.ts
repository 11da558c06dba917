/**
 * Removes what is here of blobs that never came whole. It is kept for some minutes, since clients whose pull has failed try again, and go on from
 * there; after that nobody is likely to.
 */
import type { Clock } from '../clock.ts'
import { removeParts } from './blob-ends.ts'
import type { BlobPartsHost } from './blob-ends.ts'

interface Options extends BlobPartsHost {
  readonly clock: Clock
  /** Whether somebody here needs a blob, or reads it for others. */
  readonly isWanted: (digest: string) => boolean
}

/** A part that nobody has wanted goes after this time, ms, and before twice of it. */
const KEEP_MS = 5 * 60_000

export class LeftoverParts {
  readonly #options: Options
  /** Blobs that nobody has wanted since the last look. */
  #idle = new Set<string>()
  #cancel: (() => void) | undefined
  #isClosed = false

  constructor(options: Options) {
    this.#options = options
    this.look()
  }

  /** Looks after a while, and then again as long as there are parts. */
  look(): void {
    if (this.#isClosed || this.#cancel !== undefined || this.#options.register.partial().length === 0) return
    this.#cancel = this.#options.clock.schedule(KEEP_MS, () => {
      this.#cancel = undefined
      void this.#sweep().then(() => {
        this.look()
      })
    })
  }

  /** Somebody goes on with a blob. */
  touch(digest: string): void {
    this.#idle.delete(digest)
  }

  close(): void {
    this.#isClosed = true
    this.#cancel?.()
  }

  async #sweep(): Promise<void> {
    const { register, isWanted } = this.#options
    const before = this.#idle
    this.#idle = new Set(register.partial().filter((digest) => !isWanted(digest)))
    for (const digest of this.#idle) if (before.has(digest)) await removeParts(this.#options, digest)
  }
}
