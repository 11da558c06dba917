/** Answers with a content's bytes, whole or as a range. The content may be complete or still arriving. */
import { piecesOf } from '../../deliveries/contents/pieces.ts'
import { writeBytes } from '../../deliveries/contents/write-bytes.ts'
import type { ContentInfo } from '../../transfer/store/content-info.ts'
import { fail, serialiseError } from '../../../system/errors.ts'
import { parseRange } from '../../../system/serving/range-header.ts'
import type { ApiParts, RouteReply, RouteRequest } from './route.ts'

/** Looks up a content of this node by its id or a prefix of it. Errors: content-not-found, content-ambiguous. */
export async function contentOf(parts: ApiParts, id = ''): Promise<ContentInfo> {
  const info = /^[0-9a-f]{8,64}$/i.test(id) ? await parts.dataPlane.content(id.toLowerCase()) : undefined
  if (info === undefined) throw fail('content-not-found', { id, where: 'here' })
  return info
}

/**
 * Answers with the bytes, and waits for those that are still to come. The head is sent only once the first bytes are here.
 * Errors: as `contentOf`, content-incomplete.
 */
export async function readContent({ parts, path, raw, response, closed }: RouteRequest<undefined, undefined>): Promise<RouteReply> {
  const { id, state, mediaType, name, totalBytes } = await contentOf(parts, path['id'])
  const etag = `"${id}"`
  const ifRange = raw.headers['if-range']
  const wanted = ifRange === undefined || ifRange === etag ? raw.headers.range : undefined
  // A content of unknown length can only be sent whole.
  const range = totalBytes === undefined ? ({ kind: 'whole' } as const) : parseRange(wanted, totalBytes)
  if (range.kind === 'unsatisfiable') {
    response.setHeader('content-range', `bytes */${totalBytes}`)
    const error = serialiseError(fail('bad-request', { reason: `the content has ${totalBytes} bytes, and none in the range asked for` }))
    return { status: 416, json: { error } }
  }
  const [first, end] = range.kind === 'part' ? [range.first, range.last + 1] : [0, totalBytes ?? Infinity]
  // A complete content has no bytes to wait for.
  const arriving = state === 'complete' ? undefined : closed
  const pieces = piecesOf(
    (offset, length) => parts.dataPlane.read(id, offset, length, arriving),
    first,
    end,
    (offset) => parts.dataPlane.pieceEnds(id, offset),
  )
  try {
    let next = await pieces.next()
    response.writeHead(range.kind === 'part' ? 206 : 200, {
      'content-type': /^[\w.+-]+\/[\w.+-]+$/.test(mediaType) ? mediaType : 'application/octet-stream',
      ...(totalBytes === undefined ? {} : { 'content-length': end - first, 'accept-ranges': 'bytes' }),
      etag,
      // Never shown as a page of the agent's own origin, whatever it holds.
      'content-disposition': `attachment; filename*=UTF-8''${encodeURIComponent(name).replaceAll("'", '%27')}`,
      'content-security-policy': 'sandbox',
      ...(range.kind === 'part' ? { 'content-range': `bytes ${first}-${end - 1}/${totalBytes}` } : {}),
    })
    for (; next.done !== true; next = await pieces.next()) {
      if (closed.aborted || !(await writeBytes(response, next.value))) return undefined
    }
    response.end()
  } catch (error) {
    if (closed.aborted) return undefined
    // If the head has been sent, the client sees a body that ends early.
    if (response.headersSent) response.destroy()
    throw error
  }
  return undefined
}
