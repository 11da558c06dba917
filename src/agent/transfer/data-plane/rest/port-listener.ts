/**
 * Holds the port for deliveries in the main thread, so that it stays open while the data plane's thread starts, ends or rests.
 *
 * Each connection goes to that thread unread, as a descriptor. Two kinds do not start a thread that rests, because they come all day:
 * health checks that only connect, and requests for certificates, which are served here.
 */
import type { Server, Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import { descriptorOf } from '../../../../system/sockets/system-calls.ts'
import { JOIN_PROTOCOL } from '../../../credentials/certificates/join-protocol.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'
import { Strangers, type AskSelf } from '../links/strangers.ts'
import { openDataPort } from '../links/data-port.ts'
import type { LinkSeal } from '../links/link-seal.ts'

export interface PortListenerHost {
  readonly settings: () => WorkerOptions
  readonly isResting: () => boolean
  /** Resolves once the thread has its own copy of a descriptor. Rejects if it cannot start, or is stuck. */
  readonly adopt: (fd: number) => Promise<void>
  readonly askSelf: AskSelf
  readonly log: LogFunction
}

/** The most connections that wait for the thread to start. Later ones are closed. */
const MAX_WAITING = 16_384
/** The most connections that are served here at a time. Further ones go to the thread, which has higher limits. */
const MAX_SERVED = 64
/** A silent connection is polled with pauses that double up to this one. It then starts the thread (`wake-ups.ts`). */
const MAX_PAUSE_MS = 16

export class PortListener {
  readonly #host: PortListenerHost
  readonly #strangers: Strangers
  readonly #served: Set<Socket> = new Set()
  #seal: { readonly trust: TrustMaterial; readonly made: Promise<LinkSeal> } | undefined
  #server: Server | undefined
  #waiting = 0

  constructor(host: PortListenerHost) {
    this.#host = host
    this.#strangers = new Strangers(host.settings().dataDirectory, host.askSelf, host.log)
  }

  /** Resolves with the port. Rejects with `address-in-use` or `address-unusable`. */
  async listen(): Promise<number> {
    const { bind, swarmPort } = this.#host.settings()
    const { server, port } = await openDataPort(bind, swarmPort, (socket) => void this.#accept(socket))
    this.#server = server
    return port
  }

  close(): void {
    this.#server?.close()
    for (const socket of this.#served) socket.destroy()
  }

  async #accept(socket: Socket): Promise<void> {
    // Before it has an address of its own, this node would tell a wrong one.
    if (this.#host.settings().advertise === '' || this.#waiting >= MAX_WAITING) return void socket.destroy()
    this.#waiting++
    const first = await this.#firstBytesAtRest(socket)
    const { trust } = this.#host.settings()
    // The ClientHello names its protocols in plain text. This is only a hint: the handshake decides.
    const isJoining = trust !== undefined && first?.includes(JOIN_PROTOCOL) === true
    if (first?.length === 0 || this.#server?.listening !== true) socket.destroy()
    else if (isJoining && this.#served.size < MAX_SERVED) void this.#serve(socket, trust)
    else await this.#handOver(socket)
    this.#waiting--
  }

  /** As `peek` of `descriptors`, after a short wait. Undefined too if the thread does not rest. */
  async #firstBytesAtRest(socket: Socket): Promise<Buffer | undefined> {
    for (let pauseMs = 1; this.#host.isResting(); pauseMs *= 2) {
      const first = descriptors()!.peek(descriptorOf(socket))
      if (first !== undefined || pauseMs > MAX_PAUSE_MS) return first
      await delay(pauseMs)
    }
    return undefined
  }

  async #handOver(socket: Socket): Promise<void> {
    // The failure has been logged. The other side sees the connection end.
    await this.#host.adopt(descriptorOf(socket)).catch(() => undefined)
    socket.destroy()
  }

  async #serve(socket: Socket, trust: TrustMaterial): Promise<void> {
    const from = socket.remoteAddress ?? 'an unknown address'
    this.#served.add(socket)
    socket.once('close', () => this.#served.delete(socket))
    if (this.#seal?.trust !== trust)
      this.#seal = { trust, made: import('../links/link-seal.ts').then(({ LinkSeal }) => new LinkSeal(trust)) }
    const seal = await this.#seal.made
    if (socket.destroyed) return
    const visit = await seal.accept(socket)
    if (typeof visit === 'string') this.#strangers.noteRefused(from, visit)
    else if (visit?.type === 'join') await this.#strangers.serve(visit.socket)
    else socket.destroy()
  }
}
