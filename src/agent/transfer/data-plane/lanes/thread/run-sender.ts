/**
 * The sending end of a lane's connection. It sends the runs that the data plane queues, from the lane's memory or from the disk.
 * A run is read only when the kernel has taken the one before, so a long queue costs no memory.
 */
import type { Socket } from 'node:net'
import type { ByteLocation } from '../../../store/disk/file-ranges.ts'
import type { Payload } from '../../buffers/slabs.ts'
import type { RecordCipher } from '../../../../../system/native/record-cipher.ts'
import type { DetachedConnection } from '../../links/link.ts'
import type { LaneContent } from './lane-content.ts'
import { LaneSocket } from './lane-socket.ts'
import { encodeRun, type Run } from './run-records.ts'

/** Called for a run that could not be read. */
export type UnreadListener = (run: Run) => void

/** A run to send, and where it lies in case the lane does not have it in memory. */
export interface LocatedRun {
  readonly run: Run
  readonly location: ByteLocation
}

interface Queued extends LocatedRun {
  readonly held: Payload | undefined
}

/** The receiver sends nothing. The socket is read only to notice its end. */
const IGNORED = Buffer.alloc(256)

export class RunSender {
  /** Resolves with the reason for the connection's end. */
  readonly closed: Promise<string>
  readonly #content: LaneContent
  readonly #onUnread: UnreadListener
  readonly #socket: Socket
  readonly #cipher: RecordCipher | undefined
  readonly #queue: Queued[] = []
  #heldBytes = 0
  #isWriting = false

  constructor(content: LaneContent, connection: DetachedConnection, onUnread: UnreadListener, signal: AbortSignal) {
    const lane = new LaneSocket(connection, 'sender')
    const { socket, closed } = lane.open({ buffer: () => IGNORED, callback: () => true }, signal)
    this.#content = content
    this.#onUnread = onUnread
    this.#socket = socket
    this.#cipher = lane.cipher
    content.senders++
    this.closed = closed.finally(() => {
      if (--content.senders === 0) content.clear()
      for (const { held } of this.#queue.splice(0)) held?.release()
    })
  }

  queue(runs: readonly LocatedRun[]): void {
    if (this.#socket.destroyed) return
    for (const { run, location } of runs) {
      const held = this.#heldBytes < this.#content.keepsBytes ? this.#content.kept(run) : undefined
      if (held !== undefined) this.#heldBytes += run.bytes
      this.#queue.push({ run, location, held })
    }
    if (!this.#isWriting) this.#writeNext()
  }

  #writeNext(): void {
    const next = this.#socket.destroyed ? undefined : this.#queue.shift()
    this.#isWriting = next !== undefined
    if (next === undefined) return
    const { run, location, held } = next
    if (held !== undefined) this.#heldBytes -= run.bytes
    const chunks = held ?? this.#content.kept(run) ?? this.#content.read(run, location)
    if (chunks === undefined) this.#onUnread(run)
    const parts = encodeRun({ run, chunks, hasMore: this.#queue.length > 0 }, this.#cipher, this.#content.tools.buffers)
    const written = (): void => {
      for (const part of parts) part.release()
      // The lane's other connections get their turn in between.
      setImmediate(() => this.#writeNext())
    }
    this.#socket.cork()
    for (const part of parts) this.#socket.write(part.bytes, part === parts.at(-1) ? written : undefined)
    this.#socket.uncork()
  }
}
