/** A cluster whose nodes run the three machines of src/core/delivery, and the operator who gives it orders. */
import type { Command } from '../../core/delivery/leadership/leadership-types.ts'
import type { OrderTime } from '../../core/delivery/order-clock.ts'
import { Random } from '../../core/lib/random.ts'
import { DeliveryChecks, type WorldChecks } from './delivery-checks.ts'
import { isSelected } from './delivery-model.ts'
import type { SimAgent, SimLife, SimOrder } from './delivery-model.ts'
import { DurableLog } from './durable-log.ts'
import { OrderLedger } from './order-ledger.ts'
import type { OrderEntry } from './order-ledger.ts'
import { RankingSide } from './ranking-side.ts'
import { ReceivingSide } from './receiving-side.ts'
import type { InboundEntry, MemberWork, SimLedger } from './receiving-side.ts'
import { ReplicaModel } from './replica-model.ts'
import type { ReplicaEntry } from './replica-model.ts'
import { SendingSide } from './sending-side.ts'
import { NO_HAZARDS, DeliveryCluster } from './delivery-cluster.ts'

export interface WorldOptions {
  readonly memberCount: number
  /** Members stand in for missing seeds, as in a cluster that is not secured. */
  readonly hasStandIns: boolean
  readonly workOf: (life: SimLife, ledger: SimLedger) => MemberWork
}

/** The fields in which the kinds of order differ. */
export type OrderKind = Partial<
  Pick<SimOrder, 'steps' | 'rollout' | 'standing' | 'timeoutMs' | 'contentId' | 'returnsTo' | 'replaces' | 'isChosen' | 'tag'>
>

interface Disk {
  readonly orders: DurableLog<OrderEntry>
  readonly inbounds: DurableLog<InboundEntry>
  readonly replicas: DurableLog<ReplicaEntry>
  orderTime?: OrderTime
}

interface Agent extends SimAgent {
  readonly replicas: ReplicaModel
  readonly ranking: RankingSide
  readonly sending: SendingSide
  readonly receiving: ReceivingSide
}

/** The node that gives most orders. It is neither a seed nor a member. */
export const ORIGIN = 'ci'
export const SEEDS: readonly string[] = ['seed1', 'seed2', 'seed3']

/** A world with the checks of orders that go to one destination on all members. */
export function releaseWorld(seed: string): DeliveryWorld {
  return new DeliveryWorld(seed, (cluster) => new DeliveryChecks(cluster))
}

export class DeliveryWorld<Checks extends WorldChecks = DeliveryChecks> {
  readonly cluster: DeliveryCluster<SimAgent>
  readonly checks: Checks
  /** Orders have no rank, like those that early releases have stored. */
  hasOldOrigins = false
  /** How wrong the wall clocks are, by host. Only a cluster with wrong clocks asks for the time, so the others rank by the true time. */
  readonly wallErrorsMs: Map<string, number> = new Map()
  readonly #disks = new Map<string, Disk>()
  readonly #retired = new Set<string>()
  #options!: WorldOptions

  constructor(seed: string, checksOf: (cluster: DeliveryCluster<SimAgent>) => Checks) {
    this.cluster = new DeliveryCluster(new Random(seed), (life) => this.#boot(life))
    this.checks = checksOf(this.cluster)
  }

  get names(): string[] {
    return [...this.cluster.hosts.keys()]
  }

  /** Starts the origin, the seeds and the members `web1`, `web2`, … */
  found(options: WorldOptions): void {
    const names = [ORIGIN, ...SEEDS, ...Array.from({ length: options.memberCount }, (_, index) => `web${index + 1}`)]
    this.#options = options
    for (const name of names) this.cluster.add(name, true)
    for (const name of names) this.cluster.start(name)
    this.cluster.run(0)
  }

  /** Gives an order at a node, if that is up. It goes to the members that the node knows, alive or not. */
  give(at: string, id: string, kind: OrderKind): void {
    const agent = this.#agentAt(at)
    const names = this.names.filter((name) => this.checks.selects(kind, name) && agent?.sending.life.status(name) !== 'unknown')
    if (agent === undefined || names.length === 0) return
    const members = Object.fromEntries(names.map((name) => [name, null]))
    const order = { id, timeoutMs: 0, createdAt: this.cluster.now, givenAt: this.cluster.now, attempt: 0, members, ...kind }
    if (this.hasOldOrigins) return agent.sending.give(order)
    const asked = this.wallErrorsMs.size === 0 ? [] : agent.replicas.nodes()
    agent.ranking.give(asked, (rank) => agent.sending.give({ ...order, rank, isRanked: true }))
  }

  /** Gives a command at a node, if that is up. `then` follows if the command is acknowledged. */
  command(at: string, id: string, command: Command, then?: () => void): void {
    if (!this.checks.isKnown(id)) return
    this.cluster.note(at, `operator: ${command}`, id)
    this.#agentAt(at)?.sending.job(id, { type: 'command', command }, (result) => {
      if (command === 'cancel') this.checks.cancelAnswered(id, result.type === 'failed' ? result.failure.code : undefined)
      if (result.type !== 'failed') then?.()
    })
  }

  /** The orders as a node can look them up: of each, the most advanced copy on the nodes that it reaches. */
  ordersAt(at: string): SimOrder[] {
    const { hosts } = this.cluster
    const agents = this.names.flatMap((name) => (hosts.get(at)!.life?.reaches(hosts.get(name)!) === true ? [this.#agentAt(name)!] : []))
    return this.checks.ids.flatMap((id) => {
      const own = agents.flatMap(({ sending }) => sending.ledger.orders.get(id) ?? [])
      const copies = own.length > 0 ? own : agents.flatMap(({ replicas }) => replicas.order(id) ?? [])
      return copies.toSorted((a, b) => b.lead!.term - a.lead!.term).slice(0, 1)
    })
  }

  /** Stops a host for good. */
  retire(name: string): void {
    this.#retired.add(name)
    this.cluster.crash(name)
  }

  /** Tells all coordinators that a member's tags have changed, or that it is retired. */
  tellOf(name: string, change: 'memberChanged' | 'retired'): void {
    for (const at of this.names) this.#agentAt(at)?.sending[change](name)
    if (change === 'memberChanged') this.#agentAt(name)?.receiving.retagged()
  }

  /** Ends all faults, and starts the hosts that are down. */
  calm(): void {
    this.cluster.hazards = NO_HAZARDS
    this.cluster.partition([])
    for (const name of this.names) if (!this.#retired.has(name)) this.cluster.start(name)
    this.checks.calmAt = this.cluster.now
  }

  /** Runs to the end and returns the violations. A failed assertion of a machine is one of them. */
  finish(untilMs: number): string[] {
    try {
      this.cluster.run(untilMs)
      // A standing order may be in the middle of another try.
      while (this.cluster.now < 2 * untilMs && this.#isRetrying) this.cluster.run(this.cluster.now + 1_000)
      this.checks.end(
        this.names.flatMap((name) => {
          const agent = this.#agentAt(name)
          return agent === undefined ? [] : [{ name, orders: agent.sending.ledger.orders, inbounds: agent.receiving.ledger.inbounds }]
        }),
      )
    } catch (error) {
      this.checks.fail(`a machine throws ${error instanceof Error ? error.stack : String(error)}`)
    }
    return this.checks.violations
  }

  get #isRetrying(): boolean {
    return this.ordersAt('web1').some(({ standing, members }) => standing === 'through' && Object.values(members).includes(null))
  }

  #agentAt(name: string): Agent | undefined {
    return this.cluster.hosts.get(name)?.life?.agent as Agent | undefined
  }

  #boot(life: SimLife): Agent {
    const disk = this.#disks.get(life.name) ?? { orders: new DurableLog(), inbounds: new DurableLog(), replicas: new DurableLog() }
    this.#disks.set(life.name, disk)
    const replicas = new ReplicaModel(life, disk.replicas, this.#options.hasStandIns)
    const sending = new SendingSide(life, new OrderLedger(life, disk.orders), replicas, this.checks)
    const receiving = new ReceivingSide(life, disk.inbounds, (ledger) => this.#options.workOf(life, ledger))
    life.onMemberChange = (name) => {
      sending.memberChanged(name)
      receiving.memberChanged(name)
      if (this.cluster.hubs === undefined || !isSelected(name)) replicas.repairSoon()
    }
    life.after(0, () => receiving.start())
    // A node that restarts answers calls before it has met the other members.
    life.after(life.isFounder ? 0 : this.cluster.between(0, 2_000), () => sending.start())
    return { replicas, sending, receiving, ranking: new RankingSide(life, disk, this.wallErrorsMs.get(life.name) ?? 0) }
  }
}
