/** A route of the HTTP API is one row of a table. Requests are checked against that table, and the OpenAPI document is made from it. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { RateSettings } from '../../operations/config/timed-rates.ts'
import type { z } from 'zod'
import type { ApiCaller, ApiRole } from '../../security/access/api-access.ts'
import type { BroughtContents } from '../../security/access/brought-contents.ts'
import type { BoardService } from '../../operations/board/board-service.ts'
import type { CatalogParts } from '../../deliveries/catalog/catalog-parts.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import type { Deliveries } from '../../deliveries/orders/deliveries.ts'
import type { Uploads } from '../../deliveries/orders/uploading/uploads.ts'
import type { FullReport } from '../../operations/doctor/report.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import type { MemberLimits } from '../../credentials/rights/member-limits.ts'
import type { Gossip } from '../../cluster/gossip/gossip.ts'
import type { NotedRequests } from '../../../core/lib/mirror/mirror-requests.ts'
import type { Images } from '../../images/distribution/images.ts'
import type { Live } from '../../live/loading/live-service.ts'
import type { SeedChanges } from '../../security/trust/seed-changes.ts'
import type { SteeringOrder } from '../../security/trust/steering.ts'
import type { KeyReport } from '../../cluster/gossip/gossip-schemas.ts'
import type { TrustOffice } from '../../security/trust/trust-office.ts'
import type { AgentInfo, AgentStatus, Readiness, SupportData } from './schemas/schemas.ts'
import type { WhyService } from '../../operations/why/why-service.ts'
import type { PlayRules } from './play-listener.ts'
import type { S3Sources } from '../../deliveries/contents/s3/s3-sources.ts'
import type { RatePair } from '../../operations/config/timetable.ts'

/** The parts of the agent that the API shows. */
export interface ApiParts {
  readonly dataPlane: DataPlane
  readonly gossip: Gossip
  /** Set on a limited member. Its seeds enforce the limits; the API only explains them. */
  readonly limits?: MemberLimits
  readonly deliveries: Deliveries
  readonly s3: Pick<S3Sources, 'renewKeys'>
  readonly catalog: CatalogParts
  /** A route that takes a content from its caller notes it here, so that a limited token may deliver it. */
  readonly brought: BroughtContents
  readonly board: Pick<BoardService, 'update'>
  readonly why: Pick<WhyService, 'explain'>
  uploads(): Promise<Uploads>
  /** Loaded on first use. */
  images(): Promise<Pick<Images, 'changes' | 'views' | 'pulls'>>
  mirrorRequests(from?: number, containing?: string): NotedRequests
  /** Topics and streams. Loaded on first use. */
  live(): Promise<Live>
  /** The trust office of a node in a secured cluster. Loaded on first use. Errors: not-secured. */
  trust(): Promise<TrustOffice>
  /** Loaded on first use. */
  seeds(): Promise<Pick<SeedChanges, 'carryOut'>>
  /** Carries out an order here, or at a seed if that needs one and `token` is given. */
  steer(order: SteeringOrder, token: ApiCaller['signer']): Promise<KeyReport | null>
  /** Makes the agent leave the cluster and stop; returns at once. */
  leave(): void
  agent(): AgentInfo
  status(): Promise<Omit<AgentStatus, 'readiness'>>
  readiness(): Readiness
  support(): Promise<SupportData>
  /** Resolves when the members are known, or when no member has answered for a while after the start. */
  joined(): Promise<void>
  /** After a restart, resolves once each previously known member that matches the selector is known to be alive, down or gone. */
  decided(selector: string): Promise<void>
  /** Whether the agent has begun to stop. */
  isStopping(): boolean
  /** Tries a member's port for deliveries. */
  tryPort: AgentDataPlane['tryPort']
  /** Examines a member or an address, or this node and its members. */
  doctor(target?: string): Promise<FullReport>
  rates(): RateSettings
  /** This node's part of `site-rate` at this moment. */
  siteShare(): RatePair
  /** The new rates hold until the next start, or until the configuration is reloaded. */
  setRates(rates: Partial<RateSettings>): Promise<void>
  /** The text for /metrics and its content type. Without `hasNames` it names no destination and no upstream. */
  metrics(hasNames: boolean): Promise<{ text: string; contentType: string }>
  /** The OpenAPI document, as JSON. */
  openapi(): Promise<string>
}

/** A request that has been validated against its route. */
export interface RouteRequest<Query = unknown, Body = unknown, Param extends string = string> {
  readonly path: Readonly<Record<Param, string>>
  readonly query: Query
  readonly body: Body
  readonly parts: ApiParts
  readonly caller: ApiCaller
  /** The request came to the monitoring address, where anybody may ask. */
  readonly isAtMonitoring: boolean
  /** Set if the request came to the address for players. */
  readonly play: PlayRules | undefined
  /** The token, if it came in the URL or by Basic login. */
  readonly playerToken: string | undefined
  readonly raw: IncomingMessage
  /** For routes that write the answer themselves. */
  readonly response: ServerResponse
  /** Aborts when the client has closed the connection. */
  readonly closed: AbortSignal
}

/** A handler's answer: JSON with a status, or undefined if the handler wrote the answer itself. */
export type RouteReply = { readonly status: number; readonly json: unknown } | undefined

/** One answer of a route in the document. */
export interface RouteResponse<Document = unknown, Line = unknown> {
  readonly description: string
  readonly contentType: string
  /** Set if the answer may be one JSON document. */
  readonly json?: z.ZodType<Document>
  /** Set if the answer may be JSON lines. */
  readonly line?: z.ZodType<Line>
}

/** One row of the table. */
export interface Route {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE'
  /** With `{name}` for a part of the path. */
  readonly path: string
  /** The last `{name}` takes the rest of the path. */
  readonly hasSlashes?: true
  readonly operationId: string
  /** The role that a caller's token needs in a secured cluster. */
  readonly role: ApiRole
  /** The request may name a path of this machine, so the caller's `isRemote` also depends on its user. */
  readonly readsPaths?: true
  /** The route is also open to tokens with the role `live`. Its handler must restrict them to their own topics and streams. */
  readonly isOpenToLive?: true
  /** The route is also served at the monitoring address, without a token. There it must name nothing, and change nothing. */
  readonly isForMonitoring?: true
  /** The route is also served at the address for players, as far as the configuration allows. */
  readonly isForPlayers?: true
  /** The token may also come in the URL or by Basic login. */
  readonly takesPlayerToken?: true
  /** A limited member refuses the route. The text says what it may not do. */
  readonly beyondLimits?: string
  /** The route involves other members, so just after a start it waits until they are known. */
  readonly needsMembers?: true
  readonly tag:
    | 'contents'
    | 'catalog'
    | 'gets'
    | 'deliveries'
    | 'uploads'
    | 'images'
    | 'cluster'
    | 'messages'
    | 'topics'
    | 'streams'
    | 'trust'
    | 'operation'
  readonly summary: string
  readonly description?: string
  /** The description of each `{name}` in the path. */
  readonly pathParams?: Readonly<Record<string, string>>
  readonly query?: z.ZodObject
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: z.ZodType
  /** Media types of a body that the handler reads itself. */
  readonly bodyTypes?: readonly string[]
  /** The body that the handler reads may be an endless stream. */
  readonly isEndless?: true
  /** Overrides `MAX_BODY_BYTES`. */
  readonly maxBodyBytes?: number
  readonly responses: Readonly<Record<number, RouteResponse>>
  /** The error codes that this route is known to return, besides those that any route may return. */
  readonly errors?: readonly ErrorCode[]
  readonly handle: (request: RouteRequest) => RouteReply | Promise<RouteReply>
}

/** The names of the `{name}` parts of a path. */
export type PathParams<Path> = Path extends `${string}{${infer Name}}${infer Rest}` ? Name | PathParams<Rest> : never

/** A row whose handler is typed by its schemas and the parameters of its path. */
interface TypedRow<Method, Path, Query, Body, Document, Line> extends Omit<Route, 'method' | 'path' | 'tag' | 'query' | 'body' | 'handle'> {
  readonly method: Method
  readonly path: Path
  /** Overrides the tag of `routesOf`. */
  readonly tag?: Route['tag']
  readonly query?: z.ZodObject & z.ZodType<Query>
  readonly body?: z.ZodType<Body>
  readonly responses: Route['responses'] & { readonly 200: RouteResponse<Document, Line> }
  readonly handle: (request: RouteRequest<Query, Body, PathParams<Path>>) => RouteReply | Promise<RouteReply>
}

/** A row that keeps its types for the clients of the API (route-types.ts). `types` exists only for the compiler. */
export interface TypedRoute<Name, Query, Body, Document, Line> extends Route {
  readonly types?: { name: Name; query: Query; body: Body; document: Document; line: Line }
}

/** Makes the function that declares the routes of a tag. */
export function routesOf(tag: Route['tag']) {
  return <Method extends Route['method'], Path extends string, Query = undefined, Body = undefined, Document = never, Line = never>(
    row: TypedRow<Method, Path, Query, Body, Document, Line>,
  ) => ({ tag, ...row }) as TypedRoute<`${Method} ${Path}`, Query, Body, Document, Line>
}

/** A successful answer. */
export function ok(document: unknown): RouteReply {
  return { status: 200, json: document }
}

/** The answer of a route that changes something and has no result. */
export const DONE: RouteReply = ok({ isDone: true })

/** A JSON answer in the document. */
export function json<Document>(description: string, schema: z.ZodType<Document>): RouteResponse<Document, never> {
  return { description, contentType: 'application/json', json: schema }
}

/** A stream of JSON lines in the document; `end` is the JSON document that it may be instead. */
export function lines<Line, End = never>(description: string, line: z.ZodType<Line>, end?: z.ZodType<End>): RouteResponse<End, Line> {
  return { description, contentType: 'application/x-ndjson', line, json: end }
}
