/**
 * The main thread's end of the data plane: the calls that need more than forwarding to its thread.
 * `rest/` starts and ends the thread. Calls that a stuck thread has lost are repeated in the next one, where that is safe.
 */
import { EventEmitter, once } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import { Worker } from 'node:worker_threads'
import type { Priority } from '../../../core/lib/priority.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { serveHere } from '../../../system/threads/serve-thread.ts'
import { handOver, lend, type Remote } from '../../../system/threads/thread-port.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { unlessAborted, within } from '../../../system/waiting.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { ownIdentity } from '../../credentials/certificates/peer-check.ts'
import type {
  Caller,
  CallOptions,
  ContentSupply,
  FetchOptions,
  LinkRate,
  PortAnswer,
  ProgressListener,
  PublishedContent,
  PublishInput,
  PublishOptions,
  SwarmListener,
  Ticket,
  Transfer,
} from './plane-types.ts'
import { noteRead, takeSpare } from './buffers/discard.ts'
import { LivePlane } from './live/live-plane.ts'
import { callerOf, makeCall, type CalledNode, type OutgoingCall } from './links/call-checks.ts'
import { PlaneThread, repeatIfStuck, type StartOptions } from './rest/plane-thread.ts'
import type { BegunContent, NextPiece } from './publishing/publishing.ts'
import type { UploadIntake } from './uploads/upload-intake.ts'
import type { VersionOperations } from './version-operations.ts'
import { ownPass } from './links/swarm-passes.ts'
import type { DataNodeOwner, NodeSettings, WorkerLimits } from './data-plane-protocol.ts'

/** For this long after the start, an incoming call waits for its method to be declared. */
const START_MS = 5000
/** If the thread takes longer than this to say what a transfer waits for, the thread itself is the cause of the wait. */
const WAIT_OF_MS = 2000

type Handler = (params: unknown, from: Caller) => Promise<unknown>

/** Starts the data plane. Errors: `data-dir-locked`, `address-in-use`, …. */
export async function startDataPlane(options: StartOptions): Promise<AgentDataPlane> {
  const dataPlane = new AgentDataPlane(options, options.isInMainThread === true ? await spawnerHere() : undefined)
  await dataPlane.open()
  return dataPlane
}

async function spawnerHere(): Promise<() => Worker> {
  const { DataNode } = await import('./data-node.ts')
  return () => serveHere<NodeSettings, DataNodeOwner>((settings, owner) => new DataNode(settings, owner))
}

function spawnWorker({ semiSpaceBytes }: StartOptions): Worker {
  return new Worker(new URL('./data-plane.worker.js', import.meta.url), {
    name: 'data',
    resourceLimits: { maxYoungGenerationSizeMb: Math.max(1, Math.round((3 * semiSpaceBytes) / 2 ** 20)) },
  })
}

/** The data plane of a running agent. */
export class AgentDataPlane extends PlaneThread {
  readonly live: LivePlane = new LivePlane(this.part('parts'))
  readonly intake: Pick<Remote<UploadIntake>, 'call'> = this.part('intake')
  readonly versions: Pick<Remote<VersionOperations>, 'call'> = this.part('versions')
  readonly #handlers: Map<string, Handler> = new Map()
  /** Emits a method's name when it is declared. */
  readonly #declared: EventEmitter = new EventEmitter().setMaxListeners(0)
  readonly #startedAt: number = performance.now()
  #nextId = 1

  constructor(options: StartOptions, spawn: () => Worker = () => spawnWorker(options)) {
    super({ ...options, clock: options.clock ?? systemClock, spawn, serve: (...call) => this.#serve(...call) })
  }

  /** The TCP port that peers connect to. */
  get swarmPort(): number {
    return this.settings.swarmPort
  }

  async read(contentId: string, offset: number, length: number, arriving?: AbortSignal, isEager?: boolean): Promise<Uint8Array> {
    arriving?.throwIfAborted()
    const contents = this.part('contents')
    return noteRead(await repeatIfStuck(() => contents.call('read', contentId, offset, length, arriving, isEager, takeSpare(length))))
  }

  /**
   * Reads a path or URL into the store while others may fetch it. Every call reads its source. Orders for one URL share a reading
   * one level up, in `UrlResolver`, which knows how fresh each order needs the content to be. The signal ends only a wait for memory.
   */
  async publish(input: PublishInput, options: PublishOptions, signal?: AbortSignal): Promise<PublishedContent> {
    return (await this.#publish(input, options, signal))!
  }

  /** Like `publish` for a URL or a directory, but returns undefined if that still has the version `held`. The source is asked only once. */
  publishIfChanged(
    input: PublishInput,
    held: string,
    options: PublishOptions = {},
    signal?: AbortSignal,
  ): Promise<PublishedContent | undefined> {
    return this.#publish(input, { ...options, held }, signal)
  }

  /** Publishes bytes while this node produces them. An error of the producer ends the content. */
  async publishMade(pieces: AsyncIterable<Uint8Array>, options: PublishOptions): Promise<PublishedContent> {
    const feed = pieces[Symbol.asyncIterator]()
    const next: NextPiece = lend(() => feed.next().then((piece) => (piece.done === true ? undefined : piece.value)))
    const published = this.#publish(next, options)
    // The error can be ignored here, because the caller gets it too.
    published
      .then((content) => content?.sealed)
      .finally(() => feed.return?.())
      .catch(() => undefined)
    return (await published)!
  }

  #publish(
    input: PublishInput | NextPiece,
    options: PublishOptions & { readonly held?: string },
    signal?: AbortSignal,
  ): Promise<PublishedContent | undefined> {
    return new Promise((resolve, reject) => {
      const { promise: otherVersion, resolve: onOtherVersion } = Promise.withResolvers<void>()
      // If the thread gets stuck, the call cannot always be repeated.
      // A producer's pieces can be read only once, and the key of a content that has begun is lost with the thread.
      let mayRepeat = typeof input !== 'function'
      const onBegun = (begun: BegunContent): void => {
        mayRepeat = false
        resolve({ ...begun, ticket: this.withPass(begun.ticket), otherVersion, sealed: ended as PublishedContent['sealed'] })
      }
      // A function can go to the worker only as an argument of its own.
      const { onVerified, signAgain } = 'url' in input ? input : {}
      const sent = 'url' in input ? { ...input, onVerified: undefined, signAgain: undefined } : input
      const ended = repeatIfStuck(
        () =>
          this.part('publishing').call('publish', sent, options, onBegun, onOtherVersion, onVerified, signAgain && lend(signAgain), signal),
        (tries) => mayRepeat && tries < 2,
      )
      // Once the content has begun, `resolve` and `reject` have no effect. They still mark a failure that nobody awaits as handled.
      ended.then(() => resolve(undefined), reject)
    })
  }

  /** In a secured cluster, adds the pass that other nodes need to a ticket of this node. Tickets from `publish` already have one. */
  withPass(ticket: Ticket): Ticket {
    const { trust } = this.settings
    return trust === undefined ? ticket : { ...ticket, pass: ownPass(trust.key, ticket.swarmId) }
  }

  /** Fetches a content through the swarm into the store. */
  fetch(ticket: Ticket, options: FetchOptions = {}): Transfer {
    const listeners = new Set<ProgressListener>()
    const onProgress: ProgressListener = (progress, isHeldUpHere) => {
      for (const listener of listeners) listener(progress, isHeldUpHere)
    }
    const abort = new AbortController()
    const done = repeatIfStuck(() => this.part('fetching').call('fetch', ticket, options, onProgress, abort.signal))
    // A caller that cancels need not await the end.
    done.catch(() => undefined)
    return {
      done,
      onProgress: (listener) => {
        listeners.add(listener)
        return () => listeners.delete(listener)
      },
      cancel: () => abort.abort(),
    }
  }

  /**
   * Begins to supply bytes of a content that is being fetched. Until that ends, peers are asked only for skipped or wrong chunks.
   * A failure here only means that the bytes come from other nodes. With `isPartial` the disk is searched for the others meanwhile.
   */
  supply(swarmId: string, isPartial = false): ContentSupply {
    const supplyId = this.#nextId++
    const supplying = this.part('supplying')
    const begun = supplying.call('begin', supplyId, swarmId, isPartial).catch(() => undefined)
    return {
      add: async (offset, bytes) => {
        await begun
        if (bytes.length === bytes.buffer.byteLength) handOver(bytes, [bytes.buffer])
        return supplying.call('add', supplyId, offset, bytes).catch(() => false)
      },
      end: () => void supplying.call('end', supplyId).catch(() => undefined),
    }
  }

  /** Follows a swarm of which this node is the tracker. The store keeps its content until the returned function is called. */
  watchSwarm(swarmId: string, listener: SwarmListener): () => void {
    return untilStopped((signal) => this.part('sessions').call('watch', swarmId, listener, signal))
  }

  /**
   * Marks a delivery of a content as running until the returned function is called. The store keeps the content, and this node sends it at
   * no more than the delivery's rate (0 for no limit). With several deliveries the highest rate counts.
   * `isUncompressed` asks the peers for plain runs. The content gets the highest priority that its users name, or the default if none does.
   */
  beginDelivery(swarmId: string, bytesPerSec: number, isUncompressed?: boolean, priority?: Priority): () => void {
    return untilStopped((signal) => this.part('sessions').call('deliver', swarmId, bytesPerSec, signal, isUncompressed, priority))
  }

  /** Gives a content at least this priority until the returned function is called. A user that joins another user's fetch calls this. */
  prioritise(swarmId: string, priority: Priority): () => void {
    return untilStopped((signal) => this.part('sessions').call('prioritise', swarmId, priority, signal))
  }

  /**
   * Calls a method of the node at a swarm address; rejects with `member-unreachable`, or with the PolycastError that the other side raised.
   */
  async call(address: string, method: string, params: unknown, { signal, ...options }: CallOptions): Promise<unknown> {
    signal?.throwIfAborted()
    const { self } = this
    const call = { address, method, params, ...options }
    const isSelf = options.member === undefined ? address === self.address : options.member === self.name
    if (isSelf) return makeCall(call, () => this.#reachSelf(call), signal).catch((error: unknown) => Promise.reject(asPolycastError(error)))
    if (options.member !== undefined) this.expectCalls([{ name: options.member, address }])
    return this.use((thread) => thread.remote.call('call', call, signal))
  }

  /** A call to this node needs no link, and so starts no thread. */
  async #reachSelf({ method, params }: OutgoingCall): Promise<CalledNode> {
    // The watches get the count of sent bytes before the call is served, just as they do when another node calls.
    await this.peek(
      (thread) => thread.part('sessions').call('reportSent'),
      () => undefined,
    )
    const { self, settings } = this
    const identity = settings.trust && ownIdentity(settings.trust.certificate)
    const from = callerOf(self.name, self.address, identity)
    return {
      name: self.name,
      identity,
      send: async (signal) => asSent(await unlessAborted(this.#serve(method, asSent(params), from), signal)),
    }
  }

  /** Declares a method that other nodes may call. An error of the handler goes back to the caller. */
  onCall(method: string, handler: Handler): void {
    this.#handlers.set(method, handler)
    this.#declared.emit(method)
  }

  /**
   * Tests a member's port for deliveries by opening a new connection.
   * If the member is reached through a seed, a call that is padded with `bytes` is made instead.
   */
  tryPort(address: string, name: string, timeoutMs: number, bytes?: number): Promise<PortAnswer> {
    return repeatIfStuck(() => this.use((thread) => thread.remote.call('tryPort', address, name, timeoutMs, bytes)))
  }

  // ---- questions and settings that do not start the thread ----

  async waitOf(swarmId: string): Promise<string | undefined> {
    const asking = this.peek(
      async (thread) => ({ wait: await thread.part('contents').call('waitOf', swarmId) }),
      () => ({ wait: undefined }),
    ).catch(() => undefined)
    const answer = await within(systemClock, WAIT_OF_MS, asking)
    return answer === undefined ? 'its thread for transfers, which does not answer' : answer.wait
  }

  /** The rate of the last transfer to each member. */
  linkRates(): Promise<LinkRate[]> {
    return this.peek(
      (thread) => thread.remote.call('linkRates'),
      ({ linkRates }) => [...linkRates],
    )
  }

  /** Sets the IP address that other nodes reach this node at. */
  setAddress(advertise: string): Promise<void> {
    return this.change({ advertise }, (node) => node.call('setAddress', advertise))
  }

  /** Replaces the trust material of a secured node. Links to nodes that are no longer trusted end at once. */
  setTrust(trust: TrustMaterial): Promise<void> {
    return this.change({ trust }, (node) => node.call('setTrust', trust))
  }

  /** See `Store.trim`. It starts no thread: a store that rests is empty or small. */
  trimStore(needed: readonly string[]): Promise<void> {
    return this.peek(
      (thread) => thread.remote.call('trimStore', needed),
      () => undefined,
    )
  }

  /** Sets new limits. If the quota shrinks, contents that nobody needs are evicted. */
  async setLimits(settings: WorkerLimits): Promise<void> {
    const { zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, offsiteBytesPerSec, priority, multicast } = settings
    const limits = { zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, offsiteBytesPerSec, priority, multicast }
    // Only an open store can evict contents.
    const isNewQuota = !isDeepStrictEqual(storeLimits, this.settings.storeLimits)
    const evicted = isNewQuota ? this.use((thread) => thread.remote.call('setLimits', limits)) : undefined
    await Promise.all([evicted, this.change(limits, (node) => node.call('setLimits', limits))])
  }

  async #serve(method: string, params: unknown, from: Caller): Promise<unknown> {
    const handler = this.#handlers.get(method) ?? (await this.#handlerSoon(method))
    if (handler === undefined) throw fail('bad-request', { reason: `this node has no method ${method}`, unknownCall: method })
    return handler(params, from)
  }

  /** Waits for a method to be declared. Other nodes may call as soon as the port is open, before this node has finished its start. */
  async #handlerSoon(method: string): Promise<Handler | undefined> {
    const waitMs = this.#startedAt + START_MS - performance.now()
    if (waitMs > 0) await once(this.#declared, method, { signal: AbortSignal.timeout(Math.ceil(waitMs)) }).catch(() => undefined)
    return this.#handlers.get(method)
  }
}

/** A value as it arrives over a link. */
function asSent(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null))
}

/** Makes a call that lasts until its signal aborts, and returns the function that aborts it. */
function untilStopped(call: (signal: AbortSignal) => Promise<unknown>): () => void {
  const abort = new AbortController()
  // The error can be ignored: the call ends with `cancelled`, or with a crash of the thread, which `onCrash` reports.
  repeatIfStuck(
    () => call(abort.signal),
    () => !abort.signal.aborted,
  ).catch(() => undefined)
  return () => abort.abort()
}
