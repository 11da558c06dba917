/** Keeps the signatures of other people's URLs out of the answers about deliveries and gets. */
import type { ApiCaller } from '../../security/access/api-access.ts'
import { loggable } from '../../deliveries/contents/source-name.ts'

export type Replacer = (key: string, value: unknown) => unknown

/** The `JSON.stringify` replacer for a caller's answers. Only the role admin sees the query of a source, which may be a signature. */
export function replacerFor({ role }: ApiCaller): Replacer | undefined {
  return role === 'admin' ? undefined : (key, value) => (key === 'source' && typeof value === 'string' ? loggable(value) : value)
}
