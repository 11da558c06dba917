/**
 * A content on standard output while it arrives at the agent. Its id proves each byte: nothing that is written could turn out wrong later. So this is
 * for contents that are named by their id, and not for URLs.
 */
import type { Context } from './context.ts'

export class ArrivingOutput {
  readonly #context: Context
  readonly #signal: AbortSignal
  #writtenBytes = 0
  #copying: Promise<void> | undefined

  constructor(context: Context, signal: AbortSignal) {
    this.#context = context
    this.#signal = signal
  }

  /** Whether some of it is written. */
  get hasBegun(): boolean {
    return this.#writtenBytes > 0
  }

  /** Some of it is at the agent, under an id or the beginning of one: writes it, and what follows as it comes. */
  follow(id: string): void {
    this.#copying ??= this.#copy(id)
      .catch(() => undefined) // the end does the rest
      .finally(() => {
        if (this.#writtenBytes === 0) this.#copying = undefined
      })
  }

  /** All of it is there: writes what is missing. */
  async finish(id: string, totalBytes: number): Promise<void> {
    await this.#copying
    if (this.#writtenBytes < totalBytes || totalBytes === 0) await this.#copy(id)
  }

  async #copy(id: string): Promise<void> {
    const headers = this.#writtenBytes === 0 ? {} : { range: `bytes=${this.#writtenBytes}-` }
    const bytes = await this.#context.api.bytes(`/v1/contents/${id}/data`, { headers, signal: this.#signal })
    await this.#context.copyOut(this.#counted(bytes as AsyncIterable<Buffer>))
  }

  async *#counted(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
    for await (const piece of bytes) {
      this.#writtenBytes += piece.length
      yield piece
    }
  }
}
