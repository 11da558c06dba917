/** The parts of another node's chain that come here by their swarms, and which of their batches are on this disk. */
import { Bitfield } from '../../../core/lib/bitfield.ts'
import type { Batch } from '../../../core/live/batch.ts'
import type { FollowedPart } from '../../transfer/data-plane/live/live-plane.ts'
import type { Chain, ChainHost, Stored } from './chain.ts'
import { batchesOf, type SharedPart } from './chain-messages.ts'
import { partProof, type Proofs } from './signing/proofs.ts'

interface Part {
  readonly id: string
  readonly shared: SharedPart
  /** Undefined until the head or a batch reveals it. */
  firstBatch: number | undefined
  fromChunk: number
  readonly have: Bitfield
  bytes: number
  /** When it was joined, or brought its last batch. */
  movedAt: number
  /** Undefined once it is not followed any more. */
  swarm: FollowedPart | undefined
}

/** A swarm that has brought nothing for this time is not waited for. */
const STILL_MS = 2000
/** A part that the head no longer names is left after this time without a batch. Until then, others may still get batches from here. */
const LEAVE_MS = 10_000

export class FollowedParts {
  readonly #host: ChainHost
  readonly #chain: Chain
  readonly #onBatch: (batch: Batch) => void
  /** In the order in which they were joined. */
  readonly #parts: Map<string, Part> = new Map()

  constructor(host: ChainHost, chain: Chain, onBatch: (batch: Batch) => void) {
    this.#host = host
    this.#chain = chain
    this.#onBatch = onBatch
  }

  /** Whether a swarm that the head names has ended here, as it does when the disk is full. */
  get isBroken(): boolean {
    return this.#chain.head.parts.some(
      ({ ticket }) => this.#parts.has(ticket.swarmId) && this.#parts.get(ticket.swarmId)!.swarm === undefined,
    )
  }

  has({ ticket }: SharedPart): boolean {
    return this.#parts.has(ticket.swarmId)
  }

  /** Joins the swarm of a part for the batches from a number on, unless it was joined before. */
  follow(shared: SharedPart, from: number): void {
    const { ticket, firstBatch } = shared
    const { calls, live, time } = this.#host
    const known = this.#parts.get(ticket.swarmId)
    const publisher = calls.member(this.#chain.publisher)
    if (known !== undefined) known.firstBatch ??= firstBatch
    if (known !== undefined || publisher === undefined) return
    const fromChunk = Math.max(0, from - (firstBatch ?? from))
    const swarm = live.follow({ ...ticket, trackers: [calls.addressOf(publisher)] }, fromChunk, (chunk, bytes) =>
      this.#came(part, chunk, bytes),
    )
    const part: Part = { id: ticket.swarmId, shared, firstBatch, fromChunk, have: new Bitfield(0), bytes: 0, movedAt: time.now(), swarm }
    this.#parts.set(part.id, part)
    this.#chain.note(
      swarm.ended.finally(() => (part.swarm = undefined)),
      'chain-swarm-ended',
      'a swarm has ended here; asking for its batches instead',
    )
  }

  /** Batches before this one are not wanted from swarms any more. */
  skipTo(number: number): void {
    const present = this.#partOf(number)
    if (present === undefined) return
    for (const { firstBatch = Infinity, swarm } of this.#parts.values()) if (firstBatch < present.firstBatch!) swarm?.stop()
    present.fromChunk = Math.max(present.fromChunk, number - present.firstBatch!)
    present.swarm?.skipTo(present.fromChunk)
  }

  /** The state of the swarm that is to bring a batch; undefined where there is none. */
  swarmOf(number: number): 'moving' | 'still' | undefined {
    const part = this.#partOf(number)
    if (part?.swarm === undefined) return undefined
    const chunk = number - part.firstBatch!
    if (chunk < part.fromChunk || part.have.has(chunk)) return undefined
    return this.#host.time.now() - part.movedAt < STILL_MS ? 'moving' : 'still'
  }

  stored(number: number): Stored | undefined {
    let first: Stored | undefined
    for (const { id, firstBatch = 0, have } of this.#parts.values()) {
      const chunk = have.nextSet(number - firstBatch)
      if (chunk < have.length && firstBatch + chunk < (first?.number ?? Infinity)) first = { number: firstBatch + chunk, part: id, chunk }
    }
    return first
  }

  /** Gives consecutive batches that have come by swarm their segments as proofs. This is done only when another node asks for them. */
  async prove(batches: readonly Batch[], proofs: Proofs): Promise<void> {
    const lacking = batches.filter((batch) => proofs.of(batch) === undefined)
    for (const [part, group] of Map.groupBy(lacking, ({ number }) => this.#partOf(number))) {
      if (part?.shared.signature === undefined) continue
      const chunkOf = ({ number }: Batch): number => number - part.firstBatch!
      const segments = await this.#host.live.segments(part.id, chunkOf(group[0]!), chunkOf(group.at(-1)!) + 1)
      let next = 0
      for (const { bytes, end } of segments) {
        const proof = partProof(part.shared, bytes)
        while (next < group.length && chunkOf(group[next]!) < end) proofs.keep(group[next++], proof)
      }
    }
  }

  /** Leaves the swarms that are over, and removes parts by the same limits as the publisher. */
  sweep(): void {
    const { head, publisher } = this.#chain
    const named = this.#host.directory.isUp(publisher) ? head.parts.map(({ ticket }) => ticket.swarmId) : []
    let bytes = this.#host.heldBytes(head.epoch)
    for (const part of [...this.#parts.values()].toReversed()) {
      bytes += part.bytes
      if (named.includes(part.id)) continue
      const restedMs = this.#host.time.now() - part.movedAt
      if (restedMs > LEAVE_MS) part.swarm?.stop()
      if (bytes > this.#host.keepBytes || restedMs > Math.max(LEAVE_MS, head.keepMs)) this.#remove(part)
    }
  }

  /** Leaves all swarms, and removes their parts. */
  clear(): void {
    for (const part of this.#parts.values()) this.#remove(part)
  }

  #came(part: Part, chunk: number, bytes: Uint8Array): void {
    const [batch] = batchesOf([bytes])
    if (batch === undefined) return
    part.firstBatch = batch.number - chunk
    part.have.grow(Math.max(part.have.length, chunk + 1))
    part.have.set(chunk)
    part.bytes += bytes.length
    part.movedAt = this.#host.time.now()
    this.#onBatch(batch)
  }

  /** The last part that begins with this batch or before it. */
  #partOf(number: number): Part | undefined {
    let found: Part | undefined
    for (const part of this.#parts.values())
      if (part.firstBatch !== undefined && part.firstBatch <= number && part.firstBatch >= (found?.firstBatch ?? 0)) found = part
    return found
  }

  #remove({ id, swarm }: Part): void {
    this.#parts.delete(id)
    swarm?.stop()
    const removed = Promise.allSettled([swarm?.ended]).then(() => this.#host.live.remove(id))
    this.#chain.note(removed, 'chain-not-cleaned', 'an old part was not removed')
  }
}
