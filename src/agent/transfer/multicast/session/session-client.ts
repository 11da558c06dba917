/**
 * The multicast sessions of a node, as the data plane starts them.
 *
 * Most contents are received in the data plane's own thread, which then reads, verifies and writes their bytes. Senders, and the receivers
 * that `needsThread` names, run in a thread for sessions. It starts with the first of them, and ends after a rest.
 */
import { Worker } from 'node:worker_threads'
import { asPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { OnDemandThread } from '../../../../system/threads/on-demand-thread.ts'
import { handOver } from '../../../../system/threads/thread-port.ts'
import type { ReceivedContent, ReceiverEvent, ReceiverSettings, SenderEvent, SenderSettings } from './session-protocol.ts'
import { systemCalls } from '../../../../system/sockets/system-calls.ts'
import { maxReceiveBufferBytes } from '../sockets/udp-socket.ts'
import type { SessionHost } from './session-host.ts'
import { Pacer } from './session-pacer.ts'
import type { SessionReceivers } from './session-receivers.ts'

/** The size of the thread's young generation, MiB. With 2, collecting costs more. With V8's default of 48, it comes too late. */
const YOUNG_GENERATION_MB = 4

/** Receives a session's events. Nothing more comes after `failed`, `finished` or `ended`. */
export interface SenderListener {
  event(event: SenderEvent): void
  failed(error: PolycastError): void
}
export interface ReceiverListener {
  event(event: ReceiverEvent): void
  failed(error: PolycastError): void
}

/** A session that this node sends. */
export interface SenderHandle {
  invited(names: readonly string[]): void
  /** The next block; its buffer belongs to the session from here on. */
  block(payload: Uint8Array): void
  end(): void
  /** Caps the rate from now on, bytes per second, below the session's own settings. Infinity removes the cap. */
  limit(bytesPerSec: number): void
  /** With the priority low, a session scavenges and marks its datagrams as lower effort. */
  setLow(isLow: boolean): void
  stop(): void
}

/** A session that this node receives. */
export interface ReceiverHandle {
  leave(): void
}

/** Sessions of this node: the thread that runs them, or a fake of it. */
export interface MulticastSessions {
  /** Starts the thread, so that a session soon after does not wait for it. */
  prepare(): void
  /** Like `prepare`, for a content that is about to be received. */
  prepareReceiving(content: ReceivedContent): void
  send(settings: SenderSettings, listener: SenderListener): SenderHandle
  receive(settings: ReceiverSettings, listener: ReceiverListener): ReceiverHandle
  /** The groups of all current sessions of this node. A new session avoids their Ethernet addresses. */
  groups(): Iterable<string>
  close(): Promise<void>
}

/** The thread ends after this long without a session, ms. */
const IDLE_MS = 60_000
/** From this length on, a second thread gains more time than its start costs. */
const MIN_THREAD_CONTENT_BYTES = 128 * 1024 * 1024
/** A socket's buffer of this size holds 30 ms of a gigabit, so the data plane's other work loses no datagram. */
const MIN_SHARED_BUFFER_BYTES = 4_000_000

/** A crash of the thread fails its sessions. Deliveries then go on by the swarm, and the next session starts a new thread. */
export class NodeSessions implements MulticastSessions {
  readonly #thread: OnDemandThread<SessionHost> = new OnDemandThread({ name: 'multicast', settings: undefined, spawn, idleMs: IDLE_MS })
  /** The group of each running session, by the session's number. */
  readonly #groups: Map<number, string> = new Map()
  /** The receivers of this thread. Their code is loaded at the first use. */
  #local: Promise<SessionReceivers> | undefined
  #nextId = 1
  #isClosed = false

  prepare(): void {
    this.#thread.prepare()
  }

  prepareReceiving(content: ReceivedContent): void {
    if (needsThread(content)) this.#thread.prepare()
    // The session that needs the code reports a failure to load it.
    else this.#loadLocal().catch(() => undefined)
  }

  send(settings: SenderSettings, listener: SenderListener): SenderHandle {
    const id = this.#nextId++
    const thread = this.#thread
    const running = thread.call('send', id, settings, (event) => listener.event(event))
    void this.#follow(id, settings.group, running, listener)
    return {
      invited: (names) => thread.tell('invited', id, names),
      block: (payload) => thread.tell('block', id, handOver(payload, [payload.buffer])),
      end: () => thread.tell('end', id),
      limit: (bytesPerSec) => thread.tell('limit', id, bytesPerSec),
      setLow: (isLow) => thread.tell('setLow', id, isLow),
      stop: () => thread.tell('stop', id),
    }
  }

  receive(settings: ReceiverSettings, listener: ReceiverListener): ReceiverHandle {
    const id = this.#nextId++
    const onEvent = (event: ReceiverEvent): void => listener.event(event)
    if (this.#isClosed || needsThread(settings.content)) {
      void this.#follow(id, settings.group, this.#receiveInThread(id, settings, onEvent), listener)
      return { leave: () => this.#thread.tell('leave', id) }
    }
    const running = this.#loadLocal().then((local) => local.receive(id, settings, onEvent))
    void this.#follow(id, settings.group, running, listener)
    return { leave: () => void this.#withLocal((local) => local.leave(id)) }
  }

  groups(): Iterable<string> {
    return this.#groups.values()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([this.#thread.close(), this.#withLocal((local) => local.leaveAll())])
  }

  /**
   * Receives a session in the thread for sessions. The buffers of whole blocks are returned to that thread, unless the session is
   * encrypted: its buffers come from the cipher, and are of no use there.
   */
  #receiveInThread(id: number, settings: ReceiverSettings, onEvent: (event: ReceiverEvent) => void): Promise<void> {
    return this.#thread.call('receive', id, settings, (event) => {
      if (event.type !== 'received' || settings.key !== undefined) return onEvent(event)
      onEvent({ ...event, isLent: true })
      const payloads = event.blocks.map(({ payload }) => payload)
      const buffers = payloads.map(({ buffer }) => buffer)
      this.#thread.tell('recycle', id, handOver(payloads, buffers))
    })
  }

  #loadLocal(): Promise<SessionReceivers> {
    return (this.#local ??= import('./session-receivers.ts').then(
      ({ SessionReceivers }) => new SessionReceivers(new Pacer({ mayBlock: false })),
    ))
  }

  /**
   * Calls `act` with this thread's receivers, but only after the running call, because a listener may leave in the middle of an event.
   * If their code is not loaded, there is no session to act on.
   */
  async #withLocal(act: (local: SessionReceivers) => void): Promise<void> {
    await this.#local?.then(act, () => undefined)
  }

  /** Keeps a session's group while the session runs, and reports its failure. */
  async #follow(id: number, group: string, running: Promise<void>, listener: SenderListener | ReceiverListener): Promise<void> {
    this.#groups.set(id, group)
    const error = await running.then(() => undefined, asPolycastError)
    this.#groups.delete(id)
    if (error !== undefined && !this.#isClosed) listener.failed(error)
  }
}

/** Whether a content is received in the thread for sessions: it is large, or its datagrams cannot wait for the data plane. */
function needsThread({ bytes, isLive }: ReceivedContent): boolean {
  if (!isLive && (bytes ?? Infinity) >= MIN_THREAD_CONTENT_BYTES) return true
  return (maxReceiveBufferBytes() ?? 0) < MIN_SHARED_BUFFER_BYTES || systemCalls() === undefined
}

function spawn(): Worker {
  return new Worker(new URL('./session.worker.js', import.meta.url), {
    name: 'multicast',
    // Each datagram keeps a buffer until young objects are collected. With rare collections, those buffers look like a shortage of memory.
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
  })
}
