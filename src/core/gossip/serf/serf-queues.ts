/**
 * The gossip queues of the Serf layer: intents first, then queries, then events. Each kind has its own queue, so a flood of one kind delays
 * only the kinds after it. docs/specs/04-gossip.md §7.3.
 *
 * Only the newest intent about a member is queued, since it would win everywhere anyway. Events and queries never replace each other.
 */
import { BroadcastQueue } from '../swim/broadcast-queue.ts'
import type { User } from '../codec/memberlist-messages.ts'

export class SerfQueues {
  readonly intents: BroadcastQueue<User>
  readonly queries: BroadcastQueue<User>
  readonly events: BroadcastQueue<User>
  readonly #sizeOf: (message: User) => number

  constructor(sizeOf: (message: User) => number, maxQueued: number) {
    this.#sizeOf = sizeOf
    this.intents = new BroadcastQueue(sizeOf, maxQueued)
    this.queries = new BroadcastQueue(sizeOf, maxQueued)
    this.events = new BroadcastQueue(sizeOf, maxQueued)
  }

  get isEmpty(): boolean {
    return this.intents.length + this.queries.length + this.events.length === 0
  }

  /** Takes messages of at most `freeBytes` in total. A message leaves its queue once it was taken `sendLimit` times. */
  take(freeBytes: number, sendLimit: number): User[] {
    const taken: User[] = []
    let free = freeBytes
    for (const queue of [this.intents, this.queries, this.events]) {
      for (const message of queue.take(free, sendLimit)) {
        taken.push(message)
        free -= this.#sizeOf(message)
      }
    }
    return taken
  }
}
