/**
 * The ways by which a session gets chunks: from a link, from a lane, by multicast, rebuilt on this node, or found on its disk.
 * Each hands them to the peer machine, and the verified ones go on to the store.
 */
import { MAX_DATA_BODY_BYTES, type SwarmMessage } from '../../../../core/swarm/frames.ts'
import type { PeerInput } from '../../../../core/swarm/peer-types.ts'
import { discard } from '../buffers/discard.ts'
import { Payload, Slab } from '../buffers/slabs.ts'
import type { TakenRun } from '../lanes/thread/run-receiver.ts'
import type { Run } from '../lanes/thread/run-records.ts'
import type { Link } from '../links/link.ts'
import { SuppliedBytes } from './supplied-bytes.ts'
import type { SessionState } from './swarm-session-host.ts'

type DataMessage = Extract<SwarmMessage, { type: 'data' }>

export class SessionIntake {
  /** Bytes that were rebuilt on this node. */
  suppliedBytes = 0
  /** Bytes of chunks that came by multicast. */
  multicastBytes = 0
  /** Called with each arriving chunk of a link or of multicast, as a view that is valid during the call. */
  onChunk: ((chunk: number, bytes: Uint8Array) => void) | undefined
  readonly #session: SessionState
  /** The bytes that the machine is looking at, whether they came compressed, and their sealed form if they came in one. */
  #payload: Payload | undefined
  #isCompressed = false
  #sealed: Payload | undefined
  #supplied: SuppliedBytes | undefined
  /** The supply brings only the chunks that are not on this disk. */
  #isSupplyPartial = false
  #supplyEndedAt = -Infinity
  /** From which chunk on missing ones come by multicast, or are made here; Infinity where none are. */
  readonly #heldFrom: { multicast: number; supplied: number } = { multicast: Infinity, supplied: Infinity }
  /** Chunks below this were looked for on this node's disk. */
  #searchedTo = 0
  /** Chunks that are still to be looked for there. */
  #unsearched: { readonly from: number; readonly upTo: number } | undefined

  constructor(session: SessionState) {
    this.#session = session
  }

  /** This node's disk was searched for all chunks that are known. */
  get isSearched(): boolean {
    return !this.#session.peer.options.canReuse || this.#searchedTo >= this.#session.view.knownChunks
  }

  /** This node makes the content itself, from an older build. */
  get isSupplied(): boolean {
    return this.#heldFrom.supplied < Infinity
  }

  /** Until when a partial supply has kept the peers from sending. Its maker decides how long it may take. */
  get heldUntil(): number {
    return !this.#isSupplyPartial ? -Infinity : this.isSupplied ? Infinity : this.#supplyEndedAt
  }

  fromLink(link: Link, message: DataMessage, slab: Slab, sealed?: Payload): void {
    const { view, peerBytes, io } = this.#session
    const { firstChunk, count, payload } = message
    const bytes = firstChunk + count > view.knownChunks ? payload.length : view.rangeBytes(firstChunk, count)
    peerBytes.add(link.name, 'receivedBytes', bytes)
    if (payload.length < bytes && bytes <= MAX_DATA_BODY_BYTES) this.#fromLinkCompressed(link, message, { firstChunk, count, bytes })
    else {
      slab.retain()
      this.#sealed = sealed
      this.#show({ type: 'message', from: link.name, message }, new Payload(payload, slab))
      this.#sealed = undefined
    }
    io.slowDown(link)
  }

  /** A malformed run is shown to the machine as it came. That finds wrong bytes in it, and drops the peer. */
  #fromLinkCompressed(link: Link, message: DataMessage, run: Run): void {
    const { peer, compression } = this.#session
    const plain = compression.decompress(message.payload, run) ?? new Payload(message.payload)
    const before = peer.status().receivedBytes
    this.#isCompressed = true
    this.#show({ type: 'message', from: link.name, message: { ...message, payload: plain.bytes } }, plain)
    this.#isCompressed = false
    const newBytes = peer.status().receivedBytes - before
    if (newBytes > 0) compression.verified(run, message.payload, newBytes)
  }

  /** A lane has verified these runs, and written the good ones. */
  fromLane({ name }: Link, runs: readonly TakenRun[]): void {
    const session = this.#session
    const now = session.host.now()
    for (const { firstChunk, count, bytes, wrongChunk } of runs) {
      session.peerBytes.add(name, 'receivedBytes', bytes)
      try {
        if (wrongChunk < 0) session.stored.noteWritten(firstChunk, count)
      } catch (error) {
        return session.fail(error)
      }
      session.peer.handle({ type: 'received', from: name, firstChunk, count, wrongChunk }, now)
    }
    session.flush()
    session.arrivals.look()
  }

  /**
   * Takes unverified chunks that no neighbour sent. They are copied into a pooled slab. Fresh buffers would be kept for relaying until
   * they are old garbage, which is expensive for V8 (measured: a collection of the whole heap every 9 MB, a third of the CPU).
   */
  brought(firstChunk: number, count: number, parts: readonly Uint8Array[]): void {
    const slab = Slab.take(this.#session.view.rangeBytes(firstChunk, count))
    let end = 0
    for (const part of parts) {
      slab.buffer.set(part, end)
      end += part.length
    }
    const payload = new Payload(slab.buffer.subarray(0, end), slab)
    this.#show({ type: 'brought', firstChunk, count, payload: payload.bytes }, payload)
  }

  /** Begins a local supply of the content's bytes, and ends any earlier one. Peers are not asked until it ends. */
  supply(isPartial = false): SuppliedBytes {
    const { stored, peer, io, multicast } = this.#session
    this.#supplied?.end()
    this.#isSupplyPartial = isPartial
    const supplied = new SuppliedBytes({
      manifest: stored.manifest,
      isMissing: (chunk) => !peer.have.has(chunk),
      hold: (fromChunk) => {
        this.hold('supplied', fromChunk)
        if (fromChunk < Infinity) return
        this.#supplyEndedAt = this.#session.host.now()
        multicast?.supplyEnded(peer.status().haveBytes)
      },
      caughtUp: () => io.caughtUp(),
      spent: discard,
      bring: (firstChunk, count, parts) => {
        const before = peer.status().haveBytes
        this.brought(firstChunk, count, parts)
        this.suppliedBytes += peer.status().haveBytes - before
      },
    })
    this.#supplied = supplied
    multicast?.supplied()
    return supplied
  }

  /** Keeps peers from sending the chunks from `fromChunk` on; Infinity ends that. */
  hold(by: 'multicast' | 'supplied', fromChunk: number): void {
    this.#heldFrom[by] = fromChunk
    this.#session.handle({ type: 'hold', fromChunk: Math.min(this.#heldFrom.multicast, this.#heldFrom.supplied) })
    this.#search()
  }

  manifestGrew(): void {
    this.#supplied?.grew()
  }

  end(): void {
    this.#supplied?.end()
  }

  // ---- outputs ----

  write(firstChunk: number, count: number, written: Uint8Array): void {
    const { view, io, peer } = this.#session
    for (let chunk = firstChunk, at = 0; this.onChunk !== undefined && chunk < firstChunk + count; chunk++)
      this.onChunk(chunk, written.subarray(at, (at += view.rangeBytes(chunk, 1))))
    const sealed = written === this.#payload?.bytes ? this.#sealed : undefined
    if (sealed !== undefined && peer.owes(firstChunk)) io.keepSealed(firstChunk, count, sealed.retain())
    // Nobody asks a quiet peer for chunks, so it needs them only in the form in which its children get them.
    const isCached = !this.#isCompressed && (sealed === undefined || !peer.isQuiet)
    // Chunks that the machine held back until their manifest came are copies, and lie in no slab.
    io.write(firstChunk, count, this.#payload?.holding(written) ?? new Payload(written), isCached)
  }

  reuse(fromChunk: number, upTo: number): void {
    this.#unsearched = { from: this.#unsearched?.from ?? fromChunk, upTo }
    this.#search()
  }

  /** The machine keeps no view of the bytes. Its writes are carried out now, while the payload is held. */
  #show(input: PeerInput, payload: Payload): void {
    this.#payload = payload
    this.#session.handle(input)
    this.#payload = undefined
    payload.release()
  }

  /**
   * Searches this disk for chunks, but not while all of them are supplied locally: the search would read, hash and write the same bytes.
   */
  #search(): void {
    const { isEnded, peer, io } = this.#session
    if (this.#unsearched === undefined || (this.#heldFrom.supplied === 0 && !this.#isSupplyPartial) || isEnded) return
    const { from, upTo } = this.#unsearched
    this.#unsearched = undefined
    if (!peer.isDone) void io.reuse(from, upTo, (first, end) => this.#searched(first, end))
  }

  #searched(from: number, to: number): void {
    const { host, stored, peer, arrivals } = this.#session
    const { have } = stored
    for (let chunk = have.nextSet(from); chunk < to;) {
      const end = Math.min(have.nextClear(chunk), to)
      peer.handle({ type: 'stored', firstChunk: chunk, count: end - chunk }, host.now())
      chunk = have.nextSet(end)
    }
    this.#searchedTo = to
    this.#session.handle({ type: 'reused', upTo: to })
    arrivals.look()
  }
}
