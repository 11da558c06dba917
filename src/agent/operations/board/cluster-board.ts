/**
 * Puts the board together for viewers, and tells each of them what has changed since its last request.
 *
 * Viewers poll; nothing is pushed. A slow viewer therefore has no backlog, a hidden tab costs nothing, and many tabs do not use up the six
 * connections that a browser opens to one host. All viewers share the reads of the cluster, and a read happens only for a request.
 */
import { randomUUID } from 'node:crypto'
import { makePatch } from '../../../core/lib/json/merge-patch.ts'
import { pause } from '../../../system/waiting.ts'
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { SwarmDetail } from '../../transfer/data-plane/data-plane.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { Board, BoardFocus, BoardNode, BoardUpdate, ShownNode } from './board-data.ts'
import type { BoardSources } from './board-sources.ts'
import { CachedRead } from './cached-read.ts'
import { chainRows } from './chain-rows.ts'
import { DeliveryPaces, type PacedDelivery } from './delivery-paces.ts'
import { defaultDelivery, RecentDeliveries, rowOf, type DeliveryList } from './recent-deliveries.ts'
import { RegistryTally } from './registry-tally.ts'
import { shownDelivery } from './shown-delivery.ts'

/** The last board is kept for this many viewers. Beyond that, the least recent viewer gets the whole board again. */
const MAX_VIEWERS = 64
/** This many deliveries, and as many nodes, are watched at once. Beyond that, the least recently requested is dropped. */
const MAX_WATCHED = 16
/** When reads of the cluster take longer than this, a request is answered with their previous results. */
const PATIENCE_MS = 400
/** A little less than the second between two requests of a viewer. */
const LIVE_AGE_MS = 800
const LIST_AGE_MS = 1800
const SLOW_AGE_MS = 4800
/** Each listening node is asked for its figures, so many listeners make that read rarer. */
const CHAINS_AGE_MS_PER_NODE = 20
const MAX_CHAINS_AGE_MS = 20_000
const RELEASES_AGE_MS = 15_000

type Chains = Pick<Board, 'streams' | 'topics'>

export class ClusterBoard {
  readonly #sources: BoardSources
  readonly #list: CachedRead<DeliveryList>
  readonly #registry: CachedRead<Board['registry']>
  readonly #chains: CachedRead<Chains>
  readonly #releases: CachedRead<Board['releases']>
  readonly #deliveries: Map<string, CachedRead<PacedDelivery | undefined>> = new Map()
  readonly #swarms: Map<string, CachedRead<SwarmDetail | string>> = new Map()
  /** The last board of each viewer, by cursor. */
  readonly #told: Map<string, Board> = new Map()

  constructor(sources: BoardSources) {
    const { clock } = sources
    const recent = new RecentDeliveries(sources)
    const tally = new RegistryTally(sources)
    const readChains = async (): Promise<Chains> => {
      const { streams, topics } = await sources.chains()
      return { streams: chainRows(streams), topics: chainRows(topics) }
    }
    this.#sources = sources
    this.#list = new CachedRead(clock, () => recent.read(), listAgeMs)
    this.#registry = new CachedRead(
      clock,
      () => tally.round(),
      () => LIVE_AGE_MS,
    )
    this.#chains = new CachedRead(clock, readChains, chainsAgeMs)
    this.#releases = new CachedRead(
      clock,
      async () => sources.releases?.(),
      () => RELEASES_AGE_MS,
    )
  }

  /** Answers a viewer: with the changes since the answer that had this cursor, or with the whole board if that is not known. */
  async update(focus: BoardFocus, cursor: string | undefined): Promise<BoardUpdate> {
    const ended = new AbortController()
    // A new viewer may be a script that looks only once. It must see the delivery that has just ended, and not another viewer's last read.
    const since = cursor === undefined ? this.#sources.clock.now() : -Infinity
    const reads = [this.#registry.refresh(), this.#chains.refresh(), this.#releases.refresh(), this.#refreshFocus(focus, since)]
    // The new list may name another delivery as the default.
    reads.push(this.#list.refresh(since).then(() => this.#refreshFocus(focus, since)))
    const isRead = await Promise.race([Promise.all(reads).then(() => true), pause(this.#sources.clock, PATIENCE_MS, ended.signal)])
    ended.abort()

    const board = this.#board(focus)
    if (cursor === undefined && isRead !== true) board.isLoading = true
    const before = this.#told.get(cursor ?? '')
    const next = randomUUID()
    this.#told.delete(cursor ?? '')
    remember(this.#told, next, board, MAX_VIEWERS)
    return before === undefined ? { cursor: next, board } : { cursor: next, changes: makePatch(before, board) ?? {} }
  }

  async #refreshFocus(focus: BoardFocus, since: number): Promise<void> {
    const { delivery, swarm } = this.#readsOf(focus)
    await Promise.all([delivery?.refresh(since), swarm?.refresh()])
  }

  #readsOf({ delivery, node }: BoardFocus): { delivery?: CachedRead<PacedDelivery | undefined>; swarm?: CachedRead<SwarmDetail | string> } {
    const id = delivery ?? (this.#list.value && defaultDelivery(this.#list.value))
    if (id === undefined) return {}
    return { delivery: this.#deliveryRead(id), swarm: node === undefined ? undefined : this.#swarmRead(node, id) }
  }

  #deliveryRead(id: string): CachedRead<PacedDelivery | undefined> {
    const sources = this.#sources
    return watch(this.#deliveries, id, () => {
      const paces = new DeliveryPaces()
      const read = async (): Promise<PacedDelivery | undefined> => {
        const info = await sources.delivery(id)
        return info && paces.note(info, sources.clock.now())
      }
      return new CachedRead<PacedDelivery | undefined>(sources.clock, read, deliveryAgeMs)
    })
  }

  #swarmRead(node: string, id: string): CachedRead<SwarmDetail | string> {
    const sources = this.#sources
    const read = async (): Promise<SwarmDetail | string> =>
      sources.members().some((member) => member.name === node && isLive(member))
        ? sources.swarm(node, id)
        : 'It is not there to tell its peers and chunks.'
    return watch(this.#swarms, JSON.stringify([node, id]), () => new CachedRead(sources.clock, read, () => LIVE_AGE_MS))
  }

  #board(focus: BoardFocus): Board {
    const { delivery, swarm } = this.#readsOf(focus)
    const paced = delivery?.value
    const nodes = this.#nodes(paced)
    const rows = new Map(this.#list.value?.rows)
    // The list may lack the shown delivery or have an older row for it, so the row comes from the delivery's own read.
    if (paced !== undefined) rows.set(paced.info.id, rowOf(paced.info))
    const isUnknown = delivery?.isLoading === false && delivery.problem === undefined && paced === undefined
    const unread = { 'The list of deliveries': this.#list, 'The shown delivery': delivery, 'Streams and topics': this.#chains }
    return {
      agent: this.#sources.agent,
      at: this.#sources.clock.now(),
      isLoading: [this.#list, this.#registry, this.#chains, delivery, swarm].some((read) => read?.isLoading === true),
      problems: [
        ...Object.entries(unread).flatMap(([part, read]) => (read?.problem ? [`${part} cannot be read now. ${read.problem}`] : [])),
        ...(isUnknown && focus.delivery !== undefined ? [`No node knows a delivery with the id ${focus.delivery}.`] : []),
        ...[this.#sources.notice?.() ?? []].flat(),
      ],
      nodes: Object.fromEntries(nodes),
      deliveries: Object.fromEntries(rows),
      unlistedDeliveries: this.#list.value?.unlisted ?? 0,
      shown: paced && shownDelivery(paced, nodes),
      node: focus.node === undefined ? undefined : this.#node(focus.node, paced, swarm),
      registry: this.#registry.value ?? { engineBytes: 0, registryBytes: 0, askedNodes: 0, answeredNodes: 0 },
      releases: Object.keys(this.#releases.value ?? {}).length > 0 ? this.#releases.value! : undefined,
      ...(this.#chains.value ?? { streams: chainRows([]), topics: chainRows([]) }),
    }
  }

  #nodes(paced: PacedDelivery | undefined): Map<string, BoardNode> {
    const sources = this.#sources
    const nodes = new Map<string, BoardNode>()
    for (const member of sources.members()) {
      const goneAt = isLive(member) ? -Infinity : sources.clock.now() - sources.goneForMs(member.name)
      // `goneAt` comes from two clocks, and varies a little between requests. Rounding it to seconds keeps it out of the changes.
      const gone = Number.isFinite(goneAt) ? { goneAt: Math.round(goneAt / 1000) * 1000 } : {}
      nodes.set(member.name, {
        zone: member.tags['zone'] ?? '',
        status: member.status,
        ...gone,
        isSeed: member.isSeed ? true : undefined,
        outbound: member.outbound && { site: member.outbound.site, seed: member.outbound.seed },
      })
    }
    for (const { name } of paced?.info.members ?? []) if (!nodes.has(name)) nodes.set(name, { zone: '', status: 'unknown' })
    return nodes
  }

  #node(name: string, paced: PacedDelivery | undefined, swarm: CachedRead<SwarmDetail | string> | undefined): ShownNode {
    const member = this.#sources.members().find((one) => one.name === name)
    const version = this.#sources.versionOf(name)
    const { haveBytes, receipt } = paced?.info.members.find((one) => one.name === name) ?? {}
    const { isStalled: _, ...pace } = paced?.members.get(name) ?? { isStalled: false }
    const problem = swarm?.problem ?? (typeof swarm?.value === 'string' ? swarm.value : undefined)
    return {
      name,
      tags: Object.entries(member?.tags ?? {}).map(([key, value]) => `${key}=${value}`),
      ...pace,
      address: member && member.address,
      version,
      haveBytes,
      receipt,
      swarm: typeof swarm?.value === 'object' ? swarm.value : undefined,
      problem,
    }
  }
}

function watch<T>(watched: Map<string, T>, key: string, make: () => T): T {
  const read = watched.get(key) ?? make()
  remember(watched, key, read, MAX_WATCHED)
  return read
}

/** Large deliveries are read less often: a millisecond later for each member that a read may bring. */
function listAgeMs(list: DeliveryList | undefined): number {
  const rows = [...(list?.rows.values() ?? [])].filter(({ state }) => state === 'running')
  return rows.reduce((ms, { memberCount }) => ms + memberCount, LIST_AGE_MS)
}

function deliveryAgeMs(paced: PacedDelivery | undefined): number {
  if (paced === undefined) return LIST_AGE_MS
  // A receipt may still come after the end.
  const ageMs = paced.info.endedAt === undefined ? LIVE_AGE_MS : SLOW_AGE_MS
  return ageMs * Math.max(1, paced.info.members.length / 1000)
}

function chainsAgeMs(chains: Chains | undefined): number {
  const rows = chains === undefined ? [] : [...Object.values(chains.streams.rows), ...Object.values(chains.topics.rows)]
  return Math.min(
    MAX_CHAINS_AGE_MS,
    rows.reduce((ms, { nodes }) => ms + nodes * CHAINS_AGE_MS_PER_NODE, LIST_AGE_MS),
  )
}
