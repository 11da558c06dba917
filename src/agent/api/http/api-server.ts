/**
 * The HTTP server of the agent. It checks the caller, finds the route, checks query and body, and answers errors as JSON.
 *
 * Every request goes through the table of routes (routes.ts). The table is loaded as far as requests need it (route-stages.ts).
 */
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { finished } from 'node:stream/promises'
import type { SecureContext } from 'node:tls'
import type { z } from 'zod'
import { systemClock, type Clock } from '../../../system/time/clock.ts'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { OPERATOR } from '../../security/access/api-access.ts'
import type { ApiAccess, ApiCaller } from '../../security/access/api-access.ts'
import { beyondLimits } from '../../credentials/rights/member-limits.ts'
import { asPolycastError, fail, serialiseError } from '../../../system/errors.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { ErrorReply } from './schemas/schemas.ts'
import { isFromHere } from '../../../system/network/addresses.ts'
import { checkCaller } from '../../../system/serving/guard.ts'
import { replacerFor } from './shown-sources.ts'
import { checkOpenTo } from './limited-view.ts'
import { OpenRequests } from './open-requests.ts'
import { admitOrigin, type PlayRules } from './play-listener.ts'
import { takePlayerToken } from './player-token.ts'
import { callerOf, hasOwnRights, isOwnRequest } from '../../../system/serving/peer-user.ts'
import { readJson } from '../../../system/serving/request-body.ts'
import { RefusedSources } from './refused-sources.ts'
import type { ApiParts, RouteReply } from './route.ts'
import type { Router } from './router.ts'
import { ROUTE_STAGES, stagedRouters, TEMPORARY_STAGES } from './routes/route-stages.ts'
import { sealedPort } from './sealed-port.ts'
import { answerUpgrades, UpgradableRequest } from './upgrade.ts'
import { listen } from '../../../system/serving/listen.ts'

/** The options of `startHttpServer`. */
export interface HttpServerOptions {
  /** A loopback address. Any address is allowed for monitoring, for players, and with `context`. */
  readonly host: string
  readonly port: number
  /** The server answers other machines, but only metrics and checks. */
  readonly isForMonitoring?: boolean
  /** The server answers other machines, but only the streams and topics that these rules open. */
  readonly play?: PlayRules
  /** The agent lives for one command, so the routes of orders are loaded first. */
  readonly isTemporary?: boolean
  /** Asks for tokens. Without it every caller is taken for the operator. */
  readonly access?: ApiAccess
  /** Gives this node's current certificate, with which other machines are answered over TLS. */
  readonly context?: () => SecureContext
  /** Times the checks of open requests' tokens; the machine's clock by default. */
  readonly clock?: Clock
  readonly parts: ApiParts
  readonly log: Pick<CodedLog, 'debug' | 'warn' | 'error'>
  /** Called for each request when it is answered; `route` is a path of the table. */
  readonly onRequest?: (request: {
    method: string
    route: string
    status: number
    durationMs: number
    error: PolycastError | undefined
  }) => void
}

/** The running server. */
export interface HttpServer {
  /** The port that it listens on. */
  readonly port: number
  /** Takes no more requests, and closes those that are still open. */
  close(): Promise<void>
}

/** The parts of a server that its requests share. */
interface ServerState {
  readonly router: (pathname: string) => Promise<Router>
  readonly open: OpenRequests | undefined
  readonly refused: RefusedSources
}

const MAX_CONNECTIONS = 4096
const MAX_PLAY_CONNECTIONS = 16_384
const HEADERS_TIMEOUT_MS = 10_000
/** The timeout for a whole request, including its body. Answers have none. */
const REQUEST_TIMEOUT_MS = 60_000
/** The time that the sender of a body without a known end gets to read a refusal. */
const REFUSAL_MS = 2000
/** The time that running answers get when the server closes. */
const CLOSE_GRACE_MS = 500
/** The metrics' label for the path of a request without a route. */
const NO_ROUTE = 'none'

/** Starts the server. Errors: address-in-use, address-unusable. */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const router = routersOf(options)
  const open = options.access === undefined ? undefined : new OpenRequests(options.access, options.clock ?? systemClock)
  const refused = new RefusedSources(options.log, options.clock ?? systemClock)
  const take = (request: IncomingMessage, response: ServerResponse, awaitsContinue = false): void =>
    void answer(request, response, { router, open, refused }, options, awaitsContinue)
  const server = createServer({ IncomingMessage: UpgradableRequest }, take)
  // ffmpeg sends its login only if it is refused before it has begun the body.
  server.on('checkContinue', (request, response) => take(request, response, true))
  answerUpgrades(server, take)
  server.headersTimeout = HEADERS_TIMEOUT_MS
  // Node's timeout would end streams too, so each request gets its own instead.
  server.requestTimeout = 0
  const sealed = options.context === undefined ? undefined : sealedPort(server, options.context)
  const door = sealed?.door ?? server
  door.maxConnections = options.play === undefined ? MAX_CONNECTIONS : MAX_PLAY_CONNECTIONS
  const purpose = options.play === undefined ? 'the HTTP API' : 'players'
  await listen(door, options.host, options.port, options.isForMonitoring === true ? 'monitoring' : purpose)
  return {
    port: (door.address() as AddressInfo).port,
    async close() {
      const closed = new Promise((resolve) => door.close(resolve))
      // Streams have been sent their end by now. A client that does not read it is cut off.
      const timer = setTimeout(() => {
        server.closeAllConnections()
        sealed?.cut()
      }, CLOSE_GRACE_MS)
      server.closeIdleConnections()
      await closed
      clearTimeout(timer)
    },
  }
}

function routersOf({ isForMonitoring = false, isTemporary = false, play }: HttpServerOptions): (pathname: string) => Promise<Router> {
  if (play !== undefined) return stagedRouters(ROUTE_STAGES, (route) => route.isForPlayers === true)
  if (isForMonitoring) return stagedRouters(ROUTE_STAGES.slice(0, 1), (route) => route.isForMonitoring === true)
  return stagedRouters(isTemporary ? TEMPORARY_STAGES : ROUTE_STAGES, () => true)
}

async function answer(
  request: IncomingMessage,
  response: ServerResponse,
  { router: routerFor, open, refused }: ServerState,
  options: HttpServerOptions,
  awaitsContinue: boolean,
): Promise<void> {
  const startedAt = performance.now()
  const method = request.method ?? 'GET'
  let routePath = NO_ROUTE
  let error: PolycastError | undefined
  let allowed: string[] = []
  const closed = new AbortController()
  if (method === 'HEAD') endWithHead(response, closed)
  response.once('close', () => {
    if (!response.writableFinished) closed.abort()
  })
  const { parts, play } = options
  const liftLimit = limitBody(request, response, REQUEST_TIMEOUT_MS)
  let isEndless = false
  let isHandling = false
  const challenges = ['Bearer realm="polycast"']
  try {
    if (play !== undefined) {
      admitOrigin(play, request, response)
      if (method === 'OPTIONS') return void response.writeHead(204).end()
    } else if (options.isForMonitoring !== true) checkCaller(request, options.access?.isSecured)
    const url = new URL(request.url ?? '/', 'http://localhost')
    const router = await routerFor(url.pathname)
    const found = router.find(method, url.pathname)
    if (found === undefined) {
      allowed = router.methods(url.pathname)
      throw fail('route-not-found', { method: method.slice(0, 16), path: url.pathname.slice(0, 200) })
    }
    const { route, path } = found
    routePath = route.path
    isEndless = route.isEndless === true
    if (isEndless) liftLimit()
    const taken = route.takesPlayerToken && takePlayerToken(url, request.headers.authorization)
    // Root and the user of an unsecured agent need no token, so one that they show is ignored.
    const isOwn = options.access?.isSecured === false && route.role !== 'none' && (await isOwnRequest(request))
    const access = isOwn ? undefined : options.access
    const playerToken = access && taken
    if (route.takesPlayerToken) challenges.push('Basic realm="polycast"')
    const authorization = playerToken === undefined ? request.headers.authorization : `Bearer ${playerToken}`
    const shown = { authorization, isFromHere: isFromHere(request.socket) }
    const admitted = access?.admit(shown, route.role, route.isOpenToLive) ?? OPERATOR
    checkOpenTo(admitted, route)
    if (route.role !== 'none' && !isOwn) open?.add(response, authorization)
    if (awaitsContinue) response.writeContinue()
    const caller = route.readsPaths === true ? await judgedByUser(admitted, request) : admitted
    const query = check(route.query, Object.fromEntries(url.searchParams), 'its query')
    const body = route.bodyTypes === undefined ? check(route.body, await readJson(request, route.maxBodyBytes), 'its body') : undefined
    if (route.beyondLimits !== undefined && parts.limits !== undefined) throw beyondLimits(parts.gossip.self.name, route.beyondLimits)
    if (route.needsMembers === true) await options.parts.joined()
    isHandling = route.role !== 'none'
    const checked = { path, query, body, parts, caller, play, playerToken, isAtMonitoring: options.isForMonitoring === true }
    send(response, await route.handle({ ...checked, raw: request, response, closed: closed.signal }), caller)
  } catch (raw) {
    error = asPolycastError(raw)
    if (error.code === 'internal')
      options.log.error({ logCode: 'polycast-fault', method, route: routePath, err: raw }, 'a request met a fault of Polycast')
    // A stop aborts the work of a request, which then fails in many ways. Clients repeat a request only after this error.
    if (isHandling && parts.isStopping()) error = fail('shutting-down', {}, error)
    refused.note(request, error)
    if (isEndless || request.headers['transfer-encoding'] !== undefined) limitBody(request, response, REFUSAL_MS)
    if (error.status === 401 && !response.headersSent) response.setHeader('www-authenticate', challenges)
    await sendError(response, error, allowed)
  }
  options.log.debug({ method, route: routePath, status: response.statusCode, code: error?.code }, 'request')
  options.onRequest?.({ method, route: routePath, status: response.statusCode, durationMs: performance.now() - startedAt, error })
}

/**
 * A program of another user counts as remote if its token has the role deliver, or if the agent runs as root. The agent would otherwise
 * read files for it that it cannot. Its command then uploads its own files. Where the kernel names no users, every program with such a
 * token counts as another user's.
 */
async function judgedByUser(caller: ApiCaller, { socket }: IncomingMessage): Promise<ApiCaller> {
  if (caller.isRemote === true) return caller
  const isJudged = caller.role === 'deliver' || (process.geteuid?.() === 0 && isFromHere(socket) && callerOf(socket) !== 'unknown')
  return isJudged ? { ...caller, isRemote: !(await hasOwnRights(socket)) } : caller
}

/** Ends a request whose body has not come in time. The returned function lifts the limit. */
function limitBody(request: IncomingMessage, response: ServerResponse, limitMs: number): () => void {
  const timer = setTimeout(() => {
    if (request.complete) return
    if (!response.headersSent) response.writeHead(408, { connection: 'close' }).end()
    request.destroy()
  }, limitMs).unref()
  const lift = (): void => clearTimeout(timer)
  request.once('close', lift)
  return lift
}

/** Ends the answer to HEAD after the head. A route that starts to stream a body is told that its client has gone. */
function endWithHead(response: ServerResponse, closed: AbortController): void {
  response.write = () => {
    response.end(() => {
      closed.abort()
    })
    return false
  }
}

/** Parses `given` with the schema. Without a schema it must be empty. */
function check(schema: z.ZodType | undefined, given: unknown, what: string): unknown {
  if (schema === undefined) {
    const isEmpty = given === undefined || (typeof given === 'object' && given !== null && Object.keys(given).length === 0)
    if (!isEmpty) throw fail('bad-request', { reason: `${what} should be empty` })
    return undefined
  }
  const result = schema.safeParse(given)
  if (result.success) return result.data
  const issue = result.error.issues[0]
  const place = issue === undefined || issue.path.length === 0 ? what : issue.path.join('.')
  throw fail('bad-request', { reason: `${place}: ${issue?.message ?? 'not understood'}` })
}

function send(response: ServerResponse, reply: RouteReply, caller: ApiCaller): void {
  if (reply === undefined || response.headersSent) return
  response.end(writeHead(response, reply, caller))
}

/** Writes the head of an answer in JSON, and returns its body. */
function writeHead(response: ServerResponse, reply: NonNullable<RouteReply>, caller: ApiCaller): string {
  const text = `${JSON.stringify(reply.json, replacerFor(caller))}\n`
  response.writeHead(reply.status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(text),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  })
  return text
}

/** Answers at once, also while the body still comes. `allowed` lists the path's methods if the request used another one. */
async function sendError(response: ServerResponse, error: PolycastError, allowed: readonly string[]): Promise<void> {
  if (response.headersSent) {
    response.destroy()
    return
  }
  const body: ErrorReply = { error: serialiseError(error) }
  if (allowed.length > 0) response.setHeader('allow', allowed.join(', '))
  const text = writeHead(response, { status: allowed.length > 0 ? 405 : error.status, json: body }, OPERATOR)
  const request = response.req.resume()
  if (request.complete || request.method === 'HEAD') return void response.end(text)
  response.write(text)
  // The end of an answer may close the connection, and a client that still sends would then never read it. One that has gone needs none.
  await finished(request).catch(() => undefined)
  response.end()
}
