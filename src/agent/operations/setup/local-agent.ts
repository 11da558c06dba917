/** Looks at the places that an agent of this machine takes: its API, its data directory and its ports. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdir, readFile } from 'node:fs/promises'
import { request as httpRequest } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { createServer, isIPv6 } from 'node:net'
import { json } from 'node:stream/consumers'
import { apiTokenFile } from '../../security/access/api-token.ts'
import { formatAddress } from '../../../system/network/addresses.ts'
import { seedGossipAddresses } from '../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { deserialiseError, fail, isPolycastError } from '../../../system/errors.ts'
import { strangerAt } from '../../../system/serving/api-listener.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { apiOf } from '../config/load.ts'
import type { AgentConfig } from '../config/options.ts'
import type { AgentInfo, ErrorReply } from '../../api/http/schemas/schemas.ts'
import { lockDirectory } from '../../transfer/store/lock.ts'
import type { AnswerOf, InputOf, RouteName } from '../../api/http/route-types.ts'
import { lenientTextOf } from '../../../system/files/text-file.ts'

/** A program that holds the API's port and does not answer within this time is not a working agent. */
const ANSWER_MS = 5000
/** An agent may take this long to carry out an order. */
const ORDER_MS = 30_000
const POLL_MS = 100

export interface LocalAgent {
  readonly isSecured: boolean
  /** Undefined if the agent does not take the token of this data directory. */
  readonly info: AgentInfo | undefined
}

/** The agent at the configured address of the API, if there is one. Never rejects. */
export async function findAgent(config: AgentConfig): Promise<LocalAgent | undefined> {
  const infoIn = (answer: Partial<AgentInfo> | undefined): AgentInfo | undefined =>
    typeof answer?.dataDirectory === 'string' ? (answer as AgentInfo) : undefined
  const open = await request(config, 'GET /v1/agent', false)
  if (open?.error?.code === 'token-needed')
    return { isSecured: open.error.params['variant'] !== 'unsecured', info: infoIn(await request(config, 'GET /v1/agent', true)) }
  const info = infoIn(open)
  return info === undefined ? undefined : { isSecured: false, info }
}

/** Whether the agent has finished starting. Its API already answers before then, while the start may still fail. */
export async function isReady(config: AgentConfig): Promise<boolean> {
  return (await request(config, 'GET /readyz', false))?.status === 'ready'
}

/** The members that the agent knows, itself included. None if it does not answer. */
export async function listMembers(config: AgentConfig): Promise<readonly Member[]> {
  return (await request(config, 'GET /v1/members', true))?.members ?? []
}

/** Sets tags as `polycast tags --set` does, so they last over restarts. Errors: those that the agent answers, api-unreachable. */
export async function setTags(config: AgentConfig, set: Readonly<Record<string, string>>): Promise<void> {
  const answer = await request(config, 'PUT /v1/tags', true, { set })
  if (answer === undefined) throw fail('api-unreachable', { url: apiOf(config), reason: 'it has stopped before the tags were set' })
  if (answer.error !== undefined) throw deserialiseError(answer.error)
}

/** Errors: those that the agent answers, api-unreachable. */
export async function createToken(config: AgentConfig, order: InputOf<'POST /v1/tokens'>['body']): Promise<AnswerOf<'POST /v1/tokens'>> {
  const answer = await request(config, 'POST /v1/tokens', true, order)
  if (answer === undefined) throw fail('api-unreachable', { url: apiOf(config), reason: 'the seed has made no token' })
  if (answer.error !== undefined) throw deserialiseError(answer.error)
  return answer as AnswerOf<'POST /v1/tokens'>
}

/** Has the agent try all known addresses of seeds from now on. The caller checks afterwards whether it has met one. */
export async function joinSeeds(config: AgentConfig, { addresses: { gossip } }: AgentInfo): Promise<void> {
  // The agent's own address is included, so that the join ends its retirement even if it knows no seed.
  await request(config, 'POST /v1/join', true, {
    addresses: [gossip, ...(await seedGossipAddresses(new TrustFiles(config.dataDirectory)))],
  })
}

/** Makes the agent leave the cluster, and waits until it has given up the data directory. Errors: as `whileLocked`. */
export async function stopAgent(config: AgentConfig, signal: AbortSignal): Promise<void> {
  await request(config, 'POST /v1/leave', true)
  for (const endsAt = performance.now() + ORDER_MS; ; await pause(awakeClock, POLL_MS, signal)) {
    signal.throwIfAborted()
    try {
      return await whileLocked(config.dataDirectory, () => Promise.resolve())
    } catch (error) {
      if (!isPolycastError(error, 'data-dir-locked') || performance.now() > endsAt) throw error
    }
  }
}

/** Runs `work` while no agent and no other command can take the data directory. Errors: data-dir-locked, data-dir-unusable, no-space. */
export async function whileLocked<T>(path: string, work: () => Promise<T>): Promise<T> {
  const lock = await mkdir(path, { recursive: true })
    .then(() => lockDirectory(path, () => undefined))
    .catch((error: unknown) => Promise.reject(fromErrno(error, { doing: 'data-dir', path })))
  try {
    return await work()
  } finally {
    lock.release()
  }
}

/** Checks that the agent's ports are free, by binding each of them briefly. Errors: port-taken, address-unusable. */
export async function checkPorts({ bind, gossipPort, swarmPort, httpBind, httpPort }: AgentConfig, file: string): Promise<void> {
  for (const [option, protocol, host, port] of [
    ['gossip-port', 'TCP', bind, gossipPort],
    ['gossip-port', 'UDP', bind, gossipPort],
    ['swarm-port', 'TCP', bind, swarmPort],
    ['http-port', 'TCP', httpBind, httpPort],
  ] as const) {
    const socket =
      protocol === 'TCP'
        ? createServer((peer) => peer.destroy()).listen(port, host)
        : createSocket(isIPv6(host) ? 'udp6' : 'udp4').bind(port, host)
    try {
      await once(socket, 'listening')
    } catch (error) {
      if (errnoOf(error) === 'EADDRINUSE') throw fail('port-taken', { protocol, port, option, file }, error)
      throw fromErrno(error, { doing: 'listen', address: formatAddress(host, port), purpose: option })
    } finally {
      await new Promise<void>((resolve) => socket.close(() => resolve()))
    }
  }
}

/** Sends a request to the local API. The result is partial, because the answer may be an error or come from another program. */
async function request<Name extends RouteName>(
  config: AgentConfig,
  route: Name,
  hasToken: boolean,
  body?: InputOf<Name>['body'],
): Promise<Partial<AnswerOf<Name> & ErrorReply> | undefined> {
  const [method, path] = route.split(' ')
  try {
    const headers = hasToken ? { authorization: `Bearer ${lenientTextOf(await readFile(apiTokenFile(config.dataDirectory))).trim()}` } : {}
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const signal = AbortSignal.timeout(method === 'GET' ? ANSWER_MS : ORDER_MS)
      const asking = httpRequest(apiOf(config) + path, { method, headers, agent: false, signal }, resolve)
      if (body !== undefined) asking.setHeader('content-type', 'application/json')
      asking.on('error', reject).once('socket', (socket) => {
        socket.once('connect', () => {
          if (hasToken && strangerAt(socket, [config.dataDirectory]) !== undefined) asking.destroy(new Error('another user listens'))
          else asking.end(JSON.stringify(body))
        })
      })
    })
    return (await json(response)) ?? undefined
  } catch {
    return undefined // No agent is there, or none of this data directory. `checkPorts` reports any other program.
  }
}
