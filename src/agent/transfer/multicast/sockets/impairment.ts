/**
 * Network faults inside the process, for tests. Every multicast socket passes its incoming and outgoing datagrams through a seeded model
 * that loses, delays, reorders and duplicates them. It is off unless `POLYCAST_UDP_IMPAIRMENT` is set.
 */
import { ImpairmentModel, parseImpairment, type ImpairmentOptions } from '../../../../core/multicast/impairment-model.ts'
import { Random } from '../../../../core/lib/random.ts'
import { fail } from '../../../../system/errors.ts'

/** The environment variable that turns it on. */
export const IMPAIRMENT_VARIABLE = 'POLYCAST_UDP_IMPAIRMENT'

/** The faults for both directions of a socket, and their source of randomness. */
export interface Impairment {
  readonly options: ImpairmentOptions
  readonly random: Random
}

/** The impairment that the environment asks for, if any. Throws `bad-request` if the variable is invalid. */
export function impairmentFrom(environment: NodeJS.ProcessEnv, name: string): Impairment | undefined {
  const text = environment[IMPAIRMENT_VARIABLE]
  if (text === undefined || text === '') return undefined
  const parsed = parseImpairment(text)
  if (parsed === undefined) throw fail('bad-request', { reason: `${IMPAIRMENT_VARIABLE}=${text} is no impairment` })
  return { options: parsed.options, random: new Random(parsed.seed).fork(name) }
}

/** One direction. An item that is pushed in may come out late, twice or not at all. */
export class ImpairedPath<T> {
  readonly #model: ImpairmentModel
  readonly #deliver: (item: T) => void
  readonly #timers: Set<NodeJS.Timeout> = new Set()

  constructor({ options, random }: Impairment, direction: 'in' | 'out', deliver: (item: T) => void) {
    this.#model = new ImpairmentModel(options, random.fork(direction))
    this.#deliver = deliver
  }

  push(item: T, bytes: number): void {
    const now = performance.now()
    for (const at of this.#model.arrivals(bytes, now)) {
      if (at <= now) {
        this.#deliver(item)
        continue
      }
      const timer = setTimeout(() => {
        this.#timers.delete(timer)
        this.#deliver(item)
      }, at - now)
      this.#timers.add(timer)
    }
  }

  close(): void {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
  }
}
