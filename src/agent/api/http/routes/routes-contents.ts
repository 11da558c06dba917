/** Routes of the contents that this node holds. */
import { z } from 'zod'
import { contentsOf, ownContent } from '../content-rights.ts'
import { contentOf, readContent } from '../read-content.ts'
import { json, routesOf, DONE, ok } from '../route.ts'
import { contentInfo, contentList, copyOffer, done, gcResult, offerEnd, offerOrder, verifyResult } from '../schemas/schemas.ts'

const ONE = { pathParams: { id: 'a content id, or at least 8 digits of one' }, errors: ['content-not-found', 'content-ambiguous'] } as const

const route = routesOf('contents')

/** The rows for `/v1/contents` and the garbage collection. */
export const CONTENT_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/contents',
    operationId: 'listContents',
    role: 'read',
    summary: 'The contents that this node holds',
    description: 'A limited token sees only the contents that it may deliver.',
    responses: { 200: json('Complete and partial contents.', contentList) },
    async handle(request) {
      const [all, own] = await Promise.all([request.parts.dataPlane.contents(), contentsOf(request)])
      return ok({ contents: own === undefined ? all : all.filter(({ id }) => own.has(id)) })
    },
  }),
  route({
    method: 'GET',
    path: '/v1/contents/{id}',
    operationId: 'showContent',
    role: 'read',
    summary: 'One content',
    ...ONE,
    responses: { 200: json('The content.', contentInfo) },
    handle: async (request) => ok(await contentOf(request.parts, await ownContent(request, request.path.id))),
  }),
  route({
    method: 'DELETE',
    path: '/v1/contents/{id}',
    operationId: 'removeContent',
    role: 'admin',
    summary: 'Remove a content from this node',
    ...ONE,
    query: z.strictObject({ force: z.enum(['true', 'false']).default('false').describe('remove it even if it is pinned') }),
    responses: { 200: json('It is removed.', done) },
    errors: [...ONE.errors, 'content-pinned', 'content-in-use'],
    async handle({ parts, path, query }) {
      const { id } = await contentOf(parts, path.id)
      await parts.dataPlane.remove(id, { force: query.force === 'true' })
      return DONE
    },
  }),
  route({
    method: 'GET',
    path: '/v1/contents/{id}/data',
    operationId: 'readContent',
    role: 'admin',
    summary: "A content's bytes, streamed while they arrive",
    description:
      'The bytes as they are in the store: those of a directory begin with its encoded tree. The ETag is the id. While the content is on its way here, ' +
      'every byte sent is verified, and the body goes on as more comes; it ends early where the transfer fails.',
    ...ONE,
    headers: { Range: 'one range of bytes', 'If-Range': 'an ETag: the range counts only if it is still that' },
    responses: {
      200: { description: 'All bytes.', contentType: 'application/octet-stream' },
      206: { description: 'The range.', contentType: 'application/octet-stream' },
      416: { description: 'No byte of the range is there.', contentType: 'application/json' },
    },
    errors: [...ONE.errors, 'content-incomplete'],
    handle: readContent,
  }),
  route({
    method: 'POST',
    path: '/v1/contents/{id}/offer',
    operationId: 'offerContent',
    role: 'admin',
    summary: "Give the store's copy of a file a second name, which the agent's user can rename",
    ...ONE,
    body: offerOrder,
    responses: { 200: json('The offer.', copyOffer) },
    errors: [...ONE.errors, 'content-incomplete', 'content-damaged'],
    async handle({ parts, path, body }) {
      const { id } = await contentOf(parts, path.id)
      return ok({ path: await parts.dataPlane.offerCopy(id, body.key) })
    },
  }),
  route({
    method: 'POST',
    path: '/v1/contents/{id}/offer/end',
    operationId: 'endContentOffer',
    role: 'admin',
    summary: 'End an offer',
    description: 'If the offered file is at `takenTo`, the store reads the content from there, and has no copy of its own any more.',
    ...ONE,
    body: offerEnd,
    responses: { 200: json('The offer has ended.', done) },
    async handle({ parts, path, body }) {
      const { id } = await contentOf(parts, path.id)
      await parts.dataPlane.endOffer(id, body.key, body.takenTo)
      return DONE
    },
  }),
  route({
    method: 'PUT',
    path: '/v1/contents/{id}/pin',
    operationId: 'pinContent',
    role: 'admin',
    summary: 'Keep a content from being evicted',
    ...ONE,
    responses: { 200: json('It is pinned.', contentInfo) },
    async handle({ parts, path }) {
      const { id } = await contentOf(parts, path.id)
      await parts.dataPlane.pin(id)
      return ok(await contentOf(parts, id))
    },
  }),
  route({
    method: 'DELETE',
    path: '/v1/contents/{id}/pin',
    operationId: 'unpinContent',
    role: 'admin',
    summary: 'Let a content be evicted again',
    ...ONE,
    responses: { 200: json('It is not pinned.', contentInfo) },
    async handle({ parts, path }) {
      const { id } = await contentOf(parts, path.id)
      await parts.dataPlane.unpin(id)
      return ok(await contentOf(parts, id))
    },
  }),
  route({
    method: 'POST',
    path: '/v1/contents/{id}/verify',
    operationId: 'verifyContent',
    role: 'admin',
    summary: "Read a content's bytes and check them against its manifest",
    description: 'Bad chunks are dropped, so that a get or a delivery fetches them again.',
    ...ONE,
    responses: { 200: json('The result of the verification.', verifyResult) },
    async handle({ parts, path }) {
      const { id } = await contentOf(parts, path.id)
      return ok(await parts.dataPlane.verify(id))
    },
  }),
  route({
    method: 'POST',
    path: '/v1/gc',
    operationId: 'collectGarbage',
    role: 'admin',
    summary: 'Remove all contents that are neither pinned nor in use',
    responses: { 200: json('The number and size of the removed contents.', gcResult) },
    handle: async ({ parts }) => ok(await parts.dataPlane.gc(parts.deliveries.neededContents())),
  }),
]
