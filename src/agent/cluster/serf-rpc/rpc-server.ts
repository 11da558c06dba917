/**
 * The server for Serf's RPC, so that `serf members` and similar tools work with a Polycast agent (docs/programming.md#working-with-serf).
 *
 * It is off by default. Any client that reaches the port can send events, change tags and make the node leave. So the server listens only
 * on loopback unless told otherwise, and asks other users for a key.
 */
import { once } from 'node:events'
import { lookup } from 'node:dns/promises'
import { createServer, isIP, type AddressInfo } from 'node:net'
import { formatAddress, isLoopback } from '../../../system/network/addresses.ts'
import { fail } from '../../../system/errors.ts'
import { fromErrno } from '../../../system/errno.ts'
import { hasOwnRights } from '../../../system/serving/peer-user.ts'
import { systemClock, type Clock } from '../../../system/time/clock.ts'
import type { Gossip } from '../gossip/gossip.ts'
import { Connection } from './connection.ts'
import type { LogRing } from './log-tap.ts'
import { newCounters, type RpcCounters } from './parts.ts'
import type { CodedLog } from '../../monitoring/coded-log.ts'

/** The most simultaneous clients. Further connections are closed at once. */
export const MAX_CLIENTS = 64

export interface SerfRpcOptions {
  /** IP address to listen at, or a name such as localhost. */
  readonly host: string
  /** 0 picks a free port. */
  readonly port: number
  /** Allows addresses that other machines can reach. */
  readonly isInsecure?: boolean
  readonly gossip: Gossip
  readonly log: CodedLog
  /** The source of lines for `serf monitor`. */
  readonly logTap?: LogRing
  /** The key that clients must send. Without it and `othersKey`, any client that reaches the port may give commands. */
  readonly authKey?: string
  /**
   * The key of an unsecured agent that has no `authKey`. Root and the agent's user need not send it. Nobody does at an address that
   * `isInsecure` has opened to other machines.
   */
  readonly othersKey?: string
  /** Whether gossip is encrypted. */
  readonly isEncrypted?: boolean
  /** Called when a client made the node leave: gossip has left, and the agent should end. */
  readonly onLeft?: () => void
  /** By default the machine's clock. */
  readonly clock?: Clock
}

export interface SerfRpcServer {
  readonly port: number
  readonly counters: Readonly<RpcCounters>
  /** Closes the port and all connections. */
  close(): Promise<void>
}

/** Listens. Errors: not-loopback, address-in-use, address-unusable. */
export async function startSerfRpc(options: SerfRpcOptions): Promise<SerfRpcServer> {
  const { gossip, log, logTap, isEncrypted = false, onLeft = () => undefined, clock = systemClock } = options
  const unusable = (error: unknown): never => {
    throw fromErrno(error, { doing: 'listen', address: formatAddress(options.host, options.port), purpose: 'the Serf RPC' })
  }
  // A name is resolved once, so that the address that is checked is the address that is bound.
  const host = isIP(options.host) === 0 ? (await lookup(options.host).catch(unusable)).address : options.host
  if (!isLoopback(host) && options.isInsecure !== true) throw fail('not-loopback', { address: host, option: 'serf-rpc' })
  const othersKey = isLoopback(host) ? options.othersKey : undefined
  const authKey = options.authKey ?? othersKey
  const counters = newCounters()
  const parts = { gossip, log, clock, logTap, authKey, isEncrypted, onLeft, counters }
  const connections = new Set<Connection>()
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    counters.accepted++
    const connection = new Connection(socket, parts, () => connections.delete(connection))
    connections.add(connection)
    // The answer comes before the first bytes are read.
    if (othersKey !== undefined) void hasOwnRights(socket).then((isOwn) => isOwn && connection.admit())
  })
  server.maxConnections = MAX_CLIENTS
  server.on('drop', () => counters.refused++)
  await once(server.listen(options.port, host), 'listening').catch(unusable)
  return {
    port: (server.address() as AddressInfo).port,
    counters,
    async close() {
      const closed = new Promise((resolve) => server.close(resolve))
      for (const connection of connections) connection.close()
      await closed
    },
  }
}
