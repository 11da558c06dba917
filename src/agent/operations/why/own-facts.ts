/** Answers `why.facts` with this node's measurements. */
import { readFile } from 'node:fs/promises'
import type { TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { listAddresses } from '../../../system/network/interfaces.ts'
import type { Viewer } from '../../deliveries/orders/sight/viewers.ts'
import { MAX_TOLD_TRANSFERS, type FactsAnswer, type FactsQuestion } from './why-calls.ts'
import type { WhyParts } from './why-parts.ts'

/** A member that is no seed is told of the deliveries that it has ordered. Of other transfers it gets only the link to itself. */
export async function ownFacts(parts: WhyParts, { delivery, image, swarms = [] }: FactsQuestion, viewer?: Viewer): Promise<FactsAnswer> {
  const { dataPlane, calls, contents, deliveries } = parts
  const all = await dataPlane.transferFacts()
  const ids = new Set([...swarms, delivery === undefined ? undefined : deliveries.swarmOf(delivery)])
  // A node that has transferred no blob need not load the parts for images.
  if (image !== undefined && all.some(({ isForImages }) => isForImages))
    for (const digest of (await parts.images()).views.blobsOf(image)) for (const id of await contents.blobs.contentsOf(digest)) ids.add(id)
  const ordered = delivery === undefined ? undefined : deliveries.swarmOf(delivery, viewer)
  const meant = all.flatMap((facts) => {
    if (!ids.has(facts.swarmId) && !ids.has(facts.contentId)) return []
    if (viewer === undefined || facts.swarmId === ordered || facts.contentId === ordered) return facts
    const links = facts.links.filter(({ peer }) => peer === viewer.member?.name)
    return links.length === 0 ? [] : { ...facts, links }
  })
  // An image may have many blobs, of which the slowest matter. A content may have been delivered often, and the last times matter.
  const weight = ({ receivingMs, begunAt }: TransferFacts): number => (image === undefined ? begunAt : receivingMs)
  const transfers = meant.toSorted((a, b) => weight(b) - weight(a)).slice(0, MAX_TOLD_TRANSFERS)
  const own = listAddresses().find(({ address }) => address === calls.self.address)
  return { transfers, ...(own && { prefixBits: own.prefixBits, ...(await speedOf(own.name)) }) }
}

/** Linux gives Mbit/s. Wi-Fi and most virtual interfaces give -1 or an error, and other systems lack the file. */
async function speedOf(name: string): Promise<Pick<FactsAnswer, 'interfaceBytesPerSec'>> {
  const mbits = Number(await readFile(`/sys/class/net/${name}/speed`, 'utf8').catch(() => ''))
  return mbits > 0 ? { interfaceBytesPerSec: (mbits * 1e6) / 8 } : {}
}
