/**
 * The parts of the view that limited members get (docs/specs/22-outbound.md §7): the members that gossip, the outbound members of their own
 * site, and some keys of those members' state.
 *
 * A seed keeps one view, and filters it for each link. When a member comes to a site or leaves it, none of its rows need have changed. So
 * such moves are noted here, and add rows to the next batch.
 */
import type { SerfMember } from '../serf/serf-types.ts'
import { idOf, STATE_ROW, type ClusterView, type Row } from './cluster-view.ts'

/** A limited member's share of the view. */
export interface Audience {
  readonly site: string
  /** Whether it gets this key of a member's state. */
  sees(key: string): boolean
}

/** The site of an outbound member, null for a member that gossips, and undefined for an unknown one. */
type Place = string | null | undefined

export class PartialViews {
  readonly #view: ClusterView
  readonly #places: Map<string, Place> = new Map()
  /** The members that have moved since the last batch, each with all places that it has had meanwhile. */
  readonly #moved: Map<string, Set<Place>> = new Map()

  constructor(view: ClusterView) {
    this.#view = view
  }

  /** `member` is undefined if it has been forgotten. Without `isFed`, no link has the earlier rows. */
  memberChanged(node: string, member: SerfMember | undefined, isFed: boolean): void {
    const [before, after] = [this.#places.get(node), member && (member.outbound?.site ?? null)]
    if (before === after) return
    if (isFed) this.#moved.set(node, (this.#moved.get(node) ?? new Set<Place>()).add(before))
    if (after === undefined) this.#places.delete(node)
    else this.#places.set(node, after)
  }

  rowsOf(bucket: number, audience: Audience): Row[] {
    return this.#view.rowsOf(bucket).filter((row) => isShown(row, this.#places.get(row.node), audience))
  }

  /** Begins a batch with these changes. Returns the function that picks an audience's rows from it. */
  batch(changes: readonly Row[]): (audience: Audience) => Row[] {
    const moved = new Map(this.#moved)
    this.#moved.clear()
    const ofMoved = [...moved.keys()].flatMap((node) => this.#view.rowsOfNode(node))
    const rows = [...new Map([...changes, ...ofMoved].map((row) => [idOf(row), row])).values()]
    return (audience) =>
      rows.flatMap((row) => {
        if (isShown(row, this.#places.get(row.node), audience)) return row
        for (const place of moved.get(row.node) ?? []) if (isShown(row, place, audience)) return { ...row, value: undefined }
        return []
      })
  }
}

function isShown({ key }: Row, place: Place, audience: Audience): boolean {
  return (place === null || place === audience.site) && (!key.startsWith(STATE_ROW) || audience.sees(key.slice(STATE_ROW.length)))
}
