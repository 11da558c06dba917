/** Opens the path of an order on this machine, with the rules and refusals that an agent applies to its own paths. */
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { UploadSource } from '../../../agent/transfer/data-plane/uploads/upload-source.ts'
import type { Context } from '../../client/context.ts'
import { isOwnHost } from '../../client/token.ts'

export interface LocalSource {
  readonly source: UploadSource
  /** Those of the source's ignore file, then those of the order. */
  readonly rules: readonly string[]
}

/** Its files are closed when the command ends. Errors: path-…, usage, rules-unusable, link-not-copied, source-empty, cancelled. */
export async function openLocal(context: Context, order: SendOrder): Promise<LocalSource> {
  const [{ UploadSource }, { choiceOf }, { findPath }, { refuseSecretSources }, { allowingWriters }] = await Promise.all([
    import('../../../agent/transfer/data-plane/uploads/upload-source.ts'),
    import('../../../agent/deliveries/orders/sending/order-choice.ts'),
    import('../../../agent/deliveries/orders/uploading/found-path.ts'),
    import('../../../agent/credentials/keys/own-secrets.ts'),
    import('../../../agent/transfer/sources/open-sources.ts'),
  ])
  const { source: path, placing } = order
  const { api, interrupted, closed } = context
  const secretsIn = isOwnHost(new URL(api.url).hostname)
    ? (await api.json('GET /v1/agent', { signal: interrupted })).dataDirectory
    : undefined
  if (secretsIn !== undefined) await refuseSecretSources(secretsIn, path, order)
  const choice = await choiceOf(order, { kind: 'path', path }, (await findPath(path))?.isTree, secretsIn)
  const signal = AbortSignal.any([interrupted, closed])
  // A watch holds back the files that have changed and are still open.
  const { allow } = order.checkedAt === undefined ? order : allowingWriters(order)
  return { source: await UploadSource.open(path, { hasTimes: placing?.times === true, choice, allow, signal }), rules: choice?.rules ?? [] }
}
