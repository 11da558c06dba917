/** The size of a difference tells how alike two versions are. So an order gets one only from a version that its signer may read. */
import { identityIn } from '../../../security/access/signed-order.ts'
import { holderOf, isLimited } from '../../../security/access/token-limits.ts'
import type { InboundRecord } from '../ledger/ledger-records.ts'

/** The holder of the limited token that has signed an order; undefined for any other signer. */
export function limitedHolderOf({ signed }: InboundRecord): string | undefined {
  const signer = identityIn(signed)
  return signer !== undefined && isLimited(signer) ? holderOf(signer) : undefined
}

/** `earlier` are the orders that this node has received. `tracker` is the member that would make the difference. */
export function mayOrdererRead({ signed }: InboundRecord, earlier: Iterable<InboundRecord>, contentId: string, tracker: string): boolean {
  if (signed === undefined) return true
  const signer = identityIn(signed)
  if (signer === undefined) return false
  // An ordinary member can make a difference only from a version that it has.
  if (signer.role === 'node' ? signer.name === tracker : !isLimited(signer)) return true
  const isOwn = ({ signed: other }: InboundRecord): boolean => identityIn(other)?.name === signer.name
  return [...earlier].some((one) => one.receipt?.status === 'done' && one.receipt.contentId === contentId && isOwn(one))
}
