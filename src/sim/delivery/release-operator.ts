/** An operator who sends releases and takes them back. The history and the plan of an undo are those of src/core/delivery/destination. */
import { entryOf } from '../../core/delivery/destination/release-entry.ts'
import type { ReleaseEntry } from '../../core/delivery/destination/release-entry.ts'
import { contentOf, historyOf, stepsOf } from '../../core/delivery/destination/release-history.ts'
import { planUndo } from '../../core/delivery/destination/undo-plan.ts'
import type { UndoWish } from '../../core/delivery/destination/undo-plan.ts'
import type { Rollout } from '../../core/delivery/order.ts'
import { isSelected } from './delivery-model.ts'
import type { DeliveryWorld, OrderKind } from './delivery-world.ts'

type Entry = ReleaseEntry & { readonly rollout: Rollout | undefined }

const SELECTOR = 'role=web'
/** Members compare orders without ranks by their ages, which are only as exact as a call is fast. */
const MIN_GAP_MS = 400

export class ReleaseOperator {
  readonly #world: DeliveryWorld
  /** The undos whose target the operator has chosen. */
  readonly #chosen = new Set<string>()
  #count = 0
  #lastGivenAt = -Infinity

  constructor(world: DeliveryWorld) {
    this.#world = world
  }

  /** Sends a new content. The hook of a broken one fails on every member. */
  release(at: string, isBroken: boolean): void {
    const id = `d${++this.#count}`
    if (isBroken) this.#world.checks.releases.broken.add(id)
    this.#send(at, id, id)
  }

  /** Sends the content of the top step again. */
  repeat(at: string): void {
    const history = this.#historyAt(at)
    const steps = stepsOf(history)
    const contentId = contentOf(steps.at(-1) ?? [])
    if (contentId === undefined) return
    const { checks, cluster } = this.#world
    const id = `d${++this.#count}`
    const entry = entryOf({ id, contentId, createdAt: cluster.now, members: { web1: null } }, SELECTOR)
    checks.releases.counts.repeats++
    if (stepsOf([...history, entry]).length !== steps.length) checks.fail(`${id} repeats ${contentId}, and adds a step`)
    this.#send(at, id, contentId)
  }

  /** Takes back the last release or a random one, or returns to a random one. The steps are those of the agent's `prepareUndo`. */
  undo(at: string): void {
    const world = this.#world
    const history = this.#historyAt(at)
    const releases = history.filter(({ undoes }) => undoes === undefined)
    if (releases.length === 0) return
    const { id: someId } = world.cluster.random.pick(releases)
    const wish = world.cluster.random.pick<UndoWish>([{}, {}, {}, { undoes: someId }, { toRelease: someId }])
    const plan = planUndo(history, wish, () => new Set(world.names.filter(isSelected)))
    if (plan.is !== 'planned') return
    const { undone, target, overruled } = plan
    const id = `u${++this.#count}`
    // An unfinished undo is repeated with its target, which may have been chosen.
    const wasChosen = history.some((entry) => this.#chosen.has(entry.id) && entry.contentId === target?.contentId)
    const isChosen = wish.toRelease !== undefined || wasChosen
    const kind: OrderKind = {
      ...courseOf(undone.rollout, undone.id),
      ...(target?.contentId !== undefined && { returnsTo: target.id, contentId: target.contentId }),
      ...(target !== undefined && overruled.some(({ isStanding }) => isStanding) && { standing: 'beginning' }),
      isChosen,
    }
    if (isChosen) this.#chosen.add(id)
    const cancelNext = ([next, ...rest]: readonly Entry[]): void =>
      next === undefined ? this.#give(at, id, kind) : world.command(at, next.id, 'cancel', () => cancelNext(rest))
    cancelNext(overruled.filter(({ verdict, isStanding }) => verdict === 'running' || isStanding))
  }

  /** Cancels the last order that is under way. */
  cancel(at: string): void {
    const running = this.#historyAt(at).findLast(({ verdict }) => verdict === 'running')
    if (running !== undefined) this.#world.command(at, running.id, 'cancel')
  }

  /** Resumes the rollouts that their failures have paused. */
  resume(at: string): void {
    for (const { id, verdict, rollout } of this.#historyAt(at))
      if (verdict === 'running' && rollout?.pausedBy !== undefined) this.#world.command(at, id, 'resume')
  }

  #send(at: string, id: string, contentId: string): void {
    const { cluster } = this.#world
    const { random } = cluster
    const batches = { batches: random.pick([['1'], ['1'], ['2'], ['1', '40%']]), maxFailed: random.pick(['0', '1', '100%']) }
    const course = courseOf(cluster.happens(0.6) ? batches : undefined)
    this.#give(at, id, { ...course, contentId, ...(cluster.happens(0.4) && { standing: 'beginning' }) })
  }

  #give(at: string, id: string, kind: OrderKind): void {
    const { cluster } = this.#world
    const waitMs = this.#lastGivenAt + MIN_GAP_MS - cluster.now
    if (waitMs > 0) return cluster.after(waitMs, () => this.#give(at, id, kind))
    this.#lastGivenAt = cluster.now
    const replaced = this.#world.ordersAt(at).filter(({ standing, ended }) => standing !== undefined && ended === undefined)
    cluster.note(at, 'operator: gives', { id, ...kind })
    this.#world.give(at, id, { ...kind, ...(kind.standing !== undefined && { replaces: replaced.map((order) => order.id) }) })
  }

  #historyAt(at: string): Entry[] {
    return historyOf(this.#world.ordersAt(at).map((order) => ({ ...entryOf(order, SELECTOR), rollout: order.rollout })))
  }
}

function courseOf(batches: Pick<Rollout, 'batches' | 'maxFailed'> | undefined, undoes?: string): OrderKind {
  const steps = { isRelease: true, hook: 'restart', undoes } as const
  if (batches === undefined) return { steps }
  const rollout = { batches: batches.batches, maxFailed: batches.maxFailed, begun: 0, turn: [], accepted: 0 }
  return { steps: { ...steps, isBatched: true }, rollout }
}
