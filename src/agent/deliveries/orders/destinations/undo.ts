/**
 * Makes the order that takes a release back. It is a release of the earlier content, with receipts, standbys and a signature like any
 * other. docs/specs/18-releases.md §4.
 */
import { planUndo } from '../../../../core/delivery/destination/undo-plan.ts'
import type { UndoPlan } from '../../../../core/delivery/destination/undo-plan.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import { parseSelector } from '../../../cluster/membership/selector.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { notFromMembers } from '../../../security/access/order-guard.ts'
import { holderOf, isLimited } from '../../../security/access/token-limits.ts'
import { ORDERS_POLICY } from '../delivery-messages.ts'
import { outsideToken } from '../receiving/destination.ts'
import type { ClusterDeliveries } from '../failover/cluster-deliveries.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { stepsOf } from '../rolling/steps.ts'
import { chooseReceivers, type ReceiverParts } from '../sending/order-receivers.ts'
import { NO_SUPPLY } from '../sending/ticket-supplier.ts'
import type { TicketSupplier, Supply } from '../sending/ticket-supplier.ts'
import type { ArchivedRelease } from './archived-release.ts'
import type { Destinations } from './destinations.ts'
import type { UndoOrder } from '../order-requests.ts'

export interface UndoParts extends ReceiverParts {
  readonly cluster: ClusterDeliveries
  readonly destinations: Destinations
  readonly ticketSupplier: TicketSupplier
}

/** A node that is not a seed asks this many members whether they accept its orders. */
const MAX_ASKED = 16
const CALL_TIMEOUT_MS = 3000

type Planned = Extract<UndoPlan<ArchivedRelease>, { is: 'planned' }>

/**
 * Ends the releases that the undo overrules, and finds a provider of the earlier content. `text` is the id of a delivery, a destination or
 * the name of a content. Errors: delivery-not-found, release-not-found, undo-impossible, usage, selector-…, order-refused,
 * token-limited, dest-outside-root.
 */
export async function prepareUndo(
  parts: UndoParts,
  text: string,
  order: UndoOrder,
  { signer, signal }: { signer: OrderSigner | undefined; signal: AbortSignal },
): Promise<{ record: Omit<OrderRecord, 'id' | 'createdAt' | 'givenAt' | 'timeoutMs'> & { source: { kind: 'id' } }; supply: Supply }> {
  const { calls, cluster, guard } = parts
  const plan = await planOf(parts, text, order, signer)
  const { selector, undone, target, overruled } = plan
  const { steps: _steps, leftOut, ...settings } = { ...(target ?? undone).settings, leftOut: undone.settings.leftOut }
  const course = courseOf(plan, order)
  // An undo for a part of a group stands too, or a machine that joins that part would get the release that was taken back.
  const isStanding = target !== undefined && overruled.some((entry) => entry.isStanding)
  // A term of a release that no machine has any more is no slip. Over ssh, the command has made the selector from its hosts.
  const isTyped = order.selector !== undefined && !parts.destinations.isTemporary
  const allow = [...(order.allow ?? []), ...(isTyped ? [] : ['selector-unmatched'])]
  const inheritedFrom = [undone, ...overruled].map((entry) => entry.selector)
  const { live, fields } = await chooseReceivers(parts, { selector, without: leftOut, isStanding, allow, inheritedFrom })
  if (signer !== undefined) {
    guard?.checkSigner(signer, live, settings.placing)
    checkReach(parts, signer, plan)
  } else if (guard?.isSeed === false) await checkAccepted(calls, live, signal)
  // A standing order for a wider group is not cancelled, because it still serves the other members.
  const ending = overruled.filter((entry) => entry.verdict === 'running' || (entry.isStanding && entry.selector === selector))
  for (const { id } of ending) await cluster.leadership.command(id, 'cancel', signer)
  const { contentId, broughtBy } = target ?? {}
  const supply = contentId === undefined ? NO_SUPPLY : await providerOf(parts, contentId, broughtBy, signal)
  const record = {
    ...{ ...settings, ...course, selector, dest: undone.dest, attempt: 0, ticket: supply.ticket, isTracker: supply.isTracker },
    source: { kind: 'id', id: contentId ?? undone.contentId ?? supply.ticket.swarmId } as const,
    ...(target !== undefined && contentId !== undefined && { returnsTo: target.id, contentId, namedContent: contentId }),
    broughtBy,
    standing: isStanding ? ('beginning' as const) : undefined,
    warnings: warningsOf(plan),
    ...fields,
    leftOut: fields.leftOut ?? leftOut,
  }
  return { record, supply }
}

async function planOf(
  { cluster, destinations }: UndoParts,
  text: string,
  { toRelease, selector }: UndoOrder,
  signer: OrderSigner | undefined,
): Promise<Planned> {
  if (selector !== undefined) parseSelector(selector)
  const found = await destinations.find(text, signer)
  const [history] = found
  if (history === undefined) {
    const { upgradesTo } = await cluster.show(text, signer)
    const way = upgradesTo === undefined ? 'Send the earlier version.' : 'Run polycast upgrade --downgrade with the earlier executable.'
    throw fail('usage', { reason: `${text} is not a release, so its members have nothing to go back to. ${way}` })
  }
  if (found.length > 1)
    throw fail('usage', {
      reason: `Releases called ${text} went to several places: give one of ${found.map((one) => one.at(-1)?.dest).join(', ')}.`,
    })
  const named = history.find(({ id }) => id === text)
  if (named?.undoes !== undefined && toRelease === undefined)
    throw fail('usage', { reason: `${text} is an undo itself. To go forward again, give --to-release ${named.undoes}.` })
  const plan = planUndo(history, { undoes: named?.id, toRelease, selector }, destinations.membersOf())
  const path = history.at(-1)!.dest
  switch (plan.is) {
    case 'planned':
      return plan
    case 'no-release':
      throw fail('release-not-found', { what: `to ${path} on ${selector}` })
    case 'no-such-target':
      throw fail('release-not-found', { what: `${toRelease} to ${path}` })
    case 'several-groups':
      throw fail('usage', {
        reason: `Releases to ${path} went to several groups: choose one with --to, such as ${plan.selectors.join(' or ')}.`,
      })
    case 'not-the-latest': {
      const hint = `Undo ${plan.newer.id}, or choose the release to run with --to-release.`
      throw fail('undo-impossible', { id: text, path, reason: `the newer release ${plan.newer.id} has been deployed since`, hint })
    }
  }
}

/**
 * Refuses an undo by a limited token outside its places, or to somebody else's release that some of the members were never given. The
 * token would otherwise spread a content that it has not brought.
 */
function checkReach({ destinations }: UndoParts, { identity }: OrderSigner, { selector, undone, target }: Planned): void {
  const { name, destinations: places } = identity
  if (places !== undefined && !destinations.isWithin(places, undone.dest)) throw outsideToken(undone.dest, places, name)
  if (!isLimited(identity) || target === undefined || target.selector === selector) return
  if (target.holder === undefined ? target.orderedBy === name : target.holder === holderOf(identity)) return
  const membersOf = destinations.membersOf()
  const members = [...membersOf(selector)]
  // An undo that has no members is refused too: if it is standing, it would serve any member that joins later.
  if (members.length > 0 && members.every((member) => membersOf(target.selector).has(member))) return
  const limit = `may not bring the release ${target.id} to ${selector}, because that went to ${target.selector}`
  throw fail('token-limited', { name, limit, hint: 'Choose a release of these members with --to-release, or send the files again.' })
}

/**
 * Refuses the undo of a node that is not a seed, if the other members would. The undo would otherwise cancel the release, and then pause
 * halfway. A member that cannot tell counts as willing. Errors: order-refused.
 */
async function checkAccepted(calls: Calls, members: readonly Member[], signal: AbortSignal): Promise<void> {
  const asked = members.filter((member) => member.name !== calls.selfName).slice(0, MAX_ASKED)
  const refuses = async (member: Member): Promise<boolean> => {
    const policy = await calls.call(member, ORDERS_POLICY, {}, { timeoutMs: CALL_TIMEOUT_MS, signal }).catch(() => undefined)
    return policy?.takesFromMembers === false
  }
  if (asked.length > 0 && (await Promise.all(asked.map(refuses))).every(Boolean)) throw notFromMembers(asked[0]!, calls.selfName)
}

/** The hook and the batches are those of the release that is taken back. Errors: usage. */
function courseOf({ undone, target }: Planned, order: UndoOrder): ReturnType<typeof stepsOf> {
  const [later, earlier] = [undone.settings.steps ?? {}, target?.settings.steps ?? {}]
  const { batch = undone.batches?.batch, maxFailed = undone.batches?.maxFailed } = order
  const { hook = earlier.hook, keep, showsOutput: hookOutput } = later
  const { before } = earlier
  // If a path has become shared since the target release, its data is no longer in the release folders, so the undo keeps it shared. This
  // applies only if the undone release was good, since a failed one may have failed because of that path.
  const since = undone.verdict === 'good' ? later.shared : undefined
  const shared = target === undefined ? [] : [...(earlier.shared ?? []), ...(since ?? [])]
  const wishes = { release: true, hook, before, keep, shared, batch, maxFailed, hookOutput }
  return stepsOf(wishes, undone.id)
}

/** Without a provider the undo still works for the members that have the folder. */
async function providerOf(
  { calls, ticketSupplier }: UndoParts,
  id: string,
  forMember: string | undefined,
  signal: AbortSignal,
): Promise<Supply> {
  const options = { isWhole: true, isForSource: calls.self.isSeed, forMember, signal }
  return ticketSupplier.open({ kind: 'id', id }, options).catch((error: unknown) => {
    if (isPolycastError(error, 'content-not-found') || isPolycastError(error, 'content-incomplete')) return NO_SUPPLY
    throw error
  })
}

function warningsOf({ selector, target, skipped, overruled }: Planned): string[] {
  const warnings = skipped.map(
    ({ id, verdict }) => `The release ${id} is skipped, because it ${verdict === 'failed' ? 'failed' : 'was halted'}.`,
  )
  if (target === undefined)
    warnings.push('The history has no earlier good release, so each member goes back to the one that it ran before.')
  const standing = overruled.findLast((entry) => entry.isStanding)
  if (standing === undefined || target !== undefined) return warnings
  return [
    ...warnings,
    standing.selector === selector ? 'No order stands any more.' : `The standing order ${standing.id} goes on for ${standing.selector}.`,
  ]
}
