/** Keeps the signatures of other people's URLs out of the answers about deliveries and gets, and sizes out of those for limited tokens. */
import type { ApiCaller } from '../../security/access/api-access.ts'
import { loggable } from '../../deliveries/contents/source-name.ts'
import { isLimited } from '../../security/access/token-limits.ts'
import { withoutSizes } from './limited-view.ts'

export type Replacer = (key: string, value: unknown) => unknown

/** The `JSON.stringify` replacer for a caller's answers. Only the role admin sees the query of a source, which may be a signature. */
export function replacerFor({ role, signer }: ApiCaller): Replacer | undefined {
  if (role === 'admin') return undefined
  const hidesSizes = signer !== undefined && isLimited(signer.identity)
  return (key, value) => (key === 'source' && typeof value === 'string' ? loggable(value) : hidesSizes ? withoutSizes(key, value) : value)
}
