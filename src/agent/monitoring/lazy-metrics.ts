/**
 * The metrics of one agent, with a registry that is created at the first request. The registry and its library take 70 ms and some
 * megabytes, and many agents are never scraped. Earlier updates are queued and applied then.
 */
import type { Labels, MetricName, Metrics } from './metrics.ts'

/** With more queued updates than this, the registry is created without a request. */
const MAX_KEPT = 1000

export class LazyMetrics {
  readonly #version: string
  readonly #kept: ((metrics: Metrics) => void)[] = []
  /** The sums of the counters, by name and labels. Members change all day, and that must not load the registry. */
  readonly #sums: Map<string, number> = new Map()
  #making: Promise<Metrics> | undefined
  #made: Metrics | undefined

  constructor(version: string) {
    this.#version = version
  }

  /** As `Metrics.add`. The update is queued until the registry exists. */
  add<Name extends MetricName>(name: Name, value: number, labels?: Labels<Name>): void {
    if (this.#made !== undefined) return this.#made.add(name, value, labels)
    if (name.endsWith('_total')) {
      const key = `${name} ${JSON.stringify(labels)}`
      const sum = this.#sums.get(key)
      this.#sums.set(key, (sum ?? 0) + value)
      if (sum === undefined) this.#kept.push((metrics) => metrics.add(name, this.#sums.get(key)!, labels))
    } else this.#kept.push((metrics) => metrics.add(name, value, labels))
    if (this.#kept.length > MAX_KEPT) void this.made()
  }

  /** Returns the metrics with all updates so far. The first call creates the registry. */
  made(): Promise<Metrics> {
    this.#making ??= import('./metrics.ts').then(({ Metrics }) => {
      this.#made = new Metrics(this.#version)
      for (const update of this.#kept.splice(0)) update(this.#made)
      return this.#made
    })
    return this.#making
  }
}
