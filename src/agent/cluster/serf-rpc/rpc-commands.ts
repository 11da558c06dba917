/** The table of Serf's RPC commands. Each row has the type of the request, the type of the response, and the code that runs it. */
import type { Kind } from '../../../core/gossip/codec/msgpack-kinds.ts'
import { BOOLEAN, dictionary, FLOAT, I64, list, nullable, struct, text, U32, U64, U8 } from '../../../core/gossip/codec/msgpack-kinds.ts'
import type { QueryFilter } from '../../../core/gossip/codec/serf-messages.ts'
import { isWireError, type WireError } from '../../../core/wire/wire-error.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { isSameSecret } from '../../credentials/keys/same-secret.ts'
import { parseEventFilter } from './stream-filter.ts'
import { filterMembers } from './member-filter.ts'
import { memberRecord } from './member-record.ts'
import { LONG_TEXT, MAX_MEMBERS, MAX_NAME_BYTES, MEMBER_LIST, PAYLOAD, TEXTS } from './rpc-messages.ts'
import { bodyOf, decodeValue, encodeResponse, errorText, ERROR_TEXTS } from './rpc-protocol.ts'
import type { Session } from './rpc-session.ts'
import { stats } from './stats.ts'
import type { KeyReport } from '../gossip/gossip-schemas.ts'

/** The result of a command. If the response has a body and `reply` is missing, a zero value is sent: clients always wait for a body. */
interface Outcome<Reply> {
  readonly error?: string
  readonly reply?: Reply
  /** Runs after the response was sent. */
  readonly begin?: () => void
}

interface Row<Request, Reply> {
  readonly request?: Kind<Request>
  readonly reply?: Kind<Reply>
  run(session: Session, request: Request, seq: number): Outcome<Reply> | Promise<Outcome<Reply>>
}

/** An encoded response, and a callback that runs after it was sent. */
export interface Response {
  readonly bytes: Uint8Array
  readonly begin: (() => void) | undefined
}

export interface Command {
  readonly hasBody: boolean
  /** Decodes the body at once; then carries out the command and makes the response. */
  call(session: Session, seq: number, body: Uint8Array): Promise<Response> | WireError
}

/** The upper limit for a query's timeout. */
const MAX_QUERY_MS = 3_600_000
const NS_PER_MS = 1_000_000
const MAX_FILTER_NODES = 8192
const MAX_ADDRESSES = 1024
const MAX_TAGS = 256
/** The most members that an error names. */
const MAX_NAMED = 20

const NAME = text(MAX_NAME_BYTES)
const SHORT_TEXT = text(4096)
const FILTERS = dictionary(SHORT_TEXT, MAX_TAGS, MAX_NAME_BYTES)
const MEMBERS = struct({ Members: MEMBER_LIST })
const KEY_COUNTS = nullable(dictionary(U32, MAX_MEMBERS, MAX_NAME_BYTES))
const KEYS_REPLY = struct({ Messages: TEXTS, Keys: KEY_COUNTS, NumNodes: U32, NumErr: U32, NumResp: U32 })
const COORDINATE = struct({ Adjustment: FLOAT, Error: FLOAT, Height: FLOAT, Vec: nullable(list(FLOAT, 32)) })

const ROWS = {
  handshake: command({
    request: struct({ Version: I64 }),
    run(session, { Version }) {
      if (Version !== 1) return { error: ERROR_TEXTS.unsupportedVersion }
      if (session.version !== 0) return { error: ERROR_TEXTS.duplicateHandshake }
      session.version = Version
      return {}
    },
  }),
  auth: command({
    request: struct({ AuthKey: SHORT_TEXT }),
    run(session, { AuthKey }) {
      if (!isSameSecret(AuthKey, session.parts.authKey ?? '')) return { error: ERROR_TEXTS.invalidAuthToken }
      session.isAuthenticated = true
      return {}
    },
  }),
  event: command({
    request: struct({ Name: LONG_TEXT, Payload: PAYLOAD, Coalesce: BOOLEAN }),
    async run({ parts }, { Name, Payload, Coalesce }) {
      const report = await parts.gossip.event(Name, Payload, { canCoalesce: Coalesce })
      return report === undefined ? {} : { error: `the event was sent, but not taken by: ${report.missing.slice(0, MAX_NAMED).join(', ')}` }
    },
  }),
  'force-leave': command({
    request: struct({ Node: NAME, Prune: BOOLEAN }),
    async run({ parts }, { Node, Prune }) {
      // As in Serf, an unknown member is no error. A prune is sent anyway, since other nodes may know the member.
      const isKnown = parts.gossip.gossipMembers().some(({ name }) => name === Node)
      if (isKnown || Prune) await parts.gossip.forget(Node, { isPrune: Prune })
      return {}
    },
  }),
  join: command({
    request: struct({ Existing: list(NAME, MAX_ADDRESSES), Replay: BOOLEAN }),
    reply: struct({ Num: U32 }),
    run: async ({ parts }, { Existing }) => ({ reply: { Num: Existing.length === 0 ? 0 : await parts.gossip.join(Existing) } }),
  }),
  members: command({ reply: MEMBERS, run: ({ parts }) => ({ reply: { Members: parts.gossip.gossipMembers().map(memberRecord) } }) }),
  'members-filtered': command({
    request: struct({ Tags: FILTERS, Status: SHORT_TEXT, Name: SHORT_TEXT }),
    reply: MEMBERS,
    run({ parts }, { Tags, Status, Name }) {
      const members = filterMembers(parts.gossip.gossipMembers(), { tags: Tags, status: Status, name: Name })
      return typeof members === 'string' ? { error: members } : { reply: { Members: members.map(memberRecord) } }
    },
  }),
  tags: command({
    request: struct({ Tags: FILTERS, DeleteTags: list(SHORT_TEXT, MAX_TAGS) }),
    async run({ parts }, { Tags, DeleteTags }) {
      await parts.gossip.changeTags({ set: Object.fromEntries(Tags), remove: DeleteTags })
      return {}
    },
  }),
  stream: command({
    request: struct({ Type: SHORT_TEXT }),
    run(session, { Type }, seq) {
      const filter = parseEventFilter(Type)
      return filter === undefined ? { error: ERROR_TEXTS.invalidFilter } : session.openStream(seq, filter)
    },
  }),
  monitor: command({ request: struct({ LogLevel: text(64) }), run: (session, { LogLevel }, seq) => session.openMonitor(seq, LogLevel) }),
  stop: command({
    request: struct({ Stop: U64 }),
    run(session, { Stop }) {
      session.stop(Stop)
      return {}
    },
  }),
  query: command({
    request: struct({
      FilterNodes: list(NAME, MAX_FILTER_NODES),
      FilterTags: FILTERS,
      RequestAck: BOOLEAN,
      RelayFactor: U8,
      Timeout: I64,
      Name: LONG_TEXT,
      Payload: PAYLOAD,
    }),
    run(session, { FilterNodes, FilterTags, RequestAck, RelayFactor, Timeout, Name, Payload }, seq) {
      // This is the only internal query that clients may send: `serf reachability` counts its acknowledgements.
      const isPing = Name === '_serf_ping' && Payload.length === 0
      if (Name.startsWith('_serf_') && !isPing) return { error: ERROR_TEXTS.internalQuery }
      const filters: QueryFilter[] = FilterNodes.length === 0 ? [] : [{ type: 'nodes', nodes: FilterNodes }]
      for (const [tag, expression] of FilterTags) filters.push({ type: 'tag', tag, expression })
      const timeout = Timeout === 0 ? {} : { timeoutMs: Math.min(Math.max(1, Math.ceil(Timeout / NS_PER_MS)), MAX_QUERY_MS) }
      return session.openQuery(seq, Name, Payload, { filters, wantsAck: RequestAck, relayFactor: RelayFactor, ...timeout })
    },
  }),
  respond: command({
    request: struct({ ID: U64, Payload: PAYLOAD }),
    run: async (session, { ID, Payload }) => ({ error: await session.respond(ID, Payload) }),
  }),
  'install-key': keyCommand('install'),
  'use-key': keyCommand('use'),
  'remove-key': keyCommand('remove'),
  'list-keys': command({
    reply: KEYS_REPLY,
    async run({ parts }) {
      const report = await parts.gossip.keys('list')
      return keysOutcome(report, new Map(Object.entries(report.keys)))
    },
  }),
  stats: command({ reply: dictionary(TEXTS, 64, MAX_NAME_BYTES), run: async ({ parts }) => ({ reply: await stats(parts) }) }),
  'get-coordinate': command({
    request: struct({ Node: NAME }),
    reply: struct({ Coord: COORDINATE, Ok: BOOLEAN }),
    async run({ parts }, { Node }) {
      const found = await parts.gossip.coordinate(Node)
      if (found === undefined) return {}
      const { adjustment, error, height, vector } = found
      return { reply: { Coord: { Adjustment: adjustment, Error: error, Height: height, Vec: vector }, Ok: true } }
    },
  }),
  leave: command({
    async run({ parts }) {
      parts.log.info({}, 'a client of the Serf RPC makes this node leave')
      await parts.gossip.leave()
      return { begin: parts.onLeft }
    },
  }),
}

/** The commands by name. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(Object.entries(ROWS))

function command<Request, Reply>(row: Row<Request, Reply>): Command {
  const { request, reply } = row
  return {
    hasBody: request !== undefined,
    call(session, seq, body) {
      const value = request === undefined ? undefined : decodeValue(request, body)
      return isWireError(value) ? value : carryOut(session, seq, reply, () => row.run(session, value as Request, seq))
    },
  }
}

async function carryOut<Reply>(
  session: Session,
  seq: number,
  kind: Kind<Reply> | undefined,
  run: () => Outcome<Reply> | Promise<Outcome<Reply>>,
): Promise<Response> {
  let outcome: Outcome<Reply>
  try {
    outcome = await run()
  } catch (raw) {
    const error = asPolycastError(raw)
    if (error.code === 'internal')
      session.parts.log.error({ logCode: 'polycast-fault', err: raw }, 'a request of the Serf RPC met a fault of Polycast')
    outcome = { error: errorText(error) }
  }
  const body = kind === undefined ? undefined : bodyOf(kind, outcome.reply ?? kind.zero)
  return { bytes: encodeResponse(seq, outcome.error ?? '', body), begin: outcome.begin }
}

/** Installs a key on all members, makes it the primary one, or removes it. */
function keyCommand(operation: 'install' | 'use' | 'remove'): Command {
  return command({
    request: struct({ Key: SHORT_TEXT }),
    reply: KEYS_REPLY,
    async run({ parts }, { Key }) {
      // Padded base64 (RFC 4648 §4).
      const valid = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?/.exec(Key)?.[0].length ?? 0
      if (valid < Key.length) return { error: `illegal base64 data at input byte ${valid}` }
      return keysOutcome(await parts.gossip.keys(operation, new Uint8Array(Buffer.from(Key, 'base64'))))
    },
  })
}

function keysOutcome({ messages, members, responses, errors }: KeyReport, keys?: Map<string, number>): Outcome<typeof KEYS_REPLY.zero> {
  const reply = { Messages: new Map(Object.entries(messages)), Keys: keys, NumNodes: members, NumErr: errors, NumResp: responses }
  if (errors > 0) return { reply, error: `${errors}/${members} nodes reported failure` }
  return responses === members ? { reply } : { reply, error: `${responses}/${members} nodes reported success` }
}
