/** Decides whether the path of a `send` means this machine's file or the agent's (docs/reference/behaviour.md). */
import { resolve } from 'node:path'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { toHex } from '../../../core/lib/bytes.ts'
import type { Context } from '../../client/context.ts'
import { failure } from '../../client/failure.ts'
import { isOwnHost } from '../../client/token.ts'
import { printable } from '../../terminal/formatting.ts'
import { refuseHiddenWriters } from './hidden-writers.ts'
import { openLocal } from './local-source.ts'
import { UploadRequests } from './upload-requests.ts'

const ROUTE = 'POST /v1/path-facts'

/**
 * Whether the path is uploaded. It is, unless the caller may read the agent's paths and the agent has that path or the caller does not.
 * A line says so when the agent's file is sent. Errors: path-ambiguous, and those of reading the path.
 */
export async function isUploaded(context: Context, order: SendOrder, isAgentPath: boolean): Promise<boolean> {
  // The directory of several sources may be /tmp, which every machine has. So the first source stands for them.
  const path = order.sources === undefined ? order.source : resolve(order.source, order.sources[0]!)
  const { url } = context.api
  const isNear = isOwnHost(new URL(url).hostname)
  const tell = (agent: string, remark = ''): false => {
    context.note(`polycast: sending ${printable(path)} from the agent's machine, ${printable(agent)}${remark}\n`)
    return false
  }
  if (isAgentPath && isNear) return false
  const { findPath } = await import('../../../agent/deliveries/orders/uploading/found-path.ts')
  const [{ node, mayRead, found }, own] = await Promise.all([new UploadRequests(context).ask(ROUTE, { body: { path } }), findPath(path)])
  // The agent refuses the order of a caller that may not read its paths.
  if (isAgentPath) return mayRead && tell(node)
  if (!mayRead) return true
  if (found === undefined) return own !== undefined
  if (own === undefined) return tell(node, '; this machine has no such path')
  if (found.fileId !== undefined && found.fileId === own.fileId) {
    await refuseHiddenWriters(context, order)
    return !isNear && tell(node, '; it is the same here')
  }
  if (found.isTree === own.isTree && found.bytes === own.bytes && (await isSameContent(context, order)))
    return tell(node, '; it is the same here')
  throw await failure('path-ambiguous', { path, node })
}

async function isSameContent(context: Context, { placing: _placing, ...order }: SendOrder): Promise<boolean> {
  const { source: path, exclude, sources, copyLinks, allowEmpty } = order
  const { source } = await openLocal(context, order)
  const body = { path, read: true, exclude, sources, copyLinks, allowEmpty }
  // Reading a large path takes longer than the requests of an upload may.
  const asked = context.api.json(ROUTE, { body, signal: AbortSignal.any([context.interrupted, context.closed]) })
  const [manifest, facts] = await Promise.all([source.manifest(), asked])
  return toHex(manifest.swarmId) === facts.contentId
}
