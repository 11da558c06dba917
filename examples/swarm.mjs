// An origin, its tracker and four receivers relay a content in one process, in virtual time: node examples/swarm.mjs
//
// A real driver sends the messages over sockets (`encodeFrame`), and takes its `content` from a manifest of polycast/content.
import { randomBytes } from 'node:crypto'
import { Bitfield, Random, SwarmPeer, SwarmTracker } from 'polycast/swarm'

const CHUNKS = 256
const CHUNK_BYTES = 4096
const STEP_MS = 5
const RECEIVERS = ['a', 'b', 'c', 'd']

const source = randomBytes(CHUNKS * CHUNK_BYTES)
const slice = (bytes, first, count) => bytes.subarray(first * CHUNK_BYTES, (first + count) * CHUNK_BYTES)
// All nodes know the chunks from the start here, so no manifest has to travel.
const content = {
  ...{ knownChunks: CHUNKS, isComplete: true, runChunks: 4 },
  rangeBytes: (_first, count) => count * CHUNK_BYTES,
  verify: (first, count, payload) => (slice(source, first, count).equals(payload) ? -1 : first),
  acceptManifest: () => undefined,
  manifestParts: (next, hasHead, hasSeal) => ({ parts: [], next, hasHead, hasSeal }),
}

const nodes = new Map(['origin', ...RECEIVERS].map((id) => [id, makeNode(id, id === 'origin')]))
const tracker = new SwarmTracker({
  ...{ originId: 'origin', originAddress: 'origin', originZone: '' },
  ...{ runChunks: content.runChunks, runBytes: content.runChunks * CHUNK_BYTES, random: new Random('tracker') },
})

function makeNode(id, isOrigin) {
  const options = { id, address: id, zone: '', content, isOrigin, canReuse: false, random: new Random(id) }
  const peer = new SwarmPeer(options, isOrigin ? Bitfield.full(CHUNKS) : new Bitfield(CHUNKS), 0)
  return { id, peer, file: isOrigin ? source : Buffer.alloc(source.length), sentBytes: 0 }
}

/** Carries out one output of a node's machine. */
function carryOut({ id, peer, file }, output, now) {
  if (output.type === 'send') nodes.get(output.to).peer.handle({ type: 'message', from: id, message: output.message }, now)
  if (output.type === 'announce') tracker.handle({ type: 'announce', from: id, message: output.message }, now)
  if (output.type === 'write') slice(file, output.firstChunk, output.count).set(output.payload)
  if (output.type === 'connect' && !peer.neighbours.has(output.id)) {
    peer.handle({ type: 'neighbour-up', id: output.id }, now)
    nodes.get(output.id).peer.handle({ type: 'neighbour-up', id }, now)
  }
}

/** Each link carries one run in a step. */
function upload(node, to, now) {
  const range = node.peer.nextUpload(to, now)
  if (range === undefined) return
  const payload = slice(node.file, range.firstChunk, range.count)
  node.sentBytes += payload.length
  nodes.get(to).peer.handle({ type: 'message', from: node.id, message: { type: 'data', ...range, payload } }, now)
}

for (let now = 0; RECEIVERS.some((id) => !nodes.get(id).file.equals(source)); now += STEP_MS) {
  for (const node of nodes.values()) {
    node.peer.handleTimeout(now)
    for (const output of node.peer.drain()) carryOut(node, output, now)
    for (const to of node.peer.neighbours.keys()) upload(node, to, now)
  }
  for (const { to, message } of tracker.drain()) nodes.get(to).peer.handle({ type: 'message', from: 'origin', message }, now)
}
const copies = (nodes.get('origin').sentBytes / source.length).toFixed(2)
process.stdout.write(`${RECEIVERS.length} receivers have the content; the origin sent ${copies} copies\n`)
