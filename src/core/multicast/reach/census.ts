/** Counts the nodes of a link as one node hears them, and finds those that should beat fast. docs/specs/10-reach.md §3. */
import type { HeardPeer } from './heard-peer.ts'

export interface Census {
  /** Nodes that are heard, by any path. */
  readonly count: number
  /** The highest count of peers that any of them reports. */
  readonly told: number
  /** How many of the nodes with the lowest hashes are lower than this node. */
  readonly lower: number
  /** The highest hash among the other nodes that should beat fast; Infinity if all should. */
  readonly highestBeater: number
}

/** Counts the peers that were heard recently, in one pass. */
export function takeCensus(peers: Iterable<HeardPeer>, node: number, fastNodes: number, now: number): Census {
  let count = 0
  let told = 0
  const lowest: number[] = []
  for (const peer of peers) {
    if (!peer.isFresh(now)) continue
    count++
    told = Math.max(told, peer.beacon.peers)
    if (lowest.length === fastNodes && peer.node > lowest.at(-1)!) continue
    lowest.push(peer.node)
    lowest.sort((a, b) => a - b)
    lowest.length = Math.min(lowest.length, fastNodes)
  }
  return {
    count,
    told,
    lower: lowest.filter((other) => other < node).length,
    highestBeater: lowest.length < fastNodes ? Infinity : lowest.at(-1)!,
  }
}
