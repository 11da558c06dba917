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
import { bucketOf, ClusterView, idOf, LISTING_ROW, SEED_ROW, STATE_ROW, type Row } from './cluster-view.ts'
import { encodeListing, VOUCHED_KEY } from './listing.ts'
import { encodeOutboundMessage } from './outbound-messages.ts'
import { GRACE_MS, type OutboundHost } from './outbound-types.ts'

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
  add(link: number, hashes: readonly number[]): void {
    this.#links.set(
      link,
      [...hashes.keys()].filter((bucket) => hashes[bucket] !== this.#view.hashes[bucket]),
    )
    this.sendPage(link)
  }

  remove(link: number): void {
    this.#links.delete(link)
  }

  sendPage(link: number): void {
    const lacking = this.#links.get(link) ?? []
    const send = (bytes: Uint8Array): void => this.#host.emit({ type: 'standing-send', links: [link], bytes })
    for (let pageBytes = 0; pageBytes < PAGE_BYTES && lacking.length > 0;) {
      const bucket = lacking.pop()!
      const messages = this.#encoded.get(bucket) ?? messagesOf(this.#view.rowsOf(bucket), bucket)
      this.#encoded.set(bucket, messages)
      for (const bytes of messages) {
        send(bytes)
        pageBytes += bytes.length
      }
    }
    send(encodeOutboundMessage({ type: 'page-end', isLast: lacking.length === 0 }))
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
    const { links } = this
    for (const bytes of messagesOf([...this.#untold.values()], undefined)) this.#host.emit({ type: 'standing-send', links, bytes })
    this.#untold.clear()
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
