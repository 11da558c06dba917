/**
 * Finds the members at which running deliveries and gets yield (docs/specs/03-deliveries.md §2). Each poll asks only a few members, so the
 * cost does not grow with the cluster. A transfer that ends before the first poll costs no call.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Yielding } from '../../../core/lib/priority.ts'
import type { Node } from '../../cluster/node/node.ts'
import { CONTENT_YIELDING, type YieldingParams } from './delivery-messages.ts'
import type { YieldingMembers } from './yielding-fields.ts'

/** A delivery or a get. */
export interface WatchedTransfer {
  /** Its swarm, the address of its tracker, and its receivers with the slowest first. Undefined while nobody receives it. */
  state(): (YieldingParams & { readonly tracker: string | undefined; readonly receivers: readonly string[] }) | undefined
  /** Called when `shown` has changed. */
  onChange(): void
}

export interface YieldWatch {
  readonly shown: { readonly yielding?: YieldingMembers }
  /** Signals that the transfer is running, which schedules a poll. Without this call, polling goes on only while a member yields. */
  poke(): void
  /** Ends the watch for good. */
  close(): void
}

type Parts = Pick<Node, 'dataPlane' | 'calls' | 'clock'>

/** The pause before a poll. It grows with the number of transfers, so that all together make a bounded number of calls. */
const LOOK_MS = 2000
const LOOK_MS_PER_TRANSFER = 100
/** How many members a poll asks from each of three groups: those that yielded last time, the slowest receivers, and the rest in turn. */
const MAX_ASKED = 3

export class YieldWatches {
  readonly #parts: Parts
  /** The functions that cancel the polls that are due or running. */
  readonly #looks: Map<WatchedTransfer, () => void> = new Map()

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(CONTENT_YIELDING, (params) => this.#here(params))
  }

  watch(transfer: WatchedTransfer): YieldWatch {
    let members: YieldingMembers = []
    let turn = 0
    let isClosed = false
    const poke = (): void => {
      if (isClosed || this.#looks.has(transfer)) return
      const delayMs = Math.max(LOOK_MS, this.#looks.size * LOOK_MS_PER_TRANSFER)
      this.#looks.set(
        transfer,
        this.#parts.clock.schedule(delayMs, () => void look()),
      )
    }
    const look = async (): Promise<void> => {
      const found = await this.#find(transfer, members, turn++)
      if (!this.#looks.delete(transfer)) return
      if (found.length > 0) poke()
      if (isDeepStrictEqual(found, members)) return
      members = found
      transfer.onChange()
    }
    return {
      get shown() {
        return isClosed || members.length === 0 ? {} : { yielding: members }
      },
      poke,
      close: () => {
        isClosed = true
        this.#looks.get(transfer)?.()
        this.#looks.delete(transfer)
      },
    }
  }

  async #find(transfer: WatchedTransfer, before: YieldingMembers, turn: number): Promise<YieldingMembers> {
    const { calls } = this.#parts
    const state = transfer.state()
    if (state === undefined) return []
    const { tracker, receivers, ...params } = state
    const others = receivers.slice(MAX_ASKED).toSorted()
    const names = new Set([
      calls.selfName,
      ...calls.live().flatMap((member) => (calls.addressOf(member) === tracker ? member.name : [])),
      ...before.slice(0, MAX_ASKED).map(({ member }) => member),
      ...receivers.slice(0, MAX_ASKED),
      ...others.slice((turn * MAX_ASKED) % (others.length || 1)).slice(0, MAX_ASKED),
    ])
    const answers = await Promise.all(Array.from(names, (name) => this.#ask(name, params)))
    return answers.flat().toSorted((a, b) => b.bytesPerSec - a.bytesPerSec)
  }

  async #ask(member: string, params: YieldingParams): Promise<YieldingMembers> {
    const { calls } = this.#parts
    const isHere = member === calls.selfName
    if (!isHere && !calls.isLive(member)) return []
    const asked = isHere ? this.#here(params) : calls.call({ name: member }, CONTENT_YIELDING, params, { timeoutMs: LOOK_MS })
    // The transfer itself reports a member that does not answer.
    const answer = await asked.catch(() => undefined)
    return answer?.yielding === undefined ? [] : [{ member, ...answer.yielding }]
  }

  async #here({ swarmId }: YieldingParams): Promise<{ yielding?: Yielding }> {
    const swarms = await this.#parts.dataPlane.underWay()
    const { yielding } = swarms.find((one) => one.yielding && (swarmId === undefined ? one.isForImages : one.swarmId === swarmId)) ?? {}
    return yielding === undefined ? {} : { yielding }
  }
}
