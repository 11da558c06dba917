/**
 * Runs the data plane's thread only while it is needed (docs/decisions/0015-rest.md).
 *
 * The main thread holds all that must last through a rest: the lock of the data directory, the port, the settings, and the saved state
 * of the last thread. It accepts each connection, and hands its descriptor to the thread. That needs the C library. Without it the
 * thread holds the port itself, and never rests. During a rest the next thread has loaded its code, and waits.
 *
 * A thread that stops answering is ended by its watch. The next one starts when the old one has exited, and opens the store as after a
 * crash (docs/decisions/0016-thread-watch.md).
 */
import type { Worker } from 'node:worker_threads'
import { isDeepStrictEqual } from 'node:util'
import type { StandingOutput } from '../../../../core/gossip/outbound/outbound-types.ts'
import type { StandingEvent } from '../../../credentials/rights/member-limits.ts'
import { isOutboundAddress } from '../../../../core/lib/outbound-address.ts'
import { Listeners } from '../../../../system/listeners.ts'
import type { OutboundPlane } from '../outbound/outbound-plane.ts'
import type { LinkOutput } from '../outbound/standing-links.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { processBudget } from '../../../../system/memory/memory-budget.ts'
import { ThreadClaims } from '../../../../system/memory/thread-claims.ts'
import { returnFreeMemory } from '../../../../system/threads/free-memory.ts'
import { RestingThread } from '../../../../system/threads/resting-thread.ts'
import { SpareWorker } from '../../../../system/threads/spare-worker.ts'
import type { Remote } from '../../../../system/threads/thread-port.ts'
import { WorkerThread } from '../../../../system/threads/worker-thread.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { within } from '../../../../system/waiting.ts'
import type { DirectoryLock } from '../../store/lock.ts'
import { diskSpace, type DiskSpace } from '../../store/space/free-space.ts'
import { excessBytes, LOOK_MS } from '../../store/space/image-room.ts'
import { bytesOf } from '../../store/space/room.ts'
import { claimStore, contentsDirectoryOf } from '../../store/store-claim.ts'
import type { DataNode } from '../data-node.ts'
import { ownSwarmAddress, type DataNodeOwner, type NodeSettings, type WorkerOptions } from '../data-plane-protocol.ts'
import type { Caller, ReachedNode } from '../plane-types.ts'
import type { MemberPlace } from '../links/member-places.ts'
import { PortListener } from './port-listener.ts'
import { INITIAL_STATE, type SavedState } from './saved-state.ts'
import { WakeUps } from './wake-ups.ts'
import { Forwarder } from '../../../../system/threads/forwarder.ts'
import type { StoreOperations } from '../store-operations.ts'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'

export interface StartOptions {
  readonly worker: WorkerOptions
  /** Half of the young generation of the worker's heap, bytes. */
  readonly semiSpaceBytes: number
  readonly log: LogFunction
  /** Called if the thread ends by itself, or another agent takes the data directory. The data plane is unusable afterwards. */
  readonly onCrash: (error: PolycastError) => void
  /** Times the thread's rest and its watch. */
  readonly clock?: Clock
  /** The node lives for one command, so its lock is not synced. */
  readonly isTemporary?: boolean
  /** Runs the data plane without a thread of its own. It is not watched then, and `restMs` must be 0. */
  readonly isInMainThread?: boolean
}

type PlaneThreadOptions = StartOptions & { readonly clock: Clock; readonly spawn: () => Worker; readonly serve: DataNodeOwner['serve'] }
type Thread = WorkerThread<DataNode>

/** A thread that was started only to maintain the store is asked to wind down after this time. */
const UPKEEP_MS = 10_000
/** A start that has failed is repeated after this time, so that the node becomes ready again without a use. */
const RETRY_MS = 5000
/** A start fails if the last thread has not exited within this time. */
const EXIT_MS = 10_000
/** The metrics wait this long for the thread, and then show its last figures. They are needed most when it does not answer. */
const STATS_MS = 5000

/** The operations that start no thread, with their answers during a rest. */
const AT_REST: Partial<Record<keyof StoreOperations, (saved: SavedState, swarmId: string) => unknown>> = {
  contents: ({ contents }) => structuredClone(contents),
  underWay: () => [],
  swarmDetail: ({ details }, swarmId) => details.get(swarmId),
  transferFacts: ({ transfers }) => [...transfers],
}

/** The thread, its settings, and the operations on its contents. */
export class PlaneThread extends Forwarder<Omit<StoreOperations, 'read' | 'waitOf'>> {
  /** The news of standing links, for gossip. */
  readonly standing: Listeners<StandingEvent> = new Listeners()
  /** The ids of contents in which the store has found damage. */
  readonly damaged: Listeners<string> = new Listeners()
  /** The outputs of gossip in this turn, which go to the thread in one message. */
  readonly #linkOutputs: LinkOutput[] = []
  readonly #options: PlaneThreadOptions
  readonly #isHosted: boolean = descriptors() !== undefined
  readonly #canRest: boolean
  readonly #resting: RestingThread<Thread>
  readonly #port: PortListener
  readonly #wakeUps: WakeUps = new WakeUps()
  #settings: WorkerOptions
  /** The members' places, by name. A secured node keeps all of them, and an open node only those of members that have had a zone. */
  readonly #places: Map<string, MemberPlace> = new Map()
  #multicast: Parameters<DataNode['setMulticast']> = [[], []]
  /** Undefined until a thread has run, or the store was found empty. */
  #saved: SavedState | undefined
  /** Set from a thread's hang until the next start, because that thread could not save its state. */
  #isSavedOutdated = false
  #lastStats: SavedState['stats'] = INITIAL_STATE.stats
  /** The thread from its start until it has exited. */
  #thread: Thread | undefined
  readonly #spare: SpareWorker
  #lock: DirectoryLock | undefined
  #cancelLook: (() => void) | undefined
  #cancelRetry: (() => void) | undefined
  #failure: PolycastError | undefined
  #isOpen = false

  constructor(options: PlaneThreadOptions) {
    super((method, ...args) => {
      const work = (thread: Thread) => thread.part('contents').call(method, ...args)
      const atRest = AT_REST[method]
      return atRest === undefined
        ? repeatIfStuck(() => this.use(work))
        : this.peek(work, (saved) => atRest(saved, args[0] as string) as never)
    })
    const { worker: settings, clock } = options
    this.#options = options
    this.#settings = settings
    this.#spare = new SpareWorker(options.spawn)
    this.#canRest = settings.restMs > 0 && this.#isHosted
    this.#resting = new RestingThread({
      start: () => this.#start(),
      windDown: (thread) => thread.remote.call('windDown'),
      retire: (thread) => this.#retire(thread),
      close: (thread) => thread.close(),
      restMs: this.#canRest ? settings.restMs : Infinity,
      clock,
    })
    this.#port = new PortListener({
      settings: () => this.#settings,
      isResting: () => this.#resting.state === 'resting',
      adopt: async (fd) => {
        this.#refuseIfBlocked()
        await this.#resting.pass((thread) => thread.remote.call('adopt', fd))
      },
      askSelf: (method, params) => options.serve(method, params, { ...this.self, hasSeedRole: true }),
      log: options.log,
    })
  }

  /** The settings as they are now. */
  protected get settings(): WorkerOptions {
    return this.#settings
  }

  /** The reason why the thread cannot start at present, or is blocked. The start is repeated until it succeeds. */
  get failure(): PolycastError | undefined {
    return this.#failure ?? this.#thread?.blockage
  }

  /** This node as the caller of a call. Its address is empty while it has none. */
  protected get self(): Caller {
    return { name: this.#settings.name, address: ownSwarmAddress(this.#settings) }
  }

  /** Takes the data directory and the port. A store that is not empty is opened once, which checks it and repairs it after a crash. */
  async open(): Promise<void> {
    try {
      await this.#claim()
      if (this.#saved === undefined || !this.#canRest) await this.#maintainStore()
      else this.#spare.prepare()
      this.#isOpen = true
    } catch (error) {
      await this.close()
      throw error
    }
  }

  async close(): Promise<void> {
    this.#isOpen = false
    this.#port.close()
    this.#wakeUps.close()
    this.#spare.close()
    try {
      await this.#resting.close()
    } finally {
      this.#cancelLook?.()
      this.#cancelRetry?.()
      this.#lock?.release()
      await this.#lock?.settled()
    }
  }

  /** See `RestingThread.use`. */
  protected use<T>(work: (thread: Thread) => Promise<T>): Promise<T> {
    return this.#resting.use(work)
  }

  /** Resolves once the thread runs, and rejects at once while it is blocked. A caller that notes the time of a call awaits this first. */
  async awake(): Promise<void> {
    this.#refuseIfBlocked()
    await this.use(() => Promise.resolve())
  }

  /**
   * A hint that these members will be called soon. If this node's thread has to start for that, theirs start at the same time.
   * A secured node connects only to the addresses of members.
   */
  expectCalls(members: readonly MemberPlace[]): void {
    if (!this.#isOpen || this.#resting.state === 'awake') return
    for (const { name, address } of members)
      if (this.#settings.trust === undefined || (this.#places.get(name)?.address === address && !isOutboundAddress(address)))
        this.#wakeUps.send(address)
  }

  /** A proxy for a part of the thread's `DataNode`. Each call through it counts as a use of the thread. */
  protected part<Name extends keyof DataNode>(name: Name): Pick<Remote<DataNode[Name]>, 'call'> {
    return { call: (method, ...args) => this.use((thread) => thread.part(name).call(method, ...args)) }
  }

  /** Asks the thread if it runs, and otherwise answers from the saved state. */
  protected peek<T>(work: (thread: Thread) => Promise<T>, atRest: (saved: SavedState) => T | Promise<T>): Promise<T> {
    const fromSaved = (): T | Promise<T> => {
      if (this.#isSavedOutdated && this.#failure !== undefined) throw this.#failure
      return atRest(this.#saved ?? INITIAL_STATE)
    }
    return repeatIfStuck(() => this.#resting.peek(work, fromSaved))
  }

  async stats(): Promise<SavedState['stats']> {
    const stats = this.failure?.code === 'thread-stuck' ? undefined : await within(this.#options.clock, STATS_MS, this.#askStats())
    return (this.#lastStats = stats ?? this.#lastStats)
  }

  #askStats(): Promise<SavedState['stats']> {
    return this.peek(
      (thread) => thread.remote.call('stats'),
      async ({ stats }) => {
        const disk = await this.#disk()
        return disk === undefined ? stats : { ...stats, 'store.quotaBytes': bytesOf(this.#settings.storeLimits.quota, disk) ?? 0 }
      },
    )
  }

  // ---- settings: a thread that runs is told, and a later one starts with them ----

  protected change(settings: Partial<WorkerOptions>, tell: (node: Remote<DataNode>) => Promise<void>): Promise<void> {
    this.#settings = { ...this.#settings, ...settings }
    return repeatIfStuck(() =>
      this.#resting.peek(
        (thread) => tell(thread.remote),
        () => undefined,
      ),
    )
  }

  /** Notes new addresses of members. In a secured cluster no other addresses are dialled. An open one needs only the zones. */
  noteMembers(members: readonly MemberPlace[]): void {
    const isNeeded = ({ name, zone }: MemberPlace): boolean =>
      this.#settings.trust !== undefined || zone !== undefined || this.#places.has(name)
    const changed = members.filter((place) => isNeeded(place) && !isDeepStrictEqual(this.#places.get(place.name), place))
    for (const place of changed) this.#places.set(place.name, place)
    if (changed.length > 0) this.#thread?.part('places').tell('note', changed)
  }

  /** Carries out an output of gossip that concerns standing links. A resting thread has no standing links. */
  tellStanding(output: Exclude<StandingOutput, { type: 'standing' | 'standing-retagged' }>): void {
    const planeOf = (thread: Thread) => thread.part('outbound') as unknown as Remote<OutboundPlane>
    if (output.type !== 'standing-dial') {
      if (this.#linkOutputs.push(output) > 1) return
      return queueMicrotask(() => {
        const outputs = this.#linkOutputs.splice(0)
        if (this.#thread !== undefined) planeOf(this.#thread).tell('carryOut', outputs)
      })
    }
    void this.use((thread) => planeOf(thread).call('dialSeed', output.failures))
      .catch((error: unknown) => asPolycastError(error).message)
      .then((reason) => reason !== undefined && this.standing.call({ type: 'standing-closed', reason }))
  }

  /** Sets the nodes that multicast reaches, and the group's keys with the primary one first. Without encrypted gossip there are no keys. */
  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void {
    this.#multicast = [reached, keys]
    this.#thread?.remote.tell('setMulticast', reached, keys)
  }

  // ---- lock and port ----

  async #claim(): Promise<void> {
    const { dataDirectory, source } = this.#settings
    // The operator should learn of an unusable file now, and not at the first source.
    if (source.caFile !== '') {
      const { trustedAuthorities } = await import('../../sources/authorities.ts')
      await trustedAuthorities({ caFile: source.caFile, given: [], environment: process.env })
    }
    const { lock, isEmpty } = await claimStore(dataDirectory, () => this.#lockLost(), { isDurable: this.#options.isTemporary !== true })
    this.#lock = lock
    if (isEmpty) this.#saved = INITIAL_STATE
    if (!this.#isHosted) return
    const swarmPort = await this.#port.listen()
    this.#settings = { ...this.#settings, swarmPort }
  }

  /** Called when another agent has taken the data directory. The thread ends without saving anything, and no new thread starts. */
  #lockLost(): void {
    const error = fail('data-dir-lost', { path: this.#settings.dataDirectory })
    this.#options.log('warn', 'store: lock-lost', { logCode: 'store-lock-lost' })
    void this.#thread?.terminate(error)
    void this.#resting.close(error)
    this.#options.onCrash(error)
  }

  // ---- the thread ----

  async #start(): Promise<Thread> {
    const { log, onCrash, clock } = this.#options
    this.#cancelLook?.()
    this.#cancelRetry?.()
    log('debug', 'the thread for transfers starts', {})
    try {
      if (this.#thread !== undefined) await this.#awaitExit(this.#thread)
      const settings: NodeSettings = {
        ...this.#settings,
        isClaimed: true,
        isHosted: this.#isHosted,
        saved: this.#saved,
        awaitsTrim: !this.#isOpen,
      }
      // A call of another node puts off the rest, because more are likely to follow.
      const serve: DataNodeOwner['serve'] = (...call) => this.use(() => this.#options.serve(...call))
      const claims = new ThreadClaims(processBudget)
      const tellGossip: DataNodeOwner['tellGossip'] = (input) => this.standing.call(input)
      const owner: DataNodeOwner = {
        log,
        serve,
        tellGossip,
        damaged: (id) => this.damaged.call(id),
        holdMemory: claims.hold.bind(claims),
        releaseMemory: claims.release.bind(claims),
      }
      const watch = { watch: { stallTimeoutMs: settings.stallTimeoutMs, clock }, onStuck: () => this.#replace(claims) }
      const watched = { onCrash, ...(this.#options.isInMainThread !== true && watch) }
      const thread: Thread = new WorkerThread(this.#spare.take(), { name: 'data', settings, owner, ...watched })
      this.#thread = thread
      void thread.exited.then(() => {
        this.#thread = undefined
        claims.close()
      })
      thread.remote.tell('setMulticast', ...this.#multicast)
      thread.part('places').tell('note', [...this.#places.values()])
      const { swarmPort } = await thread.ready
      this.#settings = { ...this.#settings, swarmPort }
      if (this.#failure !== undefined) log('info', 'the thread for transfers runs again', {})
      this.#failure = undefined
      this.#isSavedOutdated = false
      return thread
    } catch (error) {
      throw this.#isOpen ? this.#startFailed(asPolycastError(error)) : error
    }
  }

  #refuseIfBlocked(): void {
    const blockage = this.#thread?.blockage
    if (blockage !== undefined) throw blockage
  }

  /** Two threads must never have the store open at once. */
  async #awaitExit(thread: Thread): Promise<void> {
    await within(this.#options.clock, EXIT_MS, thread.exited)
    if (this.#thread === thread)
      throw fail('thread-stuck', { thread: 'data', reason: 'it cannot be ended before a system call returns, as on a dead disk' })
  }

  /**
   * Replaces a stuck thread at once, because the new thread clears away half-written outputs. Its counters continue from the last figures.
   */
  #replace(claims: ThreadClaims): void {
    // A thread that hangs in a system call may never exit, so its memory is released now.
    claims.close()
    this.standing.call({ type: 'standing-closed', reason: 'the thread for transfers was stuck' })
    this.#saved = { ...(this.#saved ?? INITIAL_STATE), stats: this.#lastStats }
    this.#isSavedOutdated = true
    this.#resting.lose()
    // A start that fails has been logged, and is repeated.
    this.#maintainStore().catch(() => undefined)
  }

  /** Notes the failure, plans the next try, and returns the error for the work that has waited. */
  #startFailed(cause: PolycastError): PolycastError {
    const { log, clock } = this.#options
    const error = cause.code === 'internal' ? fail('transfers-down', { reason: String(cause.params['reason']) }, cause) : cause
    const { code, message, advice } = error
    if (code !== this.#failure?.code)
      log('warn', 'the thread for transfers cannot start', { logCode: 'transfers-cannot-start', code, error: message, advice })
    this.#failure = error
    // The error can be ignored, because another failed start calls this method again.
    this.#cancelRetry = clock.schedule(RETRY_MS, () => void this.#maintainStore().catch(() => undefined))
    return error
  }

  async #retire(thread: Thread): Promise<void> {
    this.#options.log('debug', 'the thread for transfers ends', {})
    try {
      this.#saved = await thread.remote.call('savedState')
      this.#lastStats = this.#saved.stats
      // A disk that hangs may keep the thread from its exit. The next start then fails, and says so.
      await within(this.#options.clock, this.#settings.stallTimeoutMs, thread.close())
    } catch (error) {
      // The next thread opens the store as after a crash.
      if (thread.isRunning) this.#tellFailure('close the store for a rest', error)
      void thread.terminate()
    }
    returnFreeMemory()
    this.#spare.prepare()
    this.#options.log('debug', 'the thread for transfers rests', {})
    this.#watchDisk()
  }

  #tellFailure(doing: string, error: unknown): void {
    this.#options.log('warn', 'store: failed', { logCode: 'store-work-failed', doing, error: asPolycastError(error).message })
  }

  // ---- the store during a rest ----

  /** Starts the thread, whose store enforces its limits when it opens. */
  async #maintainStore(): Promise<void> {
    await this.#resting.pass(() => Promise.resolve())
    this.#resting.restIn(UPKEEP_MS)
  }

  /** Does the store's periodic check of the disk, and starts the thread only if contents of images have to go. */
  #watchDisk(): void {
    const saved = this.#saved
    if (saved?.canEvictImages !== true) return
    const look = async (): Promise<void> => {
      const disk = await this.#disk()
      if (this.#resting.state !== 'resting' || this.#saved !== saved) return
      if (disk === undefined || excessBytes(saved.stats['store.imageBytes'], this.#settings.storeLimits.images ?? 0, disk) === 0)
        return this.#watchDisk()
      // A start that fails has been logged, and is repeated.
      await this.#maintainStore().catch(() => undefined)
    }
    this.#cancelLook?.()
    this.#cancelLook = this.#options.clock.schedule(LOOK_MS, () => void look())
  }

  /** The space on the store's disk, or undefined if that cannot be read. The next use of the store reports the error. */
  #disk(): Promise<DiskSpace | undefined> {
    return diskSpace(contentsDirectoryOf(this.#settings.dataDirectory)).catch(() => undefined)
  }
}

/**
 * Repeats work that has failed because a thread was stuck. The work itself may be the cause, so by default it is tried only twice.
 * It must be safe to repeat after a crash halfway through.
 */
export async function repeatIfStuck<T>(work: () => Promise<T>, mayRepeat: (tries: number) => boolean = (tries) => tries < 2): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await work()
    } catch (error) {
      if (!isPolycastError(error, 'thread-stuck') || !mayRepeat(tries)) throw error
    }
  }
}
