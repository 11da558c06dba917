/** Routes of the cluster's catalog: moved names, pinned copies, export and import. */
import { once } from 'node:events'
import { z } from 'zod'
import { mustBeSeed } from '../../../deliveries/catalog/catalog-parts.ts'
import { exportCatalog } from '../../../deliveries/catalog/export-catalog.ts'
import { importCatalog } from '../../../deliveries/catalog/import-catalog.ts'
import { Names } from '../../../deliveries/catalog/moved-names.ts'
import { isContentId } from '../../../deliveries/contents/source-name.ts'
import { fail } from '../../../../system/errors.ts'
import type { ErrorCode } from '../../../../system/error-table.ts'
import { contentTypeOf, bodyPieces } from '../../../../system/serving/request-body.ts'
import { hasName, mustHaveName, namesFor } from '../content-rights.ts'
import { json, routesOf, ok } from '../route.ts'
import type { RouteReply, RouteRequest } from '../route.ts'
import {
  copies,
  copiesOrder,
  importResult,
  nameChange,
  nameCondition,
  nameInfo,
  nameList,
  nameOrder,
} from '../../../deliveries/catalog/catalog-api.ts'

const FILE_TYPE = 'application/x-ndjson'
const UNREACHABLE: readonly ErrorCode[] = ['keepers-unreachable', 'catalog-unreachable', 'catalog-refused', 'config-invalid']
const SHARED = { needsMembers: true } as const
const NAME = { ...SHARED, path: '/v1/names/{name}', hasSlashes: true, pathParams: { name: 'a name such as app:latest' } } as const
const COPIES = { ...SHARED, path: '/v1/contents/{id}/copies', pathParams: { id: 'a content id, or at least 8 digits of one' } } as const

const route = routesOf('catalog')

/** The rows for `/v1/names`, `/v1/catalog` and the copies of a content. */
export const CATALOG_ROUTES = [
  route({
    ...SHARED,
    method: 'GET',
    path: '/v1/names',
    operationId: 'listNames',
    role: 'read',
    summary: 'The names of the cluster',
    responses: { 200: json('All names.', nameList) },
    errors: UNREACHABLE,
    handle: async ({ parts, caller }) =>
      ok({ names: (await namesFor({ parts, caller }).list()).filter(({ name }) => hasName(caller, name)) }),
  }),
  route({
    ...NAME,
    method: 'GET',
    operationId: 'showName',
    role: 'read',
    summary: 'The content that a name stands for',
    responses: { 200: json('The name.', nameInfo) },
    errors: ['name-invalid', 'name-not-found', ...UNREACHABLE],
    async handle({ parts, path, caller }) {
      mustHaveName(caller, path.name)
      return ok(await namesFor({ parts, caller }).show(path.name))
    },
  }),
  route({
    ...NAME,
    method: 'PUT',
    operationId: 'setName',
    role: 'admin',
    summary: 'Set or move a name',
    description: 'A live member must hold the whole content. The name does not pin it. In a secured cluster only a seed changes names.',
    body: nameOrder,
    responses: { 200: json('It is set.', nameChange) },
    errors: [
      'name-invalid',
      'name-not-found',
      'name-moved',
      'usage',
      'content-not-found',
      'content-ambiguous',
      'seed-needed',
      ...UNREACHABLE,
    ],
    handle: async ({ parts, path, body, closed }) => ok(await new Names(parts.catalog).set(path.name, body, closed)),
  }),
  route({
    ...NAME,
    method: 'DELETE',
    operationId: 'removeName',
    role: 'admin',
    summary: 'Remove a name; its content stays',
    query: z.strictObject({ if: z.optional(nameCondition) }),
    responses: { 200: json('It is removed.', nameChange) },
    errors: ['name-invalid', 'name-not-found', 'name-moved', 'usage', 'seed-needed', ...UNREACHABLE],
    handle: async ({ parts, path, query }) => ok(await new Names(parts.catalog).remove(path.name, query.if)),
  }),
  route({
    ...COPIES,
    method: 'PUT',
    operationId: 'pinCopies',
    role: 'admin',
    summary: 'Make replicas fetch and pin a content',
    description: 'Answers when they have it. Copies that were made stay, also where there are too few.',
    body: copiesOrder,
    responses: { 200: json('The requested number of replicas have pinned it.', copies) },
    errors: ['content-not-found', 'content-ambiguous', 'too-few-copies', 'seed-needed'],
    handle: async (request) => ok(await request.parts.catalog.node.pins.pin(pinnedId(request), request.body.copies, request.closed)),
  }),
  route({
    ...COPIES,
    method: 'DELETE',
    operationId: 'unpinCopies',
    role: 'admin',
    summary: 'Let all live replicas evict a content again',
    responses: { 200: json('None of them has it pinned.', copies) },
    errors: ['content-not-found', 'content-ambiguous', 'keepers-unreachable', 'seed-needed'],
    handle: async (request) => ok(await request.parts.catalog.node.pins.unpin(pinnedId(request), request.closed)),
  }),
  route({
    ...SHARED,
    method: 'GET',
    path: '/v1/catalog',
    operationId: 'exportCatalog',
    role: 'admin',
    summary: 'The names, sources and ended deliveries of the cluster, as a file',
    description: 'It may hold signed URLs. Its last line counts the records; an answer without that line was cut.',
    responses: { 200: { description: 'One JSON object on each line.', contentType: FILE_TYPE } },
    errors: ['seed-needed', ...UNREACHABLE],
    handle: sendExport,
  }),
  route({
    ...SHARED,
    method: 'POST',
    path: '/v1/catalog',
    operationId: 'importCatalog',
    role: 'admin',
    summary: 'Merge the file of an export into the cluster',
    description: 'The file is checked whole before anything is taken. It replaces nothing that is newer.',
    bodyTypes: [FILE_TYPE],
    isEndless: true,
    responses: { 200: json('It is imported.', importResult) },
    errors: ['catalog-file-invalid', 'seed-needed', 'no-space', ...UNREACHABLE],
    async handle({ parts, raw }) {
      if (contentTypeOf(raw) !== FILE_TYPE) throw fail('bad-request', { reason: `its body is not ${FILE_TYPE}` })
      return ok(await importCatalog(parts.catalog, bodyPieces(raw)))
    },
  }),
]

function pinnedId({ parts, path: { id } }: RouteRequest<undefined, unknown, 'id'>): string {
  mustBeSeed(parts.catalog, 'pin copies')
  if (!isContentId(id)) throw fail('content-not-found', { id: id.slice(0, 100), where: 'on any live member' })
  return id.toLowerCase()
}

async function sendExport({ parts, response, closed }: RouteRequest): Promise<RouteReply> {
  const lines = await exportCatalog(parts.catalog)
  response.writeHead(200, { 'content-type': FILE_TYPE, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' })
  for (const line of lines) {
    // It rejects when the client has gone, which needs no answer.
    if (!response.write(line)) await once(response, 'drain', { signal: closed }).catch(() => undefined)
    if (closed.aborted) return undefined
  }
  response.end()
  return undefined
}
