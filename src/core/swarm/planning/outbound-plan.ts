/**
 * Plans the outbound peers, which can dial ordinary peers and their own site, but which nobody else can dial.
 *
 * The machines of a site stand in a row. The first two are its roots: each gets one stripe from the site's supplier (`site-suppliers.ts`),
 * and passes it down a tree over the row (`twin-trees.ts`). A machine that falls behind or fails its children changes
 * places with a leaf. A machine that cannot reach the others becomes a row of its own. A plan is always dialled by the child, and names
 * no outbound peer of another site. docs/specs/22-outbound.md §6.
 */
import type { AnnounceMessage, PeerAddress, PlanMessage } from '../frames.ts'
import { Feed, SiteSuppliers } from './site-suppliers.ts'
import type { TrackedPeer, TrackerOptions, TrackerOutput } from './tracker-types.ts'
import { parentPlace, STRIPES } from './twin-trees.ts'

/** A machine is behind if another has this many more runs. Fewer may be on their way to it. */
const BEHIND_RUNS = 32
/** A machine that came with the content must bring the other root this many bytes per ms in each period, or the line is used after all. */
const MIN_LAN_RATE = 1000
const LAN_PERIOD_MS = 2000

interface Machine {
  peer: TrackedPeer
  row: Row
  /** It has failed a child, or was accused. */
  isSuspect: boolean
  isBehind: boolean
  readonly cameComplete: boolean
  /** The start of its current period, while it gets the content from a root that came complete. */
  mark?: Feed['mark']
  /** The machines of its site that it has failed to reach. */
  readonly lost: Set<Machine>
  /** The peers of its last plan, as a text; empty if it needs a plan in any case. */
  planned: string
}

class Row extends Feed {
  readonly machines: Machine[] = []
}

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
    this.#behindBytes = BEHIND_RUNS * options.runBytes
    this.suppliers = new SiteSuppliers(options, (feed) => this.#changed.add(feed as Row))
  }

  has(id: string): boolean {
    return this.#machines.has(id)
  }

  add(peer: TrackedPeer): void {
    const site = this.#sites.get(peer.zone) ?? { row: new Row(peer.zone), apart: new Set() }
    this.#sites.set(peer.zone, site)
    const machine: Machine = {
      peer,
      row: site.row,
      isSuspect: false,
      isBehind: false,
      cameComplete: peer.isComplete,
      lost: new Set(),
      planned: '',
    }
    this.#machines.set(peer.id, machine)
    this.#enter(machine, site.row)
  }

  remove(id: string): void {
    const machine = this.#machines.get(id)!
    const { row, apart } = this.#sites.get(machine.peer.zone)!
    this.#machines.delete(id)
    this.#leave(machine)
    apart.delete(machine)
    for (const other of row.machines) other.lost.delete(machine)
    for (const other of apart) {
      if (!other.lost.delete(machine) || other.lost.size > 0) continue
      // The machines that it could not reach were down, so the site does not isolate it.
      apart.delete(other)
      this.#leave(other)
      this.#enter(other, row)
    }
    if (row.machines.length + apart.size === 0) this.#sites.delete(row.zone)
  }

  /** The machine passes nothing on any more, if another can take its place. */
  exclude(id: string): void {
    const machine = this.#machines.get(id)!
    machine.isSuspect = true
    this.#changed.add(machine.row)
    this.#demote(machine)
  }

  reported(peer: TrackedPeer, message: AnnounceMessage, now: number): void {
    const machine = this.#machines.get(peer.id)!
    const { row } = machine
    if (peer.isComplete && !machine.peer.isComplete) this.#changed.add(row)
    const hasGained = peer.haveBytes > machine.peer.haveBytes
    machine.peer = peer
    const lost = message.lostPeers.flatMap((id) => this.#machines.get(id) ?? []).filter((other) => other.peer.zone === peer.zone)
    for (const other of lost) machine.lost.add(other)
    if (lost.length > 0) this.#changed.add(row)
    for (const other of [...lost, ...this.#blamed(machine, message, hasGained, now)]) this.exclude(other.peer.id)
    const leadBytes = row.machines.reduce((most, other) => (other.isSuspect ? most : Math.max(most, other.peer.haveBytes)), 0)
    // Nothing is on its way to a machine without a plan.
    const isBehind = leadBytes > peer.haveBytes + (machine.planned === '' ? 0 : this.#behindBytes)
    if (isBehind !== machine.isBehind) this.#changed.add(row)
    machine.isBehind = isBehind
    if (isBehind) this.#demote(machine)
    if (row.supplier !== undefined && message.lostPeers.includes(row.supplier.id)) {
      machine.planned = ''
      this.suppliers.lost(row)
    }
    if (peer.haveBytes < leadBytes) return
    row.haveBytes = peer.haveBytes
    if (!peer.isComplete) this.suppliers.measure(row, now)
  }

  /** The machines that fail their children, by one machine's report. A child that still gains bytes may be slow itself. */
  #blamed(machine: Machine, { lateStripes, slowPeers }: AnnounceMessage, hasGained: boolean, now: number): Machine[] {
    const { row, peer } = machine
    const at = row.machines.indexOf(machine)
    const parents = [0, 1].map((stripe) => this.#parentOf(row, at, stripe))
    const blamed = [...(hasGained ? [] : lateStripes.map((stripe) => parents[stripe])), slowPeers.includes(peer.id) ? machine : undefined]
    if (at >= STRIPES || peer.isComplete || parents[0]?.cameComplete !== true) machine.mark = undefined
    else if (now - (machine.mark ??= { at: now, bytes: peer.haveBytes }).at >= LAN_PERIOD_MS) {
      if (peer.haveBytes - machine.mark.bytes < MIN_LAN_RATE * (now - machine.mark.at)) blamed.push(parents[0])
      machine.mark = undefined
    }
    return blamed.filter((one) => one !== undefined)
  }

  /** The plans that have changed since the last call. */
  takePlans(): TrackerOutput[] {
    const outputs: TrackerOutput[] = []
    for (const row of this.#changed) {
      this.#separate(row)
      const needsSupplier = row.machines
        .slice(0, STRIPES)
        .some(({ peer }, at) => !peer.isComplete && this.#parentOf(row, at, at) === undefined)
      if (!needsSupplier) this.suppliers.release(row)
      else if (row.supplier === undefined) this.suppliers.assign(row)
      for (const [at, machine] of row.machines.entries()) {
        if (machine.peer.isComplete) continue
        const message = this.#planOf(row, at)
        const planned = JSON.stringify([message.parents, message.peers.map(({ id }) => id)])
        if (planned !== machine.planned) outputs.push({ type: 'plan', to: machine.peer.id, message })
        machine.planned = planned
      }
      this.#changed.delete(row)
    }
    return outputs
  }

  /**
   * The plan calls the supplier an origin, so that the machines ask it only as a last resort. Otherwise a root would take the other
   * root's runs for late as soon as the supplier has them, and fetch them a second time.
   */
  #planOf(row: Row, at: number): PlanMessage {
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
      const parent = this.#parentOf(row, at, stripe)
      return parent === undefined ? supplier : index(parent.peer, false)
    })
    return { type: 'plan', runChunks, stripes: STRIPES, parents, peers }
  }

  /** The parent of the machine at a place in the row; undefined for the supplier. */
  #parentOf({ machines }: Row, at: number, stripe: number): Machine | undefined {
    if (at >= STRIPES || (at !== stripe && machines.length > 3)) return machines[parentPlace(at, stripe, machines.length)]
    if (machines.length > 3) return undefined
    // One root takes both stripes if it is complete, or if the other is suspect, or is behind and would fetch runs that the site has.
    const leads = (root: Machine | undefined, other: Machine | undefined): boolean =>
      root?.isSuspect === false && (root.peer.isComplete || other?.isSuspect === true || (other?.isBehind === true && !root.isBehind))
    const [own, other] = [machines[at], machines[1 - at]]
    return leads(other, own) || (at !== stripe && !leads(own, other)) ? other : undefined
  }

  // ---- places ----

  #enter(machine: Machine, row: Row): void {
    machine.row = row
    if (row.machines.push(machine) === 1) row.haveBytes = machine.peer.haveBytes
    this.#changed.add(row)
    // A machine that brings the content with it should not wait for a root to report.
    if (machine.peer.isComplete && !row.machines.slice(0, STRIPES).some(({ peer }) => peer.isComplete)) this.#demote(row.machines[0]!)
  }

  #leave(machine: Machine): void {
    const { row } = machine
    this.#demote(machine, true)
    this.#swap(machine, row.machines.at(-1)!)
    row.machines.pop()
    this.#changed.add(row)
  }

  /** Gives a row of its own to each machine that has lost two others, or a parent that nobody can replace. */
  #separate(row: Row): void {
    const isCutOff = ({ lost }: Machine, at: number): boolean =>
      lost.size >= STRIPES || [...lost].some((one) => one === this.#parentOf(row, at, 0) || one === this.#parentOf(row, at, 1))
    const site = this.#sites.get(row.zone)
    if (site?.row !== row) return
    for (let machine = row.machines.find(isCutOff); machine !== undefined; machine = row.machines.find(isCutOff)) {
      this.#leave(machine)
      this.#enter(machine, new Row(row.zone))
      site.apart.add(machine)
    }
  }

  /** If the machine has children, the leaf with the most bytes takes its place. That leaf must be ahead, unless the machine `mustGo`. */
  #demote(machine: Machine, mustGo = machine.isSuspect): void {
    const { machines } = machine.row
    const inner = Math.max(STRIPES, machines.length - 1)
    if (machines.indexOf(machine) >= inner) return
    const leaves = machines.slice(inner).filter(({ isSuspect }) => !isSuspect)
    const best = leaves.sort((a, b) => b.peer.haveBytes - a.peer.haveBytes)[0]
    if (best === undefined) return
    const isAhead = best.peer.isComplete || best.peer.haveBytes > machine.peer.haveBytes + this.#behindBytes
    if (mustGo || isAhead) this.#swap(machine, best)
  }

  #swap(one: Machine, other: Machine): void {
    const { row } = one
    const [at, otherAt] = [row.machines.indexOf(one), row.machines.indexOf(other)]
    row.machines[at] = other
    row.machines[otherAt] = one
    this.#changed.add(row)
  }
}
