/**
 * An undo: a release of an earlier content, which is fetched only by members that lack its folder or files in it.
 * docs/specs/18-releases.md §4.
 */
import { fail, isPolycastError } from '../../../../../system/errors.ts'
import { NO_TICKET } from '../../delivery-messages.ts'
import type { OrderContent } from '../order-content.ts'
import type { Fetched, OrderKind, Outcome } from '../order-kind.ts'
import { abandon, fetchAndStage, outcomeOf, releaseOrderOf, switchStep } from './release-kind.ts'

const UNOBTAINABLE: ReadonlySet<string> = new Set([
  'content-not-found',
  'content-incomplete',
  'content-damaged',
  'transfer-stalled',
  'path-changed',
])

export function undoKind(content: OrderContent): OrderKind {
  const { target } = content.record
  if (target === undefined) return { fetch: () => goBackAlone(content) }
  return { fetch: () => returnTo(content, target), abandon: () => abandon(content) }
}

async function returnTo(content: OrderContent, { contentId, isTree }: NonNullable<OrderContent['record']['target']>): Promise<Fetched> {
  const { parts, record } = content
  const [place, releases] = await Promise.all([content.resolve(), parts.releases()])
  content.checkSigner(contentId)
  // When the existing folder is reused, the hook `before` is skipped, because it already ran there, unless its last run has failed.
  const whole = releaseOrderOf(content, contentId, isTree)
  const { before: _before, ...order } = whole
  if (record.isRetry === true && record.isPlacing !== true) await releases.forget(place, order, true)
  const reuse = async (isLastResort: boolean): Promise<Fetched | undefined> => {
    const differingFiles = await releases.reserve(place, whole, isLastResort)
    if (differingFiles === undefined) return undefined
    const step = switchStep(content, place, (await releases.isHalfBuilt(place, whole)) ? whole : order)
    // The check after the switch counts only missing files, so this count, which includes changed files, replaces it.
    const counted = differingFiles > 0 ? { differingFiles } : {}
    return { final: { ...step, apply: async (spared) => ({ ...(await step.apply(spared)), ...counted }) } }
  }
  try {
    const reused = await reuse(false)
    if (reused !== undefined) return reused
    if (record.ticket.swarmId === NO_TICKET.swarmId) throw fail('content-not-found', { id: contentId, where: 'here or on any live member' })
    await content.checkRoom()
    return await fetchAndStage(content)
  } catch (error) {
    // Hooks may have removed the same files on every member, so that nobody has the whole content any more.
    const reused = content.signal.aborted || !isPolycastError(error) || !UNOBTAINABLE.has(error.code) ? undefined : await reuse(true)
    if (reused === undefined) throw error
    return reused
  }
}

/** When the coordinator knows no earlier release, this member goes back by the local history of its destination. */
async function goBackAlone(content: OrderContent): Promise<Fetched> {
  const { id: deliveryId, steps: { undoes = '', hook } = {} } = content.record
  const [place, releases] = await Promise.all([content.resolve(), content.parts.releases()])
  const { status, path, previousPath } = content.parts.ledger.inbounds.get(undoes)?.receipt ?? {}
  const switchedTo = status === 'done' && path !== previousPath ? path : undefined
  const apply = async (): Promise<Outcome> =>
    outcomeOf(await releases.undo(place, { deliveryId, undoes, switchedTo, hook: hook || undefined }))
  return { final: { place, apply } }
}
