/**
 * Gathers the chunks of an upload that the cluster has, so that the client need not send them: those on this disk, those of the same
 * content on a member, and those of the last delivery to the same destination (docs/specs/19-uploads.md §3).
 */
import { averageChunkBytes } from '../../../../core/content/chunk-size.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import { isReceiver, parseSelector } from '../../../cluster/membership/selector.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { Contents } from '../../contents/contents.ts'
import { destOf } from '../destinations/archived-release.ts'
import type { ClusterDeliveries } from '../failover/cluster-deliveries.ts'
import type { ShownOrder } from '../ledger/ledger-records.ts'

export interface GatheringParts extends Pick<Node, 'calls' | 'log'> {
  readonly contents: Pick<Contents, 'publisher' | 'locator' | 'fetcher'>
  readonly cluster: Pick<ClusterDeliveries, 'orders'>
}

/** An upload whose manifest is here. */
export interface Gathered extends Pick<ShownOrder, 'selector' | 'dest' | 'name'> {
  readonly contentId: string
  readonly totalBytes: number
  readonly signer: OrderSigner | undefined
  /** Set for a limited token: the contents that it has brought. Those of its earlier orders are added. */
  readonly own: Set<string> | undefined
  /** Copies chunks from this disk, and returns the bytes that are still missing. */
  readonly reuse: () => Promise<number>
}

/** Fewer missing bytes are uploaded sooner than members are asked. */
const MIN_SEARCHED_BYTES = 64 * 1024
/** Members that are asked for one content. Most uploads are new, and must not cost a call to each of thousands. */
const MAX_ASKED = 64

/** Errors: those of `reuse`. A failure to get a content from the members only means that the client sends more. */
export async function gather(parts: GatheringParts, upload: Gathered, signal: AbortSignal): Promise<void> {
  const { own } = upload
  // The chunks on this disk may be those of others, which a limited token has to send all the same.
  const missingBytes = await upload.reuse()
  if ((own === undefined ? missingBytes : upload.totalBytes) < MIN_SEARCHED_BYTES) return
  const skip = (error: unknown): undefined => {
    parts.log.debug({ content: upload.contentId, reason: asPolycastError(error).message }, 'the members gave no chunks for an upload')
  }
  const orders = (await parts.cluster.orders(upload.signer).catch(skip))?.toSorted((a, b) => b.createdAt - a.createdAt) ?? []
  for (const { contentId, orderedBy } of orders)
    if (contentId !== undefined && orderedBy === upload.signer?.identity.name) own?.add(contentId)
  if (own !== undefined && missingBytes < MIN_SEARCHED_BYTES && own.has(upload.contentId)) return
  const bring = (id: string): Promise<boolean | undefined> => fetchFromMembers(parts, id, orders, upload, signal).catch(skip)
  if (own?.has(upload.contentId) !== false && (await bring(upload.contentId)) === true) return
  const previous = orders.find((order) => isEarlierVersion(parts, order, upload))?.contentId
  if (previous !== undefined && (await parts.contents.publisher.complete(previous)) === undefined && (await bring(previous)) === true)
    await upload.reuse()
}

/** Whether an order brought another content to the upload's destination on one of its receivers, in chunks of the same average length. */
function isEarlierVersion({ calls }: GatheringParts, order: ShownOrder, upload: Gathered): boolean {
  if (order.contentId === undefined || order.contentId === upload.contentId || order.placing?.dryRun === true) return false
  if (destOf(order) !== destOf(upload) || averageChunkBytes(order.totalBytes) !== averageChunkBytes(upload.totalBytes)) return false
  const selector = parseSelector(upload.selector)
  return holdersOf(order).some((name) => {
    const member = calls.member(name)
    return member !== undefined && isReceiver(selector, member, calls.selfName, true)
  })
}

/** False if no member that was asked gives the content. */
async function fetchFromMembers(
  { calls, contents }: GatheringParts,
  id: string,
  orders: readonly ShownOrder[],
  upload: Gathered,
  signal: AbortSignal,
): Promise<boolean> {
  const holders = new Set(orders.filter(({ contentId }) => contentId === id).flatMap((one) => [one.lead?.origin, ...holdersOf(one)]))
  const selector = parseSelector(upload.selector)
  const ranked = calls
    .live()
    .map((member) => ({ member, rank: holders.has(member.name) ? 0 : member.isSeed ? 1 : isReceiver(selector, member, '') ? 2 : 3 }))
    .toSorted((a, b) => a.rank - b.rank)
  const among = ranked.slice(0, MAX_ASKED).map(({ member }) => member)
  const opened = await contents.locator.id(id, { among, avoid: new Set(), isWhole: true, isForSource: true, signal })
  if (opened?.known === undefined) return false
  await contents.fetcher.opened({ ...opened, known: opened.known }, { isFresh: false, signal, onProgress: () => undefined })
  return true
}

function holdersOf({ members }: ShownOrder): string[] {
  return Object.keys(members).filter((name) => members[name]?.status === 'done')
}
