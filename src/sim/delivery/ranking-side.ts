/** Drives the `OrderClock` of a simulated node, as the agent's `Ranks` does. It asks the replicas, but no receivers. */
import { OrderClock, rankAfter } from '../../core/delivery/order-clock.ts'
import type { OrderTime } from '../../core/delivery/order-clock.ts'
import type { SimLife, ToldTime } from './delivery-model.ts'

export class RankingSide {
  readonly #life: SimLife
  readonly #clock: OrderClock
  readonly #wallErrorMs: number

  /** `disk` survives a crash. */
  constructor(life: SimLife, disk: { orderTime?: OrderTime }, wallErrorMs: number) {
    this.#life = life
    this.#clock = new OrderClock(disk.orderTime, life.cluster.now, (last) => (disk.orderTime = last))
    this.#wallErrorMs = wallErrorMs
  }

  /** Takes the time of another node, and returns this node's. */
  exchange({ time }: ToldTime = {}): ToldTime {
    const { now } = this.#life.cluster
    if (time !== undefined) this.#clock.observe(time, now)
    return { time: this.#clock.timeAt(now) }
  }

  /** Gives a rank once all these nodes have answered or failed. */
  give(replicas: readonly string[], then: (rank: number) => void): void {
    const wallMs = this.#life.cluster.now + this.#wallErrorMs
    const times: (number | undefined)[] = []
    const take = ({ time }: ToldTime): void => {
      if (times.push(time) <= replicas.length) return
      const rank = rankAfter(times, wallMs)
      this.exchange({ time: rank })
      for (const name of replicas) this.#call(name, () => undefined)
      then(rank)
    }
    take(this.exchange())
    for (const name of replicas) this.#call(name, take)
  }

  #call(name: string, then: (told: ToldTime) => void): void {
    this.#life.call<ToldTime, ToldTime>(
      name,
      this.exchange(),
      ({ ranking }, sent, reply) => reply({ value: ranking.exchange(sent) }),
      (reply) => {
        const told = 'value' in reply ? reply.value : {}
        this.exchange(told)
        then(told)
      },
    )
  }
}
