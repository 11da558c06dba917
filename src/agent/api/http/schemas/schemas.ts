/**
 * The shapes of the HTTP API as zod schemas. Requests are checked with them, and the OpenAPI document is made from them.
 *
 * The API's own types are inferred from the schemas. A type of another room is written there, and the compiler holds the schema to it.
 * Requests have strict schemas, so a misspelt key is an error. Answers may gain keys.
 */
import { z } from 'zod'
import { MEMBER_STATES } from '../../../deliveries/orders/delivery-info.ts'
import type { RolloutInfo } from '../../../deliveries/orders/delivery-info.ts'
import type { UndoOrder } from '../../../deliveries/orders/destinations/undo.ts'
import type { HookResult } from '../../../deliveries/releases/hooks.ts'
import type { ContentInfo } from '../../../transfer/store/content-info.ts'
import type { PlacedFiles, Preview } from '../../../transfer/data-plane/output-request.ts'
import type { ChoiceWishes } from '../../../deliveries/orders/sending/order-choice.ts'
import type { OrderedPlacing, SendOrder } from '../../../deliveries/orders/sending/orders.ts'
import type {
  DeliveryEvent,
  DeliveryInfo,
  DeliveryMember,
  GetEvent,
  GetInfo,
  GetResult,
  Receipt,
  TransferInfo,
} from '../../../deliveries/orders/delivery-info.ts'
import type { GetOrder } from '../../../deliveries/orders/getting/gets.ts'
import type { ErrorBody } from '../../../base/errors.ts'
import type { HubAccess } from '../../../transfer/sources/hub/hub-access.ts'
import type { S3Access, S3Credentials } from '../../../transfer/sources/s3/access.ts'
import type { AgentInfo } from '../api.ts'
import { answer, named, request } from '../../../base/named-objects.ts'
import type { Inferred } from '../../../base/inferred.ts'

const text = z.string()
const bytes = z.int().min(0).describe('bytes')
const time = z.number().describe('milliseconds since 1970')
const milliseconds = z.number().min(0).describe('milliseconds')
const optional = z.exactOptional
/** A key that the type always has, but that JSON omits when it is undefined. */
const maybeUndefined = optional(bytes) as unknown as z.ZodType<number | undefined>

export const errorBody = named<ErrorBody>()(
  'Error',
  'An operation that failed. The codes are in docs/reference/errors.md.',
  z.object({
    code: text.describe('the kind of failure, in kebab-case: stable, for programs'),
    message: text.describe('the failure and its cause, for people'),
    advice: text.describe('what to do about it'),
    exitCode: optional(z.int().describe('the exit code of the command line')),
    isRetryable: z.boolean().describe('whether the same call may succeed later without a change'),
    params: z.record(text, z.union([text, z.number()])),
  }),
)

export const agentInfo = named<AgentInfo>()(
  'Agent',
  'The node that answers.',
  z.object({
    name: text,
    version: text,
    nodeVersion: text,
    pid: z.int(),
    startedAt: time,
    isSeed: z.boolean(),
    tags: z.record(text, text),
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
  }),
)

export const contentInfo = named<ContentInfo>()(
  'Content',
  'One content, as far as this node holds it.',
  z.object({
    id: text.describe('content id, or growing id while it is not sealed'),
    state: z.enum(['complete', 'partial']),
    name: text,
    mediaType: text,
    totalBytes: maybeUndefined,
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
  }),
)

export type ContentList = Inferred<typeof contentList>
export const contentList = answer('ContentList', 'The contents that this node holds.', { contents: z.array(contentInfo) })

const placing = named<OrderedPlacing>()(
  'Placing',
  'How a content is put onto the machines.',
  z.strictObject({
    mode: optional(
      z
        .string()
        .regex(/^[0-7]{3,4}$/)
        .describe("permission bits in octal, such as 0640, instead of the source's"),
    ),
    owner: optional(text.min(1).max(256).describe('user name or number of the receiving machines')),
    group: optional(text.min(1).max(256).describe('group name or number of the receiving machines')),
    times: optional(z.boolean().describe('everything keeps the time of change that it has at the source')),
    delete: optional(z.boolean().describe('a directory loses everything that the source lacks, not only files of earlier deliveries')),
    replace: optional(z.boolean().describe('a directory is replaced whole, in one step')),
    maxDelete: optional(
      text.max(16).describe('a member that would remove more files than this number or share, such as 10%, changes nothing'),
    ),
  }),
)

const pathList = z.object({ count: z.int(), paths: z.array(text).readonly().describe('only the first ones of a long list') })

const placedFiles = named<PlacedFiles>()(
  'PlacedFiles',
  'The changes to the files of a destination.',
  z.object({
    written: z.int().describe('new ones, and those that were replaced'),
    unchanged: z.int().describe('not touched, because they matched the source'),
    removed: z.int().describe('not in the source any more'),
    changedHere: z.int().describe('of those written: ones that somebody had changed on the machine since the last delivery'),
    left: optional(pathList.describe('old files that could not be removed; the new version is in place all the same')),
  }),
)

const preview = named<Preview>()(
  'Preview',
  'The changes that a delivery would make to the files and links of a destination.',
  z.object({
    written: pathList.describe('new ones'),
    replaced: pathList,
    adjusted: pathList.describe('they keep their bytes, and get other rights or another time'),
    removed: pathList,
    unchanged: z.int(),
    lackingBytes: bytes.describe('bytes that are not in their place yet; fewer may travel'),
    left: optional(pathList.describe('old files that cannot be removed')),
  }),
)

const hookResult = named<HookResult>()(
  'HookResult',
  'How a command ended that ran on a member. `rollbackHook` is its second run, after it had failed and the member had switched back.',
  z.object({
    name: text,
    exitCode: optional(z.int()),
    signal: optional(text),
    output: text.describe('the last 4 KiB of standard output and standard error'),
    durationMs: milliseconds,
    problem: optional(text.describe('set exactly when it failed')),
  }),
)

const rolloutInfo = named<RolloutInfo>()(
  'Rollout',
  'How far a rolling delivery has come.',
  z.object({
    batches: z.array(text).readonly().describe('their sizes; the last one repeats'),
    maxFailed: text,
    begun: z.int().describe('batches that were begun'),
    pausedBy: optional(z.enum(['failures', 'operator'])),
  }),
)

const notice = text.describe('a sentence for a person: why it is waiting, or that it has no copy')

export const receipt = named<Receipt>()(
  'Receipt',
  'How a delivery ended for one member.',
  z.object({
    member: text,
    status: z.enum(['done', 'failed', 'left', 'unreachable']),
    error: optional(errorBody),
    contentId: optional(text),
    path: optional(text.describe('where the member wrote it')),
    totalBytes: bytes,
    receivedBytes: bytes,
    multicastBytes: optional(bytes.describe('of receivedBytes: by multicast')),
    reusedBytes: bytes,
    files: optional(placedFiles),
    preview: optional(preview),
    previousPath: optional(text.describe('of a release: the folder that was in use before')),
    hook: optional(hookResult),
    rollbackHook: optional(hookResult),
    beforeHook: optional(hookResult),
    differingFiles: optional(z.int().describe('for an undo: the files of the earlier release that are missing or changed in its folder')),
    otherPlatform: optional(z.string().describe("for an image pull: the only platform of the image, if it is not the member's")),
    durationMs: milliseconds,
    at: time,
  }),
)

const memberState = z
  .enum(MEMBER_STATES)
  .describe('`ready` and `switching` only in a rolling delivery: it waits for its turn; it is its turn')

const deliveryMember = named<DeliveryMember>()(
  'DeliveryMember',
  'The state of one member of a delivery.',
  z.object({ name: text, state: memberState, haveBytes: bytes, receipt: optional(receipt) }),
)

export const deliveryInfo = named<DeliveryInfo>()(
  'Delivery',
  'One order to bring a content to the members of a selector.',
  z.object({
    id: text,
    state: z
      .enum(['running', 'paused', 'standing', 'done', 'partial', 'failed', 'cancelled'])
      .describe('`paused` only with batches; `standing` only for a standing order whose first members all have receipts'),
    origin: optional(text.describe('the node that it was ordered at')),
    orderedBy: optional(text.describe('the name of the token that ordered it; left out if the operator of that node did')),
    driver: optional(text.describe('the node that coordinates it, if that is another one')),
    notice: optional(notice),
    isDryRun: optional(z.boolean().describe("nothing is written; sizes are those of the source's fingerprints")),
    isImage: optional(z.boolean().describe('an image pull; `source` is the image with its digest, and `dest` is empty')),
    isRelease: optional(z.boolean()),
    hook: optional(text.describe('the command that each member runs')),
    undoes: optional(text.describe('the delivery that this one takes back')),
    returnsTo: optional(text.describe('for an undo: the release that the members return to')),
    rollout: optional(rolloutInfo),
    isStanding: optional(z.boolean()),
    validUntil: optional(time.describe('for a standing order whose signature nobody renews: later members accept it until then')),
    lapse: optional(text.describe('for a standing order: why later members refuse it')),
    source: text,
    name: text,
    contentId: optional(text),
    totalBytes: optional(bytes),
    selector: text,
    dest: text,
    sentBytes: bytes.describe('bytes that this node sent for it'),
    createdAt: time,
    endedAt: optional(time),
    timeoutMs: milliseconds.describe('0 is no limit'),
    rateBytesPerSec: optional(
      z.number().describe('the most that any machine sends for it, bytes per second; left out where there is no limit'),
    ),
    leftOut: optional(text.describe('the node that the order was given to, if the selector matches it and `here` does not say so')),
    warnings: optional(
      z
        .array(text)
        .readonly()
        .describe('parts of the source that were left out, or that its last known content was taken, with the reasons'),
    ),
    error: optional(errorBody),
    members: z.array(deliveryMember),
  }),
)

const transferInfo = named<TransferInfo>()(
  'Transfer',
  'A content that goes to or from other nodes at the moment.',
  z.object({
    kind: z
      .enum(['send', 'receive', 'get', 'relay'])
      .describe(
        '`send`: for a delivery ordered here; `receive`: for one ordered elsewhere; `get`: somebody here wants it; `relay`: others get it from here',
      ),
    id: optional(text).describe('of the delivery'),
    from: optional(text).describe('the node that ordered it, if that was another one'),
    name: text,
    contentId: text,
    haveBytes: bytes.describe('bytes of it on this node'),
    totalBytes: optional(bytes),
    sentBytesPerSec: bytes.describe('over the last seconds'),
    receivedBytesPerSec: bytes.describe('over the last seconds'),
    leftMs: optional(z.number().min(0)).describe('until this node has it, or until the slowest one that gets it from here does'),
  }),
)

export type DeliveryList = Inferred<typeof deliveryList>
export const deliveryList = answer('DeliveryList', 'Deliveries, oldest first, and the current transfers on this node.', {
  deliveries: z.array(deliveryInfo),
  transfers: z.array(transferInfo),
})

export const deliveryApis = named<{ apis: string[] }>()(
  'DeliveryApis',
  'Other agents that know a delivery.',
  z.object({ apis: z.array(text.describe('such as http://127.0.0.2:7948')) }),
)

export const deliveryEvent = named<DeliveryEvent>()(
  'DeliveryEvent',
  'An event of a delivery: one line of the stream. `done` or `error` is the last.',
  z.discriminatedUnion('event', [
    z.object({ event: z.literal('started'), delivery: deliveryInfo }),
    z.object({
      event: z.literal('progress'),
      id: text,
      totalBytes: optional(bytes),
      sentBytes: bytes,
      rollout: optional(rolloutInfo),
      notice: optional(notice),
      members: z.array(z.object({ name: text, state: memberState, haveBytes: bytes })).describe('those that changed'),
    }),
    z.object({ event: z.literal('receipt'), id: text, receipt }),
    z.object({ event: z.literal('done'), delivery: deliveryInfo }),
    z.object({ event: z.literal('error'), error: errorBody, delivery: deliveryInfo }),
  ]),
)

const headers = z.record(text, text).describe('for the source; they go to the seed that fetches, are never logged and never written down')
const fresh = z.boolean().describe('read the source whole, even where it seems unchanged')
const staleIfError = z
  .boolean()
  .describe(
    'where the source of a URL cannot be reached, take the last content that it gave, with a warning; true by default, except with `fresh`',
  )
const sourceKey = text
  .min(1)
  .max(8192)
  .describe("the identity of a URL's source: all URLs with the same key are one source; by default the URL without its signature")
const region = text.regex(/^[\w-]{1,64}$/)
const s3Key = text.regex(/^[\x21-\x7e]+$/)
export const s3Credentials = named<S3Credentials>()(
  'S3Credentials',
  'Keys for S3. They stay in the memory of this agent; other nodes get signatures that expire.',
  z.strictObject({
    accessKeyId: s3Key.max(256),
    secretAccessKey: optional(text.min(1).max(1024)),
    dayKey: optional(
      z
        .strictObject({
          key: text.regex(/^[0-9a-f]{64}$/),
          region,
          at: z
            .int()
            .min(0)
            .max(2 ** 47),
        })
        .describe(
          'in place of the secret key: the signing key of signature version 4 for s3, a region and the day of `at` (ms since 1970)',
        ),
    ),
    sessionToken: optional(s3Key.max(4096)),
    expiresAt: optional(z.int().min(0).describe('the end of temporary keys, ms since 1970')),
    renewalId: optional(text.regex(/^[0-9a-f]{32}$/).describe('a random id, under which PUT /v1/s3-keys/{id} gives newer keys')),
    origin: optional(text.max(4096).describe('where they were found, for error messages')),
  }),
)
const s3 = named<S3Access>()(
  'S3Access',
  'The store of an s3:// source. The agent fills in missing fields from its own options, environment and files.',
  z.strictObject({
    endpoint: optional(text.min(1).max(1024).describe("the URL of a store other than Amazon's")),
    region: optional(region),
    defaultRegion: optional(region.describe('is tried first where `region` is missing; the store may name another one')),
    fips: optional(z.boolean().describe("without `endpoint`: use Amazon's endpoint for FIPS 140")),
    dualStack: optional(z.boolean().describe("without `endpoint`: use Amazon's endpoint for IPv4 and IPv6")),
    pathStyle: optional(z.boolean().describe('the bucket is named in the path, and not in the host')),
    anonymous: optional(z.boolean().describe('requests are not signed, even where the agent has keys')),
    credentials: optional(s3Credentials),
  }),
)
const patterns = z
  .array(text.regex(/^[^\r\n]{1,1024}$/))
  .max(1024)
  .readonly()
const hub = named<HubAccess>()(
  'HubAccess',
  'The hub of an hf:// source, and the files to take.',
  z.strictObject({
    endpoint: optional(text.min(1).max(1024).describe("the URL of the hub; by default the agent's HF_ENDPOINT, else Hugging Face's hub")),
    token: optional(s3Key.max(4096).describe("the caller's token; it goes only to the seed that reads, and from there to the hub")),
    include: optional(patterns.describe('take only files that match one of these patterns, as with hf download')),
    exclude: optional(patterns.describe('leave out files that match one of these patterns')),
  }),
)
/** The lowest rate, as for the option upload-rate. A slower relay is of no use to anybody. */
const MIN_RATE_BYTES_PER_SEC = 16_384
const rateBytesPerSec = z
  .number()
  .max(Number.MAX_SAFE_INTEGER)
  .refine((rate) => rate === 0 || rate >= MIN_RATE_BYTES_PER_SEC, `${MIN_RATE_BYTES_PER_SEC} is the least, or 0 for no limit`)
  .describe('the most that any machine sends for it, bytes per second; 0 is no limit')
export const orderId = z
  .string()
  .regex(/^[A-Za-z0-9._-]{1,128}$/)
  .describe('an id of your own: the same id again gives the same order')

const batch = text.max(1024).describe('sizes of the batches in which members switch, such as 1,10%,100%; the last one repeats')
const maxFailed = text.max(16).describe('with more failed members than this number or share, no further batch begins; 0 by default')
const timeoutMs = z.int().min(0).max(Number.MAX_SAFE_INTEGER).describe('0 is no limit; by default the option delivery-timeout')

export const undoOrder = named<UndoOrder>()(
  'UndoOrder',
  'An order to take a release back; by default in the batches of that release.',
  z.strictObject({
    toRelease: optional(
      text.min(1).max(128).describe('the id of a release, or at least 8 digits of its content id; by default the last good one'),
    ),
    selector: optional(
      text.min(1).max(65_536).describe('the members, where several groups use the destination; by default those of the release'),
    ),
    batch: optional(batch),
    maxFailed: optional(maxFailed),
    timeoutMs: optional(timeoutMs),
  }),
)

/** The fields that choose among the files of a source. */
export const choiceFields: { [Key in keyof ChoiceWishes]-?: z.ZodExactOptional<z.ZodType<Required<ChoiceWishes>[Key]>> } = {
  exclude: optional(
    z
      .array(text.regex(/^[^\r\n]*$/))
      .readonly()
      .describe("lines of a .gitignore, after those of the source's .polycastignore; excluded paths are neither sent nor removed"),
  ),
  copyLinks: optional(z.boolean().describe('deliver the targets of symbolic links in place of the links')),
  allowEmpty: optional(z.boolean().describe('deliver a source without files, or one that is all excluded, with no refusal or warning')),
}

export const sendOrder = named<SendOrder>()(
  'SendOrder',
  'An order to deliver.',
  z.strictObject({
    source: text.min(1).max(8192).describe("an absolute path of the agent's machine, a URL, a content id, or name:NAME"),
    selector: text.min(1).max(65_536).describe('all, or tags and names: role=web,zone=eu'),
    dest: optional(text.max(4096).describe('path below a root that the receivers allow; the name of the content by default')),
    createDirectories: optional(z.boolean().describe('create directories of the destination that are missing')),
    timeoutMs: optional(timeoutMs),
    rateBytesPerSec: optional(rateBytesPerSec),
    name: optional(text.min(1).max(255).describe('the name of the content; by default its base name')),
    headers: optional(headers),
    fresh: optional(fresh),
    staleIfError: optional(staleIfError),
    sourceKey: optional(sourceKey),
    s3: optional(s3),
    hub: optional(hub),
    placing: optional(placing),
    ...choiceFields,
    uploaded: optional(
      z
        .strictObject({ mode: z.int().min(0).max(0o777), modifiedAtMs: z.number().min(0).max(8.64e15) })
        .describe('the source is a content that the caller has uploaded from a path with these attributes; `exclude` has all its rules'),
    ),
    checkedAt: optional(
      z
        .number()
        .min(0)
        .max(8.64e15)
        .describe('when the caller saw that nobody writes to the path, ms since 1970; a later change must be finished'),
    ),
    dryRun: optional(z.boolean().describe('change nothing: each receipt has a preview')),
    here: optional(z.boolean().describe('this node is a receiver too if the selector matches it')),
    release: optional(
      z.boolean().describe('each content gets a folder below `dest`/releases, and the link `dest`/current is switched to it'),
    ),
    keep: optional(z.int().min(2).max(1000).describe('releases that stay on each member; 3 by default')),
    hook: optional(text.min(1).max(128).describe("the name of a command in each member's configuration, run once the content is in place")),
    before: optional(
      text.min(1).max(128).describe('a hook that runs in the folder of a release before the switch; its failure prevents the switch'),
    ),
    shared: optional(
      z
        .array(text.min(1).max(4096))
        .max(1024)
        .readonly()
        .describe('paths in a release that become links to `dest`/shared; a slash at the end marks a directory'),
    ),
    force: optional(z.boolean().describe('write a plain delivery even to a destination that holds releases')),
    batch: optional(batch),
    maxFailed: optional(maxFailed),
    standing: optional(z.boolean().describe('members that come later get it too, until it is cancelled or a newer one replaces it')),
    id: optional(orderId),
  }),
)

export const getOrder = named<GetOrder>()(
  'GetOrder',
  'An order to bring a content to this node.',
  z.strictObject({
    source: text.min(1).max(8192).describe('a URL, a content id or at least 8 digits of one, or name:NAME'),
    output: optional(text.min(1).max(4096).describe("absolute path on the agent's machine to write it to")),
    overwrite: optional(z.boolean().describe('replace an existing path; by default files are replaced and directories are not')),
    digest: optional(text.max(200).describe('sha256:…, sha512:… or blake3:… of the bytes')),
    headers: optional(headers),
    fresh: optional(fresh),
    staleIfError: optional(staleIfError),
    sourceKey: optional(sourceKey),
    s3: optional(s3),
    hub: optional(hub),
    id: optional(orderId),
  }),
)

const getResult = named<GetResult>()(
  'GetResult',
  'The result of a get.',
  z.object({
    contentId: text,
    name: text,
    mediaType: text,
    totalBytes: bytes,
    receivedBytes: bytes,
    reusedBytes: bytes,
    from: z.enum(['store', 'source', 'cluster']).describe('it was here; this node read the source; other nodes gave it'),
    warnings: optional(
      z
        .array(text)
        .readonly()
        .describe('parts of the source that were left out, or that this is the last known content of a source that could not be fetched'),
    ),
    path: optional(text),
    method: optional(text.describe('reflink, move or copy')),
    durationMs: milliseconds,
  }),
)

const getNotice = text.describe('a sentence for a person: what it waits for, while it makes no progress')

export const getInfo = named<GetInfo>()(
  'Get',
  'One order to bring a content to this node.',
  z.object({
    id: text,
    state: z.enum(['running', 'done', 'failed', 'cancelled']),
    source: text,
    output: optional(text),
    digest: optional(text),
    createdAt: time,
    endedAt: optional(time),
    haveBytes: bytes,
    totalBytes: optional(bytes),
    notice: optional(getNotice),
    result: optional(getResult),
    error: optional(errorBody),
  }),
)

export const getList = answer('GetList', 'The gets of this node, oldest first.', { gets: z.array(getInfo) })

export const getEvent = named<GetEvent>()(
  'GetEvent',
  'An event of a get: one line of the stream. `done` or `error` is the last.',
  z.discriminatedUnion('event', [
    z.object({ event: z.literal('started'), get: getInfo }),
    z.object({
      event: z.literal('progress'),
      id: text,
      arrivingId: optional(
        text.describe(
          'the id by which the content can be read while it arrives; it changes if the get moves to another reading of the source',
        ),
      ),
      haveBytes: bytes,
      totalBytes: optional(bytes),
      receivedBytes: bytes,
      reusedBytes: bytes,
      peers: z.int(),
      notice: optional(getNotice),
    }),
    z.object({ event: z.literal('done'), get: getInfo, result: getResult }),
    z.object({ event: z.literal('error'), error: errorBody, get: getInfo }),
  ]),
)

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
  /** Indexes of chunks whose bytes don't have their hash; they were dropped, and a get fetches them again. */
  bad: z.array(z.int()).describe('chunks that were dropped; a get fetches them again'),
})

export const done = answer('Done', 'It is done.', { isDone: z.literal(true) })

export const health = answer('Health', 'The process answers.', { status: z.literal('ok') })

/** How much the node may send to and take from peers and sources, bytes per second; 0 is no limit. */
export type Rates = Inferred<typeof rates>
export const rates = answer('Rates', 'How much the node may send and take, bytes per second; 0 is no limit.', {
  upload: z.number(),
  download: z.number(),
})

/** New rates, each written as for its option: `20mbit`, `10MB`, `0`. */
export type RatesChange = Inferred<typeof ratesChange>
export const ratesChange = request(
  'RatesChange',
  'Rates as their options take them, such as 20mbit, 10MB or 0; an absent one stays unchanged.',
  { upload: optional(text), download: optional(text) },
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
