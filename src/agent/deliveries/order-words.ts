/** Extracts the signed fields of a delivery from its order, offer or inbound record. */
import type { OrderTerms, OrderWords } from '../access/signed-order.ts'
import type { OrderRecord } from './ledger/catalog.ts'

/** The origin and each receiver get the same result. */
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

/** The terms that the origin adds to the signature. */
export function termsOf({ selector, here, namedContent }: OrderRecord): OrderTerms {
  return { selector, ...(here === true ? { here } : {}), ...(namedContent === undefined ? {} : { content: namedContent }) }
}
