/** Converts between an order and the rights of its content at the source (contents/source-rights.ts). */
import { rightsOfMode, WITH_CREDENTIALS, type SourceRights } from '../contents/source-rights.ts'
import type { OrderRecord } from './ledger/ledger-records.ts'

type RightsTerms = Pick<OrderRecord, 'attributes' | 'hasCredentials' | 'placing'>

/** Undefined if the order does not tell them. The directory of several sources is not delivered, so its mode does not count. */
export function rightsOfOrder({ attributes, hasCredentials, placing }: RightsTerms): SourceRights | undefined {
  if (hasCredentials === true || placing?.isPrivate === true) return WITH_CREDENTIALS
  return attributes === undefined || attributes.hasSeveralSources === true ? undefined : rightsOfMode(attributes.mode)
}

/** The terms with which an order by a content id writes what an order of the content's source would. */
export function termsOfRights({ placing, createdAt }: OrderRecord, { mode, isPrivate }: SourceRights = {}): RightsTerms {
  if (isPrivate === true) return placing?.mode === undefined ? { placing: { ...placing, isPrivate } } : { hasCredentials: true }
  return mode === undefined ? {} : { attributes: { mode, modifiedAtMs: createdAt } }
}
