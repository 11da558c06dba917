/** Sets up an agent's gossip, and the parts that depend on it alone: the reach of multicast, event handlers and Serf's RPC. */
import type { AgentAccess } from './security/access/agent-access.ts'
import { apiTokenFile } from './security/access/api-token.ts'
import { formatAddress, parseListenAddress } from '../system/network/addresses.ts'
import { systemClock, awakeClock } from '../system/time/clock.ts'
import type { AgentConfig } from './operations/config/options.ts'
import type { AgentDataPlane } from './transfer/data-plane/data-plane-client.ts'
import type { MemberPlace } from './transfer/data-plane/links/member-places.ts'
import { asPolycastError } from '../system/errors.ts'
import { GossipClient, type StartGossipOptions } from './cluster/gossip/gossip-client.ts'
import type { GossipWorkerOptions } from './cluster/gossip/gossip-protocol.ts'
import { parseHandler } from './cluster/gossip/handlers/handler-spec.ts'
import { asMember } from './cluster/gossip/gossip-member.ts'
import { EventHandlers } from './cluster/gossip/handlers/handlers.ts'
import { runScript } from '../system/script.ts'
import { logFunctionOf } from './monitoring/log.ts'
import { isLive } from './cluster/calls/member-calls.ts'
import { swarmAddressOf, type Member } from './cluster/membership/member.ts'
import type { SerfRpcServer } from './cluster/serf-rpc/rpc-server.ts'
import type { OwnTags } from './operations/startup/own-tags.ts'
import { ReachRelay } from './transfer/data-plane/multicast/reach-relay.ts'
import { gossipSettings } from './operations/config/worker-settings.ts'
import { onAbort, within } from '../system/waiting.ts'
import type { AgentContext } from './agent-context.ts'

/** How long the start waits for the join, so that a ready node usually knows the members. Joining continues afterwards. */
const JOIN_WAIT_MS = 200
/** The first pause after a failed attempt to join, ms. */
const JOIN_RETRY_MS = 500

export interface GossipParts
  extends Pick<GossipWorkerOptions, 'retirement' | 'isOutbound' | 'isLimited'>, Pick<StartGossipOptions, 'onReturn'> {
  readonly dataPlane: AgentDataPlane
  readonly ownTags: OwnTags
  readonly advertise: string | undefined
  readonly access: AgentAccess | undefined
  /** Tells the data plane the node's tags. They include the zone, which the swarm uses to find near peers. */
  readonly applyTags: () => Promise<void>
}

/** Creates the client, which is not started yet. */
export function createGossip(context: AgentContext, parts: GossipParts): GossipClient {
  const { dataPlane, ownTags, advertise, access, applyTags, retirement, onReturn, isOutbound = false, isLimited = false } = parts
  const { config, onFatal } = context
  const log = context.log('gossip')
  const gossip = new GossipClient({
    wasRevoked: (name) => access?.orders.revokedForMs(name) !== undefined,
    signatures: access?.events,
    thread: context.gossipThread,
    version: context.version,
    worker: {
      ...gossipSettings(config, { advertise, tags: ownTags.all, swarmPort: dataPlane.swarmPort, isSecured: access !== undefined }),
      retirement,
      isOutbound,
      isPortClosed: context.temporary !== undefined || isLimited,
      ...(context.temporary && { generationFile: undefined }),
      // Multicast is sealed with the keys of gossip, which a limited member lacks.
      ...(isLimited && { isLimited, keyFile: undefined, multicast: undefined }),
    },
    onReturn,
    keepTags: async (tags) => {
      await ownTags.change(tags)
      await applyTags()
      return ownTags.all
    },
    retryMinMs: JOIN_RETRY_MS,
    retryMaxMs: config.joinRetryMaxMs,
    log: logFunctionOf(log),
    onCrash: onFatal,
  })
  gossip.onMemberEvent(({ change, member, verdict }) => {
    context.metrics.add('polycast_member_changes_total', 1, { status: asMember(member).status })
    const fields = {
      member: member.name,
      address: member.address,
      change,
      isStopped: member.isStopped,
      by: verdict?.from,
      source: verdict?.source,
    }
    if (change === 'failed') log.warn({ logCode: 'member-dead', ...fields }, `a member: ${change}`)
    else log[change === 'left' ? 'info' : 'debug'](fields, `a member: ${change}`)
  })
  gossip.onLostEvent(() => context.metrics.add('polycast_lost_events_total', 1))
  gossip.onConflict(onFatal)
  onAbort(context.closing, () => gossip.noteStopping())
  context.onStop('gossip', (options) => (context.temporary === undefined && !options.isBrief ? gossip.leave(options) : gossip.close()))
  tellPlaces(dataPlane, gossip)
  if (access === undefined) return gossip
  if (config.gossipEncryption !== 'required')
    log.warn(
      { logCode: 'gossip-still-open', option: 'gossip-encryption' },
      'deliveries are encrypted, and gossip is not yet: others can read and forge it',
    )
  return gossip
}

/** Passes the members' swarm addresses and zones from gossip to the data plane. */
function tellPlaces(dataPlane: AgentDataPlane, gossip: GossipClient): void {
  gossip.onChange((member) => dataPlane.noteMembers([placeOf(member)]))
  dataPlane.noteMembers(gossip.members().map(placeOf))
}

function placeOf(member: Member): MemberPlace {
  const { name, address, swarmPort, outbound, tags } = member
  const lanAddress = formatAddress(address, swarmPort)
  return {
    name,
    address: swarmAddressOf(member),
    zone: tags['zone'],
    outbound: outbound && { seed: outbound.seed, site: outbound.site, lanAddress, isLive: isLive(member) },
  }
}

/** Passes gossip's knowledge of multicast reach on to the data plane and the deliveries. */
export function createReachRelay({ config, log, onStop }: AgentContext, dataPlane: AgentDataPlane, gossip: GossipClient): ReachRelay {
  const relay = new ReachRelay({
    minReceivers: config.multicastMinReceivers,
    isAlwaysUsed: config.multicastUse === 'always',
    gossip,
    isEncrypted: config.encryptKeyFile !== '',
    tell: (reached, keys) => dataPlane.setMulticast(reached, keys),
    log: logFunctionOf(log('data-plane')),
  })
  onStop('multicast', () => relay.close())
  return relay
}

/** Starts the event handlers. A node without handlers needs this too, so that it can tell a sender that it has none. */
export function startHandlers(context: AgentContext, gossip: GossipClient, environment: Record<string, string | undefined>): EventHandlers {
  const handlers = new EventHandlers({
    ...handlerSettings(context.config),
    gossip,
    clock: systemClock,
    environment,
    run: runScript,
    log: context.log('gossip'),
    onCall: (result) => context.metrics.add('polycast_event_handler_calls_total', 1, { result }),
  })
  gossip.hasHandler = (key) => handlers.has(key)
  context.onStop('event handlers', () => handlers.close())
  return handlers
}

export function handlerSettings(config: AgentConfig): Parameters<EventHandlers['configure']>[0] {
  // The table of options has validated the handlers, so the filter only narrows the type.
  const handlers = config.eventHandlers.map(parseHandler).filter((handler) => typeof handler !== 'string')
  return { handlers, timeoutMs: config.handlerTimeoutMs }
}

/** Starts Serf's RPC server, or returns undefined if no address is configured for it. */
export async function serveSerfRpc(context: AgentContext, gossip: GossipClient, isSecured: boolean): Promise<SerfRpcServer | undefined> {
  const { config, onLeave } = context
  const address = parseListenAddress(config.serfRpc)
  if (address === undefined) return undefined
  // Few nodes serve Serf's RPC, so the modules are loaded only here.
  const [{ readAuthKey }, { startSerfRpc }] = await Promise.all([
    import('./credentials/keys/auth-key.ts'),
    import('./cluster/serf-rpc/rpc-server.ts'),
  ])
  const log = context.log('serf-rpc')
  // Serf's RPC is as powerful as the API, so by default the same callers need the same token.
  const hasOwnKey = config.serfRpcAuthKeyFile !== ''
  const key = await readAuthKey(hasOwnKey ? config.serfRpcAuthKeyFile : apiTokenFile(config.dataDirectory), 'serf-rpc-auth-key-file')
  const server = await startSerfRpc({
    ...address,
    isInsecure: config.isInsecure,
    gossip,
    log,
    logTap: context.logRing,
    isEncrypted: config.encryptKeyFile !== '',
    onLeft: onLeave,
    ...(hasOwnKey || isSecured ? { authKey: key } : { othersKey: key }),
  })
  log.info({ address: formatAddress(address.host, server.port) }, 'listening for tools of Serf')
  context.onStop('Serf RPC', () => server.close())
  return server
}

/** Joins the cluster. Addresses that do not answer are retried in the background. Only a name conflict is fatal. */
export async function joinCluster(context: AgentContext, gossip: GossipClient, addresses: readonly string[]): Promise<void> {
  if (addresses.length === 0) return
  const { onFatal } = context
  const log = context.log('gossip')
  let isWaiting = true
  const joined = gossip.join(addresses).then(
    (count) => {
      if (count > 0) log.info({ answered: count }, 'joined the cluster')
      else log.info({ addresses }, 'all addresses to join are those of this node: it waits for others')
    },
    (raw: unknown) => {
      const error = asPolycastError(raw)
      if (error.code !== 'name-conflict')
        log.warn({ logCode: 'join-unanswered', code: error.code, reason: error.message }, 'no address to join answers yet; retrying')
      else if (isWaiting) throw error
      else onFatal(error)
    },
  )
  await within(awakeClock, JOIN_WAIT_MS, joined)
  isWaiting = false
}
