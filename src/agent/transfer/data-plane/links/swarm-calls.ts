/**
 * The calls between nodes that the data plane answers itself, with their parameters. They have no schemas, because zod would cost this
 * thread 13 MB. So a handler gets the fields as `Unchecked`, and the caller gets the answer as `unknown`.
 */
export interface SwarmCalls {
  /** Asks for the header or root of a content, in base64. */
  'swarm.head': { swarmId: string; proofs: string | undefined }
  /** Tells a tracker of a peer that sent wrong bytes (docs/specs/02-swarm.md §6). */
  'swarm.accuse': { swarmId: string; peer: string }
  /** Tests a peer's spare capacity (docs/specs/02-swarm.md §6). The answer is false if the peer limits its download rate. */
  'swarm.probe': { padding: string }
  /** Asks the other end to send each priority at no more than these bytes/s (docs/specs/24-sharing.md §4). */
  'swarm.pace': { low: number; normal: number; high: number }
  /** Asks for the queue on the other end's own downlink, ms (docs/specs/24-sharing.md §3). */
  'swarm.queue': Record<string, never>
  /** Tells a neighbour the priority at which this node fetches a content, if it does (docs/specs/24-sharing.md). */
  'swarm.priority': { swarmId: string; priority: string | undefined }
  /** Asks an origin to multicast a content at no more than this rate. The answer is a `LimitAnswer` (docs/specs/24-sharing.md). */
  'swarm.group-pace': { swarmId: string; bytesPerSec: number }
  /** Opens a bundle. The answer says whether the receiver accepts it. */
  'swarm.lanes': { swarmId: string; token: string }
  /** Ends a bundle, and gives the caller's total of bytes. The answer is the other end's total. */
  'swarm.lanes-end': { token: string; bytes: number }
  /** Asks for more parallel connections. The answer says whether the receiver accepts them (docs/specs/25-links.md §3). */
  'swarm.parallel': { token: string; count: number }
  /** Asks an outbound member of the same site to take part in a swarm. The answer says whether it does. */
  'swarm.share': { swarmId: string; trackers: readonly string[]; pass: string | undefined }
  /** Asks the other end to close the link, if it has sent exactly this many frames of contents and calls (docs/specs/25-links.md §1). */
  'swarm.close': { frames: number }
}

export type Unchecked<Name extends keyof SwarmCalls> = Partial<Record<keyof SwarmCalls[Name], unknown>>

export const SWARM_CALL_TIMEOUTS_MS: Readonly<Record<keyof SwarmCalls, number>> = {
  'swarm.head': 10_000,
  'swarm.accuse': 10_000,
  'swarm.probe': 10_000,
  'swarm.pace': 10_000,
  'swarm.queue': 10_000,
  'swarm.priority': 10_000,
  'swarm.group-pace': 10_000,
  'swarm.lanes': 30_000,
  'swarm.lanes-end': 30_000,
  'swarm.parallel': 10_000,
  'swarm.share': 10_000,
  'swarm.close': 10_000,
}
