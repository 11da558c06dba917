/**
 * A receiver's side of multicast for one content. It waits for the invitation that a ticket announced, joins the session, unpacks its
 * blocks, and returns to the swarm when the session ends.
 *
 * While a session brings chunks, the peer machine is held: it requests nothing and gets nothing unasked, so no chunk comes twice. Every
 * wait is bounded. The ticket limits the wait for the invitation, and the session's machine ends a dead session (`silent`, `unreached`).
 * The hold also ends after some seconds in which known chunks are missing and none comes.
 *
 * The peer machine verifies the chunks like those of a neighbour. The origin (`multicast-origin.ts`) chooses the receivers and the chunks,
 * and the session's machine (core/multicast) gets the datagrams across. docs/specs/11-multicast-transfer.md.
 */
import { ContentAssembler, type AssemblerOutput } from '../../../../core/multicast/payload/content-assembler.ts'
import { decodeBlock } from '../../../../core/multicast/payload/content-block.ts'
import { REPEATS_FOR_LATE } from '../../../../core/multicast/payload/needs.ts'
import { decodeInvitation } from '../../../../core/multicast/packets/invitation.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import { formatAddress } from '../../../../system/network/addresses.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { discard } from '../buffers/discard.ts'
import { keyById } from '../../multicast/session/session-cipher.ts'
import type { ReceiverHandle } from '../../multicast/session/session-client.ts'
import { isSessionGroup } from '../../multicast/session/groups.ts'
import type { ReceiverEvent, SessionBlock } from '../../multicast/session/session-protocol.ts'
import { blocksIn, isCompressedBlock } from './compressed-blocks.ts'
import type { IntakeHost } from './multicast-hosts.ts'
import { LARGEST_SLAB_BYTES } from '../buffers/slabs.ts'

/** If known chunks are missing and none comes for this long, the swarm takes over, although the session is alive. */
const STALLED_MS = 2500
const LOOK_MS = 500
/** A sender that is heard for this long and has sent no welcome does not get this node's feedback. Several joins go out in that time. */
const UNANSWERED_MS = 2000

type Chunks = AssemblerOutput & { readonly type: 'chunks' }

interface Joined {
  readonly sessionId: string
  readonly startedAt: number
  /** The sender's address and port for feedback. */
  readonly sender: string
  /** Since when the session is heard without a welcome; Infinity before and after that time. */
  unansweredSince: number
  /** Bytes of chunks that came. */
  bytes: number
  /** The session repeats the chunks that were sent before this node joined. Otherwise they come by the swarm. */
  readonly isRepeating: boolean
  /** Earlier blocks were sent before this node joined. */
  firstBlock: number
  /** The first chunk that comes by the session, as far as can be told: blocks mostly have chunks in order. */
  firstChunk: number
  readonly assembler: ContentAssembler
  handle: ReceiverHandle | undefined
}

/** The multicast of one content that this node receives. */
export class MulticastIntake {
  /** This node has heard a session and asked to join it, and no session has welcomed it since. */
  isUnanswered = false
  readonly #host: IntakeHost
  #joined: Joined | undefined
  #heldFrom = Infinity
  #endWaiting: (() => void) | undefined
  #waitAgainMs = 0
  #endLooking: (() => void) | undefined
  #progressAt = 0
  #isEnded = false

  constructor(host: IntakeHost) {
    this.#host = host
  }

  /** Whether a session is joined or waited for. */
  get isActive(): boolean {
    return this.#joined !== undefined || this.#heldFrom < Infinity
  }

  /** An invitation is on its way: nothing is asked of others for so long. */
  expect(waitMs: number): void {
    if (this.#isEnded || this.#joined !== undefined || this.#host.isDone()) return
    this.#host.sessions.prepareReceiving(this.#host.content())
    this.#hold(0)
    this.#waitAgainMs = waitMs
    this.#wait(waitMs)
  }

  /** The origin can invite only over a link. So a running wait begins anew, once, when the link is there. */
  originUp(): void {
    if (this.#endWaiting !== undefined && this.#waitAgainMs > 0) this.#wait(this.#waitAgainMs)
    this.#waitAgainMs = 0
  }

  /** The origin's invitation; one that cannot be followed is left, and the swarm goes on. */
  invited(bytes: Uint8Array): void {
    const host = this.#host
    const invitation = decodeInvitation(bytes)
    if (isWireError(invitation) || this.#isEnded || host.isDone() || invitation.sessionId === this.#joined?.sessionId) return
    const key = invitation.keyId.length === 0 ? undefined : keyById(host.keys(), invitation.keyId)
    const isKeyMissing = invitation.keyId.length === 0 ? host.keys().length > 0 : key === undefined
    if (isKeyMissing || !isSessionGroup(invitation.group)) {
      host.log('warn', 'an invitation to a multicast session was not followed', {
        logCode: 'multicast-invitation-refused',
        reason: isKeyMissing ? 'the session uses a different gossip key, or none' : `${invitation.group} is not a group for sessions`,
      })
      host.decline()
      return this.#release()
    }
    this.#leave()
    const joined: Joined = {
      sessionId: invitation.sessionId,
      startedAt: host.now(),
      sender: formatAddress(invitation.sender, invitation.controlPort),
      unansweredSince: Infinity,
      bytes: 0,
      isRepeating: invitation.app[0] === REPEATS_FOR_LATE,
      firstBlock: 0,
      firstChunk: 0,
      assembler: new ContentAssembler(host),
      handle: undefined,
    }
    this.#joined = joined
    host.counts['multicast.receivedSessions']++
    this.#hold(0)
    void host.needs().then((app) => {
      if (this.#joined !== joined) return
      if (host.isDone()) return this.#over(joined, 'not needed any more')
      this.#progressAt = host.now()
      this.#look()
      const { group, groupPort, sender, controlPort, salt, sessionId, datagramBytes, blockSymbols } = invitation
      joined.handle = host.sessions.receive(
        {
          parameters: { sessionId, datagramBytes, blockSymbols },
          salt,
          key,
          group,
          port: groupPort,
          ttl: host.ttl,
          sender,
          controlPort,
          name: host.name,
          app,
          invited: invitation.invited,
          content: host.content(),
        },
        {
          event: (event) => this.#event(joined, event),
          failed: (error) => this.#failed(joined, error),
        },
      )
    })
  }

  /** The manifest knows more. */
  grew(): void {
    const joined = this.#joined
    if (joined !== undefined) this.#take(joined, joined.assembler.manifestGrew())
  }

  /** The content comes by another way. */
  leave(): void {
    if (!this.isActive) return
    this.#leave()
    this.#host.decline()
    this.#release()
  }

  end(): void {
    this.#isEnded = true
    this.#endWaiting?.()
    this.#endLooking?.()
    this.#leave()
  }

  // ---- events of the session ----

  #event(joined: Joined, event: ReceiverEvent): void {
    if (this.#joined !== joined) return
    switch (event.type) {
      case 'received':
        this.#host.counts['multicast.receivedBlocks'] += event.blocks.length
        this.#blocks(joined, event.blocks)
        if (event.isLent !== true) for (const { payload } of event.blocks) discard(payload)
        return
      case 'given-up':
        this.#host.counts['multicast.givenUpBlocks']++
        return this.#take(joined, joined.assembler.releasePieces())
      case 'heard':
        this.#progressAt = joined.unansweredSince = this.#host.now()
        return
      case 'welcomed':
        this.#progressAt = this.#host.now()
        joined.firstBlock = event.firstBlock
        joined.unansweredSince = Infinity
        this.isUnanswered = false
        return
      case 'complete':
        // The session has brought all its chunks. The swarm brings the rest.
        return this.#release()
      case 'ended':
        return this.#over(joined, event.reason, {
          blocks: event.status.blocks,
          ...(joined.firstBlock > 0 ? { missedBlocks: joined.firstBlock } : {}),
          givenUpBlocks: event.status.givenUpBlocks,
          lostPackets: event.status.lostPackets,
          overrunPackets: event.status.overrunPackets,
        })
    }
  }

  #blocks(joined: Joined, blocks: readonly SessionBlock[]): void {
    const chunks: Chunks[] = []
    for (const { block, payload } of blocks) {
      const isLate = block === joined.firstBlock && block > 0 && !joined.isRepeating
      if (isCompressedBlock(payload)) this.#compressedBlock(joined, payload, isLate)
      else chunks.push(...this.#assemble(joined, payload, isLate))
    }
    this.#bring(joined, chunks)
  }

  /** Its blocks are brought one by one, so only one of them is in memory. */
  #compressedBlock(joined: Joined, payload: Uint8Array, isLate: boolean): void {
    let isFirst = true
    for (const { block, share } of blocksIn(payload)) {
      this.#bring(joined, this.#assemble(joined, block, isLate && isFirst), share)
      discard(block)
      isFirst = false
    }
  }

  /** `isLate`: it is the first block of a node that has missed earlier ones. */
  #assemble(joined: Joined, payload: Uint8Array, isLate: boolean): Chunks[] {
    if (isLate) this.#cameLate(joined, payload)
    const outputs = joined.assembler.addBlock(payload)
    // A malformed block comes from a faulty member of the group. The other blocks are still used.
    return isWireError(outputs) ? [] : this.#acceptManifest(outputs)
  }

  #take(joined: Joined, outputs: readonly AssemblerOutput[]): void {
    this.#bring(joined, this.#acceptManifest(outputs))
  }

  /** Takes the pieces of the manifest, and gives the chunks. */
  #acceptManifest(outputs: readonly AssemblerOutput[]): Chunks[] {
    const chunks: Chunks[] = []
    for (const output of outputs) {
      if (output.type === 'manifest') this.#host.acceptManifest(output.piece)
      else chunks.push(output)
    }
    return chunks
  }

  /** Passes chunks on in as few runs as possible. Each run costs the peer machine and the store about as much as 100 KB of data. */
  #bring(joined: Joined, chunks: readonly Chunks[], share = 1): void {
    if (chunks.length === 0) return
    const bytes = chunks.reduce((sum, run) => sum + run.bytes.length, 0)
    this.#progressAt = this.#host.now()
    this.#host.counts['multicast.receivedBytes'] += bytes
    joined.bytes += bytes
    // The session had stalled, and now brings chunks again.
    if (this.#heldFrom === Infinity && !this.#host.isDone()) this.#hold(joined.firstChunk)
    for (const runs of consecutive(chunks)) {
      const [{ firstChunk }] = runs
      this.#bringRuns(runs, share)
      // One chunk that is wrong spoils all that is brought with it.
      if (runs.length > 1 && this.#host.isMissing(firstChunk)) for (const run of runs) this.#bringRuns([run], share)
    }
  }

  #bringRuns(runs: readonly [Chunks, ...Chunks[]], share: number): void {
    const count = runs.reduce((sum, { lengths }) => sum + lengths.length, 0)
    this.#host.bring(
      runs[0].firstChunk,
      count,
      runs.map(({ bytes }) => bytes),
      share,
    )
  }

  // ---- holding the peer machine ----

  #hold(fromChunk: number): void {
    if (fromChunk === this.#heldFrom) return
    this.#heldFrom = fromChunk
    this.#host.hold(fromChunk)
  }

  /** Leaves the chunks that were sent before this node joined to the swarm, which fetches them while the session brings the rest. */
  #cameLate(joined: Joined, payload: Uint8Array): void {
    const segments = decodeBlock(payload)
    if (isWireError(segments)) return
    let first = Infinity
    for (const segment of segments) {
      if (segment.type === 'chunks') first = Math.min(first, segment.firstChunk)
      // If a chunk began in the previous block, its beginning is missing.
      if (segment.type === 'chunk-part') first = Math.min(first, segment.offset === 0 ? segment.chunk : segment.chunk + 1)
    }
    if (first === Infinity) return
    joined.firstChunk = first
    if (this.#heldFrom < Infinity) this.#hold(first)
  }

  #wait(waitMs: number): void {
    this.#endWaiting?.()
    this.#endWaiting = this.#host.after(waitMs, () => {
      this.#endWaiting = undefined
      if (this.#joined === undefined) this.#hold(Infinity)
    })
  }

  #release(): void {
    this.#endWaiting?.()
    this.#endWaiting = undefined
    this.#hold(Infinity)
  }

  /** Looks now and then whether the session still brings something. */
  #look(): void {
    this.#endLooking?.()
    this.#endLooking = this.#host.after(LOOK_MS, () => {
      if (this.#joined === undefined) return
      this.#noteUnanswered(this.#joined)
      if (this.#host.knownChunks > 0 && !this.#host.isLacking()) this.#progressAt = this.#host.now()
      else if (this.#host.now() - this.#progressAt > STALLED_MS) this.#hold(Infinity)
      this.#look()
    })
  }

  #noteUnanswered({ unansweredSince, sender }: Joined): void {
    if (this.isUnanswered || this.#host.now() - unansweredSince < UNANSWERED_MS) return
    this.isUnanswered = true
    this.#host.log('warn', 'a multicast session is heard, but its sender does not answer; probably a firewall drops the feedback', {
      logCode: 'multicast-unanswered',
      sender,
    })
  }

  // ---- the end ----

  #failed(joined: Joined, error: PolycastError): void {
    if (this.#joined !== joined) return
    this.#host.log('warn', `a multicast session cannot be received: ${error.message}`, {
      logCode: 'multicast-receiving-failed',
      session: joined.sessionId,
      code: error.code,
    })
    this.#over(joined, error.code)
  }

  #over(joined: Joined, reason: string, fields: Record<string, unknown> = {}): void {
    this.#joined = undefined
    this.#endLooking?.()
    if (reason !== 'complete') this.#host.decline()
    const durationMs = Math.round(this.#host.now() - joined.startedAt)
    this.#host.log('info', 'a multicast session ended here', {
      session: joined.sessionId,
      reason,
      bytes: joined.bytes,
      durationMs,
      ...fields,
    })
    this.#release()
  }

  #leave(): void {
    const joined = this.#joined
    if (joined === undefined) return
    this.#joined = undefined
    this.#endLooking?.()
    joined.handle?.leave()
  }
}

/** Groups consecutive chunks, up to `LARGEST_SLAB_BYTES` in each group. */
function consecutive(chunks: readonly Chunks[]): [Chunks, ...Chunks[]][] {
  const groups: [Chunks, ...Chunks[]][] = []
  let next = -1
  let bytes = 0
  for (const run of chunks.toSorted((a, b) => a.firstChunk - b.firstChunk)) {
    bytes += run.bytes.length
    const group = groups.at(-1)
    if (group !== undefined && run.firstChunk === next && bytes <= LARGEST_SLAB_BYTES) group.push(run)
    else {
      groups.push([run])
      bytes = run.bytes.length
    }
    next = run.firstChunk + run.lengths.length
  }
  return groups
}
