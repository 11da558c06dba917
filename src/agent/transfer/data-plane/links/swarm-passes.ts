/**
 * Passes keep a swarm of a secured cluster to the members that were given a ticket (docs/specs/14-access.md §4).
 *
 * The id of a content is no secret: it stands in logs and receipts. So the node that makes a ticket adds a pass, and a peer proves that it
 * has one when it opens a channel. A proof holds for one pair of names, so the peer that sees it cannot use it.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { MAX_PROOFS, PROOF_BYTES } from '../../../../core/swarm/frames.ts'
import { remember } from '../../../../core/lib/remember.ts'

/** Swarms whose passes are kept; the one that was used longest ago goes first. */
const MAX_SWARMS = 16_384

/** The pass that a node gives out for a swarm, in hex. It is made of the node's key, so it holds over restarts. */
export function ownPass(nodeKey: string, swarmId: string): string {
  return keyedHash(nodeKey, ['polycast pass 1', swarmId]).toString('hex')
}

/** The passes that one node has: its own, and those of its tickets. */
export class SwarmPasses {
  /** It changes if the node joins another cluster. */
  nodeKey: string
  /** The passes of tickets, by swarm id. */
  readonly given: Map<string, readonly string[]>
  readonly #self: string

  /** `given` is that of an earlier thread. */
  constructor(self: string, nodeKey: string, given: Iterable<[string, readonly string[]]> = []) {
    this.given = new Map(given)
    this.#self = self
    this.nodeKey = nodeKey
  }

  has(swarmId: string, pass: string): boolean {
    return pass === ownPass(this.nodeKey, swarmId) || this.given.get(swarmId)?.includes(pass) === true
  }

  /**
   * Keeps the pass of a ticket. A swarm has several where several nodes give out the content. The ticket must have led to the head of the
   * content first: anybody can make up a pass for an id, and would then be served by it.
   */
  add(swarmId: string, pass: string): void {
    const others = (this.given.get(swarmId) ?? []).filter((one) => one !== pass)
    remember(this.given, swarmId, [pass, ...others].slice(0, MAX_PROOFS - 1), MAX_SWARMS)
  }

  /** One proof for each pass, for one peer; with `only`, the proof of that pass alone. */
  proofsFor(peer: string, swarmId: string, only?: string): Uint8Array {
    return only === undefined ? Buffer.concat(this.#proofs(swarmId, this.#self, peer)) : keyedHash(only, [swarmId, this.#self, peer])
  }

  /** Whether a peer has proved a pass that this node has, too. */
  admits(peer: string, swarmId: string, proofs: Uint8Array): boolean {
    const expected = this.#proofs(swarmId, peer, this.#self)
    for (let at = 0; at + PROOF_BYTES <= Math.min(proofs.length, MAX_PROOFS * PROOF_BYTES); at += PROOF_BYTES)
      if (expected.some((one) => timingSafeEqual(one, proofs.subarray(at, at + PROOF_BYTES)))) return true
    return false
  }

  #proofs(swarmId: string, from: string, to: string): Buffer[] {
    const given = this.given.get(swarmId) ?? []
    if (given.length > 0) remember(this.given, swarmId, given, MAX_SWARMS)
    return [ownPass(this.nodeKey, swarmId), ...given].map((pass) => keyedHash(pass, [swarmId, from, to]))
  }
}

function keyedHash(key: string, words: readonly string[]): Buffer {
  return createHmac('sha256', key).update(JSON.stringify(words)).digest().subarray(0, PROOF_BYTES)
}
