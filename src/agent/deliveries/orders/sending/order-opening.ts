/**
 * Opens the source of an order for the first time, and works out the terms that only the source can tell. The order may be recorded and
 * running by then, or inherited from a coordinator that never saw its source answer. docs/specs/03-deliveries.md §3.
 */
import { basename } from 'node:path'
import { isSameData } from '../../../../core/lib/json/optional-fields.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'
import { fail } from '../../../../system/errors.ts'
import type { SourceChoice } from '../../../../outputs/source-choice.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import { allowingWriters } from '../../../transfer/sources/open-sources.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import type { SourceName } from '../../contents/source-name.ts'
import type { OpenedTerms, OrderRecord } from '../ledger/ledger-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import { termsOf, wordsOf } from '../order-words.ts'
import { wantedPath } from '../receiving/wanted-path.ts'
import type { DryRunParts } from './dry-run.ts'
import { sparing } from './order-choice.ts'
import { readingAgain, sourceOf } from './ticket-supplier.ts'
import type { TicketSupplier, Supply } from './ticket-supplier.ts'
import { noteRights } from '../../contents/source-rights.ts'
import { rightsOfOrder, termsOfRights } from '../order-rights.ts'

export interface OpeningParts extends DryRunParts {
  readonly calls: Calls
  readonly ledger: Ledger
  readonly ticketSupplier: TicketSupplier
  readonly guard?: OrderGuard
  readonly standingLike: (order: OrderRecord, signer: OrderSigner | undefined) => Promise<string[]>
}

/** The parts of an order that only the process that took it has. */
interface Unrecorded {
  readonly source: SourceName
  /** The source may be deleted once it was read. */
  readonly isKept: boolean
  /** Any answer of a URL since this steady time is fresh enough. */
  readonly since: number
  /** See `SendOrder`. */
  readonly checkedAt: number | undefined
  readonly signer: OrderSigner | undefined
}

export type OpenSource = (order: OrderRecord, signal: AbortSignal, given?: Unrecorded) => Promise<Supply>

/** Errors: those of `TicketSupplier.open`; cancelled if the order needs headers or a signature that this process does not have. */
export async function openSource(parts: OpeningParts, order: OrderRecord, signal: AbortSignal, given?: Unrecorded): Promise<Supply> {
  const { calls, ticketSupplier, guard } = parts
  const { isNamed, ...freshness } = order.opening!
  const [source, signer] = [given?.source ?? sourceOf(order), given?.signer]
  // A standby cannot open a path source, because the same path on its machine is a different file.
  if (source.kind === 'path' && !isOwn(order, calls.selfName))
    throw fail('content-not-found', { id: source.path, where: `anywhere but on ${order.lead?.origin}, which is gone` })
  const isDryRun = order.placing?.dryRun === true
  // A caller that watches the path gives the next order itself, so this one does not wait for a writer.
  const checked = given?.checkedAt === undefined ? undefined : { orderedAt: given.checkedAt, deadline: -Infinity }
  const opened = await ticketSupplier.open(source, {
    name: isNamed ? order.name : undefined,
    placing: order.placing,
    choice: choiceFor(order, calls),
    priority: order.priority,
    forMember: order.broughtBy,
    allow: (checked === undefined ? order.placing : allowingWriters(order.placing))?.allow,
    freshness: { ...freshness, isForDelivery: true, since: given && given.since },
    again: given === undefined ? readingAgain(order) : checked,
    isKept: given?.isKept === true && !isDryRun,
    // An undo may bring an earlier release to members that no longer have its folder.
    isReplaceable: order.steps?.isRelease !== true,
    signUrl: guard && signer && ((url) => guard.signUrl(url, calls.selfName, signer)),
    signal,
  })
  const supply = isDryRun ? await (await import('./dry-run.ts')).fingerprintSupply(parts, opened, signal) : opened
  // A dry run gives its content to nobody, so no member may fetch that by its id.
  const read = isDryRun && source.kind === 'path' ? await opened.sealed : undefined
  if (read !== undefined && guard !== undefined) await parts.ledger.record({ t: 'given', contentId: read.contentId, to: '' })
  const terms: OpenedTerms = { name: isNamed ? order.name : opened.ticket.name, ...sparing(order, opened.rules) }
  // An upload has the attributes of its own source. Images and upgrades go to no destination of the user's.
  if (source.kind === 'id' && (order.attributes ?? order.archive ?? order.steps?.program) === undefined)
    Object.assign(terms, termsOfRights({ ...order, ...terms }, opened.rights))
  const whole = { ...order, ...terms }
  // An inherited order is only another node's claim, which must not make a content public.
  if (isOwn(order, calls.selfName)) noteRights(parts.ledger, read?.contentId ?? opened.ticket.swarmId, rightsOfOrder(whole))
  const isMoved = wantedPath(whole) !== wantedPath(order)
  if (isMoved && order.replaces !== undefined) terms.replaces = await parts.standingLike(whole, signer)
  if (guard !== undefined && signer !== undefined) terms.signed = guard.sign(wordsOf(whole, calls.selfName), termsOf(whole), signer)
  if (given !== undefined) return { ...supply, terms }
  // The last coordinator may have made offers just before it was lost, so the source counts as read again.
  if (order.signed === undefined) return { ...supply, terms, isAnew: true }
  if (!isMoved && isSameData(whole.placing, order.placing)) return { ...supply, terms: { ...terms, name: order.name }, isAnew: true }
  throw fail('cancelled', {
    reason: 'the source gave a file name, ignore rules or rights that the signed order does not cover; send it again',
  })
}

/** Agents of 0.6.0 would let an empty directory remove their files. */
function choiceFor({ choice, source, isTree, members }: OrderRecord, calls: Calls): SourceChoice | undefined {
  if (source.kind !== 'path' || isTree !== true || choice?.allowsEmpty === true) return choice
  const hasOlder = Object.keys(members).some((name) => calls.isLive(name) && !calls.supports(name, 'plan-hazards'))
  return hasOlder ? { ...choice, refusesEmpty: true } : choice
}

/** The name that an order has until its source answers. */
export function expectedName(source: SourceName): string {
  if (source.kind !== 'url') return source.kind === 'path' ? basename(source.path) : source.id
  return kindOf(source.url).nameOf(source.url)
}
