/**
 * Answers requests for the hub's large files, which go through the cluster by their SHA-256 (docs/specs/20-cache.md §4).
 *
 * The hub's client asks for a file by HEAD and then by GET. The hub limits the number of such requests, so its answer to the HEAD also
 * serves the one request that follows with the same credentials.
 */
import { hash } from 'node:crypto'
import { remember } from '../../../core/lib/remember.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { answeredHeaders, credentialsOf } from './cache-headers.ts'
import { pathFor } from './cache-target.ts'
import type { Asking, Exchange } from './exchange.ts'
import { atCommit, fileHeaders, hubFileOf } from './hub.ts'
import { sendHeadOf, type LargeFile, type LargeFiles } from './large-files.ts'
import { redirectTo, sendWhole } from './passed-answer.ts'
import type { UpstreamAnswer } from './upstream-client.ts'

/** The hub's answer serves the client's next request for this long, ms. */
const KEEP_MS = 10_000
const MAX_KEPT = 1024

export class HubAnswers {
  readonly #files: LargeFiles
  readonly #clock: Pick<Clock, 'now'>
  readonly #kept = new Map<string, { readonly file: LargeFile; readonly until: number }>()

  constructor(files: LargeFiles, clock: Pick<Clock, 'now'>) {
    this.#files = files
    this.#clock = clock
  }

  /** The large file that an answer describes, if any. The answer is discarded then. */
  fileOf({ target }: Asking, { answer }: UpstreamAnswer): LargeFile | undefined {
    const file = target.index === undefined ? hubFileOf(answer.status, answer.headers) : undefined
    if (file === undefined) return undefined
    answer.discard()
    return { ...file, headers: answeredHeaders(fileHeaders(answer.headers)), isNamedElsewhere: answer.url.origin !== target.url.origin }
  }

  /** Returns the file that the hub has just granted for this request, if any. Each grant can be taken only once. */
  take(exchange: Exchange): LargeFile | undefined {
    if (this.#kept.size === 0) return undefined
    const key = keyOf(exchange, exchange.request.method, exchange.target.url)
    const kept = this.#kept.get(key)
    this.#kept.delete(key)
    return kept !== undefined && this.#clock.now() < kept.until ? kept.file : undefined
  }

  /** Errors: those of `LargeFiles.serve`. */
  async serve(exchange: Exchange, file: LargeFile): Promise<void> {
    const { request, target } = exchange
    if (request.method === 'GET') return this.#files.serve(exchange, file)
    // The client fetches the URL that its HEAD ends at. If that named a branch, a new commit could give it other bytes than it expects.
    const pinned = atCommit(target.url, file.headers)
    const isMoved = pinned !== undefined && pathFor(target, pinned) !== undefined
    const key = isMoved ? keyOf(exchange, 'HEAD', pinned) : keyOf(exchange, 'GET', target.url)
    remember(this.#kept, key, { file, until: this.#clock.now() + KEEP_MS }, MAX_KEPT)
    if (isMoved) sendWhole(exchange, { status: 307, headers: { ...file.headers, ...redirectTo(target, pinned) } })
    else sendHeadOf(exchange, file)
  }
}

function keyOf({ headers }: Exchange, method: string | undefined, url: URL): string {
  return hash('sha256', JSON.stringify([method, url.href, credentialsOf(headers)]))
}
