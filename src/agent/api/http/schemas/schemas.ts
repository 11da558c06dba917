/**
 * The shapes of the HTTP API as zod schemas. Requests are checked with them, and the OpenAPI document is made from them.
 *
 * Orders and receipts are declared in their own room, and get their names here, in the order of the document. Where another room has a
 * written type, the compiler holds the schema to it.
 *
 * Requests have strict schemas, so a misspelt key is an error. Answers may gain keys.
 */
import { z } from 'zod'
import * as fields from '../../../cluster/calls/call-fields.ts'
import * as info from '../../../deliveries/orders/delivery-info.ts'
import * as requests from '../../../deliveries/orders/order-requests.ts'
import * as receipts from '../../../deliveries/orders/receipt-fields.ts'
import { hookResult } from '../../../deliveries/releases/hook-result.ts'
import type { ContentInfo } from '../../../transfer/store/content-info.ts'
import type { PlacedFiles, Preview } from '../../../transfer/data-plane/output-request.ts'
import type { HubAccess } from '../../../transfer/sources/hub/hub-access.ts'
import type { S3Access, S3Credentials } from '../../../transfer/sources/s3/access.ts'
import { answer, named, register, request } from '../../../schemas/named-objects.ts'
import type { Inferred } from '../../../schemas/inferred.ts'
import { maybe, optional, text, time } from '../../../schemas/api-fields.ts'
import { outbound } from '../../../cluster/gossip/gossip-schemas.ts'

const bytes = fields.byteCount

const errorBody = register('Error', 'An operation that failed. The codes are in docs/reference/errors.md.', fields.errorBody)

export type AgentInfo = Inferred<typeof agentInfo>
export const agentInfo = answer('Agent', 'The node that answers.', {
  name: text,
  version: text,
  protocol: z.int().describe('its protocol number, as members have it'),
  nodeVersion: text,
  pid: z.int(),
  startedAt: time,
  isSeed: z.boolean(),
  isRetired: optional(z.literal(true).describe('it has left the cluster, and stays away until it is told to join')),
  outbound,
  linkProblem: optional(text.describe('on an outbound member: why it has no link to a seed')),
  tags: z.record(text, text),
  /** Each address has the form `host:port`. */
  addresses: z.object({
    gossip: text,
    swarm: text,
    http: text,
    mirror: optional(text.describe('of the mirror of images, where there is one')),
    cache: optional(text.describe('of the cache of models and packages, where it is on')),
    play: optional(text.describe('for players and browsers, where there is one')),
  }),
  cache: optional(z.record(text, text).describe('the upstreams of the cache by their names, where it is on')),
  dataDirectory: text,
  destRoots: z.array(text).describe('directories below which deliveries may be written here'),
})

export const contentInfo = named<ContentInfo>()(
  'Content',
  'One content, as far as this node holds it.',
  z.object({
    id: text.describe('content id, or growing id while it is not sealed'),
    state: z.enum(['complete', 'partial']),
    name: text,
    mediaType: text,
    totalBytes: maybe(bytes),
    haveBytes: bytes,
    chunkCount: z.int(),
    pinned: z.boolean(),
    createdAt: time,
    usedAt: time,
    path: text.describe('the plain file with its bytes, or the delivered file or directory that holds them'),
    kept: optional(
      z
        .enum(['pinned', 'in-use', 'last-version', 'former-version'])
        .describe('why it stays when others have to make room; absent if only its last use counts'),
    ),
    keptAt: optional(text.describe('the path of this machine at which it is the last version, or the one before')),
    isForImages: optional(z.boolean().describe('it came for a container image: a blob, or a difference between two')),
    damage: optional(text.describe('a sentence that names the disk, if it is partial because the agent has found its copy damaged')),
  }),
)

export type ContentList = Inferred<typeof contentList>
export const contentList = answer('ContentList', 'The contents that this node holds.', { contents: z.array(contentInfo) })

register('Placing', 'How a content is put onto the machines.', requests.placing)

named<PlacedFiles>()('PlacedFiles', 'The changes to the files of a destination.', receipts.placedFiles)

named<Preview>()('Preview', 'The changes that a delivery would make to the files and links of a destination.', receipts.preview)

register(
  'HookResult',
  'How a command ended that ran on a member. `rollbackHook` is its second run, after it had failed and the member had switched back.',
  hookResult,
)

register('Rollout', 'How far a rolling delivery has come.', info.rolloutInfo)

register('Receipt', 'How a delivery ended for one member.', receipts.receipt)

register('DeliveryMember', 'The state of one member of a delivery.', receipts.deliveryMember)

export const deliveryInfo = register('Delivery', 'One order to bring a content to the members of a selector.', info.deliveryInfo)

register('Transfer', 'A content that goes to or from other nodes at the moment.', info.transferInfo)

export type DeliveryList = Inferred<typeof deliveryList>
export const deliveryList = answer('DeliveryList', 'Deliveries, oldest first, and the current transfers on this node.', {
  deliveries: z.array(deliveryInfo),
  transfers: z.array(info.transferInfo),
  notice: z.optional(text.describe('a sentence for a person, if the caller does not see all deliveries')),
})

export const deliveryApis = answer('DeliveryApis', 'Other agents that know a delivery.', {
  apis: z.array(text.describe('such as http://127.0.0.2:7948')),
})

export const deliveryEvent = register(
  'DeliveryEvent',
  'An event of a delivery: one line of the stream. `done` or `error` is the last.',
  info.deliveryEvent,
)

export const s3Credentials = named<S3Credentials>()(
  'S3Credentials',
  'Keys for S3. They stay in the memory of this agent; other nodes get signatures that expire.',
  requests.s3Credentials,
)
named<S3Access>()(
  'S3Access',
  'The store of an s3:// source. The agent fills in missing fields from its own options, environment and files.',
  requests.s3,
)
named<HubAccess>()('HubAccess', 'The hub of an hf:// source, and the files to take.', requests.hub)
export const undoOrder = register(
  'UndoOrder',
  'An order to take a release back; by default in the batches of that release.',
  requests.undoOrder,
)

export const sendOrder = named<requests.SendOrder>()('SendOrder', 'An order to deliver.', requests.sendOrder)

export const getOrder = named<requests.GetOrder>()('GetOrder', 'An order to bring a content to this node.', requests.getOrder)

register('GetResult', 'The result of a get.', info.getResult)

export const getInfo = register('Get', 'One order to bring a content to this node.', info.getInfo)

export const getList = answer('GetList', 'The gets of this node, oldest first.', { gets: z.array(getInfo) })

export const getEvent = register('GetEvent', 'An event of a get: one line of the stream. `done` or `error` is the last.', info.getEvent)

/** The body of every answer that is an error. */
export type ErrorReply = Inferred<typeof errorReply>
export const errorReply = answer('ErrorReply', 'The body of every answer that is an error.', {
  error: errorBody,
  delivery: optional(deliveryInfo.describe('with reply=end: the delivery that ended so')),
  get: optional(getInfo.describe('with reply=end: the get that ended so')),
})

/** The result of a garbage collection. */
export type GcResult = Inferred<typeof gcResult>
export const gcResult = answer('GcResult', 'The number and size of the removed contents.', {
  /** Contents removed. */
  removed: z.int(),
  bytes,
})

export const verifyResult = answer('VerifyResult', 'The result of a verification.', {
  chunks: z.int(),
  /** The indexes of the chunks whose bytes do not match their hash. They were dropped, and a get fetches them again. */
  bad: z.array(z.int()).describe('chunks that were dropped; a get fetches them again'),
})

const offerKey = z
  .string()
  .regex(/^[0-9a-f]{32}$/)
  .describe('32 random hex digits, with which the offered name ends')

export const offerOrder = request('OfferOrder', "A request for the store's copy of a file.", { key: offerKey })

export const offerEnd = request('OfferEnd', 'The end of an offer.', {
  key: offerKey,
  takenTo: z.string().startsWith('/').optional().describe('the real path that the offered file has now'),
})

export const copyOffer = answer('CopyOffer', "The store's copy of a file, offered to a program on its machine.", {
  path: z.string().optional().describe('the name to rename; left out if the store has no copy that it can do without'),
})

export const done = answer('Done', 'It is done.', { isDone: z.literal(true) })

export const health = answer('Health', 'The process answers.', { status: z.literal('ok') })

/** How much the node may send to and take from peers and sources, bytes per second; 0 is no limit. */
export type Rates = Inferred<typeof rates>
export const rates = answer('Rates', 'How much the node may send and take, bytes per second; 0 is no limit.', {
  upload: z.number(),
  download: z.number(),
  offsite: z
    .object({ upload: z.number(), download: z.number() })
    .optional()
    .describe('the limits to and from other sites, if offsite-rate is set'),
  site: z
    .object({ upload: z.number(), download: z.number(), share: z.object({ upload: z.number(), download: z.number() }) })
    .optional()
    .describe("the limits of the whole site, if site-rate is set, and this node's share of them at this moment"),
  paused: z.enum(['all', 'offsite']).optional().describe('the deliveries that wait at this moment, because a timetable says pause'),
  timetables: z
    .object({ upload: text.optional(), download: text.optional(), offsite: text.optional(), site: text.optional() })
    .optional()
    .describe('the timetables, if there are any; the numbers are then the limits at this moment'),
})

/** New rates, each written as for its option: `20mbit`, `10MB`, `0`. */
export type RatesChange = Inferred<typeof ratesChange>
export const ratesChange = request(
  'RatesChange',
  'Rates as their options take them, such as 20mbit, 10MB, 0 or "08:00,10MB 18:00,off"; an absent one stays unchanged.',
  { upload: optional(text), download: optional(text), offsite: optional(text), site: optional(text) },
)

/** The parts of `polycast support` that only the running agent has. Both are free of secrets. */
export type SupportData = Inferred<typeof supportData>
export const supportData = answer('SupportData', 'The configuration and the log of a node, without secrets.', {
  config: text.describe('YAML'),
  log: z.array(text).describe('the last lines, oldest first'),
})

export type Readiness = Inferred<typeof readiness>
export const readiness = answer('Readiness', 'Whether the node takes orders.', {
  status: z.enum(['ready', 'not-ready']),
  /** Why the node is not ready. */
  reason: optional(text),
})

export type AgentStatus = Inferred<typeof agentStatus>
export const agentStatus = answer('AgentStatus', 'The load and the troubles of this node.', {
  readiness,
  transfers: z.int().describe('the deliveries and gets that a stop would interrupt'),
  switching: optional(z.array(text).describe('the deliveries that run a hook or change a destination right now')),
  fullDisk: optional(
    z.object({ path: text, freeBytes: z.number() }).describe('the data directory or a root of destinations, if its disk is full'),
  ),
  diskFault: optional(text.describe('the errno of a write to the data directory, if its disk is read-only or fails')),
  /** On a member of a secured cluster: why no seed can dial it. */
  reachProblem: optional(errorBody),
  /** On a member of a secured cluster: why the seeds have shut it out, such as a revocation. */
  refusal: optional(errorBody),
  logCodes: z
    .array(z.object({ level: text, code: text, lines: z.int(), ageMs: z.number().describe('the time since the last line') }))
    .describe('the warnings and errors in the log since the start'),
})
