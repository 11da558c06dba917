/** Lets a command wait for an agent that is away for a while, for example because it restarts. */
import type { ErrorBody } from '../../agent/base/errors.ts'
import { ConnectionLost } from './api-client.ts'
import type { Context } from './context.ts'
import { Failure, failure } from './failure.ts'

/** An agent that is away for longer is unlikely to come back by itself. */
const MAX_AWAY_MS = 10 * 60_000
/** A service manager has restarted the agent within this time. */
const MAX_PARTING_MS = 15_000
const TRY_EVERY_MS = 300
/** A server that accepts this many connections in a row without ever answering is not a restarting agent. */
const MAX_DUMB_CONNECTIONS = 4

/** The messages that a command prints about an absence. */
interface Words {
  /** Says what has happened; by default that the agent has stopped. */
  readonly news?: string
  /** Says what will happen to the command's order. */
  readonly hope: string
  /** Says what to do if the agent does not come back. */
  readonly advice: string
}

/** Tracks the absences of the agent while one command runs. */
export class Absence {
  readonly #context: Context
  readonly #words: Words
  #since: number | undefined
  #hasAnswered = false
  #dumbConnections = 0

  constructor(context: Context, words: Words) {
    this.#context = context
    this.#words = words
  }

  get isOn(): boolean {
    return this.#since !== undefined
  }

  /** The agent has answered. */
  end(): void {
    this.#since = undefined
    this.#hasAnswered = true
  }

  /**
   * Call this with each failure. If the agent has gone, it waits before the next try. Any other error is rethrown.
   * Errors: api-unreachable if the agent was never there, or does not come back.
   */
  async wait(error: unknown): Promise<void> {
    const now = performance.now()
    this.#dumbConnections = error instanceof ConnectionLost && !this.#hasAnswered ? this.#dumbConnections + 1 : 0
    if (this.#dumbConnections >= MAX_DUMB_CONNECTIONS) throw error
    if (this.#since === undefined) {
      // The last answer may have come from another agent, while the command's own one was refusing connections.
      if (!(this.#hasAnswered ? isAway(error) : isLost(error))) throw error
      this.#since = now
      this.#context.note(`polycast: ${this.#words.news ?? 'the agent has stopped'}; waiting until it is back. ${this.#words.hope}\n`)
    } else if (!isAway(error)) throw error
    if (now - this.#since > MAX_AWAY_MS) {
      const reason = `it stopped ${Math.round(MAX_AWAY_MS / 60_000)} minutes ago. ${this.#words.advice}`
      throw await failure('api-unreachable', { url: this.#context.api.url, reason })
    }
    await new Promise((resolve) => setTimeout(resolve, TRY_EVERY_MS))
  }

  /**
   * Retries until the agent answers, but only for some seconds, because the user waits for this command to end.
   * `advice` is shown if the agent does not answer.
   */
  async outlast<T>(ask: () => Promise<T>, advice: string): Promise<T> {
    for (const endsAt = performance.now() + MAX_PARTING_MS; ;) {
      try {
        return await ask()
      } catch (error) {
        if (isAway(error) && performance.now() > endsAt)
          throw await failure('api-unreachable', { url: this.#context.api.url, reason: `it has stopped. ${advice}` })
        await this.wait(error)
      }
    }
  }
}

interface OrderEvent {
  readonly event: string
  readonly error?: ErrorBody
}

/** The requests by which a command gets the events of an order. */
interface Asking<Event extends OrderEvent> {
  /** Gives the order. Called a second time only if the agent does not know the order. */
  readonly give?: () => AsyncIterable<Event>
  /** Follows an order that was given. Without it, the order is given again. */
  readonly watch?: () => AsyncIterable<Event>
}

/**
 * Yields the events of an order, each once, across restarts of the agent. The last one is `done` or `error`.
 * Errors: those that the agent answers, and those of `Absence.wait`.
 */
export async function* eventsToTheEnd<Event extends OrderEvent>(
  { give, watch }: Asking<Event>,
  absence: Absence,
  signal: AbortSignal,
): AsyncGenerator<Event> {
  const told = new Set<string>()
  let ask = give ?? watch
  while (ask !== undefined && !signal.aborted) {
    try {
      for await (const event of ask()) {
        if (event.error?.code === 'shutting-down') break
        absence.end()
        ask = watch ?? give
        // Each stream begins with the order's current state, which is news only the first time.
        const key = event.event === 'receipt' ? JSON.stringify(event) : event.event === 'started' ? 'started' : ''
        if (told.has(key)) continue
        if (key !== '') told.add(key)
        yield event
        if (event.event === 'done' || event.event === 'error') return
      }
      throw await failure('shutting-down', {})
    } catch (error) {
      if (signal.aborted) return
      // The agent stopped before it had saved the order.
      const isUnknown = absence.isOn && error instanceof Failure && error.body.code === 'delivery-not-found'
      if (isUnknown && give !== undefined) ask = give
      else await absence.wait(error)
    }
  }
}

/** Whether an agent that was there has just ended, or is about to. */
function isLost(error: unknown): boolean {
  return error instanceof ConnectionLost || (error instanceof Failure && error.body.code === 'shutting-down')
}

export function isAway(error: unknown): boolean {
  return isLost(error) || (error instanceof Failure && error.body.code === 'api-unreachable')
}
