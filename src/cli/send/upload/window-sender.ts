/** Sends the windows of one plan, several at a time. Their size follows the speed of the connection, and shrinks when it is cut. */
import type { UploadSource } from '../../../agent/transfer/data-plane/uploads/upload-source.ts'
import type { UploadWindow, UploadWindows } from '../../../agent/transfer/data-plane/uploads/upload-windows.ts'
import { failure, hasCode } from '../../client/failure.ts'
import type { UploadRequests } from './upload-requests.ts'

interface Parts {
  readonly requests: UploadRequests
  readonly source: UploadSource
  readonly windows: UploadWindows
  /** The id of the upload. */
  readonly id: string
  /** Called for each window that the agent has taken, with its bytes that were sent, their size on the wire, and all its bytes. */
  readonly onTaken: (sentBytes: number, wireBytes: number, bytes: number) => void
  readonly mayCompress: boolean
  /** Frees a buffer without waiting for the garbage collector. */
  readonly discard: (bytes: Uint8Array) => void
}

const WINDOWS_AT_ONCE = 4
/** Bounds of the missing bytes in one window. */
const MIN_SENT_BYTES = 32 * 1024
const FIRST_SENT_BYTES = 256 * 1024
const MAX_SENT_BYTES = 2 * 1024 * 1024
/** Windows grow while they take less than this, and shrink when they take four times as long. */
const QUICK_MS = 2000
/** Windows are compressed while fewer bytes of the content than this arrive. Above it the cores may be the limit, and not the line. */
const QUICK_BYTES_PER_SEC = 40_000_000

export class WindowSender {
  readonly #parts: Parts
  #sentBytes = FIRST_SENT_BYTES
  #isLineSlow = true

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Errors: path-changed, and those of `UploadRequests.ask`. */
  async run(interrupted: AbortSignal): Promise<void> {
    const { source, windows } = this.#parts
    const failed = new AbortController()
    const signal = AbortSignal.any([interrupted, failed.signal])
    const running = new Set<Promise<void>>()
    try {
      for await (const window of windows.cut(source.read(), () => this.#sentBytes)) {
        const sending: Promise<void> = this.#send(window, signal)
          .then(window.release, (error: unknown) => failed.abort(error))
          .finally(() => running.delete(sending))
        running.add(sending)
        if (running.size >= WINDOWS_AT_ONCE) await Promise.race(running)
        signal.throwIfAborted()
      }
    } catch (error) {
      failed.abort(error)
    }
    await Promise.all(running)
    signal.throwIfAborted()
  }

  async #send(window: UploadWindow, signal: AbortSignal): Promise<void> {
    const { requests, windows, source, id, onTaken, mayCompress, discard } = this.#parts
    const [first, count] = window.run
    const missingBytes = windows.missingBytesOf(window.run)
    const bytes = windows.bodyOf(window, mayCompress && this.#isLineSlow)
    const begunAt = performance.now()
    const answer = await requests
      .tryOnce('PUT /v1/uploads/{id}/chunks', { path: { id }, query: { first, count }, bytes, signal })
      .catch(async (error: unknown) => {
        if (!hasCode(error, 'upload-mismatch') || windows.isIntact(window)) throw error
        // This names the file, if its stamp shows the change.
        source.requireUnchanged()
        throw await failure('path-changed', { path: source.path })
      })
    const tookMs = performance.now() - begunAt
    if (answer === undefined || tookMs > 4 * QUICK_MS) this.#sentBytes = Math.max(MIN_SENT_BYTES, this.#sentBytes / 2)
    else if (tookMs < QUICK_MS && missingBytes > this.#sentBytes / 2) this.#sentBytes = Math.min(MAX_SENT_BYTES, this.#sentBytes * 2)
    this.#isLineSlow = (1000 * WINDOWS_AT_ONCE * missingBytes) / tookMs < QUICK_BYTES_PER_SEC
    if (answer !== undefined) {
      onTaken(missingBytes, windows.wireBytesIn(bytes), window.bytes.length)
      // The agent has read the whole body, so the socket needs it no more.
      discard(bytes)
      return
    }
    for (const part of missingBytes > MIN_SENT_BYTES ? windows.split(window) : [window]) await this.#send(part, signal)
  }
}
