/**
 * The main thread's end of the data plane: starts the worker and turns its messages into the `DataPlane` interface.
 */
import { EventEmitter, once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { deserialiseError, fail, serialiseError, type PolycastError } from '../errors.ts'
import type { TrustMaterial } from '../trust/material.ts'
import { WorkerThread } from '../worker-thread.ts'
import type {
  Caller,
  CallOptions,
  ContentInfo,
  ContentSupply,
  DataPlane,
  LinkRate,
  PortAnswer,
  PublishedContent,
  PublishInput,
  PublishOptions,
  ReachedNode,
  ProgressListener,
  SwarmPeerProgress,
  SwarmDetail,
  SwarmUnderWay,
  Ticket,
  Transfer,
} from './data-plane.ts'
import { noteRead } from './discard.ts'
import { LivePlane } from './live-plane.ts'
import type { MemberPlace } from './member-places.ts'
import type { OutputRequest, OutputResult } from './placing.ts'
import { ownPass } from './swarm-passes.ts'
import type { CompletedTransfer, DataPlaneEvent, ToWorker, WorkerLimits, WorkerMethods, WorkerOptions } from './worker-protocol.ts'

export interface StartOptions {
  readonly worker: WorkerOptions
  /** Half of the young generation of the worker's heap, bytes. */
  readonly semiSpaceBytes: number
  readonly log: (level: 'info' | 'warn' | 'error', message: string, fields: Record<string, unknown>) => void
  /** The worker ended by itself: nothing works any more. */
  readonly onCrash: (error: PolycastError) => void
}

/** For so long after the start a call waits for its method to be declared, ms. */
const START_MS = 5000

type Handler = (params: unknown, from: Caller) => Promise<unknown>

/** The data plane of a running agent. */
export interface AgentDataPlane extends DataPlane {
  readonly live: LivePlane
  /** Whom multicast reaches from here, and the keys of the group, the primary one first; none where gossip is not encrypted. */
  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void
  /** Tries the port for deliveries of a member by a new connection. */
  tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer>
  /** Of the last transfer to each member. */
  linkRates(): Promise<LinkRate[]>
  /** The IP address that others reach this node at from now on. */
  setAddress(address: string): Promise<void>
  /** Limits that count from now on. Contents beyond a smaller quota go as far as nobody needs them. */
  setLimits(limits: WorkerLimits): Promise<void>
  /** What a node of a secured cluster trusts from now on: links of those whom it trusts no more end at once. */
  setTrust(trust: TrustMaterial): Promise<void>
  /** Members whose address is new: in a secured cluster no others are dialled. */
  noteMembers(members: readonly MemberPlace[]): void
}

/** Starts the data plane; rejects with what keeps it from starting (`data-dir-locked`, `address-in-use`, …). */
export async function startDataPlane(options: StartOptions): Promise<AgentDataPlane> {
  const dataPlane = new WorkerDataPlane(options)
  await dataPlane.start()
  return dataPlane
}

class WorkerDataPlane implements AgentDataPlane {
  swarmPort = 0
  readonly live: LivePlane
  readonly #thread: WorkerThread<WorkerMethods, { readonly swarmPort: number }, DataPlaneEvent>
  readonly #options: StartOptions
  readonly #publishes: Map<
    number,
    { resolve: (sealed: Awaited<PublishedContent['sealed']>) => void; reject: (error: PolycastError) => void }
  > = new Map()
  readonly #transfers: Map<number, Set<ProgressListener>> = new Map()
  readonly #watches: Map<number, (progress: { sentBytes: number; peers: SwarmPeerProgress[] }) => void> = new Map()
  readonly #handlers: Map<string, Handler> = new Map()
  /** Emits a method's name when it is declared. */
  readonly #declared: EventEmitter = new EventEmitter()
  readonly #startedAt: number = performance.now()
  #nextId = 1

  constructor(options: StartOptions) {
    this.#options = options
    const worker = new Worker(new URL('./worker.js', import.meta.url), {
      name: 'data',
      workerData: options.worker,
      resourceLimits: { maxYoungGenerationSizeMb: Math.max(1, Math.round((3 * options.semiSpaceBytes) / 2 ** 20)) },
    })
    this.#thread = new WorkerThread(worker, {
      name: 'data',
      onEvent: (event) => this.#receive(event),
      onCrash: (error) => this.#crashed(error),
    })
    this.live = new LivePlane(this.#thread, (ticket) => this.withPass(ticket))
  }

  async start(): Promise<void> {
    this.swarmPort = (await this.#thread.ready).swarmPort
  }

  async publish(input: PublishInput, options: PublishOptions): Promise<PublishedContent> {
    return (await this.#publish({ input, ...options }))!
  }

  publishIfChanged(input: PublishInput, held: string, options: PublishOptions = {}): Promise<PublishedContent | undefined> {
    return this.#publish({ input, held, ...options })
  }

  async publishMade(pieces: AsyncIterable<Uint8Array>, options: PublishOptions): Promise<PublishedContent> {
    const feedId = this.#nextId++
    const publishing = this.#publish({ input: { feedId }, ...options })
    void this.#feed(feedId, pieces)
    return (await publishing)!
  }

  async #feed(feedId: number, pieces: AsyncIterable<Uint8Array>): Promise<void> {
    let error: unknown
    try {
      for await (const bytes of pieces) if (!(await this.#thread.call('feed', { feedId, bytes }))) return
    } catch (raw) {
      error = raw
    }
    // Where the worker has ended, that is said by `onCrash`.
    this.#thread.call('endFeed', { feedId, ...(error === undefined ? {} : { error: serialiseError(error) }) }).catch(() => undefined)
  }

  async #publish(params: Omit<WorkerMethods['publish']['params'], 'publishId'>): Promise<PublishedContent | undefined> {
    const publishId = this.#nextId++
    const sealed: PublishedContent['sealed'] = new Promise((resolve, reject) => this.#publishes.set(publishId, { resolve, reject }))
    // Who does not ask how it ended is not to bring the agent down by that.
    sealed.catch(() => undefined)
    let begun: WorkerMethods['publish']['result']
    try {
      begun = await this.#thread.call('publish', { ...params, publishId })
      return begun === undefined ? undefined : { ...begun, ticket: this.withPass(begun.ticket), sealed }
    } finally {
      if (begun === undefined) this.#publishes.delete(publishId)
    }
  }

  withPass(ticket: Ticket): Ticket {
    const { trust } = this.#options.worker
    return trust === undefined ? ticket : { ...ticket, pass: ownPass(trust.key, ticket.swarmId) }
  }

  fetch(ticket: Ticket, options: { readonly isForImages?: boolean } = {}): Transfer {
    const transferId = this.#nextId++
    const listeners = new Set<ProgressListener>()
    this.#transfers.set(transferId, listeners)
    const done: Promise<CompletedTransfer> = this.#thread
      .call('fetch', { ticket, transferId, ...options })
      .finally(() => this.#transfers.delete(transferId))
    done.catch(() => undefined)
    return {
      done,
      onProgress: (listener) => {
        listeners.add(listener)
        return () => listeners.delete(listener)
      },
      cancel: () => void this.#thread.call('cancelFetch', { transferId }).catch(() => undefined),
    }
  }

  supply(swarmId: string): ContentSupply {
    const supplyId = this.#nextId++
    const begun = this.#thread.call('beginSupply', { supplyId, swarmId }).catch(() => undefined)
    return {
      add: async (offset, bytes) => {
        await begun
        const handedOver = bytes.length === bytes.buffer.byteLength ? [bytes.buffer as ArrayBuffer] : []
        return this.#thread.call('supply', { supplyId, offset, bytes }, handedOver).catch(() => false)
      },
      end: () => void this.#thread.call('endSupply', { supplyId }).catch(() => undefined),
    }
  }

  watchSwarm(swarmId: string, listener: (progress: { sentBytes: number; peers: SwarmPeerProgress[] }) => void): () => void {
    const watchId = this.#nextId++
    this.#watches.set(watchId, listener)
    void this.#thread.call('watchSwarm', { swarmId, watchId }).catch(() => undefined)
    return () => {
      this.#watches.delete(watchId)
      void this.#thread.call('unwatchSwarm', { watchId }).catch(() => undefined)
    }
  }

  beginDelivery(swarmId: string, bytesPerSec: number): () => void {
    const rateId = this.#nextId++
    void this.#thread.call('beginRate', { rateId, swarmId, bytesPerSec }).catch(() => undefined)
    return () => void this.#thread.call('endRate', { rateId }).catch(() => undefined)
  }

  checkRoom(ticket: Ticket, dest: string): Promise<void> {
    return this.#thread.call('checkRoom', { ticket, dest })
  }

  output(contentId: string, dest: string, request: OutputRequest): Promise<OutputResult> {
    return this.#thread.call('output', { contentId, dest, request })
  }

  read(contentId: string, offset: number, length: number, arriving?: AbortSignal, isEager = false): Promise<Uint8Array> {
    const reading =
      arriving === undefined
        ? this.#thread.call('read', { contentId, offset, length })
        : this.#cancellable(arriving, (callId) => this.#thread.call('read', { contentId, offset, length, callId, isEager }))
    return reading.then(noteRead)
  }

  contents(): Promise<ContentInfo[]> {
    return this.#thread.call('contents', null)
  }

  swarmDetail(swarmId: string): Promise<SwarmDetail | undefined> {
    return this.#thread.call('swarmDetail', { swarmId })
  }

  underWay(): Promise<SwarmUnderWay[]> {
    return this.#thread.call('underWay', null)
  }

  content(id: string): Promise<ContentInfo | undefined> {
    return this.#thread.call('content', { id })
  }

  pin(id: string): Promise<void> {
    return this.#thread.call('pin', { id })
  }

  unpin(id: string): Promise<void> {
    return this.#thread.call('unpin', { id })
  }

  setImageBase(id: string, isBase: boolean): Promise<void> {
    return this.#thread.call('setImageBase', { id, isBase })
  }

  remove(id: string, options: { force?: boolean } = {}): Promise<void> {
    return this.#thread.call('remove', { id, force: options.force === true })
  }

  gc(needed: readonly string[]): Promise<{ removed: number; bytes: number }> {
    return this.#thread.call('gc', { needed })
  }

  verify(id: string): Promise<{ chunks: number; bad: number[] }> {
    return this.#thread.call('verify', { id })
  }

  call(address: string, method: string, params: unknown, { signal, ...options }: CallOptions): Promise<unknown> {
    return this.#cancellable(signal, (callId) => this.#thread.call('call', { address, method, params, callId, ...options }))
  }

  /** Makes a call to the worker that the signal gives up. */
  async #cancellable<T>(signal: AbortSignal | undefined, begin: (callId: number) => Promise<T>): Promise<T> {
    const callId = this.#nextId++
    const abort = (): void => void this.#thread.call('cancelCall', { callId }).catch(() => undefined)
    signal?.throwIfAborted()
    signal?.addEventListener('abort', abort, { once: true })
    try {
      return await begin(callId)
    } finally {
      signal?.removeEventListener('abort', abort)
    }
  }

  onCall(method: string, handler: Handler): void {
    this.#handlers.set(method, handler)
    this.#declared.emit(method)
  }

  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void {
    // Where the worker has ended, that is said by `onCrash`.
    this.#thread.call('setMulticast', { reached, keys }).catch(() => undefined)
  }

  tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer> {
    return this.#thread.call('tryPort', { address, name, timeoutMs })
  }

  linkRates(): Promise<LinkRate[]> {
    return this.#thread.call('linkRates', null)
  }

  setAddress(address: string): Promise<void> {
    return this.#thread.call('setAddress', { address })
  }

  setLimits({ zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, multicast }: WorkerLimits): Promise<void> {
    return this.#thread.call('setLimits', { zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, multicast })
  }

  noteMembers(members: readonly MemberPlace[]): void {
    // Where the worker has ended, that is said by `onCrash`.
    this.#thread.call('noteMembers', { members }).catch(() => undefined)
  }

  setTrust(trust: TrustMaterial): Promise<void> {
    return this.#thread.call('setTrust', { trust })
  }

  stats(): Promise<Record<string, number>> {
    return this.#thread.call('stats', null)
  }

  close(): Promise<void> {
    return this.#thread.close()
  }

  #receive(message: DataPlaneEvent): void {
    switch (message.type) {
      case 'sealed': {
        const { type: _, publishId, ...sealed } = message
        this.#publishes.get(publishId)?.resolve(sealed)
        this.#publishes.delete(publishId)
        return
      }
      case 'publish-failed':
        this.#publishes.get(message.publishId)?.reject(deserialiseError(message.error))
        this.#publishes.delete(message.publishId)
        return
      case 'progress':
        for (const listener of this.#transfers.get(message.transferId) ?? []) listener(message.progress, message.isWaitingForDisk)
        return
      case 'chunk':
        return this.live.arrived(message)
      case 'swarm':
        this.#watches.get(message.watchId)?.({ sentBytes: message.sentBytes, peers: message.peers })
        return
      case 'incoming-call':
        void this.#serve(message.id, message.method, message.params, message.from)
        return
      case 'log':
        this.#options.log(message.level, message.message, message.fields)
        return
    }
  }

  async #serve(id: number, method: string, params: unknown, from: Caller): Promise<void> {
    try {
      const handler = this.#handlers.get(method) ?? (await this.#handlerSoon(method))
      if (handler === undefined) throw fail('bad-request', { reason: `this node has no method ${method}` })
      this.#thread.post({ type: 'answer', id, result: await handler(params, from) } satisfies ToWorker)
    } catch (error) {
      this.#thread.post({ type: 'answer', id, result: null, error: serialiseError(error) } satisfies ToWorker)
    }
  }

  /** The handler of a method that is not declared yet: other nodes may call as soon as the port is open, before this one has started. */
  async #handlerSoon(method: string): Promise<Handler | undefined> {
    const waitMs = this.#startedAt + START_MS - performance.now()
    if (waitMs > 0) await once(this.#declared, method, { signal: AbortSignal.timeout(Math.ceil(waitMs)) }).catch(() => undefined)
    return this.#handlers.get(method)
  }

  #crashed(error: PolycastError): void {
    for (const { reject } of this.#publishes.values()) reject(error)
    this.#options.onCrash(error)
  }
}
