/** The work of a member that gets releases and files. Fetching, placing and hooks only take time, and tell the checks what they did. */
import type { MemberReceipt } from '../../core/delivery/receipt.ts'
import type { Step, WindowState } from '../../core/delivery/receiver/receiver-types.ts'
import type { DeliveryChecks } from './delivery-checks.ts'
import type { Refusal } from './delivery-cluster.ts'
import { DEST, failureOf } from './delivery-model.ts'
import type { SimLife, SimTerms } from './delivery-model.ts'
import type { MemberDestination } from './member-destination.ts'
import type { MemberWork, SimInbound, SimLedger, StepEnd } from './receiving-side.ts'

/** How the work at the members goes. */
export interface Workload {
  /** The time that a member takes to fetch the content of an order. */
  fetchMs(member: string, id: string): number
  /** The share of fetches that stall. */
  readonly stallShare: number
  /** The share of hooks that fail now. */
  hookFailureShare(): number
  /** Needed for orders with a window. */
  windowAt?(member: string, now: number): WindowState
}

interface Run extends Pick<SimTerms, 'contentId'> {
  readonly id: string
  readonly steps: NonNullable<SimTerms['steps']>
  hook?: 'passed' | 'failed'
  failure?: Refusal
  /** The step `before` is not interrupted, so the run cannot finish earlier. */
  beforeEndsAt?: number
}

export class ReleaseWork implements MemberWork {
  readonly #life: SimLife
  readonly #ledger: SimLedger
  readonly #checks: DeliveryChecks
  readonly #workload: Workload
  readonly #destination: MemberDestination
  readonly #runs = new Map<number, Run>()

  constructor(life: SimLife, ledger: SimLedger, checks: DeliveryChecks, workload: Workload) {
    this.#life = life
    this.#ledger = ledger
    this.#checks = checks
    this.#workload = workload
    this.#destination = checks.releases.destinationOf(life.name)
    checks.memberStarted(life.name, ledger.inbounds)
  }

  windowAt(now: number): WindowState {
    return this.#workload.windowAt!(this.#life.name, now)
  }

  check(): undefined {
    return undefined
  }

  begin(run: number, record: SimInbound): void {
    this.#runs.set(run, { ...record, steps: record.steps ?? {} })
  }

  drop(run: number): void {
    this.#runs.delete(run)
  }

  audit({ id }: SimInbound): MemberReceipt | undefined {
    const loss = this.#receiptOf({ id, steps: {}, failure: { code: 'delivered-files-missing', params: {} } })
    return this.#destination.inUse === undefined ? loss : undefined
  }

  receiptRecorded(id: string, receipt: MemberReceipt): void {
    this.#checks.receiptRecorded(this.#life.name, id, receipt)
  }

  tookOver(): void {
    this.#checks.releases.counts.takeovers++
  }

  cancelComes(id: string): () => void {
    const isBefore = [...this.#runs.values()].some((run) => run.id === id && (run.beforeEndsAt ?? 0) > this.#life.cluster.now)
    return () => isBefore && this.#checks.stoppedBefore(this.#life.name, id)
  }

  step(number: number, step: Step, { done, fail }: StepEnd): void {
    const run = this.#runs.get(number)!
    const life = this.#life
    const { cluster, name } = life
    const { id, steps, contentId } = run
    switch (step.name) {
      case 'prepare':
      case 'verify':
        return life.after(cluster.between(0, 20), () => done(steps.undoes === undefined ? { path: DEST } : {}))
      case 'fetch':
        if (contentId === undefined) return life.after(1, () => done({ path: DEST }))
        if (this.#hasInStore(id, contentId)) return life.after(cluster.between(10, 5_000), () => done({ path: DEST, contentId }))
        return life.after(this.#workload.fetchMs(name, id), () =>
          cluster.happens(this.#workload.stallShare) ? fail('transfer-stalled') : done({ path: DEST, contentId }),
        )
      case 'before':
        this.#checks.switching(name, id)
        if (steps.window !== undefined && this.#workload.windowAt!(name, cluster.now).opensAt !== undefined)
          this.#checks.fail(`${name} switches to ${id} outside its window`)
        run.beforeEndsAt = cluster.now + cluster.between(1, cluster.random.pick([20, 3_000]))
        return life.after(run.beforeEndsAt - cluster.now, () =>
          cluster.happens(this.#workload.hookFailureShare() / 3) ? fail('hook-failed') : done({}),
        )
      case 'place':
        this.#checks.placed(name, id)
        return this.#place(run, () => done({ isWritten: run.failure === undefined }))
      case 'hook':
        return this.#runHook(run, () => done({}))
      case 'finish':
        this.#runs.delete(number)
        if (step.failure !== undefined) run.failure = step.failure
        return life.after(Math.max(0, (run.beforeEndsAt ?? 0) - cluster.now) + cluster.between(0, 20), () => {
          this.#checks.releases.switched(name, id)
          done({ receipt: this.#receiptOf(run) })
        })
    }
  }

  /** The store has a content that the member has written, or was placing before a crash. */
  #hasInStore(id: string, contentId: string): boolean {
    return (
      this.#ledger.inbounds.get(id)?.isPlacing === true || [...this.#ledger.written.values()].some((one) => one.contentId === contentId)
    )
  }

  /** Changes the destination as the agent's `Releases` does. */
  #place(run: Run, then: () => void): void {
    const { id, steps } = run
    const destination = this.#destination
    const { inUse } = destination
    const soon = (): void => this.#life.after(this.#life.cluster.between(1, 50), then)
    if (inUse?.id === id && inUse.isDone === true) return soon()
    const target = run.contentId === undefined ? destination.wayBack(steps.undoes!) : { contentId: run.contentId }
    if (target === 'impossible') run.failure = { code: 'undo-impossible', params: {} }
    if (typeof target === 'string') return soon()
    const { contentId } = target
    destination.begin({ id, contentId, undoes: steps.undoes })
    const isThere = steps.undoes !== undefined && inUse?.contentId === contentId && inUse.isDone === true
    if (steps.isRelease !== true || isThere) {
      destination.end(true)
      return soon()
    }
    this.#runHook(run, () => {
      destination.end(run.hook === 'passed')
      if (run.hook === 'passed') this.#checks.releases.passed(contentId)
      then()
    })
  }

  #runHook(run: Run, then: () => void): void {
    const { cluster, name } = this.#life
    this.#checks.hookStarted(name, run.id)
    this.#life.after(cluster.between(100, 3_000), () => {
      const isBroken = this.#checks.releases.broken.has(run.contentId ?? '')
      run.hook = isBroken || cluster.happens(this.#workload.hookFailureShare()) ? 'failed' : 'passed'
      if (run.hook === 'failed') run.failure = { code: 'hook-failed', params: {} }
      then()
    })
  }

  #receiptOf({ hook, failure, contentId = this.#destination.inUse?.contentId }: Run): MemberReceipt {
    return {
      member: this.#life.name,
      ...(failure === undefined ? { status: 'done', contentId: contentId || undefined } : { status: 'failed', error: failureOf(failure) }),
      hook: hook && { name: 'restart', output: '', durationMs: 0 },
      ...{ totalBytes: 1, receivedBytes: 1, reusedBytes: 0, durationMs: 0, at: this.#life.cluster.now },
    }
  }
}
