/**
 * Decides which machines a new order is meant for: all that its selector matches, be they live, stopped, dead or only in the inventory.
 * Machines that have retired or were revoked are not. Sends, pulls, undos and changes of images all ask here, so the command and the API
 * select the same machines. docs/specs/03-deliveries.md.
 */
import { MAX_OFF } from '../../../../core/delivery/order.ts'
import { allows, type Allowing } from '../../../../core/lib/hazards/hazard-table.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { isLive, type Calls } from '../../../cluster/calls/member-calls.ts'
import type { Inventory } from '../../../cluster/inventory/inventory.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import {
  isExpected,
  isHereOf,
  isReceiver,
  listOf,
  matches,
  MAX_SHOWN_NAMES,
  namesOf,
  noLiveMember,
  parseSelector,
  refuseOperators,
  refuseUnmatched,
  shownSelector,
  unmatchedTerms,
  type Selector,
} from '../../../cluster/membership/selector.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { checkUpgrader, type OrderGuard } from '../../../security/access/order-guard.ts'
import { mayReach } from '../../../security/access/token-limits.ts'
import { isNarrower } from '../destinations/selector-nesting.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { SendOrder } from '../order-requests.ts'
import { courseOf } from './order-course.ts'

export interface ReceiverParts {
  readonly calls: Calls
  readonly inventory: Pick<Inventory, 'unlisted'>
  readonly guard?: OrderGuard
}

export interface SendingParts extends ReceiverParts {
  /** The timeout of orders that have none; 0 is no limit. */
  readonly timeoutMs: number
  /** Why this node is not set up to receive an order, if it is not. */
  readonly missingSetup: (order: SendOrder) => string | undefined
}

/** The parts of an order that choose its receivers. */
export interface ReceiverWishes extends Allowing {
  readonly selector: string
  /** A machine that is no receiver, although the selector may match it. */
  readonly without?: string
  readonly isStanding?: boolean
  /** The selectors of the earlier orders that this one continues: those whose standing it inherits, or the releases that it undoes. */
  readonly inheritedFrom?: readonly string[]
  readonly requiresAll?: boolean
  /** The order is a rollout that keeps machines that are off among its members, and goes on without them. */
  readonly skipsAbsent?: boolean
  /** With a timeout, an order can wait for named machines although no other one matches. */
  readonly timeoutMs?: number
}

export interface Receivers {
  /** Each of them gets a receipt. */
  readonly names: readonly string[]
  readonly live: readonly Member[]
  readonly fields: Pick<
    OrderRecord,
    'members' | 'here' | 'leftOut' | 'leftOutBecause' | 'stopped' | 'unmatched' | 'requiresAll' | 'skipsOff'
  >
}

/** A member that was alive for longer than this after its name was revoked has joined again. */
const SHUTTING_OUT_MS = 60_000

/** Errors: selector-invalid, selector-empty, selector-unmatched, absent-members. */
export async function chooseReceivers(parts: ReceiverParts, wishes: ReceiverWishes): Promise<Receivers> {
  const { calls } = parts
  const { without, isStanding = false, requiresAll = false, skipsAbsent = false, timeoutMs = 0 } = wishes
  const selector = parseSelector(wishes.selector)
  refuseOperators(selector, [...calls.others(), calls.self])
  const skipsOff = !requiresAll && !isStanding && allows(wishes, 'absent-members')
  const leavesOffOut = skipsOff || (!requiresAll && isStanding && !skipsAbsent)
  const known = await machinesOf(parts, selector, skipsOff || (isStanding && !requiresAll))
  const matching = known.filter((member) => isReceiver(selector, member, calls.selfName, true))
  const meant = matching.filter(({ name }) => name !== without)
  const live = meant.filter(isLive)
  // Names in the selector are awaited even if they are unknown. With further terms they are not, since an unknown node may not match.
  const awaited = selector.terms.size === 1 ? namesOf(selector).filter((name) => name !== without) : []
  const all = [...new Set([...meant.map(({ name }) => name), ...awaited])]
  const isLeftOut = (name: string): boolean => leavesOffOut && !calls.isLive(name)
  const names = all.filter((name) => !isLeftOut(name))
  const stopped = all.filter(isLeftOut).slice(0, MAX_OFF)
  const isOnlyHere = meant.length === 0 && matching.some(({ name }) => name === calls.selfName)
  if (!isStanding && (names.length === 0 || (meant.length === 0 && timeoutMs === 0)))
    throw noLiveMember(selector, meant, isOnlyHere ? 'only-here' : undefined)
  if (wishes.inheritedFrom === undefined) refuseUnmatched(selector, known, wishes)
  else if (!allows(wishes, 'selector-unmatched')) refuseUnforeseen(wishes.selector, wishes.inheritedFrom, known)
  const unmatched = isStanding ? unmatchedTerms(selector, known).slice(0, MAX_SHOWN_NAMES + 1) : []
  const fields: Receivers['fields'] = {
    members: Object.fromEntries(names.map((name) => [name, null])),
    here: without !== calls.selfName ? true : undefined,
    leftOut: without !== undefined && meant.length < matching.length ? without : undefined,
    stopped: stopped.length > 0 ? stopped : undefined,
    unmatched: unmatched.length > 0 ? unmatched : undefined,
    requiresAll: requiresAll || undefined,
    skipsOff: skipsOff || undefined,
  }
  return { names, live, fields }
}

/** The receivers of a `send`, and its timeout. Errors: not-secured, those of `chooseReceivers` and of `OrderGuard.checkSigner`. */
export async function receiversOf(
  parts: SendingParts,
  order: SendOrder,
  signer: OrderSigner | undefined,
  inheritedFrom?: readonly string[],
): Promise<Receivers & { readonly timeoutMs: number }> {
  const { guard, calls } = parts
  if (order.requireInventory === true && guard === undefined) throw fail('not-secured', {})
  const { isStanding, rollout } = courseOf(order)
  // A dry run of a standing order shows its outcome, so the machines that it would owe the content are no failure.
  const isLenient = order.requireAll === false || (order.standing === true && !isStanding)
  // Every upgrade stands, so there that is no sign that the user thinks of machines which are yet to come.
  const isForLater = order.standing === true && order.asProgram === undefined && inheritedFrom === undefined
  const allow = [...(order.allow ?? []), ...(isLenient ? ['absent-members'] : []), ...(isForLater ? ['selector-unmatched'] : [])]
  const timeoutMs = order.timeoutMs ?? (isStanding ? 0 : parts.timeoutMs)
  // `all` does not mean a machine that only gives the orders. A tag or a name does, and the machine then fails like any other.
  const isByDefault = order.selector === 'all' && order.here === undefined && isHereOf(order)
  const leftOutBecause = isByDefault ? parts.missingSetup(order) : undefined
  const chosen = await chooseReceivers(parts, {
    ...{ selector: order.selector, allow, isStanding, inheritedFrom, timeoutMs, requiresAll: requiresAllOf(order) },
    without: isHereOf(order) && leftOutBecause === undefined ? undefined : calls.selfName,
    skipsAbsent: rollout?.skipsAbsent === true,
  })
  // The operator's machine of `--ssh` matches no selector, so it is not left out.
  const receivers =
    leftOutBecause === undefined || chosen.fields.leftOut === undefined
      ? chosen
      : { ...chosen, fields: { ...chosen.fields, leftOutBecause } }
  if (order.asProgram !== undefined) checkUpgrader(guard, calls.selfName, signer)
  if (signer === undefined) return { ...receivers, timeoutMs }
  const others = receivers.live.filter(({ name }) => name !== calls.selfName)
  guard?.checkSigner(signer, others, order.placing, order.asImage !== undefined)
  if (others.length < receivers.live.length && !mayReach(signer.identity, calls.self)) {
    const reason = `the token ${signer.identity.name} may deliver only to ${signer.identity.to}`
    throw fail('order-refused', {
      member: calls.selfName,
      reason,
      hint: 'Leave this machine out with --no-here, or choose others with --to.',
    })
  }
  return { ...receivers, timeoutMs }
}

export function requiresAllOf({ requireAll, requireInventory }: SendOrder): boolean {
  return requireAll === true || requireInventory === true
}

/**
 * Refuses a slip in an order that stands only by inheritance. Its user has not said that machines are yet to come, except with the terms
 * of the earlier orders: their group may be scaled to zero. Errors: selector-unmatched.
 */
function refuseUnforeseen(text: string, earlier: readonly string[], known: readonly Member[]): void {
  const selector = parseSelector(text)
  const foreseen = new Set(earlier.flatMap((one) => unmatchedTerms(parseSelector(one), known)))
  const slips = unmatchedTerms(selector, known).filter((term) => !foreseen.has(term))
  if (slips.length > 0) throw fail('selector-unmatched', { terms: listOf(slips) })
  if (!known.some((member) => matches(selector, member)) && !earlier.some((one) => isNarrower(one, text, known)))
    throw fail('selector-unmatched', { terms: shownSelector(selector) })
}

/**
 * The machines that are there or are expected back. A node that does not hold the inventory has to ask a seed, unless the selector has only
 * the names of listed members. With `isOffHarmless`, the order does not depend on that answer. Errors: absent-members.
 */
async function machinesOf(parts: ReceiverParts, selector: Selector, isOffHarmless: boolean): Promise<Member[]> {
  const { calls, inventory } = parts
  const names = namesOf(selector)
  const listed = new Set(
    [calls.self, ...calls.others()].flatMap((member) => (isExpected(member) && member.swarmPort > 0 ? member.name : [])),
  )
  const isAllListed = names.length > 0 && names.every((name) => listed.has(name))
  const unlisted = await (isAllListed ? Promise.resolve([]) : inventory.unlisted()).catch((error: unknown) => {
    if (isOffHarmless) return []
    throw isPolycastError(error, 'member-unreachable') ? fail('absent-members', { selector: shownSelector(selector) }, error) : error
  })
  return [...[...calls.others(), calls.self].filter((member) => isExpected(member) && !isRevoked(parts, member.name)), ...unlisted]
}

/** Whether an absent machine was revoked, and has not joined again since. */
function isRevoked({ calls, guard }: ReceiverParts, name: string): boolean {
  const revokedForMs = guard?.revokedForMs(name)
  return revokedForMs !== undefined && !calls.isLive(name) && revokedForMs - calls.goneForMs(name) < SHUTTING_OUT_MS
}
