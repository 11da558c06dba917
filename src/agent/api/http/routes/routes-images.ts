/** Routes of container images: those that are here, and orders to bring them to members. */
import { z } from 'zod'
import { replyQuery, replyWith } from '../order-reply.ts'
import { json, lines, routesOf, ok } from '../route.ts'
import type { RouteRequest } from '../route.ts'
import { imageDetail, imageList } from '../../../images/distribution/image-schemas.ts'
import { pullOrder } from '../../../images/distribution/preheat/preheat-info.ts'
import { notedRequests, pullList } from '../schemas/schemas-images.ts'
import { deliveryEvent, deliveryInfo } from '../schemas/schemas.ts'
import type { DeliveryInfo } from '../../../deliveries/orders/delivery-info.ts'
import { imageChange, imageChangeOrder } from '../../../images/distribution/image-info.ts'

const PULL_ID = { id: 'the id of an image pull, whichever node it was ordered at' }

const route = routesOf('images')

/** The rows for `/v1/images`, `/v1/image-changes` and `/v1/image-pulls`. */
export const IMAGE_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/images',
    operationId: 'listImages',
    role: 'read',
    summary: 'The images that were pulled through this node, or brought to it',
    responses: { 200: json('The last one first.', imageList) },
    handle: async ({ parts }) => ok({ images: await (await parts.images()).views.list() }),
  }),
  route({
    method: 'GET',
    path: '/v1/images/{ref}',
    operationId: 'showImage',
    role: 'read',
    summary: 'One image with its blobs, and where their bytes came from',
    pathParams: {
      ref: 'an image as docker takes it, a digest of it or of one of its blobs, or at least 8 digits of one; with %2F for each /',
    },
    responses: { 200: json('The image.', imageDetail) },
    errors: ['image-name-invalid', 'image-not-found'],
    handle: async ({ parts, path }) => ok(await (await parts.images()).views.show(path.ref)),
  }),
  route({
    method: 'GET',
    path: '/v1/mirror-requests',
    operationId: 'listMirrorRequests',
    role: 'read',
    summary: 'Recent requests to the mirror of images, with the status of each answer',
    query: z.strictObject({
      from: z.coerce.number().int().min(0).optional().describe('the number of the first request; without it only `next` is given'),
      containing: z.string().max(512).optional().describe('only requests whose target contains this text'),
    }),
    responses: { 200: json('The requests.', notedRequests) },
    handle: async ({ parts, query }) => ok(parts.mirrorRequests(query.from, query.containing)),
  }),
  route({
    method: 'POST',
    path: '/v1/image-changes',
    operationId: 'changeImage',
    role: 'admin',
    needsMembers: true,
    summary: 'Remove, pin or unpin an image, here or on the members of a selector',
    description:
      'Layers that other images have stay. A pinned image is not evicted, and is served however long its registry is down. Each member is asked once, so repeat the order for those that did not answer.',
    body: imageChangeOrder,
    responses: { 200: json('A receipt for each member, also if some have failed.', imageChange) },
    errors: ['image-name-invalid', 'selector-invalid', 'selector-empty', 'selector-unmatched', 'absent-members'],
    async handle({ parts, body, caller }) {
      if (body.selector !== undefined) await parts.decided(body.selector)
      return ok(await (await parts.images()).changes.order(body, caller.signer))
    },
  }),
  route({
    method: 'POST',
    path: '/v1/image-pulls',
    operationId: 'pullImage',
    role: 'admin',
    beyondLimits: 'give orders',
    needsMembers: true,
    summary: 'Bring an image to the stores of the members of a selector',
    description:
      'Their container engines then pull it from the local disk. Answers as a delivery does, with a receipt from each member; see the query `reply`. The order goes on when the connection is closed: only DELETE ends it. It is a delivery, so it resumes after a restart of the agent, and another node continues it if this one is lost. A login is kept only in memory. The same `id` again joins the order.',
    query: replyQuery,
    body: pullOrder,
    responses: {
      200: lines('The events, to the end; with reply=end the order.', deliveryEvent, deliveryInfo),
      202: json('With reply=start: the order as it began.', deliveryInfo),
    },
    errors: [
      'image-name-invalid',
      'image-not-found',
      'image-forbidden',
      'image-unsupported',
      'registry-failed',
      'selector-invalid',
      'selector-empty',
      'selector-unmatched',
      'absent-members',
      'delivery-partial',
    ],
    async handle(request) {
      const { login, ...order } = request.body
      await request.parts.decided(order.selector)
      const { pulls } = await request.parts.images()
      const { signer } = request.caller
      const pull = await pulls.order(login === undefined ? { ...order, signer } : { ...order, signer, credential: login })
      return replyWith(request, pull, () => undefined)
    },
  }),
  route({
    method: 'GET',
    path: '/v1/image-pulls',
    operationId: 'listImagePulls',
    role: 'read',
    summary: 'The orders to bring images to members that were given to this node',
    responses: { 200: json('The oldest first.', pullList) },
    handle: async ({ parts }) => ok({ pulls: parts.deliveries.list().filter(({ isImage }) => isImage) }),
  }),
  route({
    method: 'GET',
    path: '/v1/image-pulls/{id}',
    operationId: 'showImagePull',
    role: 'read',
    summary: 'One order to bring an image to members, with its receipts',
    pathParams: PULL_ID,
    responses: { 200: json('The order as it is now.', deliveryInfo) },
    errors: ['delivery-not-found'],
    handle: async (request) => ok(await pullOf(request)),
  }),
  route({
    method: 'DELETE',
    path: '/v1/image-pulls/{id}',
    operationId: 'cancelImagePull',
    role: 'admin',
    summary: 'End an order to bring an image to members',
    description: 'Members keep the bytes that have come. One that has ended stays as it is.',
    pathParams: PULL_ID,
    responses: { 200: json('The order as it ended.', deliveryInfo) },
    errors: ['delivery-not-found'],
    async handle(request) {
      const pull = await pullOf(request)
      if (pull.endedAt !== undefined) return ok(pull)
      return ok(await request.parts.deliveries.cluster.command(pull.id, 'cancel', request.caller.signer))
    },
  }),
]

async function pullOf({ parts, path, caller }: RouteRequest<undefined, undefined, 'id'>): Promise<DeliveryInfo> {
  return (await parts.images()).pulls.show(path.id, caller.signer)
}
