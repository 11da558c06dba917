/** Drives the `Receiver` of core: it passes the calls of coordinators in, and carries out the checks, writes, calls and steps. */
import { randomBytes } from 'node:crypto'
import { realpathSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { Receiver } from '../../../../core/delivery/receiver/receiver.ts'
import type { Consent, Offer, ReceiverInput, ReceiverOutput } from '../../../../core/delivery/receiver/receiver-types.ts'
import { assert } from '../../../../core/lib/assert.ts'
import { Random } from '../../../../core/lib/random.ts'
import { lockOwnerOf } from '../../../../outputs/locks/destination-lock.ts'
import { holdsReleases } from '../../../../outputs/release-links.ts'
import { asPolycastError, fail, isPolycastError } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { OFFER_CALLS } from '../../../cluster/calls/compat/order-forms.ts'
import { isLive } from '../../../cluster/calls/member-calls.ts'
import { isReceiver, parseSelector } from '../../../cluster/membership/selector.ts'
import type { Caller } from '../../../transfer/data-plane/data-plane.ts'
import type { Releases } from '../../releases/releases.ts'
import type { Receipt } from '../delivery-info.ts'
import {
  DELIVERY_ASK,
  DELIVERY_CANCEL,
  DELIVERY_CONFIRM,
  DELIVERY_NOTICE,
  DELIVERY_OFFER,
  DELIVERY_READY,
  DELIVERY_RECEIPT,
  DELIVERY_WAIT,
  RELEASE_IN_USE,
} from '../delivery-messages.ts'
import type {
  CancelParams,
  CancelResult,
  NoticeParams,
  OfferParams,
  ReleaseInUse,
  ReceiverStateResult,
  WaitResult,
} from '../delivery-messages.ts'
import type { InboundTerms } from '../ledger/ledger-records.ts'
import { wordsOf } from '../order-words.ts'
import type { Ranks } from '../ranks.ts'
import type { Viewers } from '../sight/viewers.ts'
import { deliveredRecords, lossOf } from './audit.ts'
import { hungDiskOf, isInside, resolveWithin } from './destination.ts'
import { placeOfImages } from './kinds/images-kind.ts'
import { checkPlace } from './place-checks.ts'
import { shownHooks } from './shown-hooks.ts'
import { removeCheckedFiles } from './file-check.ts'
import { errorOf, hasDestination, InboundRun } from './inbound-run.ts'
import type { ReceivingParts } from './order-kind.ts'
import { destOf } from '../destinations/archived-release.ts'
import { windowStateOf } from '../rolling/switch-window.ts'
import { createRoot } from './disk-waits.ts'
import { hungDiskText } from '../../../../core/delivery/receipt.ts'

interface Parts extends Omit<ReceivingParts, 'releases' | 'writes' | 'writer' | 'realDataDirectory'> {
  /** Deliveries that are received at the same time; more are refused as `overloaded` and offered again by their coordinator. */
  readonly maxInbound: number
  readonly ranks: Ranks
  readonly viewers: Viewers
}

type Input = ReceiverInput<InboundTerms, Receipt>
type Output = ReceiverOutput<InboundTerms, Receipt>

/** Refusals that are no fault of this node: the offer comes again, or is no longer wanted. */
const PASSING_REFUSALS: ReadonlySet<string> = new Set([
  'overloaded',
  'shutting-down',
  'cancelled',
  'delivery-moved',
  'delivery-superseded',
  'other-processor',
])

/** The deliveries that this node receives. */
export class Inbounds {
  readonly #parts: ReceivingParts
  readonly #ranks: Ranks
  readonly #driver: MachineDriver<Input, Output, Receiver<InboundTerms, Receipt>>
  readonly #runs = new Map<number, InboundRun>()
  readonly #requests = new Map<number, { resolve: (result: unknown) => void; reject: (error: Error) => void }>()
  /** The outputs that are being carried out. */
  readonly #working = new Set<Promise<void>>()
  readonly #closing = new AbortController()
  readonly #unwatch: () => void
  #lastRequest = 0

  constructor(parts: Parts) {
    const { calls, ledger, clock, time, guard, maxInbound, viewers } = parts
    let loaded: Promise<Releases> | undefined
    // Most nodes never get a release, so the module is loaded at its first use.
    const releases = (): Promise<Releases> =>
      (loaded ??= import('../../releases/releases.ts').then(
        ({ Releases }) => new Releases({ ...this.#parts, isLogin: parts.login !== undefined }, deliveredRecords(parts)),
      ))
    const writer = { ...lockOwnerOf(calls.selfName, parts.dataDirectory), shownName: parts.login?.writerName }
    this.#parts = {
      ...parts,
      hooks: shownHooks(parts),
      releases,
      writes: { count: 0 },
      writer,
      realDataDirectory: realpathSync(parts.dataDirectory),
    }
    this.#ranks = parts.ranks
    const receiver = new Receiver({
      ledger: ledger.received,
      random: new Random(randomBytes(16).toString('hex')),
      maxInbound,
      isSecured: guard !== undefined,
      reliableFromMs: time.reliableFromMs,
      isSelected: ({ signed, origin }) =>
        signed === undefined || isReceiver(parseSelector(signed.selector), calls.self, origin.name, signed.here),
      windowAt: (window, now) => windowStateOf(window, now, time),
      formatTime: (steadyMs) => new Date(time.clockAt(steadyMs)).toISOString(),
    })
    this.#driver = new MachineDriver(receiver, time, (output) => this.#carryOut(output), { timers: clock })
    for (const name of OFFER_CALLS) calls.handle({ ...DELIVERY_OFFER, name }, (params, from) => this.offer(params, from))
    calls.handle(DELIVERY_NOTICE, async (params) => this.#track(this.#lookAhead(params)))
    calls.handle(DELIVERY_ASK, (params, from) => this.#request((request) => ({ type: 'ask', request, from, ...params })))
    calls.handle(DELIVERY_WAIT, ({ id }, from) => this.#waitOf(id, from))
    calls.handle(DELIVERY_CANCEL, (params, from) => this.cancel(params, from))
    calls.handle(RELEASE_IN_USE, async (params, from) => {
      if (viewers.seesInUse(viewers.ofCall(from, params), calls.selfName, params.dest)) return this.releaseInUse(params)
      throw fail('not-a-seed', { name: from.name, variant: 'call' })
    })
    let { tags } = calls.self
    this.#unwatch = calls.onChange((member) => {
      if (isLive(member)) this.#driver.handle({ type: 'member-alive' })
      if (!isDeepStrictEqual(tags, calls.self.tags)) this.#driver.handle({ type: 'retagged' })
      tags = calls.self.tags
    })
  }

  /** Creates the default root, and resumes the deliveries that the last process left unfinished. Errors: dest-not-writable. */
  async resume(): Promise<void> {
    for (const root of this.#parts.destRoots.slice(0, 1)) await createRoot(root)
    await removeCheckedFiles(this.#parts.dataDirectory)
    this.#driver.handle({ type: 'start' })
  }

  /** Deliveries being received, for the metrics. */
  get size(): number {
    return this.#driver.machine.running.length
  }

  /** As `Receiver.switching`. */
  get switching(): string[] {
    return this.#driver.machine.switching
  }

  /** Lets no further delivery begin to switch, because the agent is about to restart. */
  hold(): void {
    this.#driver.handle({ type: 'hold' })
  }

  /** As `Receiver.unfinished`. */
  get unfinished(): number {
    return this.#driver.machine.unfinished
  }

  /** Answers an offer. A refusal is logged, so that a node's own log and metrics show that it takes no deliveries. */
  async offer(
    { id, lead, attempt, anewFrom, order, remainingMs, retryOf, ...terms }: OfferParams & Pick<InboundTerms, 'image'>,
    from: Caller,
  ): Promise<ReceiverStateResult> {
    try {
      const offer = { id, from, lead, attempt, anewFrom, order, remainingMs, retryOf, terms }
      return await this.#request((request) => ({ type: 'offer', request, ...offer }))
    } catch (error) {
      const { code, message } = asPolycastError(error)
      if (!PASSING_REFUSALS.has(code))
        this.#parts.log.warn(
          { logCode: 'delivery-refused-here', delivery: id, from: from.name, code, reason: message },
          'a delivery was refused here',
        )
      throw error
    }
  }

  cancel(params: CancelParams, from: Caller): Promise<CancelResult> {
    return this.#request((request) => ({ type: 'cancel', request, from, ...params }))
  }

  /** The release that this node runs at a destination. */
  async releaseInUse({ dest }: { dest: string }): Promise<ReleaseInUse> {
    const { destRoots, releases } = this.#parts
    // The release on a file system that hangs is unknown, and must not hold up the report of the others.
    if ((await hungDiskOf(destRoots, { dest, name: '' }, false)) !== undefined) return {}
    // A destination that is missing or outside of the roots has no release.
    const place = await resolveWithin(this.#parts, { dest, name: '', createDirectories: false }, undefined).catch(() => undefined)
    return place !== undefined && (await holdsReleases(place.path)) ? (await releases()).inUse(place) : {}
  }

  /** The releases in use at the destinations that the ledger remembers: the content by the destination. */
  async releasesInUse(): Promise<Record<string, string>> {
    const dests = new Set([...this.#parts.ledger.inbounds.values()].filter(({ steps }) => steps?.isRelease === true).map(destOf))
    const found: [string, string][] = []
    for (const dest of dests) found.push([dest, (await this.releaseInUse({ dest })).contentId ?? ''])
    return Object.fromEntries(found)
  }

  /** Stops all work without ending any delivery. They resume at the next start. */
  async close(): Promise<void> {
    this.#unwatch()
    this.#driver.handle({ type: 'close' })
    this.#closing.abort()
    while (this.#working.size > 0) await Promise.all(this.#working)
  }

  async #lookAhead({ id, ...wanted }: NoticeParams): Promise<void> {
    const { destRoots, dataPlane } = this.#parts
    if ((await hungDiskOf(destRoots, wanted, false)) !== undefined) return
    try {
      const { path } = await resolveWithin(this.#parts, { ...wanted, createDirectories: false }, undefined)
      await unlessAborted(dataPlane.lookAhead(path, id), this.#closing.signal)
    } catch {
      // The error is ignored here, because the offer runs into the same one and is refused with it.
    }
  }

  async #waitOf(id: string, from: Caller): Promise<WaitResult> {
    const at = this.#driver.machine.stageOf(id)
    return (at && (await this.#runs.get(at.run)?.waitOf(at.stage, at.behind, from.name))) ?? {}
  }

  #request<Result>(inputOf: (request: number) => Input): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#requests.set(++this.#lastRequest, { resolve: resolve as (result: unknown) => void, reject })
      this.#driver.handle(inputOf(this.#lastRequest))
    })
  }

  #carryOut(output: Output): void {
    const { ledger, log } = this.#parts
    switch (output.type) {
      case 'answer':
      case 'refuse': {
        const request = this.#requests.get(output.request)
        this.#requests.delete(output.request)
        return output.type === 'answer' ? request?.resolve(output.result) : request?.reject(errorOf(output.failure))
      }
      case 'check': {
        const checked = { type: 'checked', request: output.offer.request } as const
        return this.#await(
          this.#check(output.offer, output.origin).then((terms) => ({ ...checked, result: { terms } })),
          (failure) => ({ ...checked, result: { failure } }),
        )
      }
      case 'call': {
        const answered = { type: 'answered', call: output.call } as const
        return this.#await(
          this.#call(output).then((consent) => ({ ...answered, consent })),
          (failure) => {
            log.debug({ delivery: output.params.id, call: output.method, reason: failure.message }, 'the coordinator did not answer')
            return { ...answered, failure }
          },
        )
      }
      case 'record': {
        const recorded = { type: 'recorded', write: output.write } as const
        return this.#await(
          Promise.all([ledger.append(output.entry), output.isSynced ? ledger.sync() : undefined]).then(() => recorded),
          (failure) => {
            const fields = { logCode: 'ledger-not-written', delivery: output.id, reason: failure.message } as const
            log.error(fields, 'the ledger cannot be written; a restart could repeat or forget a delivery')
            return { ...recorded, failure }
          },
        )
      }
      case 'audit': {
        const audited = { type: 'audited', id: output.record.id } as const
        return this.#await(
          lossOf(this.#parts, output.record, output.failure && errorOf(output.failure, { member: this.#parts.calls.selfName })).then(
            (loss) => ({ ...audited, loss }),
          ),
          (failure) => {
            log.debug({ delivery: audited.id, reason: failure.message }, 'the files of a standing order could not be checked')
            return audited
          },
        )
      }
      case 'begin': {
        const { id, origin } = output.record
        if (output.isResumed) log.info({ delivery: id, origin: origin.name }, 'resuming a delivery that was interrupted')
        return void this.#runs.set(output.run, new InboundRun(this.#parts, output.record, output.isResumed))
      }
      case 'step': {
        const about = { run: output.run, step: output.step.name }
        return this.#await(
          this.#runOf(output.run, about.step === 'finish')
            .take(output.step)
            .then((result) => ({ type: 'step-done', ...about, result })),
          (failure) => ({ type: 'step-failed', ...about, failure }),
        )
      }
      case 'drop':
        return this.#track(this.#runOf(output.run, true).drop())
      case 'unconfirmed':
        return log.info(
          { delivery: output.record.id, origin: output.record.origin.name, reason: errorOf(output.failure).message },
          'waiting for the origin of a delivery to confirm it',
        )
    }
  }

  #runOf(number: number, isLastUse: boolean): InboundRun {
    const run = this.#runs.get(number)
    assert(run !== undefined, 'the run has begun')
    if (isLastUse) this.#runs.delete(number)
    return run
  }

  /** Gives the result of an output back to the machine. */
  #await(result: Promise<Input>, onFailure: (failure: PolycastError) => Input): void {
    this.#track(result.catch((error: unknown) => onFailure(asPolycastError(error))).then((input) => this.#driver.handle(input)))
  }

  #track(work: Promise<void>): void {
    const tracked = work.finally(() => this.#working.delete(tracked))
    this.#working.add(tracked)
  }

  /** Refuses an order that is not authorised, or whose destination is impossible, before anything is fetched. */
  async #check({ id, terms: { isTree, orderTime, ...terms } }: Offer<InboundTerms>, origin: string): Promise<InboundTerms> {
    const { calls, guard, destRoots } = this.#parts
    const within = guard?.check(wordsOf({ id, ...terms }, origin), terms.signed, calls.self, terms.isStanding)
    if (terms.rank !== undefined && orderTime !== undefined && this.#ranks.observe(Math.max(terms.rank, orderTime))) terms.isRanked = true
    const hungDisk = hasDestination(terms) ? await hungDiskOf(destRoots, terms, terms.placing?.dryRun !== true) : undefined
    // The coordinator repeats the offer until the file system answers. So a waiting delivery holds nothing on this node.
    if (hungDisk !== undefined) throw fail('overloaded', { reason: `it waits for ${hungDiskText(hungDisk)}`, hungDisk })
    // A dry run makes these checks later, without creating directories. An image has no destination.
    if (terms.steps?.program !== undefined) {
      const { program } = this.#parts
      if (guard === undefined || program === undefined) throw fail('upgrade-refused', { variant: 'no-consent' })
      program.check(terms.steps.program)
      terms.path = program.folder.path
    } else if (terms.steps?.images !== undefined) {
      if (terms.steps.hook !== undefined) this.#parts.hooks.check(terms.steps.hook)
      terms.path = placeOfImages(terms.steps.images)
    } else if (terms.placing?.dryRun !== true && terms.image === undefined) {
      const place = await resolveWithin(this.#parts, { ...terms, isTree }, within).catch((error: unknown) => {
        const isEarly = this.#driver.machine.running.some((other) => isInside(destRoots, terms, other))
        if (!isEarly || !isPolycastError(error, 'dest-missing-directory')) throw error
        // The coordinator repeats the offer until the directory is there, or its delivery has failed.
        throw fail('overloaded', { reason: 'the directory that it goes into is still being delivered' }, error)
      })
      await checkPlace(this.#parts, { id, ...terms }, place, isTree)
      terms.path = place.path
    }
    return { ...terms, ...(within === undefined ? {} : { within }) }
  }

  async #call({ to, method, params }: Extract<Output, { type: 'call' }>): Promise<Consent | undefined> {
    const { calls, ledger, images, callTimeoutMs } = this.#parts
    const options = { timeoutMs: callTimeoutMs, signal: this.#closing.signal }
    if (ledger.inbounds.get(params.id)?.image !== undefined)
      // A pull writes nothing, so it needs no consent.
      return method === 'receipt' ? void (await (await images()).receipt(to, params, options)) : { state: 'standing' }
    switch (method) {
      case 'receipt':
        return void (await calls.call(to, DELIVERY_RECEIPT, params, options))
      case 'ready':
        return calls.call(to, DELIVERY_READY, params, options)
      case 'confirm':
        return calls.call(to, DELIVERY_CONFIRM, params, options)
    }
  }
}
