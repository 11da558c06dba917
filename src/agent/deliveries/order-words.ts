/** What of a delivery is signed, from any of the forms that it has here. */
import type { OrderTerms, OrderWords } from '../access/signed-order.ts'
import type { OrderRecord } from './ledger/catalog.ts'

/** The same at the origin and at each receiver. */
export function wordsOf(
  {
    id,
    name,
    dest,
    createDirectories,
    placing,
    steps,
  }: Pick<OrderRecord, 'id' | 'name' | 'dest' | 'createDirectories' | 'placing' | 'steps'>,
  origin: string,
): OrderWords {
  return { kind: 'delivery', id, origin, name, dest, createDirectories, placing, steps }
}

/** At the origin. */
export function termsOf({ selector, here, namedContent }: OrderRecord): OrderTerms {
  return { selector, ...(here === true ? { here } : {}), ...(namedContent === undefined ? {} : { content: namedContent }) }
}
