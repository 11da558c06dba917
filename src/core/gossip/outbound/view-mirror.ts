/** An outbound member's side of the view: it takes rows from its seed, and reports them as changes of members and of their state. */
import { utf8Decode } from '../../lib/bytes.ts'
import type { SerfMember } from '../serf/serf-types.ts'
import { ClusterView, idOf, LISTING_ROW, SEED_ROW, STATE_ROW, type Row } from './cluster-view.ts'
import { changeOf, decodeListing, isUp } from './listing.ts'
import type { OutboundHost } from './outbound-types.ts'

export class ViewMirror {
  readonly view: ClusterView = new ClusterView()
  /** The other members, as they were last reported. */
  readonly members: Map<string, SerfMember> = new Map()
  readonly #host: OutboundHost
  /** The rows that have changed since the last report. */
  readonly #changed: Map<string, Row> = new Map()
  /** The old rows of the buckets in the current page. Those that the seed has not sent again by the end of the page are removed. */
  readonly #stale: Map<string, Row> = new Map()
  #isCutOff = false

  constructor(host: OutboundHost) {
    this.#host = host
  }

  take(bucket: number | undefined, rows: readonly Row[]): void {
    for (const row of bucket === undefined ? [] : this.view.rowsOf(bucket)) this.#stale.set(idOf(row), row)
    for (const row of rows) this.#set(row)
  }

  /**
   * Ends a page. If a lost link has cut the page short, no rows are removed: its buckets still differ, so the next link sends them again.
   */
  endPage(isWhole: boolean): void {
    for (const row of isWhole ? [...this.#stale.values()] : []) this.#set({ ...row, value: undefined })
    this.#stale.clear()
  }

  /** Reports the changes: first those of the members, since their state means nothing without them. */
  report(now: number): void {
    const rows = [...this.#changed.values()].filter(({ node }) => node !== this.#host.name)
    this.#changed.clear()
    const names = new Set(this.#isCutOff ? this.members.keys() : [])
    this.#isCutOff = false
    for (const { node, key } of rows) if (!key.startsWith(STATE_ROW)) names.add(node)
    for (const name of names) this.#list(name, this.#listingOf(name, now))
    for (const row of rows)
      if (row.key.startsWith(STATE_ROW)) this.#host.emit({ type: 'changed', ...row, key: row.key.slice(STATE_ROW.length) })
  }

  /** Lists all members as failed until the next report, just as a gossiping node does when nobody answers it. */
  cutOff(now: number): void {
    this.#isCutOff = true
    for (const [name, member] of this.members) if (isUp(member)) this.#list(name, { ...member, status: 'failed', changedAt: now })
  }

  #set(row: Row): void {
    this.#stale.delete(idOf(row))
    if (this.view.set(row)) this.#changed.set(idOf(row), row)
  }

  #listingOf(name: string, now: number): SerfMember | undefined {
    const [listing, seed] = [this.view.get(name, LISTING_ROW), this.view.get(name, SEED_ROW)]
    return listing && decodeListing(name, listing, (seed && utf8Decode(seed)) ?? '', this.#host.wallOffsetMs, now)
  }

  #list(name: string, member: SerfMember | undefined): void {
    const before = this.members.get(name)
    if (member === undefined) return this.members.delete(name) ? this.#host.report('reaped', before!) : undefined
    const change = changeOf(before, member)
    if (change === undefined) return
    this.members.set(name, member)
    this.#host.report(change, member)
  }
}
