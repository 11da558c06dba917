/** Everything that the board reads, as one interface, and how an agent provides it. Tests provide it for a simulated cluster. */
import type { Clock } from '../../../system/time/clock.ts'
import type { SwarmDetail } from '../../transfer/data-plane/data-plane.ts'
import type { Deliveries } from '../../deliveries/orders/deliveries.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import type { Member } from '../../cluster/membership/member.ts'
import type { Streams } from '../../live/streams/streams.ts'
import type { Topics } from '../../live/topics/topics.ts'
import { BOARD_REGISTRY, BOARD_SWARM } from './board-calls.ts'
import type { Board, ReleaseRow } from './board-data.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { RegistryBytes } from './board-calls.ts'
import type { ChainInfo } from '../../live/chains/chain-info.ts'
import type { Asker } from '../../deliveries/orders/sight/viewers.ts'
import { readFleet } from './fleet-figures.ts'

export interface BoardSources {
  readonly clock: Clock
  readonly agent: Board['agent']
  /** This node is one of them. */
  members(): Member[]
  /** Infinity for a member that this node has not seen alive. */
  goneForMs(name: string): number
  /** Undefined for agents of Serf. */
  versionOf(name: string): string | undefined
  /** Says which orders the viewer does not see, if there are such. */
  notice?(): string | undefined
  index(): Promise<IndexedDelivery[]>
  delivery(id: string): Promise<DeliveryInfo | undefined>
  /** Gives a sentence where the node has nothing to tell. */
  swarm(node: string, delivery: string): Promise<SwarmDetail | string>
  registryBytes(node: string): Promise<RegistryBytes>
  releases?(): Promise<Record<string, ReleaseRow>>
  chains(): Promise<{ streams: readonly ChainInfo[]; topics: readonly ChainInfo[] }>
}

/** A delivery without its members, which make it expensive to read. */
export interface IndexedDelivery {
  readonly id: string
  readonly isRunning: boolean
  /** Higher for a newer delivery. */
  readonly orderStamp: number
  /** Changes with each receipt. */
  readonly stamp: number
}

/** The parts of an agent that the board reads. */
export interface BoardParts extends Pick<Node, 'clock' | 'dataPlane' | 'calls'> {
  readonly version: string
  readonly deliveries: Deliveries
  live(): Promise<{ readonly streams: Streams; readonly topics: Topics }>
}

const CALL_OPTIONS = { timeoutMs: 3000 }

/** `signer` is the viewer's token. */
export function agentSources(parts: BoardParts, signer?: Asker['signer']): BoardSources {
  const { calls } = parts
  const { cluster, viewers } = parts.deliveries
  return {
    clock: parts.clock,
    agent: { name: calls.selfName, version: parts.version },
    members: () => [calls.self, ...calls.others()],
    goneForMs: (name) => calls.goneForMs(name),
    versionOf: (name) => (name === calls.selfName ? parts.version : calls.agentVersion(name)),
    notice: () => viewers.noticeFor(signer),
    index: () => cluster.index(signer),
    delivery: (id) => cluster.find(id, signer),
    async swarm(name, delivery) {
      if (name !== calls.selfName && !viewers.seesAll(signer) && (await cluster.find(delivery, signer))?.origin !== calls.selfName)
        return viewers.noticeFor(signer)!
      const { swarm } = await calls.call({ name }, BOARD_SWARM, { delivery, ...viewers.shown({ signer }) }, CALL_OPTIONS)
      if (swarm !== undefined) return swarm
      if ((await cluster.find(delivery, signer))?.isImage === true)
        return 'Each layer of an image has a swarm of its own. See: polycast image why'
      return 'It has no record of exchanging chunks of this delivery.'
    },
    registryBytes: (name) => calls.call({ name }, BOARD_REGISTRY, {}, CALL_OPTIONS),
    releases: async () => (await readFleet(parts.deliveries, signer)).releases,
    async chains() {
      const live = await parts.live()
      const [{ streams }, { topics }] = await Promise.all([live.streams.list(), live.topics.list('**')])
      return { streams, topics }
    },
  }
}
