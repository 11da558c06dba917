/** An agent that is away for a while, as one that restarts, and a command that waits until it is back. */
import type { ErrorBody } from '../agent/errors.ts'
import { ConnectionLost } from './api-client.ts'
import type { Context } from './context.ts'
import { Failure, failure } from './failure.ts'

/** An agent that is away for longer hardly comes back by itself. */
const MAX_AWAY_MS = 10 * 60_000
/** A service manager has started it again by then. */
const MAX_PARTING_MS = 15_000
const TRY_EVERY_MS = 300
/** Whoever takes so many connections one after the other, and has never answered, is no agent that restarts. */
const MAX_DUMB_CONNECTIONS = 4

/** What a command says of it. */
interface Words {
  /** What becomes of its order. */
  readonly hope: string
  /** What to do where the agent does not come back. */
  readonly advice: string
}

/** The times that an agent is away while one command runs. */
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
   * To be called with each failure: waits before the next try where the agent has gone, and rethrows any other error.
   * Errors: api-unreachable where it was never there, or does not come back.
   */
  async wait(error: unknown): Promise<void> {
    const now = performance.now()
    this.#dumbConnections = error instanceof ConnectionLost && !this.#hasAnswered ? this.#dumbConnections + 1 : 0
    if (this.#dumbConnections >= MAX_DUMB_CONNECTIONS) throw error
    if (this.#since === undefined) {
      if (!isLost(error)) throw error
      this.#since = now
      this.#context.note(`polycast: the agent has stopped; waiting until it is back. ${this.#words.hope}\n`)
    } else if (!isAway(error)) throw error
    if (now - this.#since > MAX_AWAY_MS) {
      const reason = `it stopped ${Math.round(MAX_AWAY_MS / 60_000)} minutes ago. ${this.#words.advice}`
      throw await failure('api-unreachable', { url: this.#context.api.url, reason })
    }
    await new Promise((resolve) => setTimeout(resolve, TRY_EVERY_MS))
  }

  /** Asks until the agent answers, for some seconds: somebody waits for this command to end. `advice` is what to do where it does not. */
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

/** How an agent is asked for what happens to an order. */
interface Asking<Event extends OrderEvent> {
  /** Gives the order; a second time only where the agent does not know it. */
  readonly give?: () => AsyncIterable<Event>
  /** Asks for an order that was given; without it the order is given again. */
  readonly watch?: () => AsyncIterable<Event>
}

/**
 * The events of an order to its end, each once, over restarts of the agent; the last one is `done` or `error`.
 * Errors: what the agent answers, and those of `Absence.wait`.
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
        // An agent begins with how the order stands, which is news only at first.
        const key = event.event === 'receipt' ? JSON.stringify(event) : event.event === 'started' ? 'started' : ''
        if (told.has(key)) continue
        if (key !== '') told.add(key)
        yield event
        if (event.event === 'done' || event.event === 'error') return
      }
      throw await failure('shutting-down', {})
    } catch (error) {
      if (signal.aborted) return
      // It had gone before it wrote the order down.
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
