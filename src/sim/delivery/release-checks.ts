/** The promises that span all orders to one destination, checked against the members' destinations. src/sim/README.md has their limits. */
import { contentOf } from './delivery-model.ts'
import type { SimOrder } from './delivery-model.ts'
import { FIRST_RELEASE, MemberDestination } from './member-destination.ts'

export interface ObservedCluster {
  readonly now: number
  readonly everDead: ReadonlySet<string>
  readonly hosts: ReadonlyMap<string, { readonly isFounder: boolean }>
}

export class ReleaseChecks {
  /** The contents whose hook fails on every member. */
  readonly broken: Set<string> = new Set()
  /** How often the cases have occurred that the checks are about. */
  readonly counts = { undos: 0, repeats: 0, takeovers: 0, cancelsBefore: 0, retries: 0, repairs: 0 }
  readonly #cluster: ObservedCluster
  readonly #fail: (violation: string) => void
  readonly #orders = new Map<string, SimOrder>()
  readonly #destinations = new Map<string, MemberDestination>()
  /** The members that switch in a batch, with the order and the size that it allows. */
  readonly #switching = new Map<string, { readonly id: string; readonly batchSize: number }>()
  /** The contents that have passed their hook on some member. */
  readonly #passed = new Set([FIRST_RELEASE])
  /** The undos that are done on all their members, with those members. */
  readonly #undone = new Map<string, readonly string[]>()

  constructor(cluster: ObservedCluster, fail: (violation: string) => void) {
    this.#cluster = cluster
    this.#fail = fail
  }

  destinationOf(member: string): MemberDestination {
    const destination = this.#destinations.get(member) ?? new MemberDestination(this.#cluster.hosts.get(member)!.isFounder)
    this.#destinations.set(member, destination)
    return destination
  }

  given(order: SimOrder): void {
    const { id, steps, contentId, isChosen } = order
    this.#orders.set(id, order)
    if (steps?.undoes === undefined || contentId === undefined || isChosen === true) return
    if (!this.#passed.has(contentId)) this.#fail(`${id} returns to ${contentId}, which has worked on no member`)
  }

  passed(contentId: string): void {
    this.#passed.add(contentId)
  }

  /** A member begins to switch in a batch. A member that was declared dead does not count, because no rollout waits for it. */
  switching(member: string, id: string, batchSize: number): void {
    const active = [...this.#switching.set(member, { id, batchSize })].filter(([name]) => !this.#cluster.everDead.has(name))
    if (active.length > Math.max(0, ...active.map(([, one]) => one.batchSize)))
      this.#fail(`${active.map(([name, one]) => `${name} (${one.id})`).join(', ')} switch at once`)
  }

  /** A member's run has ended. Without an id, its process has. */
  switched(member: string, id?: string): void {
    if (id === undefined || this.#switching.get(member)?.id === id) this.#switching.delete(member)
  }

  /** A coordinator has ended an order, or lets it stand. */
  concluded({ id, steps, members }: SimOrder): void {
    if (steps?.undoes === undefined || this.#undone.has(id) || Object.values(members).some((receipt) => receipt?.status !== 'done')) return
    this.counts.undos++
    this.#undone.set(id, Object.keys(members))
    this.#checkUndo(id)
  }

  /** Checks the end of a run. `standing` are the orders that still stand. */
  end(standing: readonly SimOrder[], members: readonly string[]): void {
    for (const id of this.#undone.keys()) this.#checkUndo(id)
    for (const order of standing.filter((one) => !this.broken.has(contentOf(one)))) {
      for (const member of members) {
        const { inUse } = this.destinationOf(member)
        if (inUse?.contentId !== contentOf(order) && !this.#hasMovedOn(member, order))
          this.#fail(`${member} ends with ${inUse?.id ?? 'nothing'}, although ${order.id} stands`)
      }
    }
  }

  /** Whether the latest order that has worked on a member is later than the given one, and has another content. */
  #hasMovedOn(member: string, order: SimOrder): boolean {
    const later = this.destinationOf(member).everDone.filter(({ id }) => this.#isLater(id, order))
    const latest = later.find(({ id }) => !later.some((other) => this.#isLater(other.id, this.#orders.get(id)!)))
    return latest !== undefined && latest.contentId !== contentOf(order)
  }

  #checkUndo(id: string): void {
    const undo = this.#orders.get(id)!
    const remaining = this.#undone.get(id)!.filter((member) => {
      const { inUse, isLost } = this.destinationOf(member)
      return !isLost && !this.#isLater(inUse?.id, undo) && !this.#hasMovedOn(member, undo)
    })
    const contents = remaining.map((member) => this.destinationOf(member).inUse?.contentId)
    if (contents.some((contentId) => contentId !== (undo.contentId ?? contents[0])))
      this.#fail(`${id} is done, and ${remaining.map((member, index) => `${member} runs ${contents[index] ?? 'nothing'}`).join(', ')}`)
  }

  #isLater(id: string | undefined, { createdAt }: SimOrder): boolean {
    return id !== undefined && (this.#orders.get(id)?.createdAt ?? -Infinity) > createdAt
  }
}
