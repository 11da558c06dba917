/** Routes of orders: deliveries to members, gets to this node. */
import { idleFieldOf, type SourceSettings } from '../../../../core/lib/hazards/idle-fields.ts'
import type { IncomingMessage } from 'node:http'
import { z } from 'zod'
import { onAbort } from '../../../../system/waiting.ts'
import type { Get } from '../../../deliveries/orders/getting/get-run.ts'
import { NAME_SOURCE } from '../../../deliveries/catalog/name-record.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Delivery } from '../../../deliveries/orders/sending/sent-deliveries.ts'
import type { SendOrder } from '../../../deliveries/orders/order-requests.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import { isContentId, parseSendSource } from '../../../deliveries/contents/source-name.ts'
import { mustHaveName, namesFor, ownContent, withOwnSourceKey } from '../content-rights.ts'
import { joined, replyQuery, replyWith } from '../order-reply.ts'
import type { ReplyQuery } from '../order-reply.ts'
import { json, lines, ok, routesOf } from '../route.ts'
import type { Command } from '../../../../core/delivery/leadership/leadership-types.ts'
import type { RouteReply, RouteRequest } from '../route.ts'
import {
  deliveryApis,
  deliveryEvent,
  deliveryInfo,
  deliveryList,
  getEvent,
  getInfo,
  getList,
  getOrder,
  sendOrder,
  undoOrder,
} from '../schemas/schemas.ts'
import type { DeliveryInfo } from '../../../deliveries/orders/delivery-info.ts'
import { isMadeId } from '../../../deliveries/orders/ids.ts'
import { destinationList } from '../../../deliveries/orders/destinations/destination-info.ts'

const CANCELLED_HERE = 'it was cancelled through the API'
const DELIVERY_ID = { id: 'the id of a delivery, wherever it was ordered' }
const LEFT = 'its client left before it was told the id'

/** How long ago an order was given. It is a header, so that agents which do not know it ignore it. */
const AGE_HEADER = {
  'polycast-age':
    'how long ago the order was given, in milliseconds. An answer that the source of a URL gave since then serves the order, so orders given together ask the source once',
}

const route = routesOf('deliveries')

/** The rows for `/v1/deliveries` and `/v1/gets`. */
export const ORDER_ROUTES = [
  route({
    method: 'POST',
    path: '/v1/deliveries',
    operationId: 'send',
    role: 'deliver',
    beyondLimits: 'give orders',
    readsPaths: true,
    needsMembers: true,
    summary: 'Deliver a content to the members of a selector',
    description:
      'Answers with a stream of events, one JSON object per line; see the query `reply` for other ways. The delivery continues when the connection is closed: only DELETE ends it. With reply=start the answer comes when a source of this machine was read to its end, and may be deleted. A client that leaves before it was told the id, and gave none of its own, cancels the delivery. The same `id` again joins the delivery; if that has ended, nothing is sent, and the earlier result comes with a warning. It is refused if the source has another content by then, or if that result is no longer true. A source that takes long to open and then fails gives a failed delivery, not a plain error.',
    query: replyQuery,
    headers: AGE_HEADER,
    body: sendOrder,
    responses: {
      200: lines('The events, to the end; with reply=end the delivery.', deliveryEvent, deliveryInfo),
      202: json('With reply=start: the delivery as it began.', deliveryInfo),
    },
    errors: [
      'selector-invalid',
      'selector-empty',
      'selector-unmatched',
      'absent-members',
      'path-not-found',
      'path-not-readable',
      'source-not-found',
      'source-forbidden',
      'source-failed',
      'source-unsupported',
      'object-not-found',
      'object-refused',
      'hub-not-found',
      'hub-refused',
      'aws-settings-unusable',
      'content-not-found',
      'name-not-found',
      'delivery-partial',
      'order-refused',
      'path-holds-keys',
      'rules-unusable',
      'link-not-copied',
      'source-empty',
      'source-open',
      'source-incomplete',
      'image-unreachable',
      'image-unfit',
      'image-archive-invalid',
      'image-name-invalid',
    ],
    async handle(request) {
      refuseIdleFields(request.body)
      // A name stays the same source when it moves to another content.
      if (request.body.source.startsWith(NAME_SOURCE)) request.body.typedSource = request.body.source
      request.body.source = await allowedSource(request)
      if (!mayReadPaths(request.caller) && parseSendSource(request.body.source).kind === 'path')
        throw fail('request-refused', {
          reason: "this token may not send the agent's own files; upload yours with polycast send --upload, or send a URL",
        })
      const { deliveries } = request.parts
      await request.parts.decided(request.body.selector)
      const order = withOwnSourceKey(withoutOwnKeys(request.body, request.caller), request.caller)
      const { signer } = request.caller
      const check = (earlier: DeliveryInfo): Promise<void> => deliveries.orders.checkRepeated(order, earlier, signer, request.closed)
      const same = await deliveries.orders.findSame(request.body, signer)
      if (same !== undefined)
        return replyWith(request, await joined(request, deliveries.cluster.watch(same, signer), check), () => undefined)
      const isRepeated = deliveries.orders.has(request.body.id ?? '')
      const isDetached = request.query.reply === 'start'
      const delivery = await deliveries.send(order, isDetached, ageOf(request.raw), signer).catch((error: unknown) => {
        // Another node has recorded the same order while the source was being opened here.
        if (isPolycastError(error, 'delivery-moved')) return deliveries.cluster.show(String(error.params['id']), signer)
        throw error
      })
      if ('state' in delivery)
        return replyWith(request, await joined(request, deliveries.cluster.watch(delivery, signer), check), () => undefined)
      if (isDetached) await untilRead(request, delivery)
      else if (request.closed.aborted && request.body.id === undefined) delivery.cancel(LEFT)
      return replyWith(request, isRepeated ? await joined(request, delivery, check) : delivery, () => undefined)
    },
  }),
  route({
    method: 'GET',
    path: '/v1/deliveries',
    operationId: 'listDeliveries',
    role: 'read',
    summary: 'The deliveries ordered at this node or in the cluster, and all that is being transferred on this node',
    query: z.strictObject({
      scope: z
        .enum(['node', 'cluster'])
        .default('node')
        .describe('node: those ordered here; cluster: those of all nodes, as far as the caller may see them'),
    }),
    responses: {
      200: json('All that run, and the last ones that ended; and the current transfers to or from other nodes.', deliveryList),
    },
    errors: ['member-unreachable'],
    handle: async ({ parts, query, caller: { signer } }) => {
      const { cluster, viewers } = parts.deliveries
      const transfers = viewers.here({ signer }) === undefined ? await parts.deliveries.transfers() : []
      if (query.scope === 'node')
        return ok({ deliveries: parts.deliveries.list().filter(({ id }) => !cluster.isHiddenHere(id, signer)), transfers })
      await parts.joined()
      return ok({ deliveries: await cluster.list(signer), transfers, notice: viewers.noticeFor(signer) })
    },
  }),
  route({
    method: 'GET',
    path: '/v1/deliveries/{id}',
    operationId: 'showDelivery',
    role: 'read',
    summary: 'One delivery with its receipts',
    pathParams: DELIVERY_ID,
    responses: { 200: json('The delivery as it is now.', deliveryInfo) },
    errors: ['delivery-not-found'],
    handle: async (request) => ok((await deliveryOf(request)).info()),
  }),
  route({
    method: 'GET',
    path: '/v1/deliveries/{id}/events',
    operationId: 'followDelivery',
    role: 'read',
    summary: 'Follow a delivery to its end',
    pathParams: DELIVERY_ID,
    responses: { 200: lines('Its state, the receipts so far, and all later events.', deliveryEvent) },
    errors: ['delivery-not-found'],
    handle: async (request) => replyWith({ ...request, query: { reply: 'stream' } }, await deliveryOf(request), () => undefined),
  }),
  route({
    method: 'DELETE',
    path: '/v1/deliveries/{id}',
    operationId: 'cancelDelivery',
    role: 'deliver',
    summary: 'Cancel a delivery',
    description:
      'Members that have it keep it; the others are told to give up, and keep the chunks that arrived for a later delivery. One that has ended stays as it is. One that is not recorded yet is forgotten. With the role deliver, only deliveries that were ordered with a token of the same name and limits.',
    pathParams: DELIVERY_ID,
    responses: { 200: json('The delivery as it ended.', deliveryInfo) },
    errors: ['delivery-not-found', 'cancel-unconfirmed', 'order-refused'],
    async handle(request) {
      const { signer } = request.caller
      const id = request.path.id
      if (signer !== undefined) request.parts.deliveries.orders.checkCancel(id, signer)
      const givenUp = request.parts.deliveries.orders.giveUp(id)
      if (givenUp !== undefined) return ok(givenUp)
      return steer(request, 'cancel')
    },
  }),
  route({
    method: 'POST',
    path: '/v1/deliveries/{id}/pause',
    operationId: 'pauseDelivery',
    role: 'deliver',
    summary: 'Begin no further batch of a rolling delivery',
    description: 'The current batch finishes, and all members keep receiving the content.',
    pathParams: DELIVERY_ID,
    responses: { 200: json('The delivery as it is now.', deliveryInfo) },
    errors: ['delivery-not-found', 'delivery-undecided', 'order-refused', 'usage'],
    handle: (request) => steer(request, 'pause'),
  }),
  route({
    method: 'POST',
    path: '/v1/deliveries/{id}/resume',
    operationId: 'resumeDelivery',
    role: 'deliver',
    summary: 'Resume a delivery that is paused or has no coordinator',
    description: 'Members that have failed stay as they are, and the next failure pauses it again.',
    pathParams: DELIVERY_ID,
    query: z.strictObject({
      force: z.enum(['true', 'false']).default('false').describe('also where more than half of the nodes that decide on it are gone'),
    }),
    responses: { 200: json('The delivery as it is now.', deliveryInfo) },
    errors: ['delivery-not-found', 'delivery-undecided', 'order-refused', 'usage'],
    handle: (request) => steer(request, request.query.force === 'true' ? 'force' : 'resume'),
  }),
  route({
    method: 'POST',
    path: '/v1/deliveries/{id}/undo',
    operationId: 'undoDelivery',
    role: 'deliver',
    beyondLimits: 'give orders',
    needsMembers: true,
    summary: 'Take a release back',
    description:
      'Cancels the release if it still runs. Then all its members switch to the last good release before it, and run its hook. Only members that lack that release fetch it. The undo is a delivery of its own, and is answered as one.',
    pathParams: { id: 'the id of a release; or a destination or the name of a content, for the last release there' },
    query: replyQuery,
    body: undoOrder,
    responses: {
      200: lines('The events, to the end; with reply=end the undo.', deliveryEvent, deliveryInfo),
      202: json('With reply=start: the undo as it began.', deliveryInfo),
    },
    errors: [
      'delivery-not-found',
      'release-not-found',
      'undo-impossible',
      'dest-outside-root',
      'selector-invalid',
      'selector-empty',
      'absent-members',
      'delivery-partial',
      'order-refused',
      'usage',
    ],
    async handle(request) {
      await request.parts.decided(request.body.selector ?? 'all')
      const undo = await request.parts.deliveries.orders.undo(request.path.id, request.body, request.caller.signer)
      return replyWith(request, undo, () => undefined)
    },
  }),
  route({
    method: 'GET',
    path: '/v1/releases',
    operationId: 'listReleases',
    role: 'read',
    needsMembers: true,
    summary: 'The history of releases at each destination, and the release that each member runs',
    query: z.strictObject({
      dest: z.optional(z.string().min(1).max(4096).describe('a destination or the name of a content; its members are then asked')),
      all: z.optional(z.enum(['true', 'false']).describe('list the members, and among them all machines of the inventory')),
    }),
    responses: { 200: json('The destinations, as far as the caller may see them.', destinationList) },
    errors: ['release-not-found', 'member-unreachable'],
    handle: async ({ parts: { deliveries }, query, caller: { signer } }) => {
      const destinations = await deliveries.destinations.list(query.dest, query.all === 'true' ? 'asked' : undefined, signer)
      return ok({ destinations, notice: deliveries.viewers.noticeFor(signer) })
    },
  }),
  route({
    method: 'GET',
    path: '/v1/deliveries/{id}/apis',
    operationId: 'listDeliveryApis',
    role: 'read',
    summary: 'Other agents at which a delivery can be followed if this one dies',
    pathParams: DELIVERY_ID,
    responses: {
      200: json('The APIs of its replicas, as far as they can be reached from this machine.', deliveryApis),
    },
    handle: async ({ parts, path }) => ok({ apis: await parts.deliveries.cluster.apisOf(path.id) }),
  }),
  route({
    method: 'POST',
    path: '/v1/gets',
    operationId: 'get',
    role: 'admin',
    needsMembers: true,
    tag: 'gets',
    summary: 'Bring a URL or a content id to this node',
    description:
      'Answers with a stream of events, one JSON object per line; see the query `reply` for other ways. Closing the connection cancels the get, unless another one follows it or reply=start was asked for; so does a restart of the agent. The same `id` again joins the get, or starts it again after a restart.',
    query: replyQuery,
    headers: AGE_HEADER,
    body: getOrder,
    responses: {
      200: lines('The events, to the end; with reply=end the get.', getEvent, getInfo),
      202: json('With reply=start: the get as it began.', getInfo),
    },
    errors: [
      'source-not-found',
      'source-forbidden',
      'source-failed',
      'source-changed',
      'source-short',
      'source-incomplete',
      'source-unsupported',
      'object-not-found',
      'object-refused',
      'hub-not-found',
      'hub-refused',
      'aws-settings-unusable',
      'content-not-found',
      'name-not-found',
      'digest-mismatch',
      'transfer-stalled',
      'no-space',
      'quota-exceeded',
      'dest-missing-directory',
      'dest-not-writable',
      'dest-unfinished',
      'dest-exists',
      'dest-exists-as-directory',
    ],
    async handle(request) {
      refuseIdleFields(request.body)
      const earlier = (): string | undefined => request.parts.deliveries.findGet(request.body.id ?? '')?.info().source
      request.body.source = await namesFor(request).resolve(request.body.source, earlier)
      const get = request.parts.deliveries.get(request.body, ageOf(request.raw), request.query.reply !== 'start', request.caller.signer)
      return replyWith(request, get, () => {
        if (get.followers === 0) get.cancel('the client closed the connection')
      })
    },
  }),
  route({
    method: 'GET',
    path: '/v1/gets',
    operationId: 'listGets',
    role: 'read',
    tag: 'gets',
    summary: 'The gets of this node',
    responses: { 200: json('All that run, and the last ones that ended.', getList) },
    handle: ({ parts }) => ok({ gets: parts.deliveries.gets() }),
  }),
  route({
    method: 'GET',
    path: '/v1/gets/{id}',
    operationId: 'showGet',
    role: 'read',
    tag: 'gets',
    summary: 'One get',
    pathParams: { id: 'the id of a get of this node' },
    responses: { 200: json('The get as it is now.', getInfo) },
    errors: ['delivery-not-found'],
    handle: (request) => ok(getOf(request).info()),
  }),
  route({
    method: 'DELETE',
    path: '/v1/gets/{id}',
    operationId: 'cancelGet',
    role: 'admin',
    tag: 'gets',
    summary: 'Cancel a get',
    description: 'The chunks that arrived are kept. One that has ended stays as it is.',
    pathParams: { id: 'the id of a get of this node' },
    responses: { 200: json('The get as it ended.', getInfo) },
    errors: ['delivery-not-found'],
    async handle(request) {
      const get = getOf(request)
      get.cancel(CANCELLED_HERE)
      await Promise.allSettled([get.done])
      return ok(get.info())
    },
  }),
]

/** The order's source, with a name resolved. Errors: token-limited, those of `Names`. */
async function allowedSource(request: RouteRequest<ReplyQuery, SendOrder>): Promise<string> {
  const { parts, caller, body } = request
  if (body.source.startsWith(NAME_SOURCE)) mustHaveName(caller, body.source)
  const source = await namesFor(request).resolve(body.source, () => earlierSource(request))
  if (!isContentId(source)) return source
  return ownContent(request, source).catch(async (error: unknown) => {
    // An order that repeats an earlier one only follows the existing delivery, so it is allowed. This holds even at another node.
    if ((await parts.deliveries.orders.findSame({ ...body, source }, caller.signer)) !== undefined) return source
    if (parts.deliveries.find(body.id ?? '') !== undefined) return source
    throw error
  })
}

/**
 * The source of the delivery that has this order's id, at whichever node it was ordered. A command repeats its own id after a restart of
 * the agent. Under an id that the user chose, a name that has moved is another build.
 */
async function earlierSource({
  parts: { deliveries },
  body: { id },
  caller,
}: RouteRequest<ReplyQuery, SendOrder>): Promise<string | undefined> {
  if (id === undefined || !isMadeId(id)) return undefined
  // If no replica answers, the order counts as new, as in `findSame`.
  return (await deliveries.cluster.find(id, caller.signer).catch(() => undefined))?.source
}

/**
 * Whether a caller may send paths of this machine. Without this check, any caller that may deliver could get every file that this agent can
 * read.
 */
export function mayReadPaths({ role, signer, isRemote }: RouteRequest['caller']): boolean {
  return isRemote !== true || (role === 'admin' && signer !== undefined)
}

/**
 * A caller on another machine may use the agent's own S3 keys only with the role admin. Otherwise it could get every object that they open.
 */
export function withoutOwnKeys(order: SendOrder, { role, isRemote }: Pick<RouteRequest['caller'], 'role' | 'isRemote'>): SendOrder {
  const isKeyless = role !== 'admin' && isRemote === true && kindOf(order.source).usesAgentKeys && order.s3?.credentials === undefined
  return isKeyless ? { ...order, s3: { ...order.s3, anonymous: true } } : order
}

/**
 * Waits until the source of a delivery may be deleted. If the client disconnects before then and gave no id, the delivery is cancelled,
 * because nobody knows its id.
 */
async function untilRead({ body, closed }: RouteRequest<ReplyQuery, SendOrder>, delivery: Delivery): Promise<void> {
  const unlisten = onAbort(closed, () => {
    if (body.id === undefined) delivery.cancel(LEFT)
  })
  await delivery.sourceRead.finally(unlisten)
}

function ageOf({ headers }: IncomingMessage): number {
  const age = headers['polycast-age']
  return typeof age === 'string' && /^\d{1,9}$/.test(age) ? Number(age) : 0
}

async function deliveryOf({
  parts,
  path,
  caller: { signer },
}: RouteRequest<unknown, unknown, 'id'>): Promise<Pick<Delivery, 'info' | 'follow'>> {
  const { deliveries } = parts
  const id = path.id
  if (deliveries.find(id) === undefined) await parts.joined()
  const here = deliveries.cluster.isHiddenHere(id, signer) ? undefined : deliveries.find(id)
  return here ?? deliveries.cluster.watch(await deliveries.cluster.show(id, signer), signer)
}

async function steer({ parts, path, caller }: RouteRequest<unknown, unknown, 'id'>, command: Command): Promise<RouteReply> {
  const id = path.id
  if (parts.deliveries.find(id) === undefined) await parts.joined()
  return ok(await parts.deliveries.cluster.command(id, command, caller.signer))
}

function getOf({ parts, path }: RouteRequest<unknown, unknown, 'id'>): Get {
  const id = path.id
  const get = parts.deliveries.findGet(id)
  if (get === undefined) throw fail('delivery-not-found', { id })
  return get
}

function refuseIdleFields(order: SourceSettings): void {
  const reason = idleFieldOf(order)
  if (reason !== undefined) throw fail('usage', { reason })
}
