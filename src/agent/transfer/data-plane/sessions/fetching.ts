/**
 * Brings contents here by their tickets: it finds the content's head, makes a place in the store, joins the swarm and reports progress.
 * It also answers other nodes that ask for a head.
 */
import type { Manifest } from '../../../../core/content/index.ts'
import { fail, withDamage } from '../../../../system/errors.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { Reservation } from '../../../../system/memory/reservation.ts'
import { fetchingBytes } from '../buffers/memory-needs.ts'
import { NO_PROGRESS, type Caller, type CompletedTransfer, type FetchOptions, type ProgressListener, type Ticket } from '../plane-types.ts'
import { headOf, manifestOf } from '../content-heads.ts'
import type { TreeInputs } from '../publishing/tree-inputs.ts'
import type { Unchecked } from '../links/swarm-calls.ts'
import type { Session } from './session.ts'
import { isWhole, type SwarmSessions } from './swarm-sessions.ts'
import type { NodeParts } from '../node-parts.ts'

export interface FetchingHost extends NodeParts {
  readonly sessions: SwarmSessions
  readonly trees: TreeInputs
  /** Called when the fetch of a content begins. `isNeeded` says whether the content is still being fetched. */
  readonly onFetch?: (ticket: Ticket, isNeeded: () => boolean) => void
}

/** The node, for the parts that are built on its transfers. */
export type TransferParts = FetchingHost & { readonly fetching: Fetching }

/** For a content shorter than this, fetching it is quicker than reading the files at its destination. */
const MIN_SURVEYED_BYTES = 1024 * 1024

interface RunningTransfer {
  readonly swarmId: string
  readonly joining: Promise<Session>
  readonly onProgress: ProgressListener
  readonly memory: Reservation
  /** Set once `joining` has resolved. */
  session?: Session
}

export class Fetching {
  /** By swarm id, the address of the tracker that is being asked for the content's head. */
  readonly askedTrackers: Map<string, string> = new Map()
  readonly #host: FetchingHost
  readonly #transfers: Set<RunningTransfer> = new Set()

  constructor(host: FetchingHost) {
    this.#host = host
  }

  /** Resolves once the content is whole and synced. See `DataPlane.fetch`. */
  async fetch(ticket: Ticket, options: FetchOptions, onProgress: ProgressListener, signal: AbortSignal): Promise<CompletedTransfer> {
    const release = this.#host.store().need(ticket.swarmId)
    if (options.orderId !== undefined) this.#host.store().looksAhead.claim(options.orderId)
    try {
      for (;;) {
        const completed = await this.#fetchInSession(ticket, options, onProgress, signal)
        if (completed !== undefined) return completed
      }
    } finally {
      release()
    }
  }

  /**
   * Fetches in the swarm's session, which all tickets of that swarm share.
   * Returns undefined if the session has ended for a reason that does not concern this ticket.
   */
  async #fetchInSession(
    ticket: Ticket,
    options: FetchOptions,
    onProgress: ProgressListener,
    signal: AbortSignal,
  ): Promise<CompletedTransfer | undefined> {
    const memory = new Reservation(this.#host.budget, this.#host.sessions.isUrgent(ticket.swarmId) ? 'high' : 'normal')
    // While a transfer waits for memory it has no session. So no peer depends on it, and it cannot stall.
    const joining = memory.run(() => this.join(ticket, options, signal, memory), signal)
    const transfer: RunningTransfer = { swarmId: ticket.swarmId, joining, onProgress, memory }
    this.#transfers.add(transfer)
    this.#host.wake()
    try {
      const session = await transfer.joining
      transfer.session = session
      this.#host.onFetch?.(ticket, () => !session.isFinished && !session.isEnded)
      // A session that is finished already got its bytes for an earlier transfer.
      const before = session.isFinished ? session.progress() : NO_PROGRESS
      const stopUsing = session.use()
      try {
        await session.completed(signal)
      } catch (error) {
        const { refusedBy } = session.peers
        const isOfAnother = refusedBy !== undefined && !ticket.trackers.includes(refusedBy)
        if (signal.aborted || !(session.isReplaced || isOfAnother)) throw error
        return undefined
      } finally {
        stopUsing(signal.aborted)
      }
      // A member that already had the content has not met the tracker. It connects now, so that it can relay to the order's other members.
      if (options.orderId !== undefined) void session.peers.contact.connect()
      const progress = session.progress()
      const contentId = session.stored.manifest.contentId()
      const receivedBytes = progress.receivedBytes - before.receivedBytes
      return {
        contentId: contentId === undefined ? session.swarmId : Buffer.from(contentId).toString('hex'),
        totalBytes: progress.haveBytes,
        receivedBytes,
        savedBytes: progress.savedBytes - before.savedBytes,
        multicastBytes: progress.multicastBytes - before.multicastBytes,
        // A chunk can come from a peer and from this disk at the same time. It then counts as received.
        reusedBytes: Math.min(progress.reusedBytes - before.reusedBytes, Math.max(0, progress.haveBytes - receivedBytes)),
      }
    } finally {
      this.#transfers.delete(transfer)
      memory.release()
    }
  }

  /** The session of a ticket's swarm: the running one, or a new one. Errors: content-not-found, and those of the store. */
  async join(
    ticket: Ticket,
    { isForImages, dest, needsPass = false }: FetchOptions,
    signal: AbortSignal,
    memory?: Reservation,
  ): Promise<Session> {
    const { sessions, passes, store, address, options } = this.#host
    const { swarmId, pass, multicastWaitMs } = ticket
    const trackers = ticket.trackers.filter((tracker) => tracker !== address())
    if (needsPass && pass === undefined && passes !== undefined) throw sessions.notHere(swarmId)
    const isNewPass = pass !== undefined && passes?.has(swarmId, pass) === false
    const told = isNewPass ? await this.#takePass({ ...ticket, pass }, trackers, needsPass, signal) : undefined
    const found = store().find(swarmId)
    await found?.recovered()
    const isHere = found !== undefined && (await isWhole(found))
    // One fetch has to bring all damaged chunks. The check may also discard the content.
    if (!isHere && found?.selfCheck !== undefined) await unlessAborted(found.selfCheck, signal)
    const stored = store().find(swarmId) && found
    const running = sessions.get(swarmId)
    // A session finishes only once, even if chunks were lost just before that.
    const isOutdated = running?.isFinished === true && stored?.isComplete === false
    if (!isHere && (running?.hasLost === true || isOutdated)) running.giveUp()
    const isUnderWay = running?.isEnded === false
    // The ticket names only this node, so nobody would bring the missing chunks.
    if (!isHere && !isUnderWay && trackers.length === 0 && ticket.trackers.length > 0)
      throw withDamage(sessions.notHere(swarmId), stored?.info().damage)
    if (stored !== undefined) {
      if (!isHere && !isUnderWay) {
        await memory?.need(fetchingBytes(stored.manifest, options.threads))
        await stored.location.readyForFetch(dest)
        stored.setDestination({ dest, present: await this.#survey(dest, stored.manifest, signal) })
      }
      return sessions.open(stored, false, trackers, { swarmId, multicastWaitMs })
    }
    const manifest = told ?? (await this.#manifestBy(ticket, trackers, signal))
    await memory?.need(fetchingBytes(manifest, options.threads))
    const present = await this.#survey(dest, manifest, signal)
    const created = await store().create(manifest, { name: ticket.name, diskBytes: ticket.diskBytes, isForImages, dest, present })
    return sessions.open(created, false, trackers, { swarmId, multicastWaitMs })
  }

  /** The pending session of a transfer that was just ordered; undefined if no transfer of this swarm is at that stage. */
  joining(swarmId: string): Promise<Session> | undefined {
    return [...this.#transfers].find((transfer) => transfer.swarmId === swarmId && transfer.session === undefined)?.joining
  }

  /** Whether a transfer of this swarm waits for memory. */
  lacksMemory(swarmId: string): boolean {
    return [...this.#transfers].some((transfer) => transfer.swarmId === swarmId && transfer.memory.isWaiting)
  }

  /** Whether `tick` has anything to do. */
  get isBusy(): boolean {
    return this.#transfers.size > 0
  }

  /** Reports the progress of each transfer. */
  tick(): void {
    for (const { session, onProgress, memory } of this.#transfers) {
      if (session !== undefined) onProgress(session.progress(), session.isWaitingForDisk)
      else if (memory.isWaiting) onProgress(NO_PROGRESS, true)
    }
  }

  /** The head of a content, in base64. A caller without the swarm's pass gets the same error as for a content that is not here. */
  serveHead(asked: Unchecked<'swarm.head'>, from: Caller): string {
    const { sessions, passes, store } = this.#host
    const swarmId = String(asked.swarmId)
    if (passes?.admits(from.name, swarmId, Buffer.from(String(asked.proofs), 'hex')) === false) throw sessions.notHere(swarmId)
    const manifest = store().find(swarmId)?.manifest
    const head = manifest && headOf(manifest, swarmId)
    if (head === undefined) throw sessions.notHere(swarmId)
    return head
  }

  /** The chunks of the files at a destination, if they are worth reading. */
  async #survey(dest: string | undefined, manifest: Manifest, signal: AbortSignal): ReturnType<TreeInputs['survey']> {
    const { expectedBytes = 0 } = manifest
    if (dest === undefined || expectedBytes < MIN_SURVEYED_BYTES) return undefined
    return (await this.#host.store().hasUnknownFiles(dest, expectedBytes)) ? this.#host.trees.survey(dest, manifest, signal) : undefined
  }

  /** Keeps the pass of a ticket once the ticket has led to the content's head. A content that is whole here may do without. */
  async #takePass(
    ticket: Ticket & { pass: string },
    trackers: readonly string[],
    isNeeded: boolean,
    signal: AbortSignal,
  ): Promise<Manifest | undefined> {
    try {
      const manifest = await this.#manifestBy(ticket, trackers, signal)
      this.#host.passes?.add(ticket.swarmId, ticket.pass)
      return manifest
    } catch (error) {
      if (isNeeded || this.#host.store().find(ticket.swarmId)?.info().state !== 'complete') throw error
      return undefined
    }
  }

  async #manifestBy(ticket: Ticket, trackers: readonly string[], signal: AbortSignal): Promise<Manifest> {
    const { swarmId, header } = ticket
    const head = header === undefined ? await this.#askHead(ticket, trackers, signal) : Buffer.from(header, 'base64')
    const manifest = manifestOf(head, Buffer.from(swarmId, 'hex'))
    if (manifest === undefined) throw fail('bad-request', { reason: `the ticket's header is not that of ${swarmId}` })
    return manifest
  }

  /** Header or root of a content, from the first tracker that has it. */
  async #askHead({ swarmId, pass }: Ticket, trackers: readonly string[], signal: AbortSignal): Promise<Uint8Array> {
    const { calls, passes, dial } = this.#host
    let last: unknown = fail('content-not-found', { id: swarmId, where: 'on the nodes that its ticket names' })
    for (const address of trackers) {
      this.askedTrackers.set(swarmId, address)
      try {
        const link = await dial(address)
        const proofs = passes && Buffer.from(passes.proofsFor(link.name, swarmId, pass)).toString('hex')
        const answer = await calls.ask(link, 'swarm.head', { swarmId, proofs }, signal)
        if (typeof answer === 'string') return Buffer.from(answer, 'base64')
      } catch (error) {
        last = error
      } finally {
        this.askedTrackers.delete(swarmId)
      }
    }
    throw last
  }
}
