/** Routes of the dashboard: its page, and the board that the page and `polycast top` show. */
import { z } from 'zod'
import type { BoardUpdate } from '../../../operations/board/board-data.ts'
import { json, routesOf, ok } from '../route.ts'
import type { RouteReply, RouteRequest } from '../route.ts'
import { answer } from '../../../schemas/named-objects.ts'

const anyObject = z.record(z.string(), z.unknown())
const boardUpdate = answer(
  'BoardUpdate',
  'The board, or its changes. The shape of the board belongs to the dashboard and may change with each version.',
  {
    cursor: z.string().describe('for the next request; it counts once'),
    board: z.optional(anyObject.describe('the whole board, if the request had no cursor that is still known')),
    changes: z.optional(anyObject.describe('a JSON Merge Patch (RFC 7396) for the board of the cursor')),
  },
)

const UNCHANGED = { description: 'The browser has this version already.', contentType: 'text/plain' }

const route = routesOf('operation')

/** The rows for `/`, `/dashboard` and `/v1/board`. */
export const DASHBOARD_ROUTES = [
  route({
    method: 'GET',
    path: '/',
    operationId: 'showDashboard',
    role: 'none',
    summary: 'The page of the dashboard',
    description: 'It holds no data. In a secured cluster it asks its user for a token.',
    responses: { 200: { description: 'The page.', contentType: 'text/html' }, 304: UNCHANGED },
    handle: (request) => sendFile('index.html', request),
  }),
  route({
    method: 'GET',
    path: '/dashboard/{file}',
    operationId: 'showDashboardFile',
    role: 'none',
    summary: 'The script, the style sheet or the icon of the dashboard',
    pathParams: { file: 'page.js, page.css or icon.svg' },
    responses: { 200: { description: 'The file, with its own media type.', contentType: 'text/javascript' }, 304: UNCHANGED },
    errors: ['route-not-found'],
    handle: (request) => sendFile(request.path.file, request),
  }),
  route({
    method: 'GET',
    path: '/v1/board',
    operationId: 'showBoard',
    role: 'read',
    summary: 'All that the dashboard shows, or its changes since the last request',
    query: z.strictObject({
      cursor: z.string().max(64).optional().describe('from the last answer'),
      delivery: z.string().min(1).max(128).optional().describe('the delivery to show; by default the newest that runs, or the newest'),
      node: z.string().min(1).max(255).optional().describe('a node to show with its peers, its receipt and its chunks'),
    }),
    responses: { 200: json('The board, or its changes.', boardUpdate as z.ZodType as z.ZodType<BoardUpdate>) },
    handle: async ({ parts, query: { cursor, ...focus }, caller }) => ok(await parts.board.update(focus, cursor, caller.signer)),
  }),
]

async function sendFile(name: string, { raw, response }: Pick<RouteRequest, 'raw' | 'response'>): Promise<RouteReply> {
  const { sendPageFile } = await import('../../../operations/board/page-files.ts')
  await sendPageFile(name, raw, response)
  return undefined
}
