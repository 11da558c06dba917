/** All limits on one download from a source, as one: the configured rates, and the room left by other traffic. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Priority } from '../../../../core/lib/priority.ts'
import type { NodeParts } from '../node-parts.ts'
import type { RateLimit } from './rate-limit.ts'

export interface SourceLimitHost extends Pick<NodeParts, 'downloadLimit' | 'offsite' | 'precedence'> {
  readonly sharing: Pick<NodeParts['sharing'], 'sourceLimits'>
}

export class SourceLimit {
  readonly #host: SourceLimitHost
  readonly #url: string
  readonly #priority: () => Priority
  /** Whether the source is at this site. That is looked up only once an off-site limit is set. During the lookup it counts as off-site. */
  #isHere: boolean | undefined

  constructor(host: SourceLimitHost, url: string, priority: () => Priority) {
    this.#host = host
    this.#url = url
    this.#priority = priority
  }

  get bytesPerSec(): number {
    return Math.min(...this.#limits().map((limit) => limit.bytesPerSec))
  }

  waitMs(): number {
    return Math.max(...this.#limits().map((limit) => limit.waitMs()))
  }

  take(bytes: number): void {
    this.#host.precedence.downloaded(this.#priority(), bytes)
    for (const limit of this.#limits()) limit.take(bytes)
  }

  /** Counts bytes and resolves when the rates allow more. */
  async taken(bytes: number): Promise<void> {
    this.take(bytes)
    const waitMs = this.waitMs()
    if (waitMs > 0) await delay(waitMs)
  }

  #limits(): RateLimit[] {
    const { downloadLimit, offsite, precedence, sharing } = this.#host
    if (this.#isHere === undefined && offsite.download.bytesPerSec < Infinity) {
      this.#isHere = false
      void offsite.isSourceHere(this.#url).then((isHere) => (this.#isHere = isHere))
    }
    const priority = this.#priority()
    const limits = [downloadLimit, precedence.limit('down', priority), sharing.sourceLimits[priority]]
    return this.#isHere === false ? [...limits, offsite.download] : limits
  }
}
