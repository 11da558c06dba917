/** Describes this node's part in a swarm for the dashboard: its chunks, and the bytes that it has exchanged with each peer. */
import type { Bitfield } from '../../../../core/lib/bitfield.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { PeerExchange, SwarmDetail } from '../plane-types.ts'
import type { Session } from '../sessions/session.ts'

/** Peers in a description: those with the most bytes. */
const MAX_LISTED_PEERS = 32
/** A description divides the chunks into so many parts. */
const MAX_PARTS = 128
/** Ended sessions whose description is kept. The oldest one goes first. */
const MAX_ENDED = 128

export class SwarmDetails {
  /** The descriptions of ended sessions, by swarm id. */
  readonly ended: Map<string, SwarmDetail>

  /** Takes over the descriptions of an earlier thread. */
  constructor(ended: ReadonlyMap<string, SwarmDetail>) {
    this.ended = new Map(ended)
  }

  /** Keeps the description of a session that ends, because people look at a node after it has failed. */
  keep(session: Session): void {
    // The parts of a stream end all the time, and would push the deliveries out.
    if (session.peer.options.isLive === true) return
    // A later session that moved nothing would hide how the content came here.
    if (session.peerBytes.byName.size === 0 && this.ended.has(session.swarmId)) return
    remember(this.ended, session.swarmId, describe(session), MAX_ENDED)
  }

  /** Describes the running session of a swarm, or else its last one. */
  of(swarmId: string, running: Session | undefined): SwarmDetail | undefined {
    return running === undefined ? this.ended.get(swarmId) : describe(running)
  }
}

function describe(session: Session): SwarmDetail {
  const { have } = session.peer
  const peers = [...session.peerBytes.byName]
    .map(([name, counts]): PeerExchange => ({ name, ...counts }))
    .toSorted((a, b) => b.receivedBytes + b.sentBytes - a.receivedBytes - a.sentBytes)
  return {
    chunkCount: have.length,
    haveChunks: have.count,
    parts: chunkParts(have),
    multicastBytes: session.intake.multicastBytes,
    reusedBytes: session.reusedBytes,
    peers: peers.slice(0, MAX_LISTED_PEERS),
    unlistedPeers: Math.max(0, peers.length - MAX_LISTED_PEERS),
  }
}

/** See `SwarmDetail.parts`. */
export function chunkParts(have: Bitfield): string {
  const partCount = Math.min(MAX_PARTS, have.length)
  let digits = ''
  for (let part = 0; part < partCount; part++) {
    const first = Math.floor((part * have.length) / partCount)
    const end = Math.floor(((part + 1) * have.length) / partCount)
    let here = 0
    for (let chunk = first; chunk < end; chunk++) if (have.has(chunk)) here++
    digits += here === end - first ? 9 : Math.ceil((8 * here) / (end - first))
  }
  return digits
}
