/** An outbound member that speaks the protocol of a standing link, and keeps nothing of the view that it is sent. */
import { randomBytes } from 'node:crypto'
import { PROTOCOL } from '../../dist/agent/cluster/membership/protocol.js'
import { versionsWith } from '../../dist/agent/cluster/gossip/protocol-versions.js'
import { LinkSeal } from '../../dist/agent/transfer/data-plane/links/link-seal.js'
import { BUCKETS } from '../../dist/core/gossip/outbound/cluster-view.js'
import { encodeListing } from '../../dist/core/gossip/outbound/listing.js'
import { decodeOutboundMessage, encodeOutboundMessage } from '../../dist/core/gossip/outbound/outbound-messages.js'
import { HEARTBEAT_MS } from '../../dist/core/gossip/outbound/outbound-types.js'
import { POLYCAST_TAG } from '../../dist/core/gossip/polycast-tag.js'
import { FRAME_HEADER_BYTES, FRAME_TYPES } from '../../dist/core/swarm/frames.js'
import { decodeLinkBody, encodeLinkFrame, frameOf, HIGHEST_VERSION, PROTOCOL_VERSION } from '../../dist/core/swarm/links/link-frames.js'
import { LinkSilence } from '../../dist/core/swarm/links/link-silence.js'
import { outboundAddress } from '../../dist/core/lib/outbound-address.js'

const ROWS_TYPE = encodeOutboundMessage({ type: 'rows', bucket: undefined, rows: [] })[0]

export class LightMember {
  /** Why its link has ended; undefined while it lasts. */
  problem
  /** The calls that the seed has made to it, which it does not answer. */
  calls = 0
  #name
  #site
  #seal
  #socket
  #silence
  #rest = Buffer.alloc(0)
  /** How many bytes of the current `rows` frame are still to be skipped. */
  #skipBytes = 0
  #onInStep

  constructor(name, site, material) {
    this.#name = name
    this.#site = site
    this.#seal = new LinkSeal(material)
  }

  get receivedBytes() {
    return this.#socket.bytesRead
  }

  /** Resolves when the seed has sent its whole view, or the link has ended. */
  link(seed) {
    const { socket } = this.#seal.dial(seed, undefined, 'standing')
    this.#socket = socket.setNoDelay()
    socket.on('error', ({ message }) => (this.problem ??= message)).on('data', (bytes) => this.#read(bytes))
    const self = { name: this.#name, address: outboundAddress(this.#name), instance: randomBytes(16) }
    socket.write(encodeLinkFrame({ type: 'hello', version: PROTOCOL_VERSION, highest: HIGHEST_VERSION, self, meant: '' }))
    return new Promise((resolve) => {
      this.#onInStep = resolve
      socket.once('close', () => resolve((this.problem ??= 'the connection has ended')))
    })
  }

  /**
   * Pings the seed as an agent does. Unlike an agent, it never gives up on the seed, because the delay may be in the bench's own process.
   */
  look(now) {
    const found = this.#silence?.look(true, now) ?? 'nothing'
    if (found !== 'ask') return
    this.#silence.asked(now)
    this.#socket.write(encodeLinkFrame({ type: 'ping', token: new Uint8Array(8) }))
  }

  close() {
    this.#socket?.destroy()
  }

  #read(part) {
    if (this.#silence !== undefined) this.#silence.heardAt = performance.now()
    let bytes = this.#rest.length === 0 ? part : Buffer.concat([this.#rest, part])
    for (;;) {
      const skipped = Math.min(this.#skipBytes, bytes.length)
      this.#skipBytes -= skipped
      bytes = bytes.subarray(skipped)
      if (bytes.length < FRAME_HEADER_BYTES) break
      const [frameBytes, frameType] = [FRAME_HEADER_BYTES + bytes.readUInt32BE(0), bytes[4]]
      const isRows = frameType === FRAME_TYPES.gossip && bytes[FRAME_HEADER_BYTES] === ROWS_TYPE
      if (!isRows && bytes.length < frameBytes) break
      if (frameType === FRAME_TYPES.gossip) this.#silence.used(performance.now())
      if (!isRows) this.#take(frameType, bytes.subarray(FRAME_HEADER_BYTES, frameBytes))
      this.#skipBytes = frameBytes
    }
    this.#rest = Buffer.from(bytes)
  }

  #take(frameType, body) {
    if (frameType === FRAME_TYPES.call) return void this.calls++
    const message = frameType === FRAME_TYPES.gossip ? decodeOutboundMessage(body) : decodeLinkBody(frameType, body)
    if (message.type === 'hello') this.#greet()
    else if (message.type === 'ping') this.#socket.write(encodeLinkFrame({ type: 'pong', token: message.token }))
    else if (message.type === 'pong') this.#silence.answered(performance.now())
    else if (message.type === 'page-end' && message.isLast) this.#onInStep()
    else if (message.type === 'page-end') this.#send({ type: 'more' })
    else if (message.type === 'bye' || message.type === 'refusal') this.problem ??= message.reason ?? message.cause
  }

  #greet() {
    this.#silence = new LinkSilence(performance.now(), HEARTBEAT_MS.member)
    this.#silence.answered(performance.now())
    const member = {
      ...{ address: Uint8Array.of(127, 0, 0, 1), port: 0, status: 'alive', incarnation: 1, versions: versionsWith(PROTOCOL) },
      tags: new Map(Object.entries({ [POLYCAST_TAG]: '7947', role: 'till', shop: this.#site })),
      outbound: { site: this.#site, seenAddress: '', start: Date.now() },
    }
    this.#send({ type: 'hello', listing: encodeListing(member, 0), lan: '', missedMs: 0, hashes: new Array(BUCKETS).fill(0), entries: [] })
  }

  #send(message) {
    this.#socket.write(frameOf(FRAME_TYPES.gossip, encodeOutboundMessage(message)))
  }
}
