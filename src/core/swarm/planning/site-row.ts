/**
 * The places of the machines that share one copy from outside, and the parents that follow from them.
 *
 * The relays form two trees (`twin-trees.ts`), whose roots get a stripe each from the supplier. A head, if there is one, stands between
 * the supplier and the roots. Leaves pass nothing on. `outbound-plan.ts` decides which machine is which.
 */
import { Feed } from './site-suppliers.ts'
import type { TrackedPeer } from './tracker-types.ts'
import { leafParentPlace, parentPlace, STRIPES } from './twin-trees.ts'

export interface Machine {
  peer: TrackedPeer
  row: Row
  /** The machine's index among the relays or among the leaves. */
  place: number
  /** The time that the machine must spend as a leaf; 0 if it has never been one. */
  probationMs: number
  /** The start of the period over which a root or a leaf is judged, with its own bytes and the site's at that time. */
  mark?: { readonly at: number; readonly bytes: number; readonly siteBytes: number } | undefined
  /** When a child last named it as failing, and the bytes that the site had then. */
  named?: { readonly at: number; readonly siteBytes: number }
  lateStripes: readonly number[]
  /** The machines of its site that it has failed to reach. */
  readonly lost: Set<Machine>
  /** The ids of the parents, the supplier and the spare supplier in the machine's last plan; empty if it needs a plan in any case. */
  planned: readonly (string | undefined)[]
}

export class Row extends Feed {
  head: Machine | undefined
  readonly relays: Machine[] = []
  readonly leaves: Machine[] = []
  /** The machine with the most bytes, not counting leaves. */
  lead: Machine | undefined

  get machines(): Machine[] {
    return [...(this.head === undefined ? [] : [this.head]), ...this.relays, ...this.leaves]
  }

  get roots(): Machine[] {
    return this.relays.slice(0, STRIPES)
  }

  isLeaf(machine: Machine): boolean {
    return this.leaves[machine.place] === machine
  }

  /** A machine's parent; undefined for the supplier. */
  parentOf(machine: Machine, stripe: number): Machine | undefined {
    if (machine === this.head) return undefined
    const { relays, leaves } = this
    const place = this.isLeaf(machine)
      ? leafParentPlace(machine.place, stripe, relays.length)
      : parentPlace(machine.place, stripe, relays.length, leaves.length > 0)
    return place < 0 ? this.head : relays[place]
  }

  add(machine: Machine, role: 'head' | 'relay' | 'leaf'): void {
    machine.row = this
    machine.mark = undefined
    if (role === 'head') this.head = machine
    else machine.place = (role === 'leaf' ? this.leaves : this.relays).push(machine) - 1
    this.noteProgress(machine)
  }

  /** Removes a machine. The last machine with the same role takes its place, so that few parents change. */
  remove(machine: Machine): void {
    if (machine === this.head) this.head = undefined
    else {
      const list = this.isLeaf(machine) ? this.leaves : this.relays
      const last = list.pop()!
      if (last !== machine) list[(last.place = machine.place)] = last
    }
    for (const root of this.roots) root.mark = undefined
    if (machine !== this.lead) return
    this.lead = this.head
    for (const relay of this.relays) this.noteProgress(relay)
  }

  noteProgress(machine: Machine): void {
    if (!this.isLeaf(machine) && machine.peer.haveBytes > (this.lead?.peer.haveBytes ?? -1)) this.lead = machine
  }
}
