/**
 * The failures that the manual allows, by their codes. Each rule looks in the history for a cause of that failure at that member. A code
 * without a rule is never excused, and a busy machine excuses nothing.
 */
import type { ErrorCode } from '#src/system/error-table.js'
import { UPSTREAM, type Fault, type History, type Order, type Span } from '../history.ts'
import {
  coordinatorsOf,
  effectOf,
  faultsAmong,
  faultsBetween,
  isBefore,
  isDamaged,
  isDown,
  LEDGER,
  LISTS,
  overlaps,
  RECOVERY_MS,
  seedsOf,
  STORE_FILES,
} from './causes.ts'

/** One failure. An order that fails as a whole has its own node as `member`. */
export interface Failed {
  readonly history: History
  readonly order: Order
  readonly member: string
  /** From the order's beginning to this failure. */
  readonly span: Span
}

/** Names the cause, if the history has one. */
type Rule = (failed: Failed) => string | undefined

/**
 * The storm's own code for an undo whose agent was lost before it answered. The undo is not retried, because a second one would go back a
 * further release.
 */
export const NO_ANSWER = 'no-answer'

/** The shortest silence after which a delivery may give up on a member that gossip still lists as alive. */
const SILENCE_MS = 15_000
/** After this silence gossip has declared a member dead, even on a busy machine. */
const DEAD_AFTER_MS = 35_000
/** No new order waits for a member that has been dead for this long. */
const GRACE_MS = 30_000

/**
 * The share of a quota from which a store may count as full. A content stays in use for some seconds after its order, and a store needs
 * some room besides its contents.
 */
const QUOTA_SHARE = 0.8

/** The manual says that a member gives up when its staged files have been removed this often. */
const STAGING_TRIES = 3

/** The faults after which a store may lack a content that it had. */
const LOSING: readonly Fault['kind'][] = ['full-disk', 'power-cut']

const RULES: Partial<Record<ErrorCode | typeof NO_ANSWER, readonly Rule[]>> = {
  cancelled: [cancel, damagedLedger],
  'cancel-unconfirmed': [separatedSeeds],
  'delivery-not-found': [separatedSeeds, separatedTwin, damagedLedger],
  'delivery-timeout': [shortTimeout],
  'delivery-superseded': [newerOrder],
  'bad-request': [secondOrigin],
  'quota-exceeded': [fullQuota],
  'no-space': [fullDisk],
  'dest-not-writable': [overtakenOnSharedDisk, persistentCleaner, brokenDisk, commandInPowerCut],
  'dest-unfinished': [brokenDisk, commandInPowerCut],
  'data-dir-unusable': [brokenDisk, damagedStore],
  'data-dir-lost': [brokenDisk],
  'disk-error': [brokenDisk],
  'thread-stuck': [hungDisk],
  'disk-stalled': [hungDisk],
  'content-damaged': [brokenDisk, damagedStore, damagedWhileRead, noHolder],
  'release-history-unreadable': [brokenDisk],
  'release-missing': [overtakenOnSharedDisk],
  'path-changed': [spoiledSource],
  'path-not-found': [spoiledSource],
  'source-open': [spoiledSource],
  'source-changed': [spoiledSource],
  'source-not-found': [spoiledSource],
  'source-failed': [outage],
  'source-short': [outage],
  'old-files-stay': [damagedList],
  'own-files': [noRoomForEdit],
  'delivered-files-missing': [removedByOwner],
  'content-not-found': [noHolder, spoiledForStandby, brokenAfterReturn, failedRenewal, brokenDisk, hungDisk],
  // A get fails with this code instead of content-not-found if its node already has part of the content.
  'transfer-stalled': [noHolder, failedRenewal],
  'member-unreachable': [silentMember, lostSeedList],
  'member-left': [stoppedMember],
  'selector-empty': [nobodyInReach],
  'api-unreachable': [agentDown],
  'shutting-down': [agentDown],
  // The API's token is a file of the data directory.
  'token-refused': [brokenDisk],
  usage: [brokenDisk, tokenInPowerCut, repeatedAfterChange],
  [NO_ANSWER]: [agentDown],
}

export function excuseOf(code: string, failed: Failed): string | undefined {
  if (code === failed.order.mistake) return 'a mistake of the operator'
  return (RULES[code as ErrorCode] ?? []).map((rule) => rule(failed)).find((cause) => cause !== undefined)
}

function cancel({ order, span }: Failed): string | undefined {
  return (order.cancelledAt ?? Infinity) <= span.to! ? 'a cancel' : undefined
}

/**
 * An undo may fail while the seeds are partitioned. A seed that is cut off may not know the release at all, or may think that it is still
 * running and fail to cancel it.
 */
function separatedSeeds({ history, order, span }: Failed): string | undefined {
  if (order.kind !== 'undo') return undefined
  return nameOf(faultsAmong(history, seedsOf(history)).find((fault) => fault.kind === 'partition' && overlaps(effectOf(fault), span)))
}

/** An order that repeats an id follows the first one. Its node may have no copy of that, and cannot find it while it is cut off. */
function separatedTwin({ history, order, span }: Failed): string | undefined {
  const origins = history.orders.filter(({ id, at }) => id === order.id && at !== order.at).map(({ at }) => at)
  const isParting = (fault: Fault): boolean => fault.kind === 'partition' && overlaps(effectOf(fault), { from: span.to!, to: span.to! })
  return nameOf(origins.flatMap((origin) => faultsBetween(history, [order.at, origin])).find(isParting))
}

function shortTimeout({ order }: Failed): string | undefined {
  return order.isHurried === true ? 'a timeout that is too short for the rate' : undefined
}

function newerOrder({ history, order, span }: Failed): string | undefined {
  const rivals = history.orders.filter((other) => other.place === order.place && other.id !== order.id && other.from <= span.to!)
  return rivals.some((other) => !isBefore(other, order)) ? 'a newer order' : undefined
}

/** Other members have written a newer order to the destination that all share, while this one was away. */
function overtakenOnSharedDisk(failed: Failed): string | undefined {
  const { history, order, member, span } = failed
  const isShared = history.sightings.some(({ place, isShared }) => place === order.place && isShared === true)
  return isShared && faultsAmong(history, [member]).some((fault) => isDown(fault) && overlaps(fault, span)) ? newerOrder(failed) : undefined
}

function persistentCleaner({ history, order, member, span }: Failed): string | undefined {
  const strikes = history.cleanings.filter(
    (one) => one.member === member && (one.place ?? order.place) === order.place && span.from <= one.at && one.at <= span.to!,
  )
  return strikes.length >= STAGING_TRIES ? 'a cleaner that spoils every try' : undefined
}

/** A member refuses an order if it already has the same id from another node. The check `once` judges whether two nodes may have run it. */
function secondOrigin({ history, order }: Failed): string | undefined {
  const origins = history.orders.filter(({ id }) => id === order.id).flatMap(({ result }) => result?.origin ?? [])
  return new Set(origins).size > 1 ? 'one id at two origins' : undefined
}

function fullQuota({ history, member, span }: Failed): string | undefined {
  const { quotaBytes = Infinity } = history.members.find(({ name }) => name === member)!
  const recent = { from: span.from - RECOVERY_MS, to: span.to! }
  const bytes = history.orders.filter((other) => overlaps(other, recent)).reduce((sum, { source }) => sum + source.bytes, 0)
  return bytes > QUOTA_SHARE * quotaBytes ? 'more contents than the quota holds' : undefined
}

/**
 * A full disk excuses a failure if it is on a node that has to write. The member writes the content, a coordinator writes the order, and
 * any seed may store a URL's bytes for the others.
 */
function fullDisk({ history, order, member, span }: Failed): string | undefined {
  const writers = [member, ...coordinatorsOf(history, order), ...(order.source.kind === 'url' ? seedsOf(history) : [])]
  return nameOf(faultsAmong(history, writers).find((fault) => fault.kind === 'full-disk' && overlaps(fault, span)))
}

function brokenDisk(failed: Failed): string | undefined {
  return badDisk('broken-disk', failed)
}

/** A power cut stops only the agent. A `get` that runs on that machine lives on, and meets a disk that is shut down. */
function commandInPowerCut(failed: Failed): string | undefined {
  return failed.order.kind === 'get' ? badDisk('power-cut', failed) : undefined
}

/** A power cut stops only the agent. A command that is just starting on that machine cannot read its token, since the disk is down. */
function tokenInPowerCut(failed: Failed): string | undefined {
  return /^--token-file .*\(EIO\)/.test(failed.order.result?.error?.message ?? '') ? badDisk('power-cut', failed) : undefined
}

function hungDisk(failed: Failed): string | undefined {
  return badDisk('hung-disk', failed)
}

/** A bad disk excuses the member that has it. If it holds the data directory, it also excuses the orders that were given there. */
function badDisk(kind: Fault['kind'], { history, order, member, span }: Failed): string | undefined {
  const isNeeded = (fault: Fault): boolean => fault.at === member || (fault.at === order.at && isDown(fault))
  return nameOf(history.faults.find((fault) => fault.kind === kind && isNeeded(fault) && overlaps(fault, span)))
}

/** A store that is damaged during an order excuses its own member. An earlier damage has to heal. */
function damagedStore({ history, member, span }: Failed): string | undefined {
  return isDamaged(history, member, STORE_FILES, span) ? 'a damaged store' : undefined
}

/** A member that cannot read its list of delivered files does not know which ones to remove. */
function damagedList({ history, order, member, span }: Failed): string | undefined {
  const isDamagedList = isDamaged(history, member, LISTS, { from: 0, to: span.to! })
  return isDamagedList && order.isDeleting !== true ? 'a damaged list of delivered files' : undefined
}

/** An edited file cannot be rescued to a disk that is full or broken. */
function noRoomForEdit(failed: Failed): string | undefined {
  const { history, order, member, span } = failed
  const isFull = faultsAmong(history, [member]).some((fault) => fault.kind === 'full-disk' && overlaps(fault, span))
  const isEdited = history.edits.some((edit) => edit.member === member && edit.place === order.place)
  return isEdited && (isFull || brokenDisk(failed) !== undefined) ? 'no room to rescue an edit' : undefined
}

/** A caller that has lost its agent gives the order again. If the source has changed meanwhile, its id is used for another content. */
function repeatedAfterChange(failed: Failed): string | undefined {
  return agentDown(failed) && spoiledSource(failed)
}

/** The reading of a source fails on the origin's own machine, if the store there is damaged before the order has been accepted. */
function damagedWhileRead({ history, order }: Failed): string | undefined {
  const hasFailedAtOrigin = order.result?.error?.code === 'content-damaged' && order.acceptedAt !== undefined
  const isHit = hasFailedAtOrigin && isDamaged(history, order.at, STORE_FILES, { from: order.from, to: order.acceptedAt! })
  return isHit ? "damage to the origin's store while it read the source" : undefined
}

/** A member whose disk has lost the list of seeds knows only the one that its operator has given, and that one may be down. */
function lostSeedList({ history, member, span }: Failed): string | undefined {
  const isSeedDown = faultsAmong(history, seedsOf(history).slice(0, 1)).some((fault) => isDown(fault) && overlaps(fault, span))
  return isSeedDown && isDamaged(history, member, /^trust\/seeds$/, { from: 0, to: span.to! }) ? 'a lost list of seeds' : undefined
}

/** A node that starts with a damaged ledger drops its open orders. */
function damagedLedger({ history, order, span }: Failed): string | undefined {
  const hasStarted = faultsAmong(history, [order.at]).some((fault) => isDown(fault) && overlaps(fault, span))
  return hasStarted && isDamaged(history, order.at, LEDGER, { from: 0, to: span.to! }) ? 'a damaged ledger' : undefined
}

/**
 * A changed source excuses a failure, unless the agent had already copied it. But the agent keeps that copy in its own delivered file, so
 * the excuse applies again if the owner has edited that file.
 */
function spoiledSource({ history, order, span }: Failed): string | undefined {
  const { spoiled } = order.source
  if (spoiled === undefined || !overlaps(spoiled, span)) return undefined
  const hasCopy = order.isCopied === true && (order.acceptedAt ?? Infinity) < spoiled.from && !isLostAtOrigin(history, order, span)
  return hasCopy ? undefined : 'a changed source'
}

/** When a standby has taken over, it cannot see that the source at the origin has changed. It knows only that the content is gone. */
function spoiledForStandby(failed: Failed): string | undefined {
  const { history, order } = failed
  const mayBeTakenOver = faultsAmong(history, coordinatorsOf(history, order)).some((fault) => overlaps(effectOf(fault), order))
  return mayBeTakenOver ? spoiledSource(failed) : undefined
}

/**
 * A standby cannot read the origin's files, so it may fail a member that the origin serves after its return. That failure stays if the
 * origin's disk breaks before the order's end.
 */
function brokenAfterReturn({ history, order, span }: Failed): string | undefined {
  const downs = faultsAmong(history, [order.at]).filter(isDown)
  if (!downs.some((fault) => overlaps(fault, span))) return undefined
  return nameOf(downs.find((fault) => fault.kind === 'broken-disk' && overlaps(fault, { from: span.to!, to: order.to! })))
}

/** A member checks the files of its standing orders after each start, so it may report a file that the owner has edited or deleted. */
function removedByOwner({ history, order, member }: Failed): string | undefined {
  const isEdited = history.edits.some((edit) => edit.member === member && edit.place === order.place)
  return order.isStanding === true && isEdited ? "the machine's owner" : undefined
}

/** The seed that read a URL is lost, and no other one can read or store it. */
function failedRenewal(failed: Failed): string | undefined {
  const { history, order, span } = failed
  const isReaderLost = faultsAmong(history, seedsOf(history)).some((fault) => overlaps(fault, span))
  return order.source.kind === 'url' && isReaderLost ? (outage(failed) ?? fullDisk(failed)) : undefined
}

function outage({ history, order, span }: Failed): string | undefined {
  if (order.source.kind !== 'url') return undefined
  return nameOf(faultsAmong(history, [UPSTREAM]).find((fault) => overlaps(fault, span)))
}

/**
 * A missing content is excused if every node that had it may have dropped it, or is out of reach. The origin of an open order drops
 * nothing, but the delivered file may be its only copy of a source that cannot be read again.
 */
function noHolder({ history, order, member, span }: Failed): string | undefined {
  // An origin that has lost its ledger does not know the source any more.
  const isUnreadable = order.kind === 'upload' || order.source.spoiled !== undefined || isDamaged(history, order.at, LEDGER, span)
  const isGone = isUnreadable && isLostAtOrigin(history, order, span)
  const delivery = isGone ? order : history.orders.find(({ id }) => id === order.source.deliveredBy)
  if (delivery === undefined) return undefined
  const since = { from: delivery.from, to: span.to! }
  // A release keeps its folder when the next one comes.
  const isReplaced =
    order.kind !== 'undo' && history.orders.some((other) => other.place === delivery.place && other !== delivery && overlaps(other, since))
  const mayLack = (holder: string): boolean =>
    history.members.some(({ name, quotaBytes }) => name === holder && quotaBytes !== undefined) ||
    history.collections.some((collection) => collection.member === holder && overlaps(collection, since)) ||
    history.edits.some((edit) => edit.member === holder && edit.place === delivery.place) ||
    isDamaged(history, holder, STORE_FILES, since) ||
    faultsBetween(history, [member, holder]).some((fault) => overlaps(effectOf(fault), LOSING.includes(fault.kind) ? since : span))
  const holders = Object.keys(delivery.receipts).filter((name) => !isGone || name !== member)
  return isReplaced || holders.every(mayLack) ? 'the loss of each copy' : undefined
}

function isLostAtOrigin(history: History, order: Order, span: Span): boolean {
  return isEditedAtOrigin(history, order, span) || isDamaged(history, order.at, STORE_FILES, span)
}

/**
 * Whether the owner has edited the origin's delivered copy of the content. The store keeps each content once, so that copy may also be at
 * the destination of another order with the same bytes.
 */
function isEditedAtOrigin({ edits, orders }: History, order: Order, span: Span): boolean {
  const version = order.source.versions[0]?.name
  const isTwin = ({ at, source }: Order): boolean => at === order.at && version !== undefined && source.versions[0]?.name === version
  const places = [order, ...orders.filter(isTwin)].map(({ place }) => place)
  return edits.some(({ at, member, place }) => at <= span.to! && member === order.at && places.includes(place))
}

/**
 * An unreachable member is excused if faults have silenced it for long enough. Several short faults in a row may add up to that. But an
 * order with a timeout and no batches waits for a member that dies, unless the member was long dead when the order came. For an outbound
 * member, a lost seed or a router that forgets its connections is no excuse.
 */
function silentMember({ history, order, member, span }: Failed): string | undefined {
  const isSilencing = (fault: Fault): boolean => fault.kind === 'partition' || (fault.at === member && isDown(fault))
  // A member that joins during a partition reaches both sides. Gossip then keeps the others alive, and no order waits for their return.
  const isBridged = ({ kind, from, to = Infinity }: Fault): boolean =>
    kind === 'partition' && history.faults.some((one) => one.kind === 'absent' && from < (one.to ?? Infinity) && (one.to ?? Infinity) < to)
  const isAwaited = ({ from, to = Infinity }: Fault): boolean =>
    order.hasTimeout === true &&
    order.isRolling !== true &&
    Math.min(to, span.to!) - from > DEAD_AFTER_MS &&
    from + GRACE_MS > (order.acceptedAt ?? span.to!)
  const faults = faultsBetween(history, [member, ...coordinatorsOf(history, order)]).filter(isSilencing)
  const silence = { from: span.to! - SILENCE_MS, to: span.to! }
  return nameOf(faults.find((fault) => overlaps(effectOf(fault), silence) && (isBridged(fault) || !isAwaited(fault))))
}

/** A node refuses a new order while it can reach no other member. */
function nobodyInReach({ history, order, span }: Failed): string | undefined {
  const refusal = { from: span.to!, to: span.to! }
  const isAway = (name: string): boolean =>
    faultsAmong(history, [name, order.at]).some(
      (fault) => (fault.kind === 'partition' || (fault.at === name && isDown(fault))) && overlaps(effectOf(fault), refusal),
    )
  const others = history.members.filter(({ name }) => name !== order.at)
  return order.acceptedAt === undefined && others.every(({ name }) => isAway(name)) ? 'a node that reaches nobody' : undefined
}

function stoppedMember({ history, member, span }: Failed): string | undefined {
  return nameOf(faultsAmong(history, [member]).find((fault) => fault.kind === 'restart' && overlaps(effectOf(fault), span)))
}

/** An agent that is down excuses a delivery only if it had not accepted the order yet. After that, the command waits for it to return. */
function agentDown({ history, order, span }: Failed): string | undefined {
  if (order.acceptedAt !== undefined && order.kind !== 'get') return undefined
  return nameOf(faultsAmong(history, [order.at]).find((fault) => isDown(fault) && overlaps(fault, span)))
}

function nameOf(fault: Fault | undefined): string | undefined {
  return fault === undefined ? undefined : `the fault ${fault.kind}`
}
