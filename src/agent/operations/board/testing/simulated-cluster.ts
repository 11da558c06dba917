/**
 * A cluster of any size as the board's sources see it, for tests, screenshots and measurements. One rolling delivery is under way in it.
 *
 * Nodes are a script and no agents: each has a seeded speed and fate, and its state is a function of the time since the delivery began.
 */
import { Random } from '../../../../core/lib/random.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import type { SwarmDetail } from '../../../transfer/data-plane/data-plane.ts'
import type { DeliveryInfo, DeliveryMember, Receipt } from '../../../deliveries/orders/delivery-info.ts'
import { fail, serialiseError, type ErrorBody } from '../../../../system/errors.ts'
import { startHttpServer, type HttpServer } from '../../../api/http/api-server.ts'
import type { ApiParts } from '../../../api/http/route.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import type { Board } from '../board-data.ts'
import type { BoardSources, IndexedDelivery } from '../board-sources.ts'
import { ClusterBoard } from '../cluster-board.ts'
import type { RegistryBytes } from '../board-calls.ts'
import type { ChainInfo } from '../../../live/chains/chain-info.ts'

const MIB = 1024 ** 2
const TOTAL_BYTES = 4096 * MIB
const CHUNKS = 8192
const ZONES = ['eu-central-1a', 'eu-central-1b', 'eu-west-1a', 'us-east-1a']
/** The time at which the dead nodes died and the stalled one stalled, as a share of the delivery's time. */
const TROUBLE_AT = 0.2

interface SimulatedNode {
  readonly member: Member
  /** The share of the delivery's time after which it has all bytes. */
  readonly doneAt: number
  readonly fate: 'well' | 'dies' | 'stalls' | ErrorBody
}

export interface SimulatedOptions {
  readonly clock: Clock
  readonly nodeCount: number
  /** The time after which the slowest sound node has all bytes, and how much of it has passed already. */
  readonly durationMs: number
  readonly elapsedMs: number
  /** The version that the page shows for its agent. */
  readonly version?: string
  readonly nameOf?: (index: number) => string
  /** A node for which this gives a site is an outbound member. */
  readonly siteOf?: (index: number) => string | undefined
}

export class SimulatedCluster implements BoardSources {
  readonly clock: Clock
  agent: Board['agent']
  /** Ended deliveries. Tests may add some. */
  readonly ended: DeliveryInfo[]
  /** How often each source was read. */
  readonly reads: { index: number; delivery: number; registry: number } = { index: 0, delivery: 0, registry: 0 }
  readonly #nodes: readonly SimulatedNode[]
  readonly #durationMs: number
  readonly #createdAt: number

  constructor(options: SimulatedOptions) {
    const { clock, nodeCount, durationMs, elapsedMs, siteOf, version = '0.0.0', nameOf = (index: number) => `web${index + 1}` } = options
    const random = new Random('simulated cluster')
    this.clock = clock
    this.agent = { name: nameOf(0), version }
    this.#durationMs = durationMs
    this.#createdAt = clock.now() - elapsedMs
    this.#nodes = Array.from({ length: nodeCount }, (_, index) => {
      const zone = index % ZONES.length
      const fate = fateOf(index)
      const place = { address: `10.${zone}.${index >> 8}.${index & 255}`, gossipPort: 7946, swarmPort: 7947, incarnation: 1, protocol: 0 }
      const tags = { role: 'web', zone: ZONES[zone]! }
      const site = siteOf?.(index)
      const link = site === undefined ? {} : { outbound: { site, seed: nameOf(0), seenAddress: '203.0.113.1' } }
      const member: Member = { ...place, ...link, name: nameOf(index), status: fate === 'dies' ? 'dead' : 'alive', tags, isSeed: false }
      return { member, fate, doneAt: index <= nodeCount / 2 ? 0.3 + 0.15 * random.float() : 0.4 + 0.6 * (zone / 6 + random.float() / 2) }
    })
    this.ended = ['geoip.mmdb', 'shop-1.41.0'].map((name, index) => this.#endedDelivery(name, (index + 1) * 2_345_000))
  }

  members(): Member[] {
    return this.#nodes.map(({ member }) => member)
  }

  goneForMs(): number {
    return this.clock.now() - this.#createdAt - TROUBLE_AT * this.#durationMs
  }

  versionOf(): string {
    return this.agent.version
  }

  index(): Promise<IndexedDelivery[]> {
    this.reads.index++
    const ended = this.ended.map(({ id, createdAt }) => ({ id, isRunning: false, orderStamp: createdAt, stamp: 0 }))
    return Promise.resolve([...ended, { id: 'rolling', isRunning: true, orderStamp: this.#createdAt, stamp: this.clock.now() }])
  }

  delivery(id: string): Promise<DeliveryInfo | undefined> {
    this.reads.delivery++
    if (id !== 'rolling') return Promise.resolve(this.ended.find((one) => one.id === id))
    return Promise.resolve({
      ...{ id, state: 'running', name: 'shop-1.42.0', source: '/srv/builds/shop-1.42.0', selector: 'role=web', dest: '/srv/shop' },
      ...{ origin: this.agent.name, totalBytes: TOTAL_BYTES, createdAt: this.#createdAt, timeoutMs: 0 },
      sentBytes: Math.round(1.1 * TOTAL_BYTES * Math.min(1, this.#share / 0.3)),
      rollout: { batches: ['1', '10%', '20%'], maxFailed: '2%', begun: 4 },
      members: this.#nodes.map((node, index) => this.#memberOf(node, index)),
    })
  }

  swarm(name: string): Promise<SwarmDetail> {
    const index = this.#nodes.findIndex(({ member }) => member.name === name)
    const { haveBytes } = this.#memberOf(this.#nodes[index]!, index)
    const random = new Random(name)
    const share = haveBytes / TOTAL_BYTES
    const peers = [0.4, 0.3, 0.2, 0.1, -0.5, -0.4, -0.2].map((part, number) => ({
      name: this.#nodes[(index + 28 * (number + 1)) % this.#nodes.length]!.member.name,
      receivedBytes: Math.round(Math.max(0, part) * haveBytes),
      sentBytes: Math.round(Math.max(0, -part) * haveBytes),
    }))
    const digitOf = (part: number): number => Math.max(0, Math.min(9, Math.round(share * 150 - part - 12 * random.float())))
    const parts = Array.from({ length: 128 }, (_, part) => digitOf(part)).join('')
    const haveChunks = Math.floor(share * CHUNKS)
    return Promise.resolve({ chunkCount: CHUNKS, haveChunks, parts, multicastBytes: 0, reusedBytes: 0, peers, unlistedPeers: 0 })
  }

  registryBytes(name: string): Promise<RegistryBytes> {
    this.reads.registry++
    // The other nodes answer without the figures of the cache.
    const own = { registryBytes: 900 * MIB, cacheBytes: 400 * MIB, cacheSavedBytes: 300 * MIB }
    return Promise.resolve({ engineBytes: 900 * MIB, ...(name === this.agent.name ? own : { registryBytes: 0 }) })
  }

  chains(): Promise<{ streams: ChainInfo[]; topics: ChainInfo[] }> {
    const names = this.members().map(({ name }) => name)
    const chain = (name: string, state: ChainInfo['state'], bytesPerSec: number, nodes: number): ChainInfo => ({
      ...{ name, state, bytesPerSec, publisher: this.agent.name, epoch: name },
      listeners: names.slice(0, nodes).map((node, index) => ({ node, readers: 2, delayMs: 5 + index, skipped: 0 })),
    })
    return Promise.resolve({
      streams: [chain('town-hall', 'live', 750_000, 40)],
      topics: [chain('prices/eu', 'busy', 48_000, 12), chain('config/flags', 'quiet', 0, 30)],
    })
  }

  /** Serves its dashboard on loopback, by the agent's own server. No other route works. */
  serve(port: number = 0): Promise<HttpServer> {
    const parts: Pick<ApiParts, 'board'> = { board: new ClusterBoard(this) }
    return startHttpServer({
      host: '127.0.0.1',
      port,
      parts: parts as ApiParts,
      log: { debug: () => undefined, warn: () => undefined, error: () => undefined },
    })
  }

  get #share(): number {
    return (this.clock.now() - this.#createdAt) / this.#durationMs
  }

  #memberOf({ member: { name }, doneAt, fate }: SimulatedNode, index: number): DeliveryMember {
    const share = fate === 'well' ? this.#share : Math.min(this.#share, TROUBLE_AT)
    const haveBytes = Math.round(TOTAL_BYTES * Math.min(1, share / doneAt))
    if (typeof fate === 'object') return { name, state: 'ended', haveBytes, receipt: this.#receipt(name, haveBytes, fate) }
    if (haveBytes < TOTAL_BYTES) return { name, state: 'receiving', haveBytes }
    const place = index / this.#nodes.length
    if (place > 0.3) return { name, state: place > 0.5 || this.#share < 0.45 ? 'ready' : 'switching', haveBytes }
    return { name, state: 'ended', haveBytes, receipt: this.#receipt(name, haveBytes) }
  }

  #receipt(member: string, receivedBytes: number, error?: ErrorBody): Receipt {
    const figures = { member, totalBytes: TOTAL_BYTES, receivedBytes, reusedBytes: 0, durationMs: 41_000, at: this.#createdAt }
    return error === undefined ? { ...figures, status: 'done', path: '/srv/shop/current' } : { ...figures, status: 'failed', error }
  }

  #endedDelivery(name: string, agoMs: number): DeliveryInfo {
    const createdAt = this.#createdAt - agoMs
    const members = this.members().map((member): DeliveryMember => ({
      name: member.name,
      state: 'ended',
      haveBytes: TOTAL_BYTES,
      receipt: this.#receipt(member.name, 0),
    }))
    const order = { id: name, name, source: `/srv/builds/${name}`, selector: 'all', dest: name, timeoutMs: 0 }
    return { ...order, state: 'done', totalBytes: TOTAL_BYTES, sentBytes: TOTAL_BYTES, createdAt, endedAt: createdAt + 52_000, members }
  }
}

/** Of 1,000 nodes, 8 fail for lack of space, 3 cannot write, 4 die and one stalls. */
function fateOf(index: number): SimulatedNode['fate'] {
  if (index % 127 === 50) return serialiseError(fail('no-space', { path: '/srv/shop', shortage: ': 3.1 GiB are missing' }))
  if (index % 331 === 9) return serialiseError(fail('dest-not-writable', { path: '/srv/shop', reason: 'read-only file system' }))
  if (index % 100 === 2 && index > 600) return 'dies'
  return index === 777 ? 'stalls' : 'well'
}
