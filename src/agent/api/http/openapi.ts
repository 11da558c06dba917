/** The OpenAPI 3.1 document of the HTTP API, made from the table of routes and the schemas: nothing in it is written by hand. */
import { z } from 'zod'
import { ERRORS } from '../../../system/error-table.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import type { Route, RouteResponse } from './route.ts'
import { ROUTES } from './routes/routes.ts'
import { API_SCHEMAS } from '../../schemas/named-objects.ts'
import { errorReply } from './schemas/schemas.ts'

type Json = { [key: string]: unknown }

const SCHEMA_PREFIX = '#/components/schemas/'

const TAGS: Readonly<Record<Route['tag'], string>> = {
  deliveries: 'Bringing a content to many members, with a receipt from each.',
  uploads: "Bringing the caller's own file or directory to this node, for a delivery.",
  gets: 'Bringing a content to this node.',
  contents: 'The contents that this node holds.',
  catalog: 'Names that stand for contents, pinned copies, export and import.',
  images: 'Container images that this node gives to the engine of its machine.',
  cluster: 'The members of the cluster, and this node among them.',
  messages: 'Messages by gossip: events, queries, state.',
  topics: 'Messages from one publisher to all who subscribe, in order.',
  streams: 'Live video and sound.',
  trust: 'Tokens, revocations and the authority of a secured cluster.',
  operation: 'Monitoring of the agent.',
}

/** Codes that any route may answer with. */
const COMMON_ERRORS: readonly ErrorCode[] = ['bad-request', 'request-refused', 'shutting-down', 'overloaded', 'internal']
/** Codes of the routes that require a role. */
const ROLE_ERRORS: readonly ErrorCode[] = ['token-needed', 'token-refused', 'role-too-small', 'token-limited']

/** The document. `version` is that of the package. */
export function openapiDocument(version: string): Json {
  const paths: Record<string, Json> = {}
  for (const route of ROUTES) (paths[route.path] ??= {})[route.method.toLowerCase()] = operation(route)
  return {
    openapi: '3.1.0',
    info: {
      title: 'Polycast agent',
      version,
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
      description:
        'The API of a Polycast agent. Where the cluster is secured (polycast init), every call except the health checks and the files of the dashboard needs a token. The security entry of an operation names the role that it needs: admin includes deliver, and deliver includes read. The role live opens only the operations that name it. Other machines are answered only over TLS. Errors are JSON with a stable code. Long-running orders answer with JSON lines (application/x-ndjson), each one of the events of the schema; while nothing happens, spaces come in front of the next line, so that the connection is not silent. HEAD is answered wherever GET is.',
    },
    servers: [{ url: 'http://127.0.0.1:7948' }],
    tags: Object.entries(TAGS).map(([name, description]) => ({ name, description })),
    paths,
    components: {
      schemas: schemas(),
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description:
            'The token in the file api-token of the data directory has the role admin; polycast token create makes others. On Linux, an agent outside a secured cluster asks root and its own user for none.',
        },
        tokenInUrl: { type: 'apiKey', in: 'query', name: 'token', description: 'The same token, for encoders and players.' },
        login: { type: 'http', scheme: 'basic', description: 'The same token as the password, with any name.' },
      },
    },
  }
}

/** The file docs/reference/openapi.json. It names no version, so that it changes only with the API. */
export function openapiReference(): string {
  return JSON.stringify(openapiDocument('0'), undefined, 2)
}

function securityOf({ role, isOpenToLive, takesPlayerToken }: Route): Json[] {
  const roles = role === 'none' ? [] : [role, ...(isOpenToLive ? ['live'] : [])]
  return ['token', ...(takesPlayerToken ? ['tokenInUrl', 'login'] : [])].flatMap((scheme) => roles.map((one) => ({ [scheme]: [one] })))
}

function operation(route: Route): Json {
  return {
    operationId: route.operationId,
    tags: [route.tag],
    summary: route.summary,
    ...(route.description === undefined ? {} : { description: route.description }),
    security: securityOf(route),
    ...parameters(route),
    ...(route.body === undefined
      ? {}
      : { requestBody: { required: true, content: { 'application/json': { schema: reference(route.body) } } } }),
    ...(route.bodyTypes && { requestBody: { content: Object.fromEntries(route.bodyTypes.map((type) => [type, {}])) } }),
    responses: {
      ...Object.fromEntries(Object.entries(route.responses).map(([status, response]) => [status, answer(response)])),
      ...errorResponses(route),
    },
  }
}

function parameters(route: Route): Json {
  const inPath = Object.entries(route.pathParams ?? {}).map(([name, description]) => ({
    name,
    in: 'path',
    required: true,
    description,
    schema: { type: 'string' },
  }))
  const query = route.query === undefined ? {} : (plainSchema(route.query)['properties'] as Record<string, Json>)
  const inQuery = Object.entries(query).map(([name, { description, ...schema }]) => ({
    name,
    in: 'query',
    required: false,
    description,
    schema,
  }))
  const inHeader = Object.entries(route.headers ?? {}).map(([name, description]) => ({
    name,
    in: 'header',
    required: false,
    description,
    schema: { type: 'string' },
  }))
  const all = [...inPath, ...inQuery, ...inHeader]
  return all.length === 0 ? {} : { parameters: all }
}

function answer({ description, contentType, json, line }: RouteResponse): Json {
  return {
    description,
    content: {
      [contentType]: line === undefined ? {} : { schema: reference(line) },
      ...(json && { 'application/json': { schema: reference(json) } }),
    },
  }
}

/** Groups a route's error codes by status. A status that the route declares itself keeps its own description. */
function errorResponses(route: Route): Json {
  const codes = new Map<number, ErrorCode[]>()
  for (const code of [...(route.errors ?? []), ...COMMON_ERRORS, ...(route.role === 'none' ? [] : ROLE_ERRORS)])
    codes.set(ERRORS[code].status, [...(codes.get(ERRORS[code].status) ?? []), code])
  return Object.fromEntries(
    [...codes]
      .filter(([status]) => !(status in route.responses))
      .map(([status, list]) => [
        status,
        { description: list.join(', '), content: { 'application/json': { schema: reference(errorReply) } } },
      ]),
  )
}

function reference(schema: z.ZodType): Json {
  const entry = API_SCHEMAS.get(schema)
  if (entry === undefined) throw new Error('a route uses a schema without a name')
  return { $ref: `${SCHEMA_PREFIX}${entry.id}` }
}

function schemas(): Json {
  const made = z.toJSONSchema(API_SCHEMAS, { uri: (id) => `${SCHEMA_PREFIX}${id}`, io: 'input' }).schemas
  return Object.fromEntries(Object.entries(made).map(([id, schema]) => [id, withoutNoise(schema)]))
}

function plainSchema(schema: z.ZodType): Json {
  return withoutNoise(z.toJSONSchema(schema, { io: 'input' }))
}

/** Removes keys that a schema inside a document does not need, and bounds that only state JavaScript's safe integers. */
function withoutNoise(value: unknown): Json {
  return clean(value) as Json
}

function clean(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(clean)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value)
      .filter(([key, item]) => !isNoise(key, item))
      .map(([key, item]) => [key, clean(item)]),
  )
}

function isNoise(key: string, item: unknown): boolean {
  if (key === '$schema' || key === '$id') return true
  // The name in the registry; a property called id is an object.
  if (key === 'id') return typeof item === 'string'
  return (key === 'maximum' && item === Number.MAX_SAFE_INTEGER) || (key === 'minimum' && item === Number.MIN_SAFE_INTEGER)
}
