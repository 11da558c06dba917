/**
 * Finds out which nodes have the payload of a large event. It gathers receipts until every receiver has answered or is gone, or no receipt
 * has come for a while.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import type { EventReport } from '../gossip.ts'

/** A report ends after this long without a receipt. The remaining receivers count as missing. */
export const QUIET_MS: number = 30_000
/** The interval between checks for receivers that are gone. */
const LOOK_MS = 500

/** The report on one event, while it is gathered. */
export interface PayloadReport {
  /** Resolves with the complete report. `untold` names the nodes known to have missed even the event. */
  ended(untold: readonly string[]): Promise<EventReport>
  /** Stops taking receipts. */
  close(): void
}

interface Gathering {
  readonly open: Set<string>
  readonly missing: Set<string>
  readonly of: number
  lastAt: number
  /** Ends the report if it is complete. Does nothing while the event itself is still being sent. */
  look: () => void
}

/** The reports of the events that this node sends. */
export class PayloadReports {
  readonly #clock: Clock
  /** The other Polycast nodes that are alive. */
  readonly #receivers: () => string[]
  readonly #gathering: Map<string, Gathering> = new Map()

  constructor(clock: Clock, receivers: () => string[]) {
    this.#clock = clock
    this.#receivers = receivers
  }

  /** Opens a report. Receipts with its number count for it from now on. */
  open(number: string): PayloadReport {
    const names = this.#receivers()
    const gathering: Gathering = {
      open: new Set(names),
      missing: new Set(),
      of: names.length,
      lastAt: this.#clock.now(),
      look: () => undefined,
    }
    this.#gathering.set(number, gathering)
    return {
      ended: (untold) => this.#gather(gathering, new Set(untold)),
      close: () => this.#gathering.delete(number),
    }
  }

  receipt(from: string, { report, isHere }: { readonly report: string; readonly isHere: boolean }): void {
    const gathering = this.#gathering.get(report)
    if (gathering === undefined || !gathering.open.delete(from)) return
    gathering.lastAt = this.#clock.now()
    if (!isHere) gathering.missing.add(from)
    // The timer checks for receivers that are gone. Doing that for each of ten thousand receipts would be too slow.
    if (gathering.open.size === 0) gathering.look()
  }

  /** Ends all reports with the receipts so far. */
  close(): void {
    for (const gathering of this.#gathering.values()) {
      gathering.lastAt = -Infinity
      gathering.look()
    }
  }

  #gather(gathering: Gathering, untold: ReadonlySet<string>): Promise<EventReport> {
    const { open, missing, of } = gathering
    return new Promise((resolve) => {
      let cancel = (): void => undefined
      gathering.lastAt = this.#clock.now()
      gathering.look = () => {
        cancel()
        const alive = new Set(this.#receivers())
        const isAwaited = [...open].some((name) => alive.has(name) && !untold.has(name))
        if (isAwaited && this.#clock.now() - gathering.lastAt < QUIET_MS) {
          cancel = this.#clock.schedule(LOOK_MS, gathering.look)
          return
        }
        const names = [...missing, ...open].toSorted()
        resolve({ reached: of - names.length, of, missing: names })
      }
      gathering.look()
    })
  }
}
