/**
 * The main thread's end of the data plane: turns the calls of its thread into the `DataPlane` interface.
 * `rest/` starts and ends the thread. Calls that a stuck thread has lost are repeated in the next one, where that is safe.
 */
import { X509Certificate } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import { Worker } from 'node:worker_threads'
import type { LogFunction } from '../../base/coded-log.ts'
import { asPolycastError, fail, type PolycastError } from '../../base/errors.ts'
import { handOver, type Remote } from '../../base/threads/thread-port.ts'
import { systemClock, type Clock } from '../../base/time/clock.ts'
import { unlessAborted } from '../../base/waiting.ts'
import { within } from '../../base/waiting.ts'
import type { TrustMaterial } from '../../base/certificates/material.ts'
import { identityOf } from '../../base/certificates/peer-check.ts'
import type { ContentInfo } from '../store/content-info.ts'
import type {
  Caller,
  CallOptions,
  ContentOperations,
  ContentSupply,
  DataPlane,
  FetchOptions,
  LinkRate,
  PortAnswer,
  ProgressListener,
  PublishedContent,
  PublishInput,
  PublishOptions,
  ReachedNode,
  SwarmDetail,
  SwarmListener,
  SwarmUnderWay,
  Ticket,
  Transfer,
} from './data-plane.ts'
import { noteRead, takeSpare } from './buffers/discard.ts'
import { LivePlane } from './live/live-plane.ts'
import { callerOf, makeCall, type CalledNode, type OutgoingCall } from './links/call-checks.ts'
import type { MemberPlace } from './links/member-places.ts'
import type { TransferFacts } from './meters/transfer-facts.ts'
import { PlaneThread, repeatIfStuck } from './rest/plane-thread.ts'
import type { SignObjects } from './publishing/object-urls.ts'
import type { AnyInput, BegunContent } from './publishing/publishing.ts'
import type { UploadIntake } from './uploads/upload-intake.ts'
import { ownPass } from './links/swarm-passes.ts'
import type { DataNodeOwner, WorkerLimits, WorkerOptions } from './data-plane-protocol.ts'

export interface StartOptions {
  readonly worker: WorkerOptions
  /** Half of the young generation of the worker's heap, bytes. */
  readonly semiSpaceBytes: number
  readonly log: LogFunction
  /** Called if the worker ends by itself. The data plane is unusable afterwards. */
  readonly onCrash: (error: PolycastError) => void
  /** Times the thread's rest and its watch. */
  readonly clock?: Clock
}

/** For this long after the start, an incoming call waits for its method to be declared. */
const START_MS = 5000
/** A thread that takes longer to say what a transfer waits for is the cause itself. */
const WAIT_OF_MS = 2000

type Handler = (params: unknown, from: Caller) => Promise<unknown>

/** The data plane of a running agent. */
export interface AgentDataPlane extends DataPlane {
  readonly live: LivePlane
  readonly intake: Pick<Remote<UploadIntake>, 'call'>
  /** The reason why the thread cannot start at present, or is blocked. The start is repeated until it succeeds. */
  readonly failure: PolycastError | undefined
  /** Sets the nodes that multicast reaches, and the group's keys with the primary one first. Without encrypted gossip there are no keys. */
  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void
  /** Tries the port for deliveries of a member by a new connection. */
  tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer>
  /** The rate of the last transfer to each member. */
  linkRates(): Promise<LinkRate[]>
  /** The IP address that others reach this node at from now on. */
  setAddress(address: string): Promise<void>
  /** Sets new limits. If the quota shrinks, contents that nobody needs are evicted. */
  setLimits(limits: WorkerLimits): Promise<void>
  /** Replaces the trust material of a secured node. Links to nodes that are no longer trusted end at once. */
  setTrust(trust: TrustMaterial): Promise<void>
  /** Notes new addresses of members. In a secured cluster no other addresses are dialled. */
  noteMembers(members: readonly MemberPlace[]): void
}

/** Starts the data plane. Errors: `data-dir-locked`, `address-in-use`, …. */
export async function startDataPlane(options: StartOptions): Promise<AgentDataPlane> {
  return new WorkerDataPlane(options).start()
}

/** The operations on contents that always need the thread, and that the client only forwards. */
const FORWARDED = [
  'checkRoom',
  'checkMemory',
  'lookAhead',
  'stageEarly',
  'output',
  'pieceEnds',
  'track',
  'pin',
  'unpin',
  'setImageBase',
  'remove',
  'gc',
  'verify',
] as const
type Forwarded = Pick<ContentOperations, (typeof FORWARDED)[number]>

class WorkerDataPlane implements Omit<AgentDataPlane, keyof Forwarded> {
  readonly live: LivePlane
  readonly intake: AgentDataPlane['intake']
  readonly #thread: PlaneThread
  readonly #handlers: Map<string, Handler> = new Map()
  /** Emits a method's name when it is declared. */
  readonly #declared: EventEmitter = new EventEmitter().setMaxListeners(0)
  /** Those of the prefixes that are being published. A function cannot be sent to the worker, so it gets the key in this map. */
  readonly #signers: Map<number, SignObjects> = new Map()
  /** The same for the producers of `publishMade`. */
  readonly #feeds: Map<number, AsyncIterator<Uint8Array>> = new Map()
  readonly #startedAt: number = performance.now()
  #nextId = 1

  constructor(options: StartOptions) {
    const spawn = (): Worker =>
      new Worker(new URL('./data-plane.worker.js', import.meta.url), {
        name: 'data',
        resourceLimits: { maxYoungGenerationSizeMb: Math.max(1, Math.round((3 * options.semiSpaceBytes) / 2 ** 20)) },
      })
    const serve: DataNodeOwner['serve'] = (method, params, from) => this.#serve(method, params, from)
    const owner: Omit<DataNodeOwner, 'serve'> = {
      signAgain: (signerId, keys) => this.#signers.get(signerId)?.(keys) ?? Promise.reject(fail('cancelled', { reason: 'it has ended' })),
      nextPiece: async (feedId) => {
        const next = await this.#feeds.get(feedId)?.next()
        return next?.done === true ? undefined : next?.value
      },
      log: options.log,
    }
    this.#thread = new PlaneThread({
      settings: options.worker,
      spawn,
      serve,
      owner,
      onCrash: options.onCrash,
      clock: options.clock ?? systemClock,
    })
    this.intake = this.#thread.part('intake')
    this.live = new LivePlane(this.#thread.part('parts'), (ticket) => this.withPass(ticket))
  }

  /** Takes the data directory and the port, and then adds the forwarding methods. */
  async start(): Promise<AgentDataPlane> {
    await this.#thread.open()
    const contents = this.#thread.part('contents')
    const forwarded = FORWARDED.map((name) => [name, (...args: never) => repeatIfStuck(() => contents.call(name, ...args))])
    return Object.assign(this, Object.fromEntries(forwarded) as Forwarded)
  }

  get swarmPort(): number {
    return this.#thread.settings.swarmPort
  }

  get failure(): PolycastError | undefined {
    return this.#thread.failure
  }

  async read(contentId: string, offset: number, length: number, arriving?: AbortSignal, isEager?: boolean): Promise<Uint8Array> {
    arriving?.throwIfAborted()
    const contents = this.#thread.part('contents')
    return noteRead(await repeatIfStuck(() => contents.call('read', contentId, offset, length, arriving, isEager, takeSpare(length))))
  }

  /** It needs the thread, which checks the files that hold the content. */
  content(id: string): Promise<ContentInfo | undefined> {
    return repeatIfStuck(() => this.#thread.part('contents').call('content', id))
  }

  async publish(input: PublishInput, options: PublishOptions): Promise<PublishedContent> {
    return (await this.#publish(input, options))!
  }

  publishIfChanged(input: PublishInput, held: string, options: PublishOptions = {}): Promise<PublishedContent | undefined> {
    return this.#publish(input, { ...options, held })
  }

  async publishMade(pieces: AsyncIterable<Uint8Array>, options: PublishOptions): Promise<PublishedContent> {
    const feedId = this.#nextId++
    const feed = pieces[Symbol.asyncIterator]()
    this.#feeds.set(feedId, feed)
    const published = this.#publish({ feedId }, options)
    afterEnd(published, () => {
      this.#feeds.delete(feedId)
      return feed.return?.()
    })
    return (await published)!
  }

  #publish(input: AnyInput, options: PublishOptions & { readonly held?: string }): Promise<PublishedContent | undefined> {
    if ('url' in input && input.signAgain !== undefined) {
      const { signAgain, ...others } = input
      const signerId = this.#nextId++
      this.#signers.set(signerId, signAgain)
      const published = this.#publish({ ...others, signerId }, options)
      afterEnd(published, () => this.#signers.delete(signerId))
      return published
    }
    return new Promise((resolve, reject) => {
      let onOtherVersion = (): void => undefined
      const otherVersion = new Promise<void>((noted) => (onOtherVersion = noted))
      // Neither a producer's pieces nor the key of a content that has begun can be had again.
      let mayRepeat = !('feedId' in input)
      const onBegun = (begun: BegunContent): void => {
        mayRepeat = false
        resolve({ ...begun, ticket: this.withPass(begun.ticket), otherVersion, sealed: ended as PublishedContent['sealed'] })
      }
      // A function can go to the worker only as an argument of its own.
      const [sent, onVerified] = 'url' in input ? [{ ...input, onVerified: undefined }, input.onVerified] : [input, undefined]
      const ended = repeatIfStuck(
        () => this.#thread.part('publishing').call('publish', sent, options, onBegun, onOtherVersion, onVerified),
        (tries) => mayRepeat && tries < 2,
      )
      // Once the content has begun, neither has an effect. A failure that nobody awaits then counts as handled.
      ended.then(() => resolve(undefined), reject)
    })
  }

  withPass(ticket: Ticket): Ticket {
    const { trust } = this.#thread.settings
    return trust === undefined ? ticket : { ...ticket, pass: ownPass(trust.key, ticket.swarmId) }
  }

  fetch(ticket: Ticket, options: FetchOptions = {}): Transfer {
    const listeners = new Set<ProgressListener>()
    const onProgress: ProgressListener = (progress, isWaitingForDisk) => {
      for (const listener of listeners) listener(progress, isWaitingForDisk)
    }
    const abort = new AbortController()
    const done = repeatIfStuck(() => this.#thread.part('fetching').call('fetch', ticket, options, onProgress, abort.signal))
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

  /** A failure here only means that the bytes come from other nodes. */
  supply(swarmId: string): ContentSupply {
    const supplyId = this.#nextId++
    const supplying = this.#thread.part('supplying')
    const begun = supplying.call('begin', supplyId, swarmId).catch(() => undefined)
    return {
      add: async (offset, bytes) => {
        await begun
        if (bytes.length === bytes.buffer.byteLength) handOver(bytes, [bytes.buffer])
        return supplying.call('add', supplyId, offset, bytes).catch(() => false)
      },
      end: () => void supplying.call('end', supplyId).catch(() => undefined),
    }
  }

  watchSwarm(swarmId: string, listener: SwarmListener): () => void {
    return untilStopped((signal) => this.#thread.part('sessions').call('watch', swarmId, listener, signal))
  }

  beginDelivery(swarmId: string, bytesPerSec: number): () => void {
    return untilStopped((signal) => this.#thread.part('sessions').call('deliver', swarmId, bytesPerSec, signal))
  }

  async call(address: string, method: string, params: unknown, { signal, ...options }: CallOptions): Promise<unknown> {
    signal?.throwIfAborted()
    const { self } = this.#thread
    const call = { address, method, params, ...options }
    const isSelf = options.member === undefined ? address === self.address : options.member === self.name
    if (isSelf) return makeCall(call, () => this.#reachSelf(call), signal).catch((error: unknown) => Promise.reject(asPolycastError(error)))
    if (options.member !== undefined) this.expectCalls([{ name: options.member, address }])
    return this.#thread.part('calls').call('call', call, signal)
  }

  /** A call to this node needs no link, and so starts no thread. */
  async #reachSelf({ method, params }: OutgoingCall): Promise<CalledNode> {
    // As before a call of another node, the watches get the count of sent bytes first.
    await this.#thread.peek(
      (thread) => thread.part('sessions').call('reportSent'),
      () => undefined,
    )
    const { self, settings } = this.#thread
    const identity = settings.trust && identityOf(new X509Certificate(settings.trust.certificate))
    const from = callerOf(self.name, self.address, identity)
    return {
      name: self.name,
      identity,
      send: async (signal) => asSent(await unlessAborted(this.#serve(method, asSent(params), from), signal)),
    }
  }

  expectCalls(members: readonly MemberPlace[]): void {
    this.#thread.expectCalls(members)
  }

  awake(): Promise<void> {
    return this.#thread.awake()
  }

  onCall(method: string, handler: Handler): void {
    this.#handlers.set(method, handler)
    this.#declared.emit(method)
  }

  tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer> {
    return repeatIfStuck(() => this.#thread.use((thread) => thread.remote.call('tryPort', address, name, timeoutMs)))
  }

  // ---- questions and settings that do not start the thread ----

  contents(): Promise<ContentInfo[]> {
    return this.#thread.peek(
      (thread) => thread.part('contents').call('contents'),
      ({ contents }) => structuredClone(contents),
    )
  }

  underWay(): Promise<SwarmUnderWay[]> {
    return this.#thread.peek(
      (thread) => thread.part('contents').call('underWay'),
      () => [],
    )
  }

  async waitOf(swarmId: string): Promise<string | undefined> {
    const asking = this.#thread.peek(
      async (thread) => ({ wait: await thread.part('contents').call('waitOf', swarmId) }),
      () => ({ wait: undefined }),
    )
    const answer = await within(
      systemClock,
      WAIT_OF_MS,
      asking.catch(() => undefined),
    )
    return answer === undefined ? 'its thread for transfers, which does not answer' : answer.wait
  }

  swarmDetail(swarmId: string): Promise<SwarmDetail | undefined> {
    return this.#thread.peek(
      (thread) => thread.part('contents').call('swarmDetail', swarmId),
      ({ details }) => details.get(swarmId),
    )
  }

  transferFacts(): Promise<TransferFacts[]> {
    return this.#thread.peek(
      (thread) => thread.part('contents').call('transferFacts'),
      ({ transfers }) => [...transfers],
    )
  }

  linkRates(): Promise<LinkRate[]> {
    return this.#thread.peek(
      (thread) => thread.remote.call('linkRates'),
      ({ linkRates }) => [...linkRates],
    )
  }

  stats(): Promise<Record<string, number>> {
    return this.#thread.stats()
  }

  setAddress(advertise: string): Promise<void> {
    return this.#thread.change({ advertise }, (node) => node.call('setAddress', advertise))
  }

  setTrust(trust: TrustMaterial): Promise<void> {
    return this.#thread.change({ trust }, (node) => node.call('setTrust', trust))
  }

  async setLimits({ zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, multicast }: WorkerLimits): Promise<void> {
    const limits = { zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, multicast }
    // Only an open store can evict contents.
    const isNewQuota = !isDeepStrictEqual(storeLimits, this.#thread.settings.storeLimits)
    const evicted = isNewQuota ? this.#thread.use((thread) => thread.remote.call('setLimits', limits)) : undefined
    await Promise.all([evicted, this.#thread.change(limits, (node) => node.call('setLimits', limits))])
  }

  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void {
    this.#thread.setMulticast(reached, keys)
  }

  noteMembers(members: readonly MemberPlace[]): void {
    this.#thread.noteMembers(members)
  }

  close(): Promise<void> {
    return this.#thread.close()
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
  // It ends with `cancelled`, or with a crash of the thread, which `onCrash` reports.
  repeatIfStuck(
    () => call(abort.signal),
    () => !abort.signal.aborted,
  ).catch(() => undefined)
  return () => abort.abort()
}

/** Calls back when a publication has ended, whether it has succeeded or not. Its caller gets the error. */
function afterEnd(published: Promise<PublishedContent | undefined>, cleanUp: () => unknown): void {
  published
    .then((content) => content?.sealed)
    .finally(cleanUp)
    .catch(() => undefined)
}
