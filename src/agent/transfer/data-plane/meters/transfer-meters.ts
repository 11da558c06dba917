/** The meters of this node's running transfers, and the facts of the last ones that have ended. They are kept in memory only. */
import { usableCores } from '../../../../system/memory/process-limits.ts'
import type { LanePool } from '../lanes/lane-pool.ts'
import { cpuTimes } from './cpu-times.ts'
import type { Link } from '../links/link.ts'
import type { Session } from '../sessions/session.ts'
import type { SourceMeter } from './source-meter.ts'
import type { TransferFacts } from './transfer-facts.ts'
import { TransferMeter, type MeteredNode } from './transfer-meter.ts'
import type { NodeParts } from '../node-parts.ts'

/** Ended transfers whose facts are kept. The oldest one goes first. */
const MAX_ENDED = 256
/** All meters share a reading of the CPU's times for so long, ms. */
const CPU_READING_MS = 50
/** The same for the number of cores, which an operator may change while the agent runs. */
const CORES_READING_MS = 10_000

export class TransferMeters {
  readonly #node: MeteredNode
  readonly #running: Map<Session, TransferMeter> = new Map()
  /** The bytes that a session had sent when its last transfer ended. */
  readonly #restingAt: WeakMap<Session, number> = new WeakMap()
  readonly #ended: TransferFacts[]

  constructor(node: NodeParts, lanes: LanePool) {
    const { now } = node
    this.#node = {
      ...node,
      cores: shared(usableCores, CORES_READING_MS, now),
      cpu: shared(cpuTimes, CPU_READING_MS, now),
      laneTimes: shared(() => lanes.times(), CPU_READING_MS, now),
    }
    this.#ended = [...node.earlier.transfers]
  }

  /** A session, or a delivery of its content, begins. A transfer that still receives or sends goes on being measured as one. */
  begin(session: Session): void {
    // The parts of a stream end all the time, and would push the deliveries out.
    if (session.peer.options.isLive === true) return
    const meter = this.#running.get(session)
    if (meter !== undefined && !(session.isFinished && meter.hasMoved && meter.isResting)) return
    this.end(session)
    this.#running.set(session, new TransferMeter(session, this.#node, this.#node.now()))
  }

  readsFrom(session: Session, source: SourceMeter): void {
    source.opened()
    const meter = this.#running.get(session)
    if (meter !== undefined) meter.source = source
  }

  /** A session begins or ceases to use a link, or the connections of its lanes. */
  linkChanged(session: Session, link: Link): void {
    this.#running.get(session)?.readLink(link)
  }

  /** A content was written to a destination in so many ms. */
  placed(contentId: string, ms: number): void {
    for (const [{ stored }, meter] of this.#running) if (stored.id === contentId) return meter.placed(ms, this.#node.now())
    const at = this.#ended.findLastIndex((facts) => facts.contentId === contentId)
    if (at >= 0 && this.#ended[at]!.placingMs === 0) this.#ended[at] = { ...this.#ended[at]!, placingMs: ms }
  }

  tick(session: Session): void {
    const meter = this.#running.get(session)
    meter?.tick(this.#node.now())
    if (meter?.isOver(this.#node.now()) === true) this.end(session)
    else if (meter === undefined && session.sentBytes !== this.#restingAt.get(session)) this.begin(session)
  }

  end(session: Session): void {
    const meter = this.#running.get(session)
    if (meter === undefined) return
    if (meter.hasMoved || meter.source !== undefined || !session.isFinished) this.#ended.push(meter.facts(this.#node.now()))
    if (this.#ended.length > MAX_ENDED) this.#ended.shift()
    this.#running.delete(session)
    this.#restingAt.set(session, session.sentBytes)
  }

  /** See `StoreOperations.transferFacts`. */
  facts(): TransferFacts[] {
    return [...this.#ended, ...[...this.#running.values()].map((meter) => meter.facts(this.#node.now()))]
  }
}

/** Gives the result of `read` to all callers for so many ms. */
function shared<T>(read: () => T, forMs: number, now: () => number): () => T {
  let last: { readonly at: number; readonly value: T } | undefined
  return () => {
    const at = now()
    if (last === undefined || at - last.at > forMs) last = { at, value: read() }
    return last.value
  }
}
