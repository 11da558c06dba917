/**
 * The origin's side of a dry run. It reads the source as for a delivery, and offers the content's fingerprints
 * (outputs/dry-run/fingerprints.ts) in its place. receiving/kinds/dry-run-kind.ts has the members' side.
 */
import { Readable } from 'node:stream'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { encodeFingerprints } from '../../../../outputs/dry-run/fingerprints.ts'
import { orCancelled } from '../../contents/content-fetcher.ts'
import type { ContentPublisher, Sealed } from '../../contents/content-publisher.ts'
import type { Transfers } from '../../contents/transfers.ts'
import type { DataPlane } from '../../../transfer/data-plane/data-plane.ts'
import { throwIfCancelled } from '../../../transfer/sources/cancel.ts'
import type { Supply } from './ticket-supplier.ts'

export interface DryRunParts {
  readonly dataPlane: DataPlane
  readonly publisher: ContentPublisher
  readonly transfers: Transfers
}

/** The supply of the fingerprints of a supply's content. Errors: those of the source and of a transfer, cancelled. */
export async function fingerprintSupply(parts: DryRunParts, supply: Supply, signal: AbortSignal): Promise<Supply> {
  const { dataPlane, publisher } = parts
  const ends = [dataPlane.beginDelivery(supply.ticket.swarmId, 0), publisher.want(supply.ticket.swarmId)]
  try {
    const { contentId, totalBytes } = await orCancelled(bringHere(parts, supply, ends), signal)
    const isTree = (await dataPlane.content(contentId))?.mediaType === TREE_MEDIA_TYPE
    const read = (offset: number, length: number): Promise<Uint8Array> => {
      throwIfCancelled(signal)
      return dataPlane.read(contentId, offset, length)
    }
    const pieces: Uint8Array[] = []
    for await (const piece of encodeFingerprints({ totalBytes, isTree, read })) pieces.push(piece)
    const name = `dry run of ${supply.ticket.name}`.slice(0, 200)
    const made = await publisher.made(Readable.from([Buffer.concat(pieces)]), { name })
    const sealed = await made.sealed
    const ticket = publisher.ticket({ swarmId: sealed.contentId, name })
    return { ticket, isTracker: true, warnings: supply.warnings, sealed: Promise.resolve(sealed) }
  } finally {
    for (const end of ends) end()
  }
}

/** Resolves when the content is complete on this node. It adds the release of its transfer to `ends`. */
async function bringHere({ transfers }: DryRunParts, supply: Supply, ends: (() => void)[]): Promise<Sealed> {
  const own = supply.isTracker ? await supply.sealed : undefined
  if (own !== undefined) return own
  const hold = transfers.join(supply.ticket, () => undefined)
  ends.push(() => hold.release())
  // A failure of the source is reported through `sealed`, sooner and more clearly than by the transfer.
  return Promise.race([hold.done, supply.sealed.then(() => hold.done)])
}
