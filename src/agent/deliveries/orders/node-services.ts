/** Opens, starts and closes a node with its contents and deliveries, in the order that they need. The three share the ledger. */
import { join } from 'node:path'
import { Contents, type ContentsOptions } from '../contents/contents.ts'
import { openNode, type Node, type NodeOptions } from '../../cluster/node/node.ts'
import { Deliveries, type DeliveriesOptions } from './deliveries.ts'
import { orderSignature } from './order-schema.ts'
import { Ledger } from './ledger/ledger.ts'
import { mayHaveBy } from './sending/content-access.ts'

export interface NodeServices {
  readonly node: Node
  readonly contents: Contents
  readonly deliveries: Deliveries
  /** Resumes the work that the last process left unfinished, and begins to answer calls. Errors: dest-not-writable. */
  readonly start: () => Promise<void>
  /** Stops all work without cancelling it. It resumes at the next start. */
  readonly close: () => Promise<void>
}

/** Errors: data-dir-unusable, no-space. */
export async function openServices(
  given: Omit<NodeOptions, 'timeMark' | 'closing' | 'isSecured'>,
  options: DeliveriesOptions & Partial<Pick<ContentsOptions, 's3' | 'updates'>> & { readonly memberSources?: () => string },
): Promise<NodeServices> {
  const closing = new AbortController()
  const ledger = await Ledger.open(join(given.dataDirectory, 'catalog'))
  if (given.isTemporary === true) ledger.skipSyncs()
  const node = await openNode({ ...given, timeMark: ledger.time, closing: closing.signal, isSecured: options.guard !== undefined })
  const mayHave = node.isSecured ? mayHaveBy(ledger, node.calls) : undefined
  const { guard, memberSources: sources = () => '' } = options
  const memberReads: ContentsOptions['memberReads'] = guard && {
    sources,
    isOfToken(url, member, signed) {
      const signature = orderSignature.safeParse(signed).data
      return signature !== undefined && guard.isUrlOfToken(url, member, signature)
    },
  }
  const contents = await Contents.open(node, { known: ledger, mayHave, memberReads, s3: options.s3, updates: options.updates })
  const deliveries = await Deliveries.open(node, contents, ledger, options)
  return {
    node,
    contents,
    deliveries,
    async start() {
      await deliveries.resume()
      node.calls.answer()
      void node.joined.then(() => node.records.repair())
    },
    async close() {
      // A temporary node stops as soon as its order ends, and the next command needs what it has learned.
      if (given.isTemporary === true) await contents.updates?.settle()
      closing.abort()
      await deliveries.stop()
      await contents.close()
      await node.records.close()
      node.calls.close()
      await ledger.close()
    },
  }
}
