/** Waits for an agent that is away: it has stopped, restarts or is frozen, or a proxy answers in its place. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ErrorBody } from '../../system/errors.ts'
import { ConnectionLost } from './api-client.ts'
import type { Context } from './context.ts'
import { failure, hasCode } from './failure.ts'

/** An agent that is away for longer is unlikely to come back by itself. */
const MAX_AWAY_MS = 10 * 60_000
/** The mean pause between tries. It varies, so that the clients of one agent do not all come back at once. */
const RETRY_MS = 300
/** A server that accepts this many connections in a row without ever answering is not a restarting agent. */
const MAX_DUMB_CONNECTIONS = 4

/** How a client waits. By default it does so silently, and for ever. */
interface Patience {
  /** Called once for each absence. */
  readonly onGone?: (error: Error) => void
  readonly onBack?: () => void
  /** Makes the error for an agent that has been away for `MAX_AWAY_MS`. */
  readonly tooLong?: () => Promise<Error>
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

/** The messages that a command with an order prints about an absence. */
interface Words {
  /** Says what has happened; by default that the agent has stopped. */
  readonly news?: string
  /** Says what will happen to the command's order. */
  readonly hope: string
  /** Says what to do if the agent does not come back. */
  readonly advice: string
}

/** Tracks the absences of a client's agent. */
export class Absence {
  readonly #patience: Patience
  #since: number | undefined
  /** An agent that has never answered is not waited for, because its address may be wrong. */
  #hasAnswered = true
  #dumbConnections = 0

  constructor(patience: Patience = {}) {
    this.#patience = patience
  }

  /** For a command that gives an order. It waits for some minutes, and also after Ctrl-C, so that it can cancel the order. */
  static ofOrder(context: Context, { news = 'the agent has stopped', hope, advice }: Words): Absence {
    const reason = `it stopped ${Math.round(MAX_AWAY_MS / 60_000)} minutes ago. ${advice}`
    const absence = new Absence({
      onGone: () => context.note(`polycast: ${news}; waiting until it is back. ${hope}\n`),
      tooLong: () => failure('api-unreachable', { url: context.api.url, reason }),
    })
    absence.#hasAnswered = false
    return absence
  }

  /** For a command that runs for weeks, and whose agent has answered before. It waits until Ctrl-C. */
  static endless(context: Context): Absence {
    return new Absence({
      onGone: ({ message }) => context.note(`polycast: ${message} Waiting for it.\n`),
      onBack: () => context.note('polycast: The agent is back.\n'),
      signal: context.interrupted,
    })
  }

  get isOn(): boolean {
    return this.#since !== undefined
  }

  /** The agent has answered. */
  end(): void {
    if (this.isOn) this.#patience.onBack?.()
    this.#since = undefined
    this.#hasAnswered = true
  }

  /**
   * Call this with each failure. If the agent has gone, it waits before the next try. Any other error is rethrown.
   * Errors: api-unreachable if the agent was never there, or does not come back.
   */
  async wait(error: unknown): Promise<void> {
    const { onGone, tooLong, signal } = this.#patience
    this.#dumbConnections = error instanceof ConnectionLost && !this.#hasAnswered ? this.#dumbConnections + 1 : 0
    // The last answer may have come from another agent, while the command's own one was refusing connections.
    const isGone = this.#hasAnswered || this.isOn ? isAway(error) : error instanceof ConnectionLost || hasCode(error, 'shutting-down')
    if (!isGone || signal?.aborted === true || this.#dumbConnections >= MAX_DUMB_CONNECTIONS) throw error
    if (!this.isOn) onGone?.(error as Error)
    this.#since ??= performance.now()
    if (tooLong !== undefined && performance.now() - this.#since > MAX_AWAY_MS) throw await tooLong()
    await sleep(RETRY_MS * (0.5 + Math.random()), undefined, { signal })
  }

  /** Repeats a request until the agent answers it. `giveUp` is called each time that it is away, and may throw. Errors: as `wait`. */
  async answerTo<T>(ask: () => Promise<T>, giveUp?: (error: unknown) => Promise<void> | void): Promise<T> {
    for (;;) {
      try {
        const answer = await ask()
        this.end()
        return answer
      } catch (error) {
        if (isAway(error)) await giveUp?.(error)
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
      const isUnknown = absence.isOn && hasCode(error, 'delivery-not-found')
      if (isUnknown && give !== undefined) ask = give
      else await absence.wait(error)
    }
  }
}

/** Whether a failure means that the agent is not there, or is about to stop. */
export function isAway(error: unknown): boolean {
  return hasCode(error, 'api-unreachable', 'shutting-down')
}
