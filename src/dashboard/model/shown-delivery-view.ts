/** The shown delivery in words: its progress, how many receivers have it, its failures and its batches. */
import type { Batches, DeliveryRow, ShownDelivery } from '../../agent/operations/board/board-data.ts'
import { formatBytes } from '../../core/lib/quantities.ts'
import { progressOf, type ProgressView } from './progress-view.ts'
import { countText, factsOf, numberText, rateText, timeText, type Fact } from './view-words.ts'
import type { Square } from './zones-view.ts'

export interface DeliveryView extends Pick<ShownDelivery, 'id' | 'name' | 'state' | 'notes' | 'failedCount'> {
  /** `/srv/app.tar to role=web at app, coordinated by ci` */
  readonly route: string
  readonly progress: ProgressView
  /** `742 of 1,000 have it`; for an undo `742 of 1,000 rolled back` */
  readonly done: string
  readonly facts: readonly Fact[]
  readonly failures: readonly FailureView[]
  readonly batches: BatchesView | undefined
}

export interface FailureView {
  readonly code: string
  /** `12 nodes` */
  readonly count: string
  readonly message: string
  readonly advice: string
  readonly names: readonly string[]
  /** `and 3 more`; empty if all are named. */
  readonly more: string
}

export interface BatchesView {
  readonly summary: string
  /** The batches around the present one. */
  readonly steps: readonly BatchStep[]
}

export interface BatchStep {
  readonly number: number
  readonly size: string
  /** `failed`: it has ended with failures. `stopped`: the last one before failures paused the delivery. */
  readonly state: keyof typeof STEP_WORDS
  readonly words: string
}

const STEP_WORDS = { over: 'over', failed: 'over', now: 'switching', stopped: 'stopped', paused: 'held back', later: 'later' } as const
/** A whole content id would fill the line of the route, so only its first digits are shown. */
const CONTENT_ID = /^([\da-f]{12})[\da-f]{52}$/
const MAX_STEPS = 12
/** When a rollout has more than `MAX_STEPS` batches, the list begins this many batches before the present one. */
const STEPS_BEFORE = 3

/** `at` is the time of the board. */
export function deliveryViewOf(shown: ShownDelivery, squares: readonly Square[], at: number): DeliveryView {
  const { id, state, notes, source, selector, dest, driver, undoes, doneCount, failedCount, memberCount, batches } = shown
  const action = undoes === undefined ? `${source.replace(CONTENT_ID, 'content $1')} to` : `rolls back ${undoes} on`
  const by = shown.orderedBy === undefined ? '' : `, ordered with the token ${shown.orderedBy}`
  const receivers = squares.filter(({ isReceiver }) => isReceiver)
  return {
    ...{ id, name: titleOf(shown), state, notes, failedCount },
    route: `${action} ${selector}${dest && `, at ${dest}`}${by}${driver === undefined ? '' : `, coordinated by ${driver}`}`,
    progress: progressOf(shown, receivers),
    done: `${numberText(doneCount)} of ${numberText(memberCount)} ${resultWords(shown)}`,
    facts: deliveryFacts(shown, at),
    failures: shown.failures.map(({ code, count, names, message, advice }) => ({
      ...{ code, names, message, advice },
      count: countText(count, 'node'),
      more: count > names.length ? `and ${numberText(count - names.length)} more` : '',
    })),
    batches: batches && batchesViewOf(shown, batches),
  }
}

/** An undo has the name of the release that it rolls back, so the name alone does not tell the two apart. */
export function titleOf({ name, undoes }: DeliveryRow): string {
  return undoes === undefined ? name : `undo of ${name}`
}

function resultWords({ undoes, isDryRun, doneCount }: ShownDelivery): string {
  if (isDryRun) return 'checked'
  return undoes === undefined ? `${doneCount === 1 ? 'has' : 'have'} it` : 'rolled back'
}

function deliveryFacts({ createdAt, endedAt, totalBytes, bytesPerSec }: ShownDelivery, at: number): Fact[] {
  return factsOf({
    'Rate of all nodes': bytesPerSec !== undefined && rateText(bytesPerSec),
    Size: totalBytes !== undefined && formatBytes(totalBytes),
    [endedAt === undefined ? 'Began' : 'Ended']: `${timeText(at - (endedAt ?? createdAt))} ago`,
  })
}

function batchesViewOf({ endedAt, failedCount, states }: ShownDelivery, batches: Batches): BatchesView {
  const { sizes, failedCounts, begun, maxFailed, pausedBy } = batches
  const switching = states.split('t').length - 1
  // Nodes that fail before their turn make the plan shorter, and nodes that join make it longer.
  const count = Math.max(begun, sizes.length)
  const summary = [
    begun === 0 ? `None of ${numberText(count)} has begun` : `Batch ${numberText(begun)} of ${numberText(count)}`,
    ...(switching > 0 ? [`${numberText(switching)} switching`] : []),
    `${numberText(failedCount)} failed (limit ${maxFailed})`,
    ...(pausedBy === undefined ? [] : [pausedBy === 'failures' ? 'paused by its failures' : 'paused by an operator']),
  ].join(', ')
  const first = Math.max(0, Math.min(begun - 1 - STEPS_BEFORE, sizes.length - MAX_STEPS))
  const stateOf = (number: number, failed: number): BatchStep['state'] => {
    if (number > begun) return number === begun + 1 && pausedBy !== undefined ? 'paused' : 'later'
    if (number === begun && pausedBy === 'failures') return 'stopped'
    if (number === begun && endedAt === undefined && switching > 0) return 'now'
    return failed > 0 ? 'failed' : 'over'
  }
  const steps = sizes.slice(first, first + MAX_STEPS).map((size, index): BatchStep => {
    const number = first + index + 1
    const failed = number > begun ? 0 : (failedCounts[number - 1] ?? 0)
    const state = stateOf(number, failed)
    const words = STEP_WORDS[state] + (failed > 0 ? `, ${numberText(failed)} failed` : '')
    return { number, size: countText(size, 'node'), state, words }
  })
  return { summary, steps }
}
