/** The listeners of one running delivery. They stay subscribed when another node takes it over. */
import type { DeliveryEvent } from '../delivery-info.ts'

type Listener = (event: DeliveryEvent) => void

export class Followers {
  /** Each listener, with the function that unsubscribes it after a handover. */
  readonly #listeners = new Map<Listener, (() => void) | undefined>()
  #isHandedOver = false

  get isEmpty(): boolean {
    return this.#listeners.size === 0
  }

  /** The returned function unsubscribes. */
  add(listener: Listener): () => void {
    this.#listeners.set(listener, undefined)
    return () => {
      this.#listeners.get(listener)?.()
      this.#listeners.delete(listener)
    }
  }

  /** After `done` or `error` a follower is told nothing more. */
  tell(event: DeliveryEvent): void {
    if (this.#isHandedOver) return
    const listeners = [...this.#listeners.keys()]
    if (event.event === 'done' || event.event === 'error') this.#listeners.clear()
    for (const listener of listeners) listener(event)
  }

  handOver(followElsewhere: (listener: Listener) => () => void): void {
    this.#isHandedOver = true
    for (const listener of this.#listeners.keys()) this.#listeners.set(listener, followElsewhere(listener))
  }
}
