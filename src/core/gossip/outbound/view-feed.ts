/**
 * A seed's side of the view (docs/specs/22-outbound.md §4). A new link gets the buckets that differ, page by page, at the pace at which its
 * member asks. All links get the changes, in batches that are encoded once.
 *
 * The loss of a seed moves thousands of members to other seeds, and each move is news for each link. An outbound member only shows the
 * seeds of others. So a wave of moves stays out of the view until all are back, and then enters it slowly. The members that come back find
 * their buckets unchanged, and their links do not wait behind that news.
 */
import { equalBytes, utf8Encode } from '../../lib/bytes.ts'
import type { SerfMember } from '../serf/serf-types.ts'
import { bucketOf, ClusterView, hashOfRows, idOf, LISTING_ROW, SEED_ROW, STATE_ROW, type Row } from './cluster-view.ts'
import { encodeListing, VOUCHED_KEY } from './listing.ts'
import { encodeOutboundMessage } from './outbound-messages.ts'
import { GRACE_MS, type OutboundHost } from './outbound-types.ts'
import { PartialViews, type Audience } from './partial-views.ts'

/** A page ends after the bucket that takes it past this size. Likewise, a message ends after the row that takes it past this size. */
const PAGE_BYTES = 256 * 1024
/** Each batch costs one write per link, so the pause between batches grows with the number of links. */
const MIN_BATCH_PAUSE_MS = 20
const BATCH_PAUSE_PER_LINK_MS = 0.5
/** The most moves in one batch. Together with the pause above, this limits the traffic for moves to about 2 MB/s per seed. */
const MAX_BATCH_MOVES = 40
/**
 * Pending moves count as a wave if they do not fit into one batch, or would add up to more than this many rows over all links. A wave must
 * be recognised early, because even its first few moves would change many buckets.
 */
const WAVE_ROWS = 5000

export class ViewFeed {
  readonly #host: OutboundHost
  readonly #view: ClusterView = new ClusterView()
  /** The buckets that each link still lacks. */
  readonly #links: Map<number, number[]> = new Map()
  /** The links of limited members, which get only a part of the view. */
  readonly #audiences: Map<number, Audience> = new Map()
  readonly #partial: PartialViews = new PartialViews(this.#view)
  /** The changes that have not been sent to the links yet. */
  readonly #untold: Map<string, Row> = new Map()
  /** Caches the encoded messages of each bucket that a link has needed, until the bucket changes. */
  readonly #encoded: Map<number, Uint8Array[]> = new Map()
  /** The new seeds of members, which are not in the view yet, by member. */
  readonly #moves: Map<string, Row> = new Map()
  /** When the present wave of moves has begun. */
  #waveAt: number | undefined
  #toldAt: number

  constructor(host: OutboundHost, members: readonly SerfMember[], now: number) {
    this.#host = host
    this.#toldAt = now
    for (const member of members) this.memberChanged(member.name, member)
    for (const { node, generation } of host.state.nodes())
      for (const entry of host.state.entries(node)) this.stateChanged({ node, generation, ...entry })
  }

  get links(): number[] {
    return [...this.#links.keys()]
  }

  /** Updates a member's rows. `member` is undefined if it has been forgotten. */
  memberChanged(node: string, member: SerfMember | undefined): void {
    const row = { node, generation: 0, version: 0 }
    this.#partial.memberChanged(node, member, this.#audiences.size > 0)
    this.#set({ ...row, key: LISTING_ROW, value: member && encodeListing(member, this.#host.wallOffsetMs) })
    const seedRow = { ...row, key: SEED_ROW, value: member?.outbound && utf8Encode(member.outbound.seed) }
    const before = this.#view.get(node, SEED_ROW)
    if (before !== undefined && seedRow.value !== undefined && !equalBytes(before, seedRow.value))
      return void this.#moves.set(node, seedRow)
    this.#moves.delete(node)
    this.#set(seedRow)
  }

  stateChanged({ node, key, value, generation, version }: Row): void {
    if (key !== VOUCHED_KEY) this.#set({ node, key: STATE_ROW + key, value, generation, version })
  }

  /**
   * Begins to feed a link whose member has buckets with these hashes. The pages may contain changes that the next batch repeats, which does
   * no harm.
   */
  add(link: number, hashes: readonly number[], audience?: Audience): void {
    const hashOf = (bucket: number): number =>
      audience === undefined ? this.#view.hashes[bucket]! : hashOfRows(this.#partial.rowsOf(bucket, audience))
    this.#links.set(
      link,
      [...hashes.keys()].filter((bucket) => hashes[bucket] !== hashOf(bucket)),
    )
    if (audience !== undefined) this.#audiences.set(link, audience)
    this.sendPage(link)
  }

  remove(link: number): void {
    this.#links.delete(link)
    this.#audiences.delete(link)
  }

  sendPage(link: number): void {
    const lacking = this.#links.get(link) ?? []
    const send = (bytes: Uint8Array): void => this.#host.emit({ type: 'standing-send', links: [link], bytes })
    for (let pageBytes = 0; pageBytes < PAGE_BYTES && lacking.length > 0;) {
      const bucket = lacking.pop()!
      for (const bytes of this.#messagesOfBucket(bucket, this.#audiences.get(link))) {
        send(bytes)
        pageBytes += bytes.length
      }
    }
    send(encodeOutboundMessage({ type: 'page-end', isLast: lacking.length === 0 }))
  }

  #messagesOfBucket(bucket: number, audience: Audience | undefined): Uint8Array[] {
    if (audience !== undefined) return messagesOf(this.#partial.rowsOf(bucket, audience), bucket)
    const messages = this.#encoded.get(bucket) ?? messagesOf(this.#view.rowsOf(bucket), bucket)
    this.#encoded.set(bucket, messages)
    return messages
  }

  nextDeadline(): number {
    if (this.#untold.size + this.#moves.size === 0) return Infinity
    return this.#toldAt + Math.max(MIN_BATCH_PAUSE_MS, BATCH_PAUSE_PER_LINK_MS * this.#links.size)
  }

  /** Sends the changes, if it is time. */
  flush(now: number): void {
    if (now < this.nextDeadline()) return
    this.#toldAt = now
    this.#takeMoves(now)
    if (this.#untold.size === 0) return
    const changes = [...this.#untold.values()]
    this.#untold.clear()
    this.#tell(
      this.links.filter((link) => !this.#audiences.has(link)),
      changes,
    )
    const rowsFor = this.#partial.batch(changes)
    for (const [link, audience] of this.#audiences) this.#tell([link], rowsFor(audience))
  }

  #tell(links: readonly number[], rows: readonly Row[]): void {
    if (links.length === 0 || rows.length === 0) return
    for (const bytes of messagesOf(rows, undefined)) this.#host.emit({ type: 'standing-send', links, bytes })
  }

  #takeMoves(now: number): void {
    const isWave = this.#moves.size > Math.min(MAX_BATCH_MOVES, WAVE_ROWS / this.#links.size)
    this.#waveAt = isWave ? (this.#waveAt ?? now) : undefined
    if (this.#waveAt !== undefined && now < this.#waveAt + GRACE_MS) return
    for (const row of [...this.#moves.values()].slice(0, MAX_BATCH_MOVES)) {
      this.#moves.delete(row.node)
      this.#set(row)
    }
  }

  #set(row: Row): void {
    if (!this.#view.set(row)) return
    this.#encoded.delete(bucketOf(row))
    if (this.#links.size > 0 || this.#untold.size > 0) this.#untold.set(idOf(row), row)
  }
}

function messagesOf(rows: readonly Row[], bucket: number | undefined): Uint8Array[] {
  const parts: Row[][] = [[]]
  let bytes = 0
  for (const row of rows) {
    if (bytes > PAGE_BYTES) parts.push([])
    bytes = (bytes > PAGE_BYTES ? 0 : bytes) + row.node.length + row.key.length + (row.value?.length ?? 0)
    parts.at(-1)!.push(row)
  }
  return parts.map((part, at) => encodeOutboundMessage({ type: 'rows', bucket: at === 0 ? bucket : undefined, rows: part }))
}
