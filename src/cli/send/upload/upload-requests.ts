/** The requests of an upload. They outlast lost connections, restarts of the agent, and an agent that is busy with other uploads. */
import { setTimeout as delay } from 'node:timers/promises'
import { onAbort } from '../../../system/waiting.ts'
import { Absence } from '../../client/agent-absence.ts'
import type { Request } from '../../client/api-client.ts'
import type { Context } from '../../client/context.ts'
import { Failure, failure } from '../../client/failure.ts'
import type { AnswerOf, RouteName } from '../../../agent/api/http/route-types.ts'

/** A connection that has not answered in this time counts as lost. The agent waits 60 s for a body. */
const ANSWER_MS = 120_000
const BUSY_PAUSE_MS = 1000
const MAX_BUSY_MS = 10 * 60_000
const WORDS = {
  news: 'the connection to the agent was lost',
  hope: 'The upload then resumes.',
  advice: 'Run the command again when it is back: the upload resumes',
}

export class UploadRequests {
  readonly #context: Context
  readonly #absence: Absence
  #busySince: number | undefined

  constructor(context: Context) {
    this.#context = context
    this.#absence = Absence.ofOrder(context, WORDS)
  }

  /** Repeats a request until it is answered. Errors: those that the agent answers, api-unreachable. */
  async ask<Name extends RouteName>(route: Name, request: Request<Name>): Promise<AnswerOf<Name>> {
    for (;;) {
      const answer = await this.tryOnce(route, request)
      if (answer !== undefined) return answer
    }
  }

  /** Makes a request. If it is worth repeating, this pauses and returns undefined. Errors: as `ask`. */
  async tryOnce<Name extends RouteName>(route: Name, request: Request<Name>): Promise<AnswerOf<Name> | undefined> {
    const { api, interrupted } = this.#context
    const { signal = interrupted } = request
    const abort = new AbortController()
    const timer = setTimeout(() => abort.abort(), ANSWER_MS)
    const unlisten = onAbort(signal, () => abort.abort())
    const headers: Record<string, string> = request.bytes === undefined ? {} : { 'content-type': 'application/octet-stream' }
    try {
      const answer = await api.json(route, { ...request, headers, isFrequent: true, signal: abort.signal })
      this.#absence.end()
      this.#busySince = undefined
      return answer
    } catch (error) {
      signal.throwIfAborted()
      // An answer that breaks off gives the socket's own error.
      await this.#wait(error instanceof Failure ? error : await failure('api-unreachable', { url: api.url, reason: String(error) }), signal)
      return undefined
    } finally {
      clearTimeout(timer)
      unlisten()
    }
  }

  async #wait(error: Failure, signal: AbortSignal): Promise<void> {
    if (error.body.code === 'overloaded') {
      if (this.#busySince === undefined) this.#context.note(`polycast: waiting. ${error.message}\n`)
      if (performance.now() - (this.#busySince ??= performance.now()) > MAX_BUSY_MS) throw error
      return delay(BUSY_PAUSE_MS, undefined, { signal })
    }
    await this.#absence.wait(error)
    await this.#context.chooseAgent()
  }
}
