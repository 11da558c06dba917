/**
 * Decides which contents a caller may see and deliver (docs/specs/14-access.md §2). A limited token has only those that it has brought to
 * this node, and those of the names that it was allowed. All other callers have every content.
 */
import { hash } from 'node:crypto'
import { fail } from '../../../system/errors.ts'
import { Names } from '../../deliveries/catalog/moved-names.ts'
import { NAME_SOURCE } from '../../deliveries/catalog/name-record.ts'
import type { SendOrder } from '../../deliveries/orders/order-requests.ts'
import type { ApiCaller } from '../../security/access/api-access.ts'
import { holderOf, isLimited, mayTakeName } from '../../security/access/token-limits.ts'
import type { Identity } from '../../credentials/certificates/material.ts'
import { kindOf } from '../../transfer/sources/kinds/source-kinds.ts'
import { isContentId, keyOf, parseSendSource } from '../../deliveries/contents/source-name.ts'
import type { RouteRequest } from './route.ts'

type Asking = Pick<RouteRequest, 'parts' | 'caller'>

/** The catalog's names, as far as the seeds show them to this node and to the caller's token. */
export function namesFor({ parts, caller: { signer } }: Asking): Names {
  return new Names(parts.catalog, parts.deliveries.viewers.shown({ signer, isForOrder: true }))
}

/** The ids of the caller's contents; undefined if it has all. Errors: data-dir-unusable, those of `Names`. */
export async function contentsOf({ parts, caller }: Asking): Promise<ReadonlySet<string> | undefined> {
  const identity = limitedOf(caller)
  if (identity === undefined) return undefined
  const names = identity.contents === undefined ? [] : await namesFor({ parts, caller }).list()
  const named = names.filter(({ name }) => mayTakeName(identity, name)).map(({ contentId }) => contentId)
  return new Set([...(await parts.brought.of(identity)), ...parts.deliveries.orders.contentsSentBy(identity), ...named])
}

/** Whether the caller may see and deliver a name of the catalog, which may be written as a source. */
export function hasName(caller: ApiCaller, name: string): boolean {
  const identity = limitedOf(caller)
  return identity === undefined || mayTakeName(identity, name.startsWith(NAME_SOURCE) ? name.slice(NAME_SOURCE.length) : name)
}

/** Errors: token-limited, unless `hasName`. */
export function mustHaveName(caller: ApiCaller, name: string): void {
  if (hasName(caller, name)) return
  const hint = 'A seed makes a token that allows it: polycast token create --role deliver --to … --dest … --content NAME'
  throw fail('token-limited', { name: limitedOf(caller)!.name, limit: `may not take ${JSON.stringify(name.slice(0, 300))}`, hint })
}

/**
 * The whole id of the caller's content that begins with these digits. The digits alone must not be used, because another content may begin
 * with them. A caller without limits gets them back. Errors: token-limited, whether or not such a content exists.
 */
export async function ownContent(asking: Asking, digits: string): Promise<string> {
  const own = await contentsOf(asking)
  if (own === undefined) return digits
  const [id, other] = isContentId(digits) ? [...own].filter((one) => one.startsWith(digits.toLowerCase())) : []
  if (id !== undefined && other === undefined) return id
  const limit = `may take only contents that it has brought to this agent, and ${digits.slice(0, 64)} names none of them`
  throw fail('token-limited', { name: limitedOf(asking.caller)!.name, limit, hint: 'Send the file or the URL itself.' })
}

/**
 * Gives the URL of a limited token a key of its own. The cluster remembers contents by that key, so the token could otherwise get the bytes
 * that somebody else has read with a signature.
 */
export function withOwnSourceKey({ sourceKey, ...order }: SendOrder, caller: ApiCaller): SendOrder {
  const identity = limitedOf(caller)
  if (identity === undefined) return sourceKey === undefined ? order : { ...order, sourceKey }
  const source = parseSendSource(order.source, order.headers, sourceKey, order.s3)
  if (source.kind !== 'url') return order
  const { usesAgentKeys, isTree } = kindOf(source.url)
  // The default key of a prefix already names the holder of its credentials.
  if (usesAgentKeys && isTree(source.url) === true) return order
  return { ...order, sourceKey: `token ${holderOf(identity)} ${hash('sha256', keyOf(source))}` }
}

function limitedOf({ signer }: ApiCaller): Identity | undefined {
  return signer !== undefined && isLimited(signer.identity) ? signer.identity : undefined
}
