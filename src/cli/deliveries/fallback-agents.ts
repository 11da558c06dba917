/** The agents at which a command follows its delivery while its own agent is away. */
import type { DeliveryEvent } from '../../agent/deliveries/orders/delivery-info.ts'
import { Absence, isAway } from '../client/agent-absence.ts'
import type { ApiClient } from '../client/api-client.ts'
import type { Context } from '../client/context.ts'
import type { PullOrder } from '../../agent/images/distribution/preheat/preheat-info.ts'

/** An agent that does not begin to answer in this time is passed over. */
const ANSWER_MS = 5_000

export class OtherAgents {
  readonly #context: Context
  readonly #path: { readonly id: string }
  readonly #signal: AbortSignal
  #others: readonly ApiClient[] = []
  #answering: ApiClient
  #isRepeating = false

  constructor(context: Context, id: string, signal: AbortSignal) {
    this.#context = context
    this.#path = { id }
    this.#signal = signal
    this.#answering = context.api
  }

  /** The agent that has answered last. */
  get api(): ApiClient {
    return this.#answering
  }

  /** Asks the command's own agent for the others, while it still can. Never rejects. */
  async learn(): Promise<void> {
    const { api } = this.#context
    try {
      const { apis } = await api.json('GET /v1/deliveries/{id}/apis', { path: this.#path, signal: this.#signal })
      this.#others = await Promise.all(apis.map((url) => api.other(url)))
    } catch {
      // Without other agents, the command waits for its own.
    }
  }

  /** Gives a pull to the command's own agent again as soon as that is back, wherever the command follows it meanwhile. */
  repeatWhenBack(body: PullOrder): void {
    if (this.#isRepeating) return
    this.#isRepeating = true
    const signal = this.#signal
    void new Absence({ signal })
      .answerTo(() => this.#context.api.json('POST /v1/image-pulls', { query: { reply: 'start' }, body, signal }))
      .catch(() => undefined) // The delivery's own events say how it ends.
      .finally(() => (this.#isRepeating = false))
  }

  /** The events of the delivery, from the command's own agent or else from another one. Errors: those of its own agent. */
  async *events(): AsyncGenerator<DeliveryEvent> {
    try {
      yield* this.#eventsAt(this.#context.api, this.#signal)
    } catch (error) {
      if (!isAway(error)) throw error
      for (const other of this.#others) if (yield* this.#tryAt(other)) return
      throw error
    }
  }

  /** Yields the events from another agent. Returns whether they reached the delivery's end. */
  async *#tryAt(other: ApiClient): AsyncGenerator<DeliveryEvent, boolean> {
    const late = new AbortController()
    const timer = setTimeout(() => late.abort(), ANSWER_MS)
    try {
      for await (const event of this.#eventsAt(other, AbortSignal.any([this.#signal, late.signal]))) {
        clearTimeout(timer)
        if (event.event === 'error' && event.error.code === 'shutting-down') return false
        yield event
        if (event.event === 'done' || event.event === 'error') return true
      }
    } catch {
      // It is gone too, or does not take this command's token. The next one may.
    } finally {
      clearTimeout(timer)
    }
    return false
  }

  async *#eventsAt(api: ApiClient, signal: AbortSignal): AsyncGenerator<DeliveryEvent> {
    for await (const event of api.lines('GET /v1/deliveries/{id}/events', { path: this.#path, signal, isWatched: true })) {
      if (api !== this.#answering && api !== this.#context.api) this.#context.note(`polycast: following the delivery at ${api.url}\n`)
      this.#answering = api
      yield event
    }
  }
}
