/** Routes of live streams: sources put them, players get them. */
import type { ServerResponse } from 'node:http'
import { TLSSocket } from 'node:tls'
import { z } from 'zod'
import { afterGap, END_PACKET, END_PACKET_HEADER, GAP_PACKET } from '../../../../core/live/ts-packets.ts'
import { formatAddress } from '../../../../system/network/addresses.ts'
import { fail, type PolycastError } from '../../../../system/errors.ts'
import type { Screen } from '../../../live/streams/viewer.ts'
import { mayDo } from '../../../security/access/token-limits.ts'
import { requireLive } from '../live-rights.ts'
import { channelList } from '../channel-list.ts'
import { beginEndless } from '../endless-answer.ts'
import { isOpen, requireOpen } from '../play-listener.ts'
import { withPlayerToken } from '../player-token.ts'
import { json, routesOf, ok } from '../route.ts'
import type { RouteRequest } from '../route.ts'
import { bodyPieces } from '../../../../system/serving/request-body.ts'
import { sentStream, streamList } from '../../../live/streams/stream-api.ts'
import { agoOf, durationOf } from '../query-times.ts'

const TRANSPORT_STREAM = 'video/mp2t'
const MIN_KEEP_MS = 30_000
/** TCP keep-alive notices after about this time that a source's machine has lost power. */
const KEEP_ALIVE_MS = 5000
const PROBE_MS = 500
const optional = z.optional
const yes = z.enum(['true', 'false'])

const route = routesOf('streams')

/** The rows for `/v1/streams` and `/live`. */
export const STREAM_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/streams',
    operationId: 'listStreams',
    role: 'read',
    isOpenToLive: true,
    summary: 'The streams of the cluster, with their sources and viewers',
    responses: { 200: json('By name.', streamList) },
    async handle({ parts, caller: { signer } }) {
      const { streams } = await (await parts.live()).streams.list()
      return ok({
        streams: streams.filter(({ name }) => mayDo(signer?.identity, 'sendStreams', name) || mayDo(signer?.identity, 'playStreams', name)),
      })
    },
  }),
  sourceRoute('PUT', 'sendStream'),
  sourceRoute('POST', 'postStream'),
  route({
    method: 'GET',
    path: '/live/{file}',
    operationId: 'playStream',
    role: 'read',
    isOpenToLive: true,
    isForPlayers: true,
    takesPlayerToken: true,
    summary: 'Play a stream',
    pathParams: { file: 'NAME.ts: the stream, from a key frame on. NAME.m3u8: the same as HLS. channels.m3u: a list of all that are live' },
    // Players add parameters of their own.
    query: z.object({
      from: optional(z.string().describe('for NAME.ts: begin this long ago, such as 2m, or at a time as in RFC 3339')),
      gaps: optional(z.string().describe('with from: true passes over parts that are gone, or whose node is down')),
    }),
    headers: {
      [END_PACKET_HEADER]: "true: null packets in NAME.ts mark missed parts and the stream's end, which an answer that is cut off lacks",
    },
    responses: { 200: { description: 'The stream, or a list.', contentType: TRANSPORT_STREAM } },
    errors: ['stream-invalid', 'stream-not-found', 'stream-not-ready', 'recording-incomplete', 'member-unreachable', 'not-open'],
    handle: (request) => play(request).then(() => undefined),
  }),
]

function sourceRoute<Method extends 'PUT' | 'POST'>(method: Method, operationId: string) {
  return route({
    method,
    path: '/v1/streams/{name}',
    operationId,
    role: 'admin',
    isOpenToLive: true,
    takesPlayerToken: true,
    needsMembers: true,
    summary: method === 'PUT' ? 'Send a live stream' : 'Send a live stream by POST, as ffmpeg does by default',
    description: 'The body is an MPEG transport stream of any length, as `ffmpeg -f mpegts` sends it.',
    pathParams: { name: 'up to 48 letters, digits, dots, hyphens and underscores' },
    query: z.strictObject({
      keep: optional(z.string().describe('how far players can go back: 10m by default, 30s at the least')),
      paced: optional(yes.describe('read it only as fast as it plays, as a file has to be')),
      program: optional(
        z
          .string()
          .regex(/^[1-9]\d{0,4}$/)
          .describe('the number of the one programme of a multiplex to keep'),
      ),
      standby: optional(yes.describe('while another source is live, drop the body; take over when that one ends or falls silent')),
    }),
    headers: { 'polycast-may-resume': 'true: the end of the body may be a crash of the encoder, so viewers wait 30 s for the next source' },
    bodyTypes: [TRANSPORT_STREAM],
    isEndless: true,
    responses: { 200: json('The source has ended.', sentStream) },
    errors: ['stream-invalid', 'stream-taken', 'stream-unreadable', 'stream-unplayable', 'too-many-topics', 'no-space', 'quota-exceeded'],
    handle: async ({ parts, path, query, raw, response, caller, closed }) => {
      requireLive({ parts, caller }, 'sendStreams', path.name)
      const isPaced = query.paced === 'true'
      const options = {
        keepMs: Math.max(MIN_KEEP_MS, durationOf('keep', query.keep ?? '10m')),
        isPaced,
        program: query.program === undefined ? undefined : Number(query.program),
        isStandby: query.standby === 'true',
        mayResume: raw.headers['polycast-may-resume'] === 'true',
        // A live source is read to its last byte. A file must not play on without its sender.
        signal: isPaced ? closed : undefined,
      }
      raw.socket.setKeepAlive(true, KEEP_ALIVE_MS)
      // The sender's close waits behind minutes of a file in the sockets' buffers. A write to a closed socket reveals it.
      const probing = isPaced && raw.headers.expect !== undefined ? setInterval(() => response.writeContinue(), PROBE_MS) : undefined
      try {
        return ok(await (await parts.live()).streams.send(path.name, bodyPieces(raw), options))
      } finally {
        clearInterval(probing)
      }
    },
  })
}

async function play({
  parts,
  path,
  query,
  raw,
  response,
  caller,
  play: rules,
  playerToken,
}: RouteRequest<{ from?: string; gaps?: string }, undefined, 'file'>): Promise<void> {
  const { streams } = await parts.live()
  const sendList = (type: string, list: string): void => sendWhole(response, type, [Buffer.from(withPlayerToken(list, playerToken))])
  if (path.file === 'channels.m3u') {
    const names = streams.channels().filter((name) => isOpen(rules, 'streams', name) && mayDo(caller.signer?.identity, 'playStreams', name))
    const { localAddress = '', localPort = 0 } = raw.socket
    const own = { scheme: raw.socket instanceof TLSSocket ? 'https' : 'http', authority: formatAddress(localAddress, localPort) }
    return sendList('audio/x-mpegurl; charset=utf-8', channelList(names, raw.headers, own))
  }
  const [, name, segment, kind] = /^([^~]+)(?:~(\d{1,15}))?\.(ts|m3u8)$/.exec(path.file) ?? []
  if (name === undefined) throw fail('bad-request', { reason: 'it asks for none of NAME.ts, NAME.m3u8 and channels.m3u' })
  requireOpen(rules, 'streams', name)
  requireLive({ parts, caller }, 'playStreams', name)
  if (kind === 'm3u8') {
    const { forwarded, 'x-forwarded-for': client = forwarded, 'user-agent': program } = raw.headers
    const player = [raw.socket.remoteAddress, client, program].join(' ').slice(0, 300)
    return sendList('application/vnd.apple.mpegurl', await streams.playlist(name, player))
  }
  if (segment !== undefined) return sendWhole(response, TRANSPORT_STREAM, await streams.segment(name, Number(segment)))
  const backMs = query.from === undefined ? undefined : agoOf('from', query.from)
  const listed = await streams.find(name, backMs !== undefined)
  if (raw.method === 'HEAD' || raw.socket.destroyed) {
    beginEndless(response, TRANSPORT_STREAM)
    return void response.end()
  }
  await new Promise<void>((begun, refuse) => {
    const screen = screenOf(response, begun, (error) => refuse(error ?? fail('stream-not-found', { name })))
    const viewer = backMs === undefined ? streams.view(listed, screen) : streams.record(listed, screen, backMs, query.gaps === 'true')
    response.on('drain', () => viewer.resume()).on('close', () => viewer.end())
  })
}

/** The answer begins with the first piece. Until then an error can still be the answer. */
function screenOf(response: ServerResponse, begun: () => void, refuse: (error?: PolycastError) => void): Screen {
  const hasEndPacket = response.req.headers[END_PACKET_HEADER] === 'true'
  let isGapMarked = false
  return {
    get isFull() {
      return response.writableNeedDrain
    },
    show({ tables, packets }, _batch, entry) {
      if (!response.headersSent) {
        if (hasEndPacket) response.setHeader(END_PACKET_HEADER, 'true')
        beginEndless(response, TRANSPORT_STREAM)
        begun()
      }
      if (entry !== undefined && tables.length > 0) response.write(tables)
      response.write(entry === 'gap' ? afterGap(packets) : packets)
      isGapMarked = false
    },
    missed() {
      if (hasEndPacket && !isGapMarked) response.write(GAP_PACKET)
      isGapMarked = true
    },
    end(error) {
      if (!response.headersSent) return response.destroyed ? begun() : refuse(error)
      // An answer that is cut off tells the player that this was not the stream's end.
      if (error === undefined) response.end(hasEndPacket ? END_PACKET : undefined)
      else response.destroy()
    },
  }
}

function sendWhole(response: ServerResponse, contentType: string, parts: readonly Uint8Array[]): void {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  response.writeHead(200, {
    'content-type': contentType,
    'content-length': length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  })
  for (const part of parts) response.write(part)
  response.end()
}
