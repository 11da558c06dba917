/** Carries out the steps of one run as the `Receiver` asks for them, by the order's kind, and makes the receipt. */
import { defined } from '../../../../core/lib/json/optional-fields.ts'
import { coordinatorOf } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import type { Failure, RunStage, Step, StepResult } from '../../../../core/delivery/receiver/receiver-types.ts'
import { assert } from '../../../../core/lib/assert.ts'
import { deserialiseError, fail, isPolycastError, serialiseError } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { sharingWriter } from '../../../../outputs/locks/lock-holders.ts'
import { orForMemory } from '../../../../system/memory/memory-budget.ts'
import type { Receipt } from '../delivery-info.ts'
import { MAX_WAIT_LENGTH, type WaitResult } from '../delivery-messages.ts'
import type { InboundRecord } from '../ledger/ledger-records.ts'
import { wantedPath } from './wanted-path.ts'
import { imagesKind } from './kinds/images-kind.ts'
import { plainKind } from './kinds/plain-kind.ts'
import { releaseKind } from './kinds/release-kind.ts'
import { undoKind } from './kinds/undo-kind.ts'
import { OrderContent } from './order-content.ts'
import type { Fetched, FinalStep, OrderKind, Outcome, ReceivingParts } from './order-kind.ts'
import { pullKind } from './kinds/pull-kind.ts'
import { wireBytesOf } from '../wire-bytes.ts'
import { untilPause } from './fetch-pauses.ts'
import { programKind } from './kinds/program-kind.ts'
import { untilDiskAnswers } from './disk-waits.ts'
import { watch } from '../../../../system/mounts/hung-disks.ts'
import { hungDiskText } from '../../../../core/delivery/receipt.ts'

export class InboundRun {
  readonly #parts: ReceivingParts
  readonly #record: InboundRecord
  readonly #abort = new AbortController()
  /** Aborts when a timetable interrupts the fetch. The next attempt gets a new signal, content and kind. */
  #attempt = new AbortController()
  #content: OrderContent
  #kind: OrderKind
  #isPaused = false
  readonly #endDelivery: () => void
  #step: Promise<unknown> = Promise.resolve()
  #final: FinalStep | undefined
  #outcome: Outcome = {}
  /** The results of the hooks before the switch. They go into the receipt however the order ends. */
  #earlyHooks: Pick<Receipt, 'beforeHook' | 'onceHook'> = {}
  #isPlaced = false

  constructor(parts: ReceivingParts, record: InboundRecord, isResumed: boolean = false) {
    this.#parts = parts
    this.#record = record
    this.#content = new OrderContent(parts, record, this.#attempt.signal, isResumed)
    this.#kind = kindOf(this.#content)
    const { ticket, rateBytesPerSec = 0, isUncompressed, priority = parts.defaultPriority() } = record
    // Tell the store of the delivery first. After a restart most of the content may be here already, and must not be evicted.
    this.#endDelivery = parts.dataPlane.beginDelivery(ticket.swarmId, rateBytesPerSec, isUncompressed, priority)
  }

  take(step: Step): Promise<StepResult<Receipt>> {
    const taken = this.#take(step)
    this.#step = taken
    if (hasDestination(this.#record)) void this.#watchDisk(taken)
    return taken
  }

  /** The destination's file system may begin to hang, or return, in the middle of any step. */
  async #watchDisk(step: Promise<unknown>): Promise<void> {
    await watch(step, () => this.#content.lookAtDisk().then(() => undefined))
    if (this.#content.hungDisk !== undefined) await this.#content.lookAtDisk()
  }

  /** Answers `delivery.wait`. Only the order's coordinator is told anything. */
  async waitOf(stage: RunStage, behind: string | undefined, asker: string): Promise<WaitResult> {
    if (asker !== coordinatorOf(this.#record).name) return {}
    const waitsFor = (await this.#waitsFor(stage, behind, asker))?.slice(0, MAX_WAIT_LENGTH)
    const { isFetching, progress } = this.#content
    return { waitsFor: waitsFor || undefined, haveBytes: isFetching ? progress.haveBytes : undefined }
  }

  /** Completes the sentence "It waits for …". Undefined while the order's transfer moves. */
  async #waitsFor(stage: RunStage, behind: string | undefined, asker: string): Promise<string | undefined> {
    const { ticket, steps = {}, image, path } = this.#record
    if (this.#content.hungDisk !== undefined) return hungDiskText(this.#content.hungDisk)
    if (this.#isPaused) return 'the end of the pause in its timetable of rates'
    if (stage === 'window') return `its window, ${steps.window}`
    if (stage === 'turn') return 'a turn in a batch'
    if (stage === 'confirmation') return `${asker} to confirm the order`
    if (stage === 'behind')
      return behind === undefined ? 'a restart of its agent' : `the newer delivery ${behind}, which has the same destination`
    if (steps.program !== undefined && this.#parts.program?.trial !== undefined) return 'the end of its trial'
    if (stage === 'queued') return `the delivery ${behind}, which writes to the same destination`
    if (image !== undefined) return 'the layers of the image, from the registry or from other members'
    if (this.#content.isFetching) return this.#parts.dataPlane.waitOf(ticket.swarmId)
    if (steps.images !== undefined)
      return stage === 'place' ? 'its engine to load the image, or its hook' : 'the layers of the image, from other members'
    const { writingMember } = this.#content
    if (writingMember !== undefined) return sharingWriter(writingMember)
    // A release and an undo run their hook as a part of the switch.
    const isSwitch = stage === 'place' && (steps.isRelease === true || steps.undoes !== undefined)
    const early = [steps.before, steps.once, steps.check].filter(Boolean).join(' or ') || undefined
    const hook = stage === 'before' ? early : stage === 'hook' || isSwitch ? steps.hook : undefined
    return hook === undefined ? `the disk of ${path ?? wantedPath(this.#record)}${orForMemory()}` : `the hook ${hook}`
  }

  /** Stops the step under way, and releases the content. */
  async drop(): Promise<void> {
    await this.#stop()
    this.#endDelivery()
  }

  async #stop(): Promise<void> {
    this.#abort.abort()
    this.#attempt.abort()
    // The machine has no use for the result of a step that it has stopped.
    await this.#step.catch(() => undefined)
    await this.#content.release()
  }

  async #take(step: Step): Promise<StepResult<Receipt>> {
    if (step.name === 'finish') return { receipt: await this.#finish(step.failure) }
    if (step.name === 'prepare') {
      this.#content.checkSigner()
      return { path: await this.#kind.prepare?.() }
    }
    if (step.name === 'fetch') {
      const { outcome = {}, final, result } = await (this.#parts.pausedWays === undefined ? this.#kind.fetch() : this.#fetchBetweenPauses())
      this.#outcome = outcome
      this.#final = final
      return result ?? { path: final?.place.path, contentId: final?.contentId }
    }
    const final = this.#final
    assert(final !== undefined, 'a fetch with a final step came before')
    switch (step.name) {
      case 'verify':
        await this.#verify(final, step.isLastFetch)
        return {}
      case 'before': {
        const { error, beforeHook, onceHook } = Object.assign(this.#outcome, defined(await final.before?.(step.isFirst)))
        this.#earlyHooks = { beforeHook, onceHook }
        if (error !== undefined) throw deserialiseError(error)
        return {}
      }
      case 'place': {
        Object.assign(this.#outcome, defined(await final.apply(step.spared)))
        this.#isPlaced = true
        const isWritten = this.#outcome.status !== 'failed'
        if (isWritten) this.#parts.writes.count++
        return { isWritten }
      }
      case 'hook':
        Object.assign(this.#outcome, defined(await final.runHook?.()))
        return {}
    }
  }

  async #fetchBetweenPauses(): Promise<Fetched> {
    const [parts, record, { signal }] = [this.#parts, this.#record, this.#abort]
    for (;;) {
      this.#isPaused = true
      await untilPause(false, parts, record, signal)
      this.#isPaused = false
      if (signal.aborted) throw fail('cancelled', { reason: 'during a pause of the timetable' })
      if (this.#attempt.signal.aborted) {
        this.#attempt = new AbortController()
        this.#content = new OrderContent(parts, record, this.#attempt.signal, true)
        this.#kind = kindOf(this.#content)
        await this.#kind.prepare?.()
      }
      const [attempt, fetched] = [this.#attempt, new AbortController()]
      void untilPause(true, parts, record, fetched.signal).then(() => fetched.signal.aborted || attempt.abort())
      const [result] = await Promise.allSettled([this.#kind.fetch()])
      fetched.abort()
      if (attempt.signal.aborted && !signal.aborted) await this.#content.release()
      else if (result.status === 'fulfilled') return result.value
      else throw result.reason
    }
  }

  async #verify({ contentId, isGone }: FinalStep, isLastFetch: boolean): Promise<void> {
    const { ledger, guard } = this.#parts
    const { origin, signed } = this.#record
    // This is the last moment at which the order can be cancelled, and its turn may have come long after its fetch.
    if (hasDestination(this.#record)) await untilDiskAnswers(() => this.#content.lookAtDisk(), this.#abort.signal)
    if (!isLastFetch && (await isGone?.()) === true)
      throw fail('content-incomplete', { id: contentId ?? '', have: 0, total: this.#content.progress.totalBytes ?? 0 })
    this.#content.checkSigner(contentId)
    if (guard === undefined || signed === undefined || contentId === undefined) return
    // The members that the order names may fetch the content from here.
    for (const to of [signed.selector, `name=${origin.name}`]) await ledger.record({ t: 'given', contentId, to })
  }

  async #finish(failure: Failure | undefined): Promise<Receipt> {
    const { calls, time } = this.#parts
    await this.#stop()
    const { haveBytes, totalBytes } = this.#content.progress
    const error = failure === undefined ? undefined : errorOf(failure, { have: haveBytes, total: totalBytes ?? 'unknown' })
    const abandoning = this.#isPlaced ? undefined : this.#kind.abandon?.()
    // On a file system that hangs, the staged files are removed once it answers again.
    if (this.#content.hungDisk === undefined) await abandoning
    this.#endDelivery()
    // If an order succeeds without running its final step, its content was already in place.
    const { place, contentId } = this.#final ?? {}
    const found = this.#isPlaced || place === undefined || contentId === undefined ? {} : { contentId, path: place.path }
    const now = time.now()
    const { savedBytes, ...counts } = this.#content.counts
    const { update } = this.#content
    // The rebuilt bytes count as reused, less those of the difference.
    const differenceBytes = Math.min(update.difference?.bytes ?? 0, counts.reusedBytes)
    counts.receivedBytes += differenceBytes
    counts.reusedBytes -= differenceBytes
    const receipt: Receipt = {
      member: calls.selfName,
      status: 'done',
      totalBytes: totalBytes ?? 0,
      ...counts,
      ...wireBytesOf({ ...counts, savedBytes }),
      ...update,
      durationMs: Math.max(0, now - this.#record.receivedAt),
      at: time.clockAt(now),
      ...this.#earlyHooks,
      ...(error === undefined ? { ...this.#outcome, ...found } : { status: 'failed', error: serialiseError(error) }),
    }
    this.#log(receipt, error)
    if (this.#record.steps?.isRelease === true) this.#parts.onReleased()
    return receipt
  }

  #log({ error, path, receivedBytes, reusedBytes, preview, files }: Receipt, thrown: PolycastError | undefined): void {
    const { log } = this.#parts
    const { id, origin, image, name } = this.#record
    const about = { delivery: id, origin: origin.name, image: image && name }
    if (files?.left !== undefined)
      log.warn({ logCode: 'old-files-left', ...about, path, left: files.left }, 'old files could not be removed')
    if (error === undefined)
      return log.info({ ...about, path, receivedBytes, reusedBytes }, preview === undefined ? 'received a delivery' : 'answered a dry run')
    const stack = thrown?.code === 'internal' ? { err: thrown.cause ?? thrown } : {}
    const fields = { ...about, code: error.code, reason: error.message, ...stack }
    if (image === undefined) log.warn({ logCode: 'delivery-failed-here', ...fields }, 'a delivery failed here')
    else if (error.code === 'cancelled') log.info(fields, 'an image pull was cancelled')
    else log.warn({ logCode: 'preheat-failed', ...fields }, 'an image pull failed here')
  }
}

/** Turns a failure of the state machine or of another node into an error. `known` has the params that only the agent knows. */
export function errorOf(failure: Failure, known: Failure['params'] = {}): PolycastError {
  return isPolycastError(failure) ? failure : deserialiseError({ ...failure, params: { ...known, ...failure.params } })
}

/** Images and programs have no path below the roots. */
export function hasDestination({ image, steps }: Pick<InboundRecord, 'image' | 'steps'>): boolean {
  return image === undefined && steps?.images === undefined && steps?.program === undefined
}

function kindOf(content: OrderContent): OrderKind {
  const { image, placing, steps } = content.record
  if (image !== undefined) return pullKind(content, image)
  if (steps?.program !== undefined) return programKind(content, steps.program)
  if (steps?.images !== undefined) return imagesKind(content, steps.images)
  // Few nodes ever get a dry run, so its module is loaded at the first use.
  if (placing?.dryRun === true) return { fetch: async () => (await import('./kinds/dry-run-kind.ts')).fetchAndPreview(content) }
  if (steps?.undoes !== undefined) return undoKind(content)
  return steps?.isRelease === true ? releaseKind(content) : plainKind(content)
}
