/**
 * The messages that have arrived for a program and that it has not taken yet. The slow policy and the time to live are applied here
 * as well as in the agent, because thousands of small messages fit into the connection before the agent notices anything.
 */
import type { Missed, SlowPolicy } from '../../agent/live/topics/topic-api.ts'
import { NewestByKey, SLOW_MS } from '../../core/live/newest-by-key.ts'
import { isExpired, splitRecords, type Records } from '../../core/live/message-records.ts'
import { expiredFrom, runOf, type Run } from './message.ts'

interface Waiting {
  item: Run | Missed
  readonly cameAt: number
}

const MAX_BYTES = 4 * 1024 * 1024
const MAX_ITEMS = 4096

export class Inbox {
  readonly #slow: SlowPolicy
  #waiting: Waiting[] = []
  #bytes = 0

  constructor(slow: SlowPolicy) {
    this.#slow = slow
  }

  get isFull(): boolean {
    return this.#bytes >= MAX_BYTES || this.#waiting.length >= MAX_ITEMS
  }

  add(item: Run | Missed, now: number): void {
    this.#waiting.push({ item, cameAt: now })
    if (item.type === 'records') this.#bytes += item.body.length
  }

  /** Takes the next missed range, or up to `maxCount` of the next messages. */
  take(maxCount: number, now: number): Run | Missed | undefined {
    if (this.#slow !== 'wait' && now - (this.#waiting[0]?.cameAt ?? now) > SLOW_MS) this.#catchUp(now)
    const [first] = this.#waiting
    if (first === undefined) return undefined
    let taken = first.item
    if (taken.type === 'records' && isExpired(taken, now)) return this.#takeExpired(taken, now)
    if (taken.type === 'records' && taken.count > maxCount) {
      const [head, rest] = splitRecords(taken, maxCount)
      first.item = runOf(taken, rest)
      taken = runOf(taken, head)
    } else this.#waiting.shift()
    if (taken.type === 'records') this.#bytes -= taken.body.length
    return taken
  }

  /** Takes the first run and the expired ones that continue it, as one range. */
  #takeExpired(first: Run, now: number): Missed {
    let last = first
    let count = 0
    for (const { item } of this.#waiting) {
      if (item.type !== 'records' || !isExpired(item, now)) break
      if (item !== first && (item.epoch !== last.epoch || item.firstSeq !== last.firstSeq + last.count)) break
      this.#bytes -= item.body.length
      last = item
      count++
    }
    this.#waiting.splice(0, count)
    return expiredFrom(last, first.firstSeq)
  }

  #catchUp(now: number): void {
    const byEpoch = new Map<string, (Run | Missed)[]>()
    for (const { item } of this.#waiting) {
      const items = byEpoch.get(item.epoch) ?? []
      byEpoch.set(item.epoch, items)
      items.push(item)
    }
    this.#waiting = []
    this.#bytes = 0
    for (const items of byEpoch.values()) for (const item of thinned(items, this.#kept(items))) this.add(item, now)
  }

  #kept(items: readonly (Run | Missed)[]): Records[] {
    const runs = items.filter((item) => item.type === 'records')
    if (this.#slow === 'newest') return runs.slice(-1).map((run) => splitRecords(run, run.count - 1)[1])
    const newest = new NewestByKey()
    for (const run of runs) newest.add(run)
    return newest.messages()
  }
}

/** The items of one chain with only these of their messages; the others become ranges that are missed. */
function thinned(items: readonly (Run | Missed)[], kept: readonly Records[]): (Run | Missed)[] {
  const result: (Run | Missed)[] = []
  const { topic, publisher, epoch } = items[0]!
  const skip = (from: number, to: number): void => {
    const last = result.at(-1)
    if (to < from) return
    if (last?.type === 'missed' && last.reason === 'slow') last.to = to
    else result.push({ type: 'missed', topic, publisher, epoch, from, to, reason: 'slow' })
  }
  let next = 0
  for (const item of items) {
    if (item.type === 'missed') {
      if (item.reason === 'slow') skip(item.from, item.to!)
      else result.push(item)
      continue
    }
    let seq = item.firstSeq
    for (let message = kept[next]; message !== undefined && message.firstSeq < item.firstSeq + item.count; message = kept[++next]) {
      skip(seq, message.firstSeq - 1)
      result.push(runOf(item, message))
      seq = message.firstSeq + 1
    }
    skip(seq, item.firstSeq + item.count - 1)
  }
  return result
}
