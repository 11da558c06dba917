/**
 * The priority of one content on this node: the highest that its users here and its fetching neighbours name. The last one stays when
 * they have all gone, because other peers may not be done.
 *
 * Neighbours tell each other their own users' priority, and never one that they have heard. So no priority outlives its users by going
 * round in a circle. Nothing is told between two nodes at which the content is normal. docs/specs/24-sharing.md.
 */
import { PRIORITIES, type Priority } from '../../../../core/lib/priority.ts'

export interface PriorityHost<Link> {
  /** The priorities that the content's users on this node name. */
  named(): readonly Priority[]
  /** The node's default. */
  usual(): Priority
  isFetching(): boolean
  /** Tells a neighbour the priority at which this node fetches; undefined if it names none. */
  tell(link: Link, priority: Priority | undefined): void
  changed(): void
}

/** How often a priority is repeated to a neighbour that has not met this node yet. After this many calls it is not going to. */
const MAX_REPEATS = 20

interface Exchange {
  repeats: number
  told?: { readonly priority: Priority | undefined }
  heard?: { readonly priority: Priority | undefined }
}

export class SessionPriority<Link> {
  readonly #host: PriorityHost<Link>
  readonly #neighbours: Map<Link, Exchange> = new Map()
  #last: Priority | undefined

  constructor(host: PriorityHost<Link>) {
    this.#host = host
    this.#last = highest(host.named())
  }

  get value(): Priority {
    return this.#last ?? this.#host.usual()
  }

  get isNeighbourFetching(): boolean {
    for (const { heard } of this.#neighbours.values()) if (heard?.priority !== undefined) return true
    return false
  }

  met(link: Link): void {
    const exchange = { repeats: 0 }
    this.#neighbours.set(link, exchange)
    this.#tell([[link, exchange]])
  }

  /** Records the priority that a neighbour names. An unknown word counts as no priority. Returns false if the node is not a neighbour. */
  heard(link: Link, word: unknown): boolean {
    const exchange = this.#neighbours.get(link)
    if (exchange === undefined) return false
    // A neighbour says normal also if its user has chosen nothing. That must not overrule an operator who has made this node low.
    const priority = word === 'normal' && this.#host.usual() === 'low' ? 'low' : PRIORITIES.find((one) => one === word)
    exchange.heard = { priority }
    this.#tell([[link, exchange]])
    if (priority !== this.#last) this.update()
    return true
  }

  /** Sends the priority again to a neighbour that did not yet know this node as its neighbour at the last call. */
  repeat(link: Link): void {
    const exchange = this.#neighbours.get(link)
    if (exchange?.told !== undefined && exchange.repeats++ < MAX_REPEATS) this.#host.tell(link, exchange.told.priority)
  }

  forget(link: Link): void {
    const priority = this.#neighbours.get(link)?.heard?.priority
    this.#neighbours.delete(link)
    if (priority !== undefined) this.update()
  }

  /** Called when the users on this node have changed, or the fetching has ended. */
  update(): void {
    const before = this.value
    this.#last = highest([...this.#host.named(), ...Array.from(this.#neighbours.values(), ({ heard }) => heard?.priority)]) ?? this.#last
    this.#tell(this.#neighbours)
    if (this.value !== before) this.#host.changed()
  }

  #tell(neighbours: Iterable<[Link, Exchange]>): void {
    const priority = this.#host.isFetching() ? highest(this.#host.named()) : undefined
    const isUnusual = this.value !== 'normal' || priority === 'low'
    for (const [link, exchange] of neighbours) {
      const isDue = exchange.told === undefined ? isUnusual || exchange.heard !== undefined : exchange.told.priority !== priority
      if (!isDue) continue
      exchange.told = { priority }
      this.#host.tell(link, priority)
    }
  }
}

function highest(priorities: readonly (Priority | undefined)[]): Priority | undefined {
  return PRIORITIES.findLast((one) => priorities.includes(one))
}
