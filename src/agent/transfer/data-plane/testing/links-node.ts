/** A node that is nothing but its connections, for tests: real sockets on loopback. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { TestContext } from 'node:test'
import { FRAME_TYPES, writeFrameHeader, type SwarmMessage } from '../../../../core/swarm/frames.ts'
import { Writer } from '../../../../core/wire/writer.ts'
import { HIGHEST_VERSION, PROTOCOL_VERSION } from '../../../../core/swarm/links/link-frames.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import type { Payload } from '../buffers/slabs.ts'
import type { Link } from '../links/link.ts'
import { Links } from '../links/links.ts'
import { RateLimit } from '../rates/rate-limit.ts'
import { INITIAL_STATE } from '../rest/saved-state.ts'

/** The upper end of each link's window, bytes. */
export const WINDOW_BYTES: number = 256 * 1024

/** A node's connections, and the messages that came over them. */
export class LinksNode {
  readonly links: Links
  readonly downloadLimit: RateLimit = new RateLimit(0, () => 0)
  readonly timeouts: ManualClock = new ManualClock()
  readonly messages: SwarmMessage[] = []
  readonly closed: string[] = []
  room = 0
  receivedBytes = 0
  onSealed: (chunks: Uint8Array, sealed: Payload) => void = () => undefined
  address = ''
  last: Link | undefined
  onCall: (link: Link, frameType: number, body: Buffer) => void = () => undefined
  onLane: (connection: Link, token: string) => void = (connection) => connection.close('this node has no lanes')

  readonly joiners: Socket[] = []
  readonly refused: string[] = []

  private constructor(name: string, now: () => number, dialTimeoutMs: number, instance: string, trust: TrustMaterial | undefined) {
    this.links = new Links({
      self: () => ({ name, address: this.address, instance: Buffer.alloc(16, instance) }),
      minWindowBytes: 64 * 1024,
      maxWindowBytes: WINDOW_BYTES,
      dialTimeoutMs,
      onOutbound: (_purpose, { socket }) => socket.destroy(),
      counts: { ...INITIAL_STATE.stats },
      downloadLimit: this.downloadLimit,
      offsite: { of: () => undefined },
      now,
      timeouts: this.timeouts,
      trust,
      strangers: { serve: async (socket) => void this.joiners.push(socket), noteRefused: (_address, reason) => this.refused.push(reason) },
      owner: {
        onLane: (connection, token) => this.onLane(connection, token),
        onHello: (link) => (this.last = link),
        onMessage: (_link, _swarmId, message, _slab, sealed) => {
          if (message.type === 'data' && sealed !== undefined) this.onSealed(message.payload, sealed)
          if (message.type === 'data') this.receivedBytes += message.payload.length
          else this.messages.push(message)
        },
        onCall: (...call) => this.onCall(...call),
        onRoom: () => this.room++,
        onClose: (_link, reason) => this.closed.push(reason),
      },
    })
  }

  static async open(
    t: TestContext,
    name: string,
    now: () => number = () => performance.now(),
    dialTimeoutMs: number = 600_000,
    instance: string = name,
    trust?: TrustMaterial,
  ): Promise<LinksNode> {
    const node = new LinksNode(name, now, dialTimeoutMs, instance, trust)
    node.address = `127.0.0.1:${await node.links.listen('127.0.0.1', 0)}`
    t.after(() => node.links.close())
    return node
  }
}

/** Resolves once the condition holds. */
export async function until(what: string, condition: () => boolean): Promise<void> {
  for (let tries = 0; !condition(); tries++) {
    assert.ok(tries < 5000, `it never happened: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
}

/** A frame as it is written. */
export function frame(frameType: number, body: Uint8Array, channel: number = 0): Buffer {
  const bytes = Buffer.alloc(8 + body.length)
  writeFrameHeader(bytes, 0, body.length, frameType, channel)
  bytes.set(body, 8)
  return bytes
}

/** The first frame of a node with this name. */
export function hello(name: string, version: number = PROTOCOL_VERSION, meant = ''): Buffer {
  const body = new Writer(64)
  body.varint(version)
  body.text(name)
  body.text('127.0.0.1:1')
  body.bytes(Buffer.alloc(16, name))
  body.text(meant)
  body.varint(HIGHEST_VERSION)
  return frame(FRAME_TYPES.hello, body.finish())
}

/** Opens a raw connection to a node, and writes the given bytes. */
export async function speakTo(node: LinksNode, t: TestContext, ...bytes: Uint8Array[]): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port: Number(node.address.split(':')[1]) })
  t.after(() => socket.destroy())
  socket.on('error', () => undefined)
  await once(socket, 'connect')
  for (const piece of bytes) socket.write(piece)
  return socket
}
