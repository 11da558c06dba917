/** Routes by which a client without an agent brings its own file or directory (docs/specs/19-uploads.md). */
import type { IncomingMessage } from 'node:http'
import { z } from 'zod'
import { fail } from '../../../../system/errors.ts'
import { handOver } from '../../../../system/threads/thread-port.ts'
import { findPath } from '../../../deliveries/orders/uploading/found-path.ts'
import type { PathFacts } from '../../../deliveries/orders/uploading/upload-info.ts'
import type { UploadBody } from '../../../deliveries/orders/uploading/uploads.ts'
import { readBody } from '../../../../system/serving/request-body.ts'
import { contentsOf } from '../content-rights.ts'
import { DONE, json, ok, routesOf } from '../route.ts'
import { pathFacts, pathQuestion, uploadInfo, uploadRequest } from '../../../deliveries/orders/uploading/upload-info.ts'
import { done } from '../schemas/schemas.ts'
import { mayReadPaths } from './routes-orders.ts'

const ONE = { role: 'deliver', pathParams: { id: 'the id of an upload that was begun with the same token' } } as const
const BYTES = { bodyTypes: ['application/octet-stream'], headers: { 'Content-Length': 'required' } } as const
const NO_ROOM = ['quota-exceeded', 'no-space'] as const
/** After these the client begins a new upload, which keeps the chunks that are good. */
const LOST = ['upload-not-found', 'content-not-found', 'content-incomplete'] as const

const route = routesOf('uploads')

/** The rows for `/v1/uploads` and `/v1/path-facts`. */
export const UPLOAD_ROUTES = [
  route({
    method: 'POST',
    path: '/v1/uploads',
    operationId: 'beginUpload',
    role: 'deliver',
    beyondLimits: 'give orders',
    needsMembers: true,
    summary: "Begin to upload the caller's file or directory",
    description:
      "Checks the order that will follow against the token's limits, and the size against the option upload-limit. An upload ends after 60 s without a request. A new upload of the same content resumes with its chunks.",
    body: uploadRequest,
    responses: { 200: json('The upload, which waits for its manifest.', uploadInfo) },
    errors: ['upload-too-large', 'too-many-files', 'selector-invalid', 'selector-empty', 'order-refused', 'dest-outside-root', 'usage'],
    handle: async ({ parts, body, caller }) => ok(await (await parts.uploads()).begin(body, caller.signer)),
  }),
  route({
    method: 'PUT',
    path: '/v1/uploads/{id}/manifest',
    operationId: 'putUploadManifest',
    summary: 'Give the manifest of an upload',
    description:
      'The agent reserves room, and gathers the chunks that the cluster has; for a limited token, those that it has brought. It answers with the plan, or after 10 s without it.',
    ...ONE,
    ...BYTES,
    responses: { 200: json('The upload.', uploadInfo) },
    errors: [...LOST, ...NO_ROOM],
    handle: async ({ parts, path, caller, raw }) =>
      ok(await (await parts.uploads()).setManifest(path.id, caller.signer, bodyOf(raw), await contentsOf({ parts, caller }))),
  }),
  route({
    method: 'GET',
    path: '/v1/uploads/{id}',
    operationId: 'showUpload',
    summary: 'Wait up to 10 s for the plan of an upload',
    ...ONE,
    responses: { 200: json('The upload.', uploadInfo) },
    errors: [...LOST, ...NO_ROOM],
    handle: async ({ parts, path, caller }) => ok(await (await parts.uploads()).show(path.id, caller.signer)),
  }),
  route({
    method: 'PUT',
    path: '/v1/uploads/{id}/chunks',
    operationId: 'putUploadChunks',
    summary: 'Send the missing chunks of a window, and prove the others',
    description: "The body has the bytes of the window's missing chunks, then BLAKE3 of the nonce and the bytes of its held chunks.",
    ...ONE,
    ...BYTES,
    query: z.strictObject({
      first: z
        .string()
        .regex(/^\d{1,8}$/)
        .describe('the first chunk of the window'),
      count: z
        .string()
        .regex(/^[1-9]\d{0,7}$/)
        .describe('the number of its chunks, which cover at most 16 MiB'),
    }),
    responses: { 200: json('The chunks are verified and written.', done) },
    errors: [...LOST, ...NO_ROOM, 'upload-mismatch'],
    async handle({ parts, path, query, caller, raw }) {
      await (await parts.uploads()).take(path.id, caller.signer, [Number(query.first), Number(query.count)], bodyOf(raw))
      return DONE
    },
  }),
  route({
    method: 'POST',
    path: '/v1/uploads/{id}/finish',
    operationId: 'finishUpload',
    summary: 'Make an uploaded content durable',
    description: 'Every chunk must have been sent or proved. The caller may then deliver the content by its id.',
    ...ONE,
    responses: { 200: json('The content is complete.', done) },
    errors: [...LOST, ...NO_ROOM, 'too-many-files'],
    async handle({ parts, path, caller }) {
      await parts.brought.note(caller, await (await parts.uploads()).finish(path.id, caller.signer))
      return DONE
    },
  }),
  route({
    method: 'DELETE',
    path: '/v1/uploads/{id}',
    operationId: 'endUpload',
    summary: 'End an upload',
    description: 'Until then its content is not evicted. The chunks of an unfinished one stay for the time of the option upload-keep.',
    ...ONE,
    responses: { 200: json('It has ended.', done) },
    errors: ['upload-not-found'],
    async handle({ parts, path, caller }) {
      await (await parts.uploads()).end(path.id, caller.signer)
      return DONE
    },
  }),
  route({
    method: 'POST',
    path: '/v1/path-facts',
    operationId: 'askAboutPath',
    role: 'deliver',
    readsPaths: true,
    summary: "Find out whether a path of the agent's machine is the caller's own",
    body: pathQuestion,
    responses: { 200: json('The facts that the caller may know.', pathFacts) },
    errors: ['path-not-found', 'path-not-readable', 'path-changed', 'path-holds-keys', 'rules-unusable', 'source-empty', 'usage'],
    async handle({ parts, body, caller }) {
      const mayRead = mayReadPaths(caller)
      const found = mayRead ? await findPath(body.path) : undefined
      const facts: PathFacts = { node: parts.agent().name, mayRead, found }
      if (found === undefined || body.read !== true) return ok(facts)
      return ok({ ...facts, contentId: await (await parts.uploads()).contentOfPath(body, found.isTree) })
    },
  }),
]

function bodyOf(request: IncomingMessage): UploadBody {
  const bytes = Number(request.headers['content-length'] ?? 0)
  return {
    bytes,
    async read() {
      const body = await readBody(request, bytes)
      if (body === undefined) throw fail('bad-request', { reason: 'it has no Content-Length' })
      // A short body lies in a pool of buffers, which must stay in this thread.
      return body.length === body.buffer.byteLength ? handOver(body, [body.buffer]) : body
    },
  }
}
