/** Logs the reports about threads that do not answer, and knows which of them are blocked in a system call. */
import type { CodedLog } from './coded-log.ts'
import { deserialiseError, type PolycastError } from '../../system/errors.ts'
import type { ThreadReport } from '../../system/threads/thread-reports.ts'

export class ThreadTroubles {
  readonly #log: CodedLog
  readonly #onRestart: (thread: string) => void
  /** By thread id. */
  readonly #blocked: Map<number, { readonly ownerId: number; readonly error: PolycastError }> = new Map()

  constructor(log: CodedLog, onRestart: (thread: string) => void) {
    this.#log = log
    this.#onRestart = onRestart
  }

  /** An error for each thread that is blocked now, the oldest first. */
  get blockages(): PolycastError[] {
    return Array.from(this.#blocked.values(), ({ error }) => error)
  }

  note(report: ThreadReport): void {
    const { name: thread, threadId, ownerId } = report
    switch (report.state) {
      case 'slow':
        return this.#log.warn({ logCode: 'thread-slow', thread }, 'a transfer thread has not answered for 15 s')
      case 'blocked':
        this.#blocked.set(threadId, { ownerId, error: deserialiseError(report.error) })
        return this.#log.error(
          { logCode: 'thread-blocked', thread, reason: report.error.message },
          'a transfer thread is blocked in a system call, and cannot be ended',
        )
      case 'given-up':
        this.#onRestart(thread)
        return this.#log.error(
          { logCode: 'thread-restarted', thread, reason: report.error.message, stack: report.stack },
          'a transfer thread has stopped answering, and is replaced',
        )
      case 'answers':
        this.#blocked.delete(threadId)
        return this.#log.info({ thread }, 'a transfer thread answers again')
      case 'exited':
        // A thread exits only after its own threads, but it may not have reported that.
        for (const [id, blocked] of this.#blocked) if (id === threadId || blocked.ownerId === threadId) this.#blocked.delete(id)
        return this.#log.info({ thread }, 'the transfer thread that did not answer has ended')
    }
  }
}
