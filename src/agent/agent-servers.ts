/** The HTTP servers of an agent: the API, and the addresses for monitoring and for players. */
import type { AgentAccess } from './security/access/agent-access.ts'
import { ApiAccess } from './security/access/api-access.ts'
import { BroughtContents } from './security/access/brought-contents.ts'
import { formatAddress, isLoopback, parseListenAddress } from '../system/network/addresses.ts'
import { systemClock } from '../system/time/clock.ts'
import type { Doctor } from './operations/doctor/doctor.ts'
import { rightsFindings } from './operations/doctor/rights-findings.ts'
import { seedFindings } from './operations/doctor/seed-findings.ts'
import type { GossipClient } from './cluster/gossip/gossip-client.ts'
import { startHttpServer } from './api/http/api-server.ts'
import type { HttpServer, HttpServerOptions } from './api/http/api-server.ts'
import type { AgentContext, StoppedPart } from './agent-context.ts'
import { requestObserver } from './agent-metrics.ts'
import type { AgentServices } from './agent-services.ts'
import type { ApiParts } from './api/http/route.ts'

/** The parts of the API that the agent itself provides. */
type OwnParts = Pick<
  ApiParts,
  'status' | 'agent' | 'readiness' | 'trust' | 'seeds' | 'setRates' | 'siteShare' | 'metrics' | 'tryPort' | 'limits'
>

export interface ServedParts {
  readonly gossip: GossipClient
  readonly services: AgentServices
  readonly access: AgentAccess | undefined
  readonly doctor: () => Promise<Doctor>
  readonly own: OwnParts
}

export class AgentServers {
  readonly #context: AgentContext
  #api: HttpServer | undefined
  #play: { readonly host: string; readonly port: number } | undefined

  constructor(context: AgentContext) {
    this.#context = context
  }

  get apiPort(): number {
    return this.#api?.port ?? this.#context.config.httpPort
  }

  /** Undefined if players are not served. */
  get play(): { readonly host: string; readonly port: number } | undefined {
    return this.#play
  }

  /** Errors: address-in-use, address-unusable. */
  async start(served: ServedParts): Promise<void> {
    const context = this.#context
    const { httpBind, httpPort, metricsBind, playBind, playTopics: topics, playStreams: streams, playOrigins: origins } = context.config
    const { access } = served
    const log = context.log('http')
    const shared = { parts: apiParts(context, served), log, onRequest: requestObserver(context.metrics) }
    const listen = async (part: StoppedPart, options: Omit<HttpServerOptions, keyof typeof shared>): Promise<HttpServer> => {
      const server = await startHttpServer({ ...options, ...shared })
      context.onStop(part, () => server.close())
      return server
    }
    const guards = {
      access: access?.api ?? new ApiAccess(context.config.dataDirectory, undefined, Date.now),
      context: access && !isLoopback(httpBind) ? access.context : undefined,
    }
    this.#api = await listen('HTTP API', { host: httpBind, port: httpPort, isTemporary: context.temporary !== undefined, ...guards })
    const monitoring = parseListenAddress(metricsBind)
    if (monitoring !== undefined) {
      const { port } = await listen('monitoring', { ...monitoring, isForMonitoring: true })
      log.info({ address: formatAddress(monitoring.host, port) }, 'listening for monitoring')
    }
    const play = parseListenAddress(playBind)
    if (play === undefined) return
    const { port } = await listen('address for players', { ...play, play: { topics, streams, origins } })
    this.#play = { host: play.host, port }
    log.info({ address: formatAddress(play.host, port) }, 'listening for players and browsers')
  }
}

function apiParts(context: AgentContext, { gossip, services, access, doctor, own }: ServedParts): ApiParts {
  const { node, contents, deliveries, decisions, uploads, images, live, board, why } = services
  return {
    ...own,
    ...{ dataPlane: node.dataPlane, gossip, deliveries, uploads, board, why },
    s3: contents.s3,
    catalog: {
      node: { ...node, pins: contents.pins },
      clock: systemClock,
      decisions,
      lacksSeedRole: () => access !== undefined && !gossip.self.isSeed,
    },
    brought: new BroughtContents(context.config.dataDirectory),
    images: () => images.images(),
    mirrorRequests: (from, containing) => images.requests.since(from, containing),
    live: () => live.open(),
    steer: async (order, token) =>
      (await import('./security/trust/steering.ts')).steer({ gossip, calls: node.calls, clock: systemClock }, order, token),
    leave: context.onLeave,
    support: context.support,
    joined: () => context.joined,
    decided: (selector) => gossip.decided(selector),
    isStopping: () => context.closing.aborted,
    doctor: async (target) => {
      const report = await (await doctor()).examine(target)
      // A machine that is revoked or has no link lists all others as dead, which says nothing about the cluster.
      const isCutOff = gossip.linkProblem !== undefined || report.examined[0]?.findings[0]?.code === 'revoked'
      if (target !== undefined || access === undefined || isCutOff) return report
      const members = gossip.members()
      return {
        ...report,
        cluster: [...seedFindings(members), ...(gossip.self.isSeed ? rightsFindings(members) : [])],
      }
    },
    rates: () => context.config,
    openapi: async () => {
      const { openapiDocument } = await import('./api/http/openapi.ts')
      return JSON.stringify(openapiDocument(context.version))
    },
  }
}
