/** The lead of the page and of `polycast top`: the share of a delivery's bytes that have arrived, and the time left. */
import type { ShownDelivery } from '../../agent/operations/board/board-data.ts'
import { formatBytes, formatDuration } from '../../core/lib/quantities.ts'
import { barOf, type ByteBar } from './byte-bar.ts'
import { countText, timeText } from './view-words.ts'
import type { Square } from './zones-view.ts'

export interface ProgressView {
  /** `63 %`. While the size is unknown it is the bytes so far, and after an end without success it is the outcome: `Failed`. */
  readonly figure: string
  /** Follows the figure: `of the bytes`. It may be empty. */
  readonly caption: string
  /** `25 s left`, or the reason why no time can be given: `stalled`. */
  readonly outlook: string
  readonly tone: 'busy' | 'good' | 'warning' | 'bad'
  /** Undefined if the delivery has no share of bytes to show. */
  readonly bar: ByteBar | undefined
}

type Outlook = Pick<ProgressView, 'outlook' | 'tone'>

const BAD_ENDS: Partial<Record<ShownDelivery['state'], string>> = { failed: 'Failed', partial: 'Partly failed', cancelled: 'Cancelled' }

export function progressOf(shown: ShownDelivery, receivers: readonly Square[]): ProgressView {
  const bar = barOf(shown, receivers)
  const [figure, caption = ''] = figureOf(shown, bar)
  return { figure, caption, ...outlookOf(shown, receivers), bar }
}

function figureOf(shown: ShownDelivery, bar: ByteBar | undefined): [figure: string, caption?: string] {
  // When hooks fail, a delivery fails although all bytes have arrived. A large "100 %" would look like success, so the outcome leads.
  const badEnd = BAD_ENDS[shown.state]
  if (badEnd !== undefined) return [badEnd, bar === undefined ? '' : `with ${bar.percent} % of the bytes`]
  if (bar !== undefined) return [`${bar.percent} %`, 'of the bytes']
  if (shown.memberCount === 0) return ['No receivers']
  if (shown.undoes !== undefined) return ['Undo']
  return shown.isDryRun ? ['Dry run'] : [formatBytes(shown.haveBytes), 'so far, size unknown']
}

function outlookOf(shown: ShownDelivery, receivers: readonly Square[]): Outlook {
  const { state, createdAt, endedAt, failedCount, batches } = shown
  if (endedAt !== undefined) {
    const took = formatDuration(Math.max(0, endedAt - createdAt))
    return state === 'done' ? { outlook: `done in ${took}`, tone: 'good' } : { outlook: `after ${took}`, tone: 'bad' }
  }
  if (state === 'paused' || batches?.pausedBy !== undefined)
    return batches?.pausedBy === 'failures' ? { outlook: 'paused by failures', tone: 'bad' } : { outlook: 'paused', tone: 'warning' }
  if (state !== 'standing') return runningOutlook(shown, receivers)
  if (shown.lapse !== undefined) return { outlook: 'lapsed', tone: 'warning' }
  return { outlook: 'open for new members', tone: failedCount > 0 ? 'warning' : 'good' }
}

function runningOutlook({ leftMs, batches }: ShownDelivery, receivers: readonly Square[]): Outlook {
  const open = receivers.filter(({ state }) => state !== 'done' && state !== 'failed')
  const lacking = open.filter(({ percent }) => percent < 100)
  const moving = lacking.filter(({ state }) => state === 'receiving')
  if (moving.length > 0) {
    if (leftMs === undefined) return { outlook: 'time left unknown', tone: 'busy' }
    // The estimate covers only the receivers that get bytes. Stalled or absent receivers, and the hooks of batches, add an unknown time.
    const isLowerBound = moving.length < lacking.length || batches !== undefined
    return { outlook: `${isLowerBound ? 'at least ' : ''}${timeText(leftMs)} left`, tone: 'busy' }
  }
  if (batches !== undefined && open.some(({ state }) => state === 'switching')) return { outlook: 'switching in batches', tone: 'busy' }
  if (open.some(({ state }) => state === 'stalled')) return { outlook: 'stalled', tone: 'warning' }
  const absent = open.filter(({ state }) => state === 'silent' || state === 'waiting')
  if (absent.length > 0) return { outlook: `waiting for ${countText(absent.length, 'node')}`, tone: 'warning' }
  return { outlook: open.some(({ state }) => state === 'ready') ? 'waiting to switch' : 'finishing', tone: 'busy' }
}
