/** Answers `why.facts` with this node's measurements. */
import { readFile } from 'node:fs/promises'
import type { TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { listAddresses } from '../../base/network/interfaces.ts'
import { MAX_TOLD_TRANSFERS, type FactsAnswer, type FactsQuestion } from './why-calls.ts'
import type { WhyParts } from './why-service.ts'

export async function ownFacts(parts: WhyParts, { delivery, image, swarms = [] }: FactsQuestion): Promise<FactsAnswer> {
  const { dataPlane, calls, contents, deliveries } = parts
  const all = await dataPlane.transferFacts()
  const ids = new Set([...swarms, delivery === undefined ? undefined : deliveries.swarmOf(delivery)])
  // A node that has transferred no blob need not load the parts for images.
  if (image !== undefined && all.some(({ isForImages }) => isForImages))
    for (const digest of (await parts.images()).views.blobsOf(image)) for (const id of await contents.blobs.contentsOf(digest)) ids.add(id)
  const meant = all.filter(({ swarmId, contentId }) => ids.has(swarmId) || ids.has(contentId))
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
