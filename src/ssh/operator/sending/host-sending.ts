/**
 * Sends a file or a directory to the hosts of a command, each by the way that suits it (docs/specs/23-ssh.md §9). A host begins as soon as
 * its login is open, and a host that fails does not affect the others.
 */
import { randomBytes } from 'node:crypto'
import { basename } from 'node:path'
import { asPolycastError, fail, isPolycastError, serialiseError, type PolycastError } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import type { DeliveryEvent, Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { checkMaxDelete, checkPlacing } from '../../../agent/deliveries/orders/sending/placing-checks.ts'
import { sharingWriter } from '../../../outputs/locks/lock-holders.ts'
import { operatorName, type SshTarget } from '../../shared/host-list.ts'
import type { RemoteShell } from '../../shared/remote-shell.ts'
import { SendingPace } from '../../shared/sending-pace.ts'
import { DirectDelivery, type DirectOrder, type DirectWatch } from '../direct/direct-delivery.ts'
import { DirectSource } from '../direct/direct-source.ts'
import type { Lessons } from '../direct/host-record.ts'
import { NeedsAgent } from '../direct/needs-agent.ts'
import type { Logins } from '../logins.ts'
import type { HostSettings } from '../open-hosts.ts'
import { writerName } from '../writer-name.ts'
import { Fitness } from './host-fitness.ts'
import { LoneStart } from './lone-start.ts'
import { isInPlace, mayBeOverwritten, overlapError } from './overlap.ts'
import { Permits } from './permits.ts'
import { RelayRounds } from './relay-rounds.ts'
import { SendReport } from './send-report.ts'
import type { SshWay } from './ssh-events.ts'
import { WayChoice } from './ssh-way-choice.ts'

export interface SendingSettings extends HostSettings, Pick<DirectOrder, 'hook' | 'check'> {
  readonly way: 'direct' | 'auto'
  /** If set, each host that can run the program takes the relayed way for this reason. */
  readonly prefersAgent?: string
  readonly isTree: boolean
  readonly isVerbose?: boolean
  /** The time that is left of `--timeout`; 0 for no limit. */
  readonly leftMs: () => number
  readonly logins: Logins
  /** Gives the order to a temporary cluster of these hosts, and passes its events on. */
  readonly relay: (targets: readonly SshTarget[], hear: (event: DeliveryEvent) => void) => Promise<void>
  readonly show: (event: DeliveryEvent) => void
}

type SharedOrder = Omit<DirectOrder, 'writer'>

type Order = SendOrder & { readonly id: string }

interface KeptSource {
  readonly replacedId: string | undefined
  readonly bytesPerSec: number
}

/** The most hosts, and the most entries of all their plans, that the direct way has in hand at a time. */
const MAX_AT_ONCE = { hosts: 64, entries: 400_000 }

/** Fewer bytes take less time than the start of agents, even on a thin line. */
const MIN_UPDATE_BYTES = 256 * 1024

const STAGES_STAY =
  'The bytes that have arrived stay in a folder .polycast-… at the destination. The next delivery to that path resumes or removes them.'

/** The relayed way needs an agent on this machine. */
const CAN_RELAY = process.platform !== 'win32'

/** The relayed way would be quicker. Unlike its base class, it leaves the host the direct way. */
class RelayIsBetter extends NeedsAgent {}

/**
 * Returns the last event. The logins stay open in `settings.logins`.
 * Errors: usage, those of the source, those of a temporary cluster.
 */
export async function sendToHosts(order: Order, settings: SendingSettings): Promise<ReturnType<SendReport['end']>> {
  checkPlacing(order.placing, settings.isTree)
  checkMaxDelete(order)
  return new HostSending(order, settings).run()
}

class HostSending {
  readonly #order: Order
  readonly #settings: SendingSettings
  readonly #report: SendReport
  readonly #choice: WayChoice
  readonly #rounds: RelayRounds
  readonly #pace: SendingPace
  readonly #failure = new AbortController()
  readonly #signal: AbortSignal
  #reading = new AbortController()
  /** The hosts that may still need the source. Once there is none, its reading ends. */
  #readers: number
  #direct: Promise<{ order: SharedOrder; permits: Permits } | NeedsAgent> | undefined
  /** The hosts that took the relayed way by choice. If they cannot run the program after all, they are sent the files directly. */
  readonly #mayReturn = new Set<string>()
  readonly #relayed = new Set<string>()
  readonly #returned = new Set<string>()
  readonly #loneStart = new LoneStart(awakeClock)
  /** The hosts that wait for a lock, with its holder. */
  readonly #waits = new Map<string, string>()
  readonly #writerName = writerName()
  /** The hosts of a round after which no other host has ended. That round has looked for an overlap itself. */
  #lastRound: readonly SshTarget[] = []
  #hasExplained = false
  #hasToldOfStages = false
  /** Set if this machine is to keep the source for a difference. */
  #kept: KeptSource | undefined

  constructor(order: Order, settings: SendingSettings) {
    const { targets, rateBytesPerSec, signal, show } = settings
    const hosts = targets.map(({ name }) => name)
    this.#order = order
    this.#settings = settings
    this.#report = new SendReport(order, operatorName(targets), hosts, show)
    this.#choice = new WayChoice(hosts, rateBytesPerSec, settings.leftMs)
    this.#rounds = new RelayRounds(targets.length, awakeClock, (some) => this.#relay(some))
    this.#pace = new SendingPace(rateBytesPerSec)
    this.#signal = AbortSignal.any([signal, this.#failure.signal])
    this.#readers = targets.length
  }

  async run(): Promise<ReturnType<SendReport['end']>> {
    const { targets, signal } = this.#settings
    const fatal = (error: unknown): void => this.#failure.abort(error)
    const direct = await this.#prepare()
    this.#report.begin(direct instanceof NeedsAgent ? undefined : direct.order.source)
    await Promise.all(targets.map((target) => this.#serve(target).catch(fatal)))
    await this.#report.begun(this.#signal)
    await this.#findOverlap()
    if (this.#kept !== undefined && !(direct instanceof NeedsAgent) && !this.#signal.aborted) await keep(direct.order.source, this.#kept)
    this.#reading.abort()
    this.#failure.signal.throwIfAborted()
    return this.#report.end(isPolycastError(signal.reason, 'cancelled') ? serialiseError(signal.reason) : undefined)
  }

  /** Opens the source for the direct way, once for all hosts. */
  #prepare(): Promise<{ order: SharedOrder; permits: Permits } | NeedsAgent> {
    const { id, source: path, dest = '', name = basename(path), createDirectories = false, force, dryRun, differences } = this.#order
    const { isTree, hook, check, isCleaning, cacheFolder, leftMs, targets } = this.#settings
    const needsRecord = hook !== undefined && targets.length > 1
    const open = async (): Promise<{ order: SharedOrder; permits: Permits }> => {
      const source = await DirectSource.open(this.#order, isTree, this.#reading.signal)
      this.#report.learn(source)
      const place = { hasTimeLimit: leftMs() > 0, dest, name, createDirectories, isForced: force === true, cacheFolder, differences }
      const order = { ...place, id, source, isDryRun: dryRun === true, hook, check, pace: this.#pace, signal: this.#signal }
      const permits = new Permits(Math.min(MAX_AT_ONCE.hosts, Math.ceil(MAX_AT_ONCE.entries / source.entries.count)))
      return { order: { ...order, isCleaning, needsRecord }, permits }
    }
    return (this.#direct ??= open().catch((error: unknown) => (error instanceof NeedsAgent ? error : Promise.reject(error as Error))))
  }

  async #serve(target: SshTarget): Promise<void> {
    const { way, logins } = this.#settings
    const shell = await this.#logIn(target)
    const isRelayed = shell !== undefined && (await this.#sendDirectly(shell, CAN_RELAY && way === 'auto'))
    this.#choice.forget(target.name)
    if (--this.#readers === 0) this.#stopReading()
    // A login of the direct way stays open for the look at the end.
    if (shell !== undefined) logins.keep(shell)
    if (!isRelayed) return this.#rounds.pass()
    this.#relayed.add(target.name)
    await this.#rounds.join(target)
    const again = this.#returned.has(target.name) ? await this.#logIn(target) : undefined
    if (again !== undefined) await this.#sendDirectly(again, false, false).finally(() => logins.keep(again))
  }

  /** Fails the hosts that another deploy has overwritten since they were done (overlap.ts). */
  async #findOverlap(): Promise<void> {
    const { targets, logins, cacheFolder, hook, isCleaning } = this.#settings
    const receipts = new Map(this.#report.delivered.map((receipt) => [receipt.member, receipt]))
    if (targets.length === 1 || receipts.size < targets.length || this.#signal.aborted) return
    const look = async (target: SshTarget, receipt: Receipt): Promise<void> => {
      // A host that cannot be reached again has got its files, and tells nothing else.
      const shell = await logins.open(target, this.#signal).catch(() => undefined)
      if (shell === undefined) return
      logins.keep(shell)
      const run = async (script: string): Promise<string> => (await shell.run(script)).output
      const isCleaned = isCleaning && this.#relayed.has(target.name) && !this.#returned.has(target.name)
      if (
        (await mayBeOverwritten(receipt, { cacheFolder, hasHook: hook !== undefined, isCleaned }, run)) &&
        !(await this.#hasSource(shell))
      )
        this.#report.revoke(target.name, overlapError(receipt))
    }
    await Promise.all(targets.filter((one) => !this.#lastRound.includes(one)).map((one) => look(one, receipts.get(one.name)!)))
  }

  /** False also if a dry run cannot tell. */
  async #hasSource(shell: RemoteShell): Promise<boolean> {
    const direct = await this.#prepare().catch(() => undefined)
    if (direct === undefined || direct instanceof NeedsAgent) return false
    const release = await direct.permits.take()
    const watch = { ...this.#watchOf(shell.target.name, undefined, release), avoidsRace: () => Promise.resolve(true) }
    const dry = new DirectDelivery(shell, { ...direct.order, isDryRun: true, writer: this.#writer() }, watch)
    return dry
      .run()
      .finally(release)
      .then(isInPlace, () => false)
  }

  #writer(): DirectOrder['writer'] {
    return { id: randomBytes(8).toString('hex'), name: this.#writerName }
  }

  /** If only the relayed way is left, a large source is not read to its end. A host that returns has it read anew. */
  #stopReading(): void {
    const reading = this.#reading
    void this.#report.begun(this.#signal).then(() => reading.abort())
    this.#reading = new AbortController()
    this.#direct = undefined
  }

  /** Undefined if the host has its receipt. */
  async #logIn(target: SshTarget): Promise<RemoteShell | undefined> {
    const since = performance.now()
    const shell = await this.#settings.logins.open(target, this.#signal).catch(asPolycastError)
    if (shell instanceof Error) {
      this.#fail(target.name, shell, undefined, since)
      return undefined
    }
    this.#rounds.noteLogin(shell.loginMs)
    return shell
  }

  /** Returns true if the host is to take the relayed way. Otherwise it has its receipt. */
  async #sendDirectly(shell: RemoteShell, mayChoose: boolean, mayRelay: boolean = true): Promise<boolean> {
    const { name } = shell.target
    const since = performance.now()
    const fitness = new Fitness(shell, this.#settings)
    try {
      const direct = await this.#prepare()
      if (direct instanceof NeedsAgent) throw direct
      const { prefersAgent } = this.#settings
      if (prefersAgent !== undefined && mayChoose && typeof (await fitness.program()) === 'string') throw new RelayIsBetter(prefersAgent)
      const release = await direct.permits.take()
      const avoidsRace = (reason: string): Promise<boolean> => (mayRelay ? this.#avoidRace(fitness, reason) : Promise.resolve(false))
      const watch = { ...this.#watchOf(name, mayChoose ? fitness : undefined, release), avoidsRace }
      const delivery = new DirectDelivery(shell, { ...direct.order, writer: this.#writer() }, watch)
      this.#report.endHost(name, await delivery.run().finally(release), 'direct', since)
      this.#lastRound = []
    } catch (error) {
      if (error instanceof RelayIsBetter) {
        this.#mayReturn.add(name)
        return true
      }
      const failure = error instanceof NeedsAgent ? await this.#whyNoAgent(error, fitness, mayRelay) : asPolycastError(error)
      if (failure === undefined) return true
      this.#fail(name, failure, 'direct', since)
    } finally {
      this.#loneStart.end(name)
    }
    return false
  }

  /** `fitness` is undefined if the host keeps the direct way whatever it costs. */
  #watchOf(name: string, fitness: Fitness | undefined, release: () => void): Omit<DirectWatch, 'avoidsRace'> {
    const choice = this.#choice
    let leftBytes = 0
    const isFit = async (): Promise<boolean> => {
      const program = await fitness?.program()
      if (typeof program === 'string') choice.noteLack(program)
      else choice.forget(name)
      return typeof program === 'string'
    }
    // The host is asked for its program only if the relayed way would pay with it.
    const choose = async (): Promise<void> => {
      if (fitness === undefined || !choice.isRelayBetter(name) || !(await isFit()) || !choice.isRelayBetter(name)) return
      choice.noteRelaying(name)
      throw new RelayIsBetter('it is quicker')
    }
    let replacedId: string | undefined
    return {
      prefersAgent: async (reason) => {
        if (fitness !== undefined && (await isFit())) throw new RelayIsBetter(reason)
      },
      waitsFor: (holder) => this.#noteWait(name, holder),
      planned: async (need, olderId) => {
        leftBytes = need.leftBytes
        replacedId = olderId
        const isUpdate =
          fitness !== undefined && olderId !== undefined && need.bytes >= MIN_UPDATE_BYTES && this.#order.differences !== 'off'
        const keptRate = isUpdate ? await (await import('../../shared/state-folder.ts')).findKeptRate(olderId) : undefined
        choice.planned(name, need, keptRate)
        this.#report.progress(name, leftBytes, 0)
        await choose()
        if (fitness !== undefined) await this.#loneStart.enter(name, leftBytes).then(choose)
      },
      sent: async (batch) => {
        choice.sent(name, batch, this.#loneStart.isAlone(name))
        this.#report.progress(name, (leftBytes -= batch.bytes), Math.max(0, batch.bytes - (batch.reusedBytes ?? 0)))
        if (batch.isTelling || batch.comparedAtRate !== undefined || leftBytes === 0) this.#loneStart.end(name)
        // An update that has begun is finished.
        if (batch.reusedBytes === undefined) await choose()
      },
      gzipLevel: () => (this.#order.compress === false ? 0 : choice.gzipLevel),
      lessons: () => (fitness === undefined ? undefined : this.#lessonsOf(name, replacedId)),
      onKept: () => this.#noteKept(),
      onPlaced: release,
      onOutput: this.#order.hookOutput === true ? (lines) => this.#report.output(name, lines) : undefined,
    }
  }

  /** The lessons of a host that could have taken the relayed way. Over a slow link, a single file is also kept for a difference. */
  #lessonsOf(name: string, replacedId: string | undefined): Lessons | undefined {
    const { isTree, rateBytesPerSec } = this.#settings
    // An order that holds itself back says nothing about the link.
    const bytesPerSec = rateBytesPerSec > 0 || this.#order.differences === 'off' ? undefined : this.#choice.slowRate
    if (bytesPerSec !== undefined && !isTree) this.#kept = { replacedId, bytesPerSec }
    const forgoneMs = this.#choice.forgoneMsOf(name)
    return bytesPerSec === undefined && forgoneMs === 0 ? undefined : { forgoneMs, bytesPerSec }
  }

  #noteKept(): void {
    if (!this.#hasToldOfStages) this.#settings.note(STAGES_STAY)
    this.#hasToldOfStages = true
  }

  /** Neither the rates nor `--ssh-way` have a say here. */
  async #avoidRace(fitness: Fitness, reason: string): Promise<boolean> {
    const program = CAN_RELAY ? await fitness.program() : undefined
    if (typeof program !== 'string') return false
    // A dry run writes nothing, so nobody can redirect it.
    if (this.#order.dryRun === true) return true
    this.#explain(fitness.shell.target.name, reason)
    throw new RelayIsBetter(reason)
  }

  /** Names the first host that has to take the relayed way. Others are likely to have the same reason. */
  #explain(host: string, reason: string): void {
    if (this.#hasExplained || this.#settings.isVerbose !== true) return
    this.#settings.note(`${host} takes the relayed way, because ${reason}.`)
    this.#hasExplained = true
  }

  /** Tells of each holder once, in the words of an agent. */
  #noteWait(name: string, holder: string | undefined): void {
    if (holder !== undefined && ![...this.#waits.values()].includes(holder)) this.#report.notice(`${name}: ${waitingFor(holder)}.`)
    if (holder === undefined) this.#waits.delete(name)
    else this.#waits.set(name, holder)
  }

  /** The error of a host that needs an agent and cannot run one. Undefined if it takes the relayed way. */
  async #whyNoAgent({ message: reason, otherwise }: NeedsAgent, fitness: Fitness, mayRelay: boolean): Promise<PolycastError | undefined> {
    const { name: host } = fitness.shell.target
    if (!CAN_RELAY)
      return asPolycastError(otherwise ?? fail('windows-unsupported', { what: `the relayed way, which ${host} needs because ${reason}` }))
    const program = mayRelay ? await fitness.program() : fail('host-unfit', { host, reason: 'it has not started there' })
    if (typeof program === 'string' || (mayRelay && fitness.shell.ended.aborted && otherwise !== undefined)) {
      this.#explain(host, reason)
      return undefined
    }
    if (otherwise !== undefined || program.code !== 'host-unfit') return asPolycastError(otherwise ?? program)
    return fail('host-unfit', {
      ...program.params,
      host,
      reason: `${program.params['reason']}; and a shell will not do, because ${reason}`,
    })
  }

  #relay(targets: readonly SshTarget[]): Promise<void> {
    return this.#settings.relay(targets, (event) => {
      const receipts =
        event.event === 'receipt' ? [event.receipt] : event.event === 'progress' ? [] : event.delivery.members.map((one) => one.receipt)
      for (const receipt of receipts) {
        const isUnfit = receipt?.error?.code === 'host-unfit' && receipt.error.params['variant'] !== 'hung'
        if (isUnfit && this.#mayReturn.has(receipt.member)) this.#returned.add(receipt.member)
      }
      if (event.event === 'done') this.#lastRound = targets
      this.#report.hear(event, (host) => !this.#returned.has(host))
    })
  }

  #fail(name: string, given: PolycastError, way: SshWay | undefined, since: number): void {
    if (this.#failure.signal.aborted) return
    const holder = this.#waits.get(name)
    const isLate = given.code === 'ssh-timeout' && way !== undefined
    const error = serialiseError(isLate ? this.#report.timeoutOf(name, holder && `. It was ${waitingFor(holder)}`) : given)
    if (error.code.startsWith('path-')) this.#report.failWith(error)
    const status = /^ssh-|^host-unfit$/.test(error.code) ? 'unreachable' : 'failed'
    this.#report.endHost(name, { status, error, receivedBytes: 0, reusedBytes: 0 }, way, since)
  }
}

/** A failure is ignored, because it costs only the next difference. */
async function keep(source: DirectSource, { replacedId, bytesPerSec }: KeptSource): Promise<void> {
  if (source.totalBytes < MIN_UPDATE_BYTES) return
  await (await import('./sent-version.ts')).keepSentVersion(source, replacedId, bytesPerSec).catch(() => undefined)
}

function waitingFor(holder: string): string {
  return `waiting for ${sharingWriter(holder)}`
}
