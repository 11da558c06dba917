/** The inputs of an agent, and the things that its parts share while they are put together. */
import type { Worker } from 'node:worker_threads'
import type { AgentConfig } from './operations/config/options.ts'
import type { PolycastError } from '../system/errors.ts'
import type { SupportData } from './api/http/schemas/schemas.ts'
import type { roomLogger } from './monitoring/log.ts'
import type { Logger } from './monitoring/log.ts'
import type { LogTally } from './monitoring/log-tally.ts'
import type { ThreadTroubles } from './monitoring/thread-troubles.ts'
import type { LazyMetrics } from './monitoring/lazy-metrics.ts'
import type { LogRing } from './cluster/serf-rpc/log-tap.ts'
import type { TrustMaterial } from './credentials/certificates/material.ts'
import type { MemberView } from './cluster/membership/membership.ts'
import type { DeliveriesOptions } from './deliveries/orders/deliveries.ts'
import type { OutboundSettings } from './transfer/data-plane/data-plane-protocol.ts'
import type { OwnProgram } from './deliveries/upgrades/own-program.ts'

/** The inputs of `startAgent`. */
export interface AgentOptions {
  readonly config: AgentConfig
  /** Whether the advertised address is configured. If not, the agent chooses one and follows its changes. */
  readonly isAddressGiven: boolean
  /** The worker from `startGossipThread`. It is started early, so that both threads load their modules at the same time. */
  readonly gossipThread: Worker
  /** The package's version. */
  readonly version: string
  readonly log: Logger
  /** The last lines of the log, for Serf's monitor. */
  readonly logRing: LogRing
  /** The counts of the log's codes, for the metrics. */
  readonly logTally: LogTally
  /** Gives the configuration and the last lines of the log, without secrets. */
  readonly support: () => Promise<SupportData>
  /** Called when the node cannot go on. The owner must then stop it. */
  readonly onFatal: (error: PolycastError) => void
  /** Called when a client tells the node to leave. The owner must then stop it. */
  readonly onLeave: () => void
  /** Called when the node has marked itself as an outbound member. The owner must then stop it, and start a new one. */
  readonly onRestart?: () => void
  /** Set if the agent has a process of its own, and so can be upgraded. */
  readonly program?: OwnProgram
  readonly temporary?: TemporaryParts
}

/**
 * The inputs of an agent that lives for one command (docs/specs/23-ssh.md). Its keys are only in memory. It opens no port for gossip, and
 * neither issues nor renews certificates.
 */
export interface TemporaryParts {
  readonly material: TrustMaterial
  /** Set on a host, which is an outbound member without an API. The offset turns its clock into the operator's. */
  readonly host?: Required<Pick<OutboundSettings, 'entrance' | 'site'>> & { readonly clockOffsetMs: number }
  readonly login?: DeliveriesOptions['login']
  /** Runs the data plane in the main thread. */
  readonly isSingleThreaded: boolean
  /** Gives the members that deliveries see. */
  readonly membership?: (gossip: MemberView) => MemberView
  readonly earlierReleases?: DeliveriesOptions['earlierReleases']
}

/** The parts that have to be stopped, in the order in which that happens. */
export const STOP_ORDER = [
  'hooks',
  'mirror of images',
  'cache',
  'event handlers',
  'Serf RPC',
  'topics and streams',
  'deliveries',
  'HTTP API',
  'monitoring',
  'address for players',
  'multicast',
  'trust',
  'gossip',
  'data plane',
  'thread of gossip',
] as const
export type StoppedPart = (typeof STOP_ORDER)[number]

export interface AgentContext extends Omit<AgentOptions, 'config' | 'log'> {
  /** The effective configuration, including limits that commands have set. */
  config: AgentConfig
  readonly log: (room: Parameters<typeof roomLogger>[1]) => Logger
  readonly metrics: LazyMetrics
  readonly threads: ThreadTroubles
  /** Aborts when the stop begins. */
  readonly closing: AbortSignal
  /** Resolves when the node has met a member, or has waited long enough for one. */
  readonly joined: Promise<void>
  /** Registers the function that stops a part, once that part has started. */
  readonly onStop: (part: StoppedPart, stop: (options: StopOptions) => unknown) => void
}

export interface StopOptions {
  readonly isForGood: boolean
  /** The agent is back in a moment, and tells nobody that it goes. So orders wait for it, as after a crash. */
  readonly isBrief: boolean
}
