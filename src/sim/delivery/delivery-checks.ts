/**
 * The promises of a delivery, checked against what the nodes do and not against the machines' own view. release-checks.ts has
 * those that span several orders. src/sim/README.md states the promises and their limits.
 */
import type { Rollout } from '../../core/delivery/order.ts'
import { isLoss } from '../../core/delivery/receipt.ts'
import type { MemberReceipt } from '../../core/delivery/receipt.ts'
import { amountOf } from '../../core/lib/amount.ts'
import { compareBallots } from '../../core/lib/ballot.ts'
import type { Ballot } from '../../core/lib/ballot.ts'
import { contentOf, goesBackAlone, isSelected } from './delivery-model.ts'
import type { SimOrder } from './delivery-model.ts'
import { ReleaseChecks } from './release-checks.ts'
import type { ObservedCluster } from './release-checks.ts'

type Inbounds = ReadonlyMap<string, { readonly isPlacing?: true; readonly receipt?: MemberReceipt }>

/** The state of a node when a run is over. */
export interface FinalState {
  readonly name: string
  readonly orders: ReadonlyMap<string, SimOrder>
  readonly inbounds: Inbounds
}

/** The checks as the cluster and its coordinators see them. */
export type WorldChecks = Pick<
  DeliveryChecks,
  | 'violations'
  | 'calmAt'
  | 'ids'
  | 'fail'
  | 'selects'
  | 'given'
  | 'isKnown'
  | 'accepted'
  | 'stored'
  | 'stood'
  | 'halted'
  | 'cancelAnswered'
  | 'consented'
  | 'committed'
  | 'end'
>

/** The history of one order. */
interface Observed {
  readonly order: SimOrder
  /** Two nodes had it on their disks when its sender answered. */
  isAccepted: boolean
  cancelAcknowledgedAt: number
  /** The highest ballots under which it has ended, and has run. */
  endedUnder: Ballot | undefined
  runsUnder: Ballot
  /** The coordinator with that ballot has ended it or stepped down. */
  isHalted: boolean
  /** The members of each committed batch, by its number. */
  readonly batches: Map<number, readonly string[]>
  /** It has served its first members, so any member may switch at once. */
  hasStood: boolean
  /** The members that got its cancel during the step `before`. */
  readonly stopped: Set<string>
  /** The members that have reported the loss of its files. */
  readonly lost: Set<string>
  readonly hooks: Set<string>
  readonly placed: Set<string>
  /** The receipts on the members' own disks. */
  readonly receipts: Map<string, MemberReceipt>
}

/** A cancel has reached every node this long after the last fault. The longest pause between two tries is a minute. */
export const SETTLE_MS = 90_000
/** On a sound network a former coordinator hears of a cancel within this time. */
const IN_FLIGHT_MS = 1_000

export class DeliveryChecks {
  readonly violations: string[] = []
  /** The time of the last fault. */
  calmAt: number = Infinity
  /** No seed fails and no message is lost, so every cancel must be acknowledged, and be final at once. */
  isNetworkSound = false
  /** An order that is cancelled around a failover may lack the receipt `done` that a member has sent to the other coordinator. */
  mayLoseLateReceipts = false
  /** Of two orders that were given closer than this, either may win. It must be the same one on all members. */
  closeMs = 0
  readonly releases: ReleaseChecks
  readonly #cluster: ObservedCluster
  readonly #orders = new Map<string, Observed>()
  /** A member that has taken one order for newer than another, by the ids of the two. */
  readonly #preferences = new Map<string, string>()

  constructor(cluster: ObservedCluster) {
    this.#cluster = cluster
    this.releases = new ReleaseChecks(cluster, (violation) => this.fail(violation))
  }

  get ids(): string[] {
    return [...this.#orders.keys()]
  }

  get acknowledgedCancels(): number {
    return [...this.#orders.values()].filter(({ cancelAcknowledgedAt }) => cancelAcknowledgedAt < Infinity).length
  }

  get failovers(): number {
    return [...this.#orders.values()].filter(({ runsUnder }) => runsUnder.term > 1).length
  }

  get placings(): number {
    return [...this.#orders.values()].reduce((sum, { placed }) => sum + placed.size, 0)
  }

  fail(violation: string): void {
    this.violations.push(`at ${Math.round(this.#cluster.now)} ms ${violation}`)
  }

  selects(_order: Pick<SimOrder, 'tag'>, name: string): boolean {
    return isSelected(name)
  }

  given(order: SimOrder): void {
    this.#orders.set(order.id, {
      ...{ order, isAccepted: false, cancelAcknowledgedAt: Infinity, endedUnder: undefined, runsUnder: { term: 0, by: '' } },
      ...{ isHalted: false, hasStood: false, batches: new Map(), receipts: new Map() },
      ...{ stopped: new Set(), lost: new Set(), hooks: new Set(), placed: new Set() },
    })
    this.releases.given(order)
  }

  isKnown(id: string): boolean {
    return this.#orders.has(id)
  }

  accepted(id: string): void {
    this.#of(id).isAccepted = true
  }

  /** A node's ledger has taken the order, or its end. */
  stored(order: SimOrder): void {
    const { id, lead, ended } = order
    const seen = this.#of(id)
    const ballot = { term: lead!.term, by: lead!.driver }
    if (ended === undefined && compareBallots(ballot, seen.runsUnder) > 0) [seen.runsUnder, seen.isHalted] = [ballot, false]
    if (ended !== undefined && compareBallots(ballot, seen.endedUnder ?? ballot) >= 0) seen.endedUnder = ballot
    this.#checkNotOverruled(seen)
    if (ended !== undefined) this.releases.concluded(order)
  }

  /** A standing order has served its first members. */
  stood(order: SimOrder): void {
    this.#of(order.id).hasStood = true
    this.releases.concluded(order)
  }

  halted({ id, lead }: SimOrder): void {
    const seen = this.#of(id)
    seen.isHalted ||= compareBallots({ term: lead!.term, by: lead!.driver }, seen.runsUnder) === 0
  }

  /** The operator has the answer to a cancel: the code of an error, or none. */
  cancelAnswered(id: string, code: string | undefined): void {
    const seen = this.#of(id)
    if (code === undefined) seen.cancelAcknowledgedAt = Math.min(seen.cancelAcknowledgedAt, this.#cluster.now)
    else if (this.isNetworkSound && seen.isAccepted) this.fail(`the cancel of ${id} fails with ${code}, although all seeds answer`)
    this.#checkNotOverruled(seen)
  }

  /** A coordinator tells a member that the order stands. */
  consented(coordinator: string, id: string, member: string): void {
    const seen = this.#of(id)
    const { cancelAcknowledgedAt } = seen
    const dueAt = this.isNetworkSound ? cancelAcknowledgedAt + IN_FLIGHT_MS : this.#settledAt(seen)
    if (this.#cluster.now > dueAt && !seen.receipts.has(member))
      this.fail(`${coordinator} tells ${member} that ${id} stands, after its cancel was acknowledged at ${cancelAcknowledgedAt} ms`)
  }

  /** A coordinator has learnt that a step counts. It had asked the voters at `askedAt`. */
  committed(id: string, { begun, turn, batches }: Rollout, askedAt: number): void {
    const seen = this.#of(id)
    const known = seen.batches.get(begun)
    if (begun === 0 || known?.join() === turn.join()) return
    if (known !== undefined) this.fail(`batch ${begun} of ${id} is both ${known.join()} and ${turn.join()}`)
    if (turn.length > this.#sizeOf(batches, begun)) this.fail(`batch ${begun} of ${id} has ${turn.length} members`)
    if (askedAt > seen.cancelAcknowledgedAt) this.fail(`batch ${begun} of ${id} begins after its cancel was acknowledged`)
    seen.batches.set(begun, turn)
  }

  /** Only a delivery that was interrupted while it was placing may run its hook again. */
  memberStarted(member: string, inbounds: Inbounds): void {
    for (const [id, seen] of this.#orders) {
      const { isPlacing, receipt } = inbounds.get(id) ?? {}
      if (isPlacing === true && receipt === undefined) seen.hooks.delete(member)
      if (receipt !== undefined) this.#noteReceipt(seen, member, receipt)
      // A member keeps no record of a cancel other than its receipt.
      seen.stopped.delete(member)
    }
    this.releases.switched(member)
  }

  /** A member runs the step `before`, or changes its destination. */
  switching(member: string, id: string): void {
    const { order, batches, hasStood } = this.#of(id)
    if (order.rollout === undefined || hasStood) return
    if (![...batches.values()].some((turn) => turn.includes(member))) return this.fail(`${member} switches to ${id} without its turn`)
    this.releases.switching(member, id, this.#sizeOf(order.rollout.batches, Math.max(...batches.keys())))
  }

  /** A member has taken a cancel during the step `before`. */
  stoppedBefore(member: string, id: string): void {
    this.releases.counts.cancelsBefore++
    this.#of(id).stopped.add(member)
  }

  /** A member is about to change its destination. */
  placed(member: string, id: string): void {
    const seen = this.#of(id)
    const { order, placed, stopped } = seen
    if (this.#cluster.now > this.#settledAt(seen) && !placed.has(member)) this.fail(`${member} carries out ${id} long after its cancel`)
    if (stopped.has(member)) this.fail(`${member} switches to ${id} after a cancel during the step before`)
    this.switching(member, id)
    placed.add(member)
    const newer = goesBackAlone(order) ? undefined : this.#lastDoneAt(member)
    if (newer !== undefined && newer.createdAt > order.createdAt + this.closeMs && contentOf(newer) !== contentOf(order))
      this.fail(`${member} writes ${id} over the later ${newer.id}`)
    const done = [...this.#orders.values()].filter(({ receipts }) => receipts.get(member)?.status === 'done').map((one) => one.order)
    // A retry may restore a content that a later order has brought too.
    if (!done.some((one) => contentOf(one) === contentOf(order))) for (const one of done) this.#prefers(member, order, one)
  }

  hookStarted(member: string, id: string): void {
    const { hooks } = this.#of(id)
    if (hooks.has(member)) this.fail(`${member} runs the hook of ${id} twice`)
    hooks.add(member)
  }

  receiptRecorded(member: string, id: string, receipt: MemberReceipt): void {
    const seen = this.#of(id)
    const earlier = seen.receipts.get(member)
    if (earlier?.status === 'done' && !isLoss(receipt)) this.fail(`${member} has a second receipt for ${id}`)
    if (earlier !== undefined && receipt.status === 'done' && seen.hasStood) this.releases.counts[isLoss(earlier) ? 'repairs' : 'retries']++
    if (receipt.error?.code === 'delivery-superseded')
      this.#prefers(member, this.#of(String(receipt.error.params['newer'])).order, seen.order)
    this.#noteReceipt(seen, member, receipt)
  }

  /** Checks the end of a run. `nodes` are those that are up. */
  end(nodes: readonly FinalState[]): void {
    const standing: SimOrder[] = []
    for (const [id, seen] of this.#orders) {
      const copies = nodes.flatMap(({ orders }) => orders.get(id) ?? [])
      const [last] = copies.toSorted((a, b) => b.lead!.term - a.lead!.term || (a.lead!.driver < b.lead!.driver ? 1 : -1))
      if (last !== undefined) this.#checkReceipts(seen, last)
      else if (seen.isAccepted) this.fail(`no node knows ${id}`)
      if (last?.standing === 'through' && last.ended === undefined) standing.push(last)
      if (seen.cancelAcknowledgedAt < Infinity && copies.some(({ ended }) => ended === undefined)) this.fail(`${id} runs after its cancel`)
    }
    for (const { name, inbounds } of nodes) {
      for (const [id, { receipt }] of inbounds) if (receipt === undefined && this.#of(id).isAccepted) this.fail(`${name} never ends ${id}`)
      if (isSelected(name)) this.#checkDestination(name)
    }
    this.releases.end(standing, [...this.#cluster.hosts.keys()].filter(isSelected))
  }

  /** An undo without a target has no content, and is not compared with the writes of other orders. */
  #prefers(member: string, winner: SimOrder, loser: SimOrder): void {
    if (goesBackAlone(winner) || goesBackAlone(loser)) return
    const choice = `${member} prefers ${winner.id} to ${loser.id}`
    const other = this.#preferences.get(`${loser.id} ${winner.id}`)
    if (other !== undefined) this.fail(`members disagree: ${choice}, and ${other} the reverse`)
    if (loser.createdAt > winner.createdAt + this.closeMs) this.fail(`${choice}, which is later`)
    this.#preferences.set(`${winner.id} ${loser.id}`, member)
  }

  /** A standing order tries a failed member again, so its hook may run again there. */
  #noteReceipt({ order, hooks, lost, receipts }: Observed, member: string, receipt: MemberReceipt): void {
    receipts.set(member, receipt)
    if (isLoss(receipt)) lost.add(member)
    if (order.standing !== undefined && receipt.status === 'failed') hooks.delete(member)
  }

  #checkReceipts(seen: Observed, { id, ended, standing, members, lead }: SimOrder): void {
    if (ended === undefined && standing !== 'through') return this.fail(`${id} never ends`)
    const expected = ended === undefined ? [...this.#cluster.hosts.keys()].filter(isSelected) : Object.keys(members)
    for (const member of expected) {
      const [known, own] = [members[member], seen.receipts.get(member)]
      if (known === undefined || known === null) return this.fail(`${member} has no receipt for ${id}`)
      // An order that has ended keeps its receipts, whatever becomes of the files.
      if (ended !== undefined && seen.lost.has(member)) continue
      if (this.mayLoseLateReceipts && ended?.isCancelled === true && lead!.term > 1 && known.status !== 'done') continue
      // The coordinator fails a member that an undo has brought to another release than the others.
      if (known.error?.code === 'undo-impossible' && goesBackAlone(seen.order)) continue
      if ((known.status === 'done') !== (own?.status === 'done'))
        this.fail(`the receipt of ${member} for ${id} is ${known.status}, and its own is ${own?.status}`)
    }
  }

  #checkDestination(member: string): void {
    const { inUse, isLost } = this.releases.destinationOf(member)
    for (const { order, receipts } of this.#orders.values()) {
      const isUndone = order.steps?.undoes !== undefined && receipts.get(member)?.status === 'done'
      if (isUndone && inUse?.id === order.steps?.undoes && inUse?.contentId !== order.contentId)
        this.fail(`${member} runs ${inUse?.id} after its undo`)
    }
    const last = this.#lastDoneAt(member)
    if (last === undefined || isLost || inUse?.contentId === contentOf(last)) return
    // A later order whose hook has failed leaves its file.
    if ((this.#orders.get(inUse?.id ?? '')?.order.createdAt ?? -Infinity) < last.createdAt - this.closeMs)
      this.fail(`${member} ends with ${inUse?.id}, and not with ${last.id}`)
  }

  #checkNotOverruled({ order: { id }, cancelAcknowledgedAt, endedUnder, runsUnder, isHalted }: Observed): void {
    if (!this.isNetworkSound || cancelAcknowledgedAt === Infinity) return
    if (endedUnder === undefined || (!isHalted && compareBallots(runsUnder, endedUnder) > 0))
      this.fail(`${runsUnder.by} goes on with ${id} in term ${runsUnder.term}, after its cancel was acknowledged`)
  }

  /** The latest order with a content that a member has reported as done. */
  #lastDoneAt(member: string): SimOrder | undefined {
    const isDone = ({ order, receipts }: Observed): boolean => !goesBackAlone(order) && receipts.get(member)?.status === 'done'
    return [...this.#orders.values()].findLast(isDone)?.order
  }

  #sizeOf(batches: readonly string[], number: number): number {
    return Math.max(1, amountOf(batches[Math.min(number, batches.length) - 1]!, [...this.#cluster.hosts.keys()].filter(isSelected).length))
  }

  #settledAt({ cancelAcknowledgedAt }: Observed): number {
    return Math.max(cancelAcknowledgedAt, this.calmAt) + SETTLE_MS
  }

  #of(id: string): Observed {
    return this.#orders.get(id)!
  }
}
