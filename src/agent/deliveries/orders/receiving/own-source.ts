/** Protects the source of a delivery on the machine that both sends and receives it. */
import { relative } from 'node:path'
import { isOwn } from '../../../../core/delivery/lead.ts'
import { isWithin } from '../../../../system/files/directory.ts'
import { realPath } from '../../../../system/files/native-path.ts'
import { isExcluded } from '../../../../outputs/spared.ts'
import { fail } from '../../../../system/errors.ts'
import type { ReceivingParts } from './order-kind.ts'

type Parts = Pick<ReceivingParts, 'ledger' | 'calls'>

/**
 * Whether a destination is the very path that this node sends, so that nothing is to be written. A write could only do harm there: it would
 * undo an edit made since the reading, or put copies in the place of links. An order that sets rights still has to set them.
 */
export async function isInPlace(parts: Parts, id: string, path: string): Promise<boolean> {
  const { mode, owner, group } = parts.ledger.orders.get(id)?.placing ?? {}
  return (mode ?? owner ?? group) === undefined && (await ownSourceOf(parts, id)) === path
}

/** Refuses a delivery into its own source, since the next one would send it along. Errors: dest-not-writable. */
export async function checkOutsideSource(parts: Parts, id: string, path: string, isTree: boolean | undefined): Promise<void> {
  const source = await ownSourceOf(parts, id)
  if (source === undefined || !isWithin(source, path)) return
  const { steps, choice } = parts.ledger.orders.get(id) ?? {}
  const spare = choice?.rules ?? []
  if (source === path ? steps?.isRelease !== true : isExcluded({ spare }, relative(source, path), isTree !== false)) return
  throw fail('dest-not-writable', { path, reason: `the delivery would write into its own source, ${source}`, variant: 'own-source' })
}

/** The real path of a delivery's source, if that is on this machine and still exists. */
export async function ownSourceOf({ ledger, calls }: Parts, id: string): Promise<string | undefined> {
  const order = ledger.orders.get(id)
  if (order?.source.kind !== 'path' || !isOwn(order, calls.selfName)) return undefined
  return realPath(order.source.path).catch(() => undefined)
}
