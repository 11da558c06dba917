/** The promises to the operator of a fleet, and the model of what each machine has to run. src/sim/README.md states them. */
import type { MemberReceipt } from '../../core/delivery/receipt.ts'
import type { FinalState, WorldChecks } from '../delivery/delivery-checks.ts'
import { contentOf, placeOf, type SimOrder } from '../delivery/delivery-model.ts'
import type { SimInbound, SimLedger } from '../delivery/receiving-side.ts'
import { flawOf, type FleetMachine } from './fleet-machine.ts'

interface Observed {
  readonly order: SimOrder
  /** The order as its last coordinator has it. */
  live: SimOrder
  /** The members' own last receipts. */
  readonly receipts: Map<string, MemberReceipt>
  /** The members on which it was done once, or has had a trial. */
  readonly reached: Set<string>
  isCancelled: boolean
}

/** Without faults of the seeds, a member that is up has an order this long after it was given. */
const REACH_MS = 5_000

export class FleetChecks implements WorldChecks {
  readonly violations: string[] = []
  readonly machines: Map<string, FleetMachine> = new Map()
  /** How often the cases have occurred that the checks are about. */
  readonly counts = { switches: 0, trials: 0, superseded: 0, lateCrashes: 0, failovers: 0 }
  calmAt: number = Infinity
  /** No seed fails and no message is lost, so a member that returns gets all its offers at about the same time. */
  areSeedsSound = true
  readonly #cluster: { readonly now: number }
  /** In the order in which they were given. */
  readonly #orders = new Map<string, Observed>()

  constructor(cluster: { readonly now: number }) {
    this.#cluster = cluster
  }

  get ids(): string[] {
    return [...this.#orders.keys()]
  }

  fail(violation: string): void {
    this.violations.push(`at ${Math.round(this.#cluster.now)} ms ${violation}`)
  }

  selects({ tag }: Pick<SimOrder, 'tag'>, name: string): boolean {
    const machine = this.machines.get(name)
    return machine !== undefined && (tag === undefined || machine.tags.has(tag))
  }

  orderOf(id: string): SimOrder {
    return this.#of(id).order
  }

  isKnown(id: string): boolean {
    return this.#orders.has(id)
  }

  given(order: SimOrder): void {
    this.#orders.set(order.id, { order, live: order, receipts: new Map(), reached: new Set(), isCancelled: false })
  }

  stored(order: SimOrder): void {
    this.#of(order.id).live = order
    if (order.lead!.term > 1) this.counts.failovers++
  }

  stood(order: SimOrder): void {
    this.#of(order.id).live = order
  }

  halted(order: SimOrder): void {
    this.#of(order.id).isCancelled ||= order.ended !== undefined
  }

  // The scenarios of src/sim/delivery check cancels and batches.
  accepted(): void {}
  cancelAnswered(): void {}
  consented(): void {}
  committed(): void {}

  receiptRecorded(member: string, id: string, receipt: MemberReceipt): void {
    const { receipts, reached } = this.#of(id)
    receipts.set(member, receipt)
    if (receipt.status === 'done') reached.add(member)
    if (receipt.error?.code === 'delivery-superseded') this.counts.superseded++
  }

  /** A machine begins a trial. */
  tries(machine: FleetMachine, record: SimInbound, ledger: SimLedger): void {
    this.counts.trials++
    this.#of(record.id).reached.add(machine.name)
    this.switches(machine, record, ledger)
  }

  /** A machine runs the first hook of an order. */
  switches(machine: FleetMachine, { id, steps, isThrough }: SimInbound, ledger: SimLedger): void {
    const { name } = machine
    const { now } = this.#cluster
    const { order } = this.#of(id)
    this.counts.switches++
    const isOpen = [now, now - 100].some((at) => machine.windowAt(at).opensAt === undefined)
    if (steps?.window !== undefined && !isOpen) this.fail(`${name} switches to ${id} outside its window`)
    // A machine without a release takes the one that stands.
    if (isThrough === true && steps?.program === undefined && machine.release === undefined) return
    // An order with the release that is in use changes nothing. An undo may have returned to it.
    if (machine.release === contentOf(order)) return
    for (const { order: newer, live, isCancelled } of this.#orders.values()) {
      if (newer.createdAt <= order.createdAt || placeOf(newer) !== placeOf(order) || contentOf(newer) === contentOf(order)) continue
      const taken = ledger.inbounds.get(newer.id)
      const isTaken = taken !== undefined && taken.receipt?.status !== 'failed' && !this.#hasLeft(newer, name)
      const isDue = now > Math.max(newer.createdAt, machine.taggedAt) + REACH_MS && this.selects(newer, name)
      const hasFailed = taken !== undefined || (live.standing !== 'through' && (live.members[name]?.status ?? 'done') === 'failed')
      const isOnItsWay = this.areSeedsSound && isDue && newer.standing !== undefined && !isCancelled && !hasFailed
      if (isTaken || isOnItsWay) this.fail(`${name} switches to ${id}, although ${newer.id} is newer`)
    }
  }

  end(nodes: readonly FinalState[]): void {
    const standing = new Set<string>()
    for (const [id, seen] of this.#orders) {
      const copies = nodes.flatMap(({ orders }) => orders.get(id) ?? [])
      const [last] = copies.toSorted((a, b) => b.lead!.term - a.lead!.term || (a.lead!.driver < b.lead!.driver ? 1 : -1))
      if (last === undefined || last.ended !== undefined) continue
      if (last.standing !== 'through') this.fail(`${id} neither ends nor stands`)
      standing.add(id)
      this.#checkList(seen, last)
    }
    for (const machine of this.machines.values()) {
      if (machine.power === 'retired') continue
      this.#checkMachine(machine, standing, false, machine.release)
      this.#checkMachine(machine, standing, true, machine.program)
    }
  }

  /** A standing release is not for a machine that has left its group. A program stays. */
  #hasLeft(order: SimOrder, name: string): boolean {
    return order.standing !== undefined && order.steps?.program === undefined && !this.selects(order, name)
  }

  /** The model: a machine runs what the newest order for it says. If that has not worked there, it runs a good version. */
  #checkMachine({ name }: FleetMachine, standing: ReadonlySet<string>, isProgram: boolean, runs: string = 'nothing'): void {
    const stands = ({ order }: Observed): boolean => standing.has(order.id) && this.selects(order, name)
    const orders = [...this.#orders.values()].filter(({ order }) => (order.steps?.program !== undefined) === isProgram)
    const newest = orders.findLast((one) => stands(one) || (one.reached.has(name) && !this.#hasLeft(one.order, name)))
    const wanted = newest && contentOf(newest.order)
    // After a change of groups, only an order that stands can bring its release back.
    const isLeftAlone = !orders.some(
      (one) => one.reached.has(name) && one !== newest && this.machines.get(name)!.taggedAt > one.order.createdAt,
    )
    const isInForce =
      newest !== undefined && (stands(newest) || (newest.receipts.get(name)?.status === 'done' && (isProgram || isLeftAlone)))
    const hasToWork = isInForce && flawOf(wanted!) === undefined
    if (hasToWork ? runs !== wanted : flawOf(runs) !== undefined)
      this.fail(`${name} ends with ${runs}; its newest order is ${newest?.order.id}`)
  }

  /** The list of an order that stands has the machines that it is for, each with its own last result. */
  #checkList({ order, receipts }: Observed, { id, members }: SimOrder): void {
    for (const { name, power } of this.machines.values()) {
      const [listed, own] = [members[name], receipts.get(name)]
      if (power === 'retired' || (listed === undefined && !this.selects(order, name))) continue
      if (listed === undefined) this.fail(`${id} does not list ${name}`)
      else if ((listed?.status === 'done') !== (own?.status === 'done'))
        this.fail(`${id} lists ${name} as ${listed?.status}, and its own receipt is ${own?.status}`)
    }
  }

  #of(id: string): Observed {
    return this.#orders.get(id)!
  }
}
