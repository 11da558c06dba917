/**
 * Writes gossip's messages to a standing link in portions, each after the one before has gone to the system.
 *
 * Node's TLS keeps a buffer as large as its largest write for as long as the connection lasts. A page of the view in one write would cost
 * a seed a quarter of a megabyte for each member. A write for each message would cost it over a hundred system calls for each page.
 */
import { FRAME_HEADER_BYTES, FRAME_TYPES } from '../../../../core/swarm/frames.ts'
import type { Link } from '../links/link.ts'

/** A portion fits into one TLS record. A longer message is a portion of its own. */
const PORTION_BYTES = 15 * 1024
/** When more bytes than this are waiting, all messages go to the link at once. The link ends if its peer leaves too much unread. */
const MAX_WAITING_BYTES = 1024 * 1024
const NOTHING = new Uint8Array(0)

type Outlet = Pick<Link, 'sendCall' | 'isClosed'> & { readonly socket: Pick<Link['socket'], 'cork' | 'uncork' | 'write'> }

export class GossipWriter {
  readonly #link: Outlet
  readonly #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #isWriting = false

  constructor(link: Outlet) {
    this.#link = link
  }

  /** Queues a message until `write` or `flush` is called. */
  add(message: Uint8Array): void {
    this.#waiting.push(message)
    this.#waitingBytes += message.length
    if (this.#waitingBytes > MAX_WAITING_BYTES) this.flush()
  }

  /** Begins to write the waiting messages. */
  write(): void {
    if (this.#isWriting || this.#waiting.length === 0 || this.#link.isClosed) return
    const { socket } = this.#link
    socket.cork()
    this.#send(PORTION_BYTES)
    this.#isWriting = this.#waiting.length > 0
    if (this.#isWriting)
      socket.write(NOTHING, () => {
        this.#isWriting = false
        this.write()
      })
    socket.uncork()
  }

  /** Hands all waiting messages to the link. */
  flush(): void {
    this.#send(Infinity)
  }

  #send(mostBytes: number): void {
    for (let bytes = 0; this.#waiting.length > 0;) {
      const frameBytes = FRAME_HEADER_BYTES + this.#waiting[0]!.length
      if (bytes > 0 && bytes + frameBytes > mostBytes) return
      bytes += frameBytes
      const message = this.#waiting.shift()!
      this.#waitingBytes -= message.length
      this.#link.sendCall(FRAME_TYPES.gossip, message)
    }
  }
}
