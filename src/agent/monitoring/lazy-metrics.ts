/**
 * The metrics of one agent, whose registry is made when somebody asks for it: with its library it takes 70 ms and some megabytes, and many agents are
 * never asked. What is counted until then is kept, and counted then.
 */
import type { Metrics } from './metrics.ts'

/** Of more than this, the registry is made though nobody has asked. */
const MAX_KEPT = 1000

type Count = (metrics: Metrics) => void

export class LazyMetrics {
  readonly #version: string
  readonly #kept: Count[] = []
  #making: Promise<Metrics> | undefined
  #made: Metrics | undefined

  constructor(build: { readonly version: string }) {
    this.#version = build.version
  }

  /** Counts, now or later. */
  count(count: Count): void {
    if (this.#made !== undefined) return count(this.#made)
    this.#kept.push(count)
    if (this.#kept.length > MAX_KEPT) void this.made()
  }

  /** With all that was counted until now. */
  made(): Promise<Metrics> {
    this.#making ??= this.#make()
    return this.#making
  }

  async #make(): Promise<Metrics> {
    const { createMetrics } = await import('./metrics.ts')
    const made = createMetrics({ version: this.#version })
    for (const count of this.#kept.splice(0)) count(made)
    this.#made = made
    return made
  }
}
