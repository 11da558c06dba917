/**
 * Plans the outbound peers, which can dial ordinary peers and their own site, but which nobody else can dial.
 *
 * The machines of a site form a row (`site-row.ts`), which gets one copy from its supplier (`site-suppliers.ts`), and in which each machine
 * sends one copy. A machine that fails its children becomes a leaf. One that is far ahead of the roots becomes the head. One that cannot
 * reach the others gets a row of its own. A plan is always dialled by the child, and names no outbound peer of another site.
 *
 * Cost: constant for a report of progress, and one pass over the row for a change. docs/specs/22-outbound.md §6.
 */
import type { AnnounceMessage, PeerAddress, PlanMessage } from '../frames.ts'
import { SETTLING_MS, TAIL_RUNS } from '../judging/measures.ts'
import { Row, type Machine } from './site-row.ts'
import { SiteSuppliers } from './site-suppliers.ts'
import type { TrackedPeer, TrackerOptions, TrackerOutput } from './tracker-types.ts'
import { STRIPES } from './twin-trees.ts'

/** A head must send each root at least this many bytes per ms in each period. Otherwise the roots fetch from the supplier after all. */
const MIN_LAN_RATE = 1000
const ROOT_PERIOD_MS = 2000
/** A machine stays a leaf at least this long, and twice as long each further time. */
const PROBATION_MS = 2000
/** A leaf may relay again if it has gained this share of the site's gain meanwhile. */
const PACE_SHARE = 0.5

export class OutboundPlan {
  readonly suppliers: SiteSuppliers
  readonly #options: TrackerOptions
  readonly #behindBytes: number
  readonly #machines: Map<string, Machine> = new Map()
  /** Each site's row, and its machines that have rows of their own. */
  readonly #sites: Map<string, { readonly row: Row; readonly apart: Set<Machine> }> = new Map()
  readonly #changed: Set<Row> = new Set()

  constructor(options: TrackerOptions) {
    this.#options = options
    this.#behindBytes = TAIL_RUNS * options.runBytes
    this.suppliers = new SiteSuppliers(options, (feed) => this.#changed.add(feed as Row))
  }

  has(id: string): boolean {
    return this.#machines.has(id)
  }

  add(peer: TrackedPeer): void {
    const site = this.#sites.get(peer.zone) ?? { row: new Row(peer.zone), apart: new Set() }
    this.#sites.set(peer.zone, site)
    const { row } = site
    const machine: Machine = { peer, row, place: 0, probationMs: 0, lateStripes: [], lost: new Set(), planned: [] }
    this.#machines.set(peer.id, machine)
    row.add(machine, 'relay')
    this.#changed.add(row)
    // No data is under way to a new machine, so its lead or lag is real, and a head can be chosen without waiting for a period.
    const isRoot = machine.place < STRIPES
    if (isRoot || row.lead === machine) this.#chooseHead(row)
  }

  remove(id: string): void {
    const machine = this.#machines.get(id)!
    const { row, apart } = this.#sites.get(machine.peer.zone)!
    this.#machines.delete(id)
    machine.row.remove(machine)
    this.#changed.add(machine.row)
    apart.delete(machine)
    for (const other of row.machines) other.lost.delete(machine)
    for (const other of apart) {
      if (!other.lost.delete(machine) || other.lost.size > 0) continue
      // All machines that `other` could not reach are gone. So they were down and it is not isolated, and it returns to the site's row.
      apart.delete(other)
      this.#move(other, other.probationMs === Infinity ? 'leaf' : 'relay', row)
    }
    if (row.machines.length + apart.size === 0) this.#sites.delete(row.zone)
  }

  /** Makes a machine a leaf for good, so that it passes nothing on. */
  exclude(id: string): void {
    const machine = this.#machines.get(id)!
    machine.probationMs = Infinity
    this.#makeLeaf(machine)
  }

  reported(peer: TrackedPeer, message: AnnounceMessage, now: number): void {
    const machine = this.#machines.get(peer.id)!
    const before = machine.peer
    machine.peer = peer
    machine.lateStripes = message.lateStripes
    machine.row.noteProgress(machine)
    this.#judgeParents(machine, message.slowPeers, peer.haveBytes > before.haveBytes, now)
    this.#noteLost(machine, message.lostPeers)
    if (machine.row.isLeaf(machine)) this.#judgeLeaf(machine, now)
    else if (machine.row.roots.includes(machine)) this.#judgeRoot(machine, now)
    const { row } = machine
    if (peer.isComplete && !before.isComplete) this.#completed(machine)
    if (row.supplier !== undefined && message.lostPeers.includes(row.supplier.id)) {
      machine.planned = []
      this.suppliers.lost(row)
    }
    if (peer.haveBytes < (row.lead?.peer.haveBytes ?? 0)) return
    row.haveBytes = peer.haveBytes
    if (!peer.isComplete) this.suppliers.measure(row, now)
  }

  /** The plans that have changed since the last call. */
  takePlans(): TrackerOutput[] {
    const outputs: TrackerOutput[] = []
    for (const row of this.#changed) {
      const lacking = row.machines.filter(({ peer }) => !peer.isComplete)
      if (!lacking.some(isSupplied)) this.suppliers.release(row)
      else if (row.supplier === undefined) this.suppliers.assign(row)
      const supplierId = row.supplier?.id ?? this.#options.originId
      for (const machine of lacking) {
        const planned = [row.parentOf(machine, 0)?.peer.id, row.parentOf(machine, 1)?.peer.id, supplierId, row.spare?.id]
        if (planned.every((id, at) => id === machine.planned[at])) continue
        machine.planned = planned
        outputs.push({ type: 'plan', to: machine.peer.id, message: this.#planOf(machine) })
      }
      this.#changed.delete(row)
    }
    return outputs
  }

  /**
   * The plan calls the supplier an origin, so that the machines ask it only as a last resort. Otherwise a root would take the other
   * root's runs for late as soon as the supplier has them, and fetch them a second time.
   */
  #planOf(machine: Machine): PlanMessage {
    const { row } = machine
    const { originId, originAddress, runChunks } = this.#options
    const peers: PeerAddress[] = []
    const index = ({ id, address }: Pick<PeerAddress, 'id' | 'address'>, isOrigin: boolean): number => {
      const found = peers.findIndex((other) => other.id === id)
      return found >= 0 ? found : peers.push({ id, address, isOrigin }) - 1
    }
    const supplier = row.supplier === undefined ? -1 : index(row.supplier, true)
    index({ id: originId, address: originAddress }, true)
    if (row.spare !== undefined) index(row.spare, true)
    const parents = Array.from({ length: STRIPES }, (_, stripe) => {
      const parent = row.parentOf(machine, stripe)
      return parent === undefined ? supplier : index(parent.peer, false)
    })
    return { type: 'plan', runChunks, stripes: STRIPES, parents, peers }
  }

  // ---- judging ----

  /**
   * A parent becomes a leaf if its child names it (`failing-parents.ts`). A child that gains nothing cannot compare its parents. Then a
   * late stripe counts, unless the parent waits for that stripe too.
   */
  #judgeParents(machine: Machine, slowPeers: readonly string[], hasGained: boolean, now: number): void {
    const { row, lateStripes } = machine
    for (const [stripe, parent] of [row.parentOf(machine, 0), row.parentOf(machine, 1)].entries()) {
      // If half of a site seems slow, fewer relays would only make it slower.
      if (parent === undefined || row.leaves.length >= row.relays.length) continue
      const isLate = !hasGained && lateStripes.includes(stripe) && !parent.lateStripes.includes(stripe)
      if (isLate || (slowPeers.includes(parent.peer.id) && this.#isNamedAgain(parent, now))) this.#makeLeaf(parent)
    }
  }

  /** Notes a complaint, and returns whether it closely follows another. Full links starve a stripe for one period now and then. */
  #isNamedAgain(parent: Machine, now: number): boolean {
    const { named, row } = parent
    parent.named = { at: now, siteBytes: row.haveBytes }
    return named !== undefined && (now - named.at <= SETTLING_MS || row.haveBytes - named.siteBytes <= this.#behindBytes)
  }

  /** A lost machine becomes a leaf. A machine that has lost two others may be isolated itself. */
  #noteLost(machine: Machine, ids: readonly string[]): void {
    for (const id of ids) {
      const other = this.#machines.get(id)
      if (other?.peer.zone !== machine.peer.zone) continue
      machine.lost.add(other)
      this.#makeLeaf(other)
    }
    if (machine.lost.size >= STRIPES) this.#separate(machine)
  }

  /**
   * Lets a leaf relay again if it has kept pace and is not the only leaf. The trees have room for one leaf. Further leaves overload their
   * parents, and may only have paused.
   */
  #judgeLeaf(leaf: Machine, now: number): void {
    const { row, peer } = leaf
    const mark = endPeriod(leaf, leaf.probationMs, now)
    if (mark === undefined || row.leaves.length === 1 || peer.isComplete) return
    const hasKeptPace = peer.haveBytes - mark.bytes > PACE_SHARE * (row.haveBytes - mark.siteBytes)
    if (hasKeptPace && !row.machines.some(({ lost }) => lost.has(leaf))) this.#move(leaf, 'relay')
  }

  /** At the end of a root's period, decides whether the row needs a head, and whether its head is of use. */
  #judgeRoot(root: Machine, now: number): void {
    const { row, peer } = root
    const { head } = row
    const mark = endPeriod(root, ROOT_PERIOD_MS, now)
    if (mark === undefined || peer.isComplete) return
    if (head === undefined) {
      if (peer.haveBytes + this.#behindBytes < mark.siteBytes) this.#chooseHead(row)
    } else if (!head.peer.isComplete && !this.#isBehind(root, head)) this.#move(head, 'relay')
    else if (peer.haveBytes - mark.bytes >= MIN_LAN_RATE * (now - mark.at)) return
    // If there is only the head and one relay, either may be the slow machine, so neither should depend on the other.
    else if (row.relays.length === 1 && !head.peer.isComplete) this.#separate(head)
    else this.#makeLeaf(head)
  }

  #isBehind(machine: Machine, other: Machine): boolean {
    return !machine.peer.isComplete && (other.peer.isComplete || other.peer.haveBytes > machine.peer.haveBytes + this.#behindBytes)
  }

  // ---- places ----

  #completed(machine: Machine): void {
    const { row, peer } = machine
    if (isSupplied(machine)) this.#changed.add(row)
    // A machine that completes this far ahead of a root must have found the content on its own disk.
    if (row.roots.some((root) => 2 * root.peer.haveBytes + this.#behindBytes < peer.haveBytes)) this.#chooseHead(row)
  }

  /** Makes the leading machine the head, if the supplier would otherwise send runs that the site has. */
  #chooseHead(row: Row): void {
    const { head, lead } = row
    if (lead === undefined || !(head === undefined ? row.roots : [head]).some((one) => this.#isBehind(one, lead))) return
    if (head !== undefined) this.#move(head, 'relay')
    this.#move(lead, 'head')
  }

  #makeLeaf(machine: Machine): void {
    if (machine.row.isLeaf(machine)) return
    machine.probationMs = Math.max(PROBATION_MS, 2 * machine.probationMs)
    this.#move(machine, 'leaf')
  }

  #separate(machine: Machine): void {
    const { row, apart } = this.#sites.get(machine.peer.zone)!
    if (apart.has(machine)) return
    apart.add(machine)
    this.#move(machine, 'relay', new Row(row.zone))
  }

  #move(machine: Machine, role: 'head' | 'relay' | 'leaf', to: Row = machine.row): void {
    this.#changed.add(machine.row).add(to)
    machine.row.remove(machine)
    to.add(machine, role)
  }
}

/** Whether a machine gets a stripe from outside. */
function isSupplied(machine: Machine): boolean {
  return machine.row.parentOf(machine, 0) === undefined || machine.row.parentOf(machine, 1) === undefined
}

/** If the machine's period is over, begins the next one, and returns the start of the old one. */
function endPeriod(machine: Machine, periodMs: number, now: number): Machine['mark'] {
  const { mark, peer, row } = machine
  if (mark !== undefined && now - mark.at < periodMs) return undefined
  machine.mark = { at: now, bytes: peer.haveBytes, siteBytes: row.haveBytes }
  return mark
}
