/** Extracts the signed fields of a delivery from its order, offer or inbound record, and tells how long its signature holds. */
import type { OrderGuard, OrderValidity } from '../../security/access/order-guard.ts'
import type { OrderTerms, OrderWords } from '../../security/access/signed-order.ts'
import { pinnedName } from './image-kind.ts'
import type { OrderRecord } from './ledger/ledger-records.ts'

/** The origin and each receiver get the same result. */
export function wordsOf(
  {
    id,
    name,
    dest,
    createDirectories,
    placing,
    steps,
    image,
  }: Pick<OrderRecord, 'id' | 'name' | 'dest' | 'createDirectories' | 'placing' | 'steps' | 'image'>,
  origin: string,
): OrderWords {
  if (image !== undefined)
    return { kind: 'image', id, origin, name: [pinnedName(image), ...image.platforms].join(' '), dest: '', createDirectories: false }
  return { kind: 'delivery', id, origin, name, dest, createDirectories, placing, steps }
}

/** The terms that the origin adds to the signature. */
export function termsOf({ selector, here, namedContent }: OrderRecord): OrderTerms {
  return { selector, here: here || undefined, content: namedContent }
}

/** How long later members accept a standing order of a secured cluster. Empty for all other orders. */
export function validityOf(order: OrderRecord, guard: OrderGuard | undefined, selfName: string): OrderValidity {
  if (guard === undefined || order.standing === undefined || order.ended !== undefined) return {}
  return guard.validityOf(wordsOf(order, order.lead?.origin ?? selfName), order.signed)
}
