/** Finds orders and contents by their names, when no id is given. */
import type { ContentInfo } from '../../agent/transfer/store/content-info.ts'
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { DeliveryList } from '../../agent/api/http/schemas/schemas.ts'
import type { Context } from './context.ts'
import { failure, hasCode } from './failure.ts'
import { shortId } from '../terminal/formatting.ts'
import type { ErrorCode } from '../../system/error-table.ts'

/** The deliveries that were ordered at the node, or in its cluster. */
export function listOf({ api }: Context, scope: 'node' | 'cluster'): Promise<DeliveryList> {
  return api.json('GET /v1/deliveries', { query: scope === 'node' ? {} : { scope } })
}

/**
 * Finds a delivery by its id, else the last one of that name, or without `given` the last one of all. Those ordered at this node come
 * first, because a script that sends and then looks means its own. Errors: delivery-not-found.
 */
export async function findDelivery(context: Context, given: string | undefined): Promise<DeliveryInfo> {
  const last = async (): Promise<DeliveryInfo | undefined> => {
    const own = (await named(context, given, 'node')).at(-1)
    if (own === undefined) return (await named(context, given, 'cluster')).at(-1)
    // A standby may have taken it further.
    return own.endedAt === undefined ? context.api.json('GET /v1/deliveries/{id}', { path: { id: own.id } }) : own
  }
  if (given !== undefined) return orElse(context.api.json('GET /v1/deliveries/{id}', { path: { id: given } }), 'delivery-not-found', last)
  const found = await last()
  if (found === undefined) throw await failure('delivery-not-found', { id: 'at all' })
  return found
}

/** Does something to a delivery by its id, else to the only one of that name that has not ended. Errors: delivery-not-found, usage. */
export function withNamed(context: Context, given: string, act: (id: string) => Promise<DeliveryInfo>): Promise<DeliveryInfo> {
  return orElse(act(given), 'delivery-not-found', async () => {
    const running = async (scope: 'node' | 'cluster'): Promise<string[]> =>
      (await named(context, given, scope)).filter(({ endedAt }) => endedAt === undefined).map(({ id }) => id)
    const own = await running('node')
    const ids = own.length > 0 ? own : await running('cluster')
    if (ids.length <= 1) return ids[0] === undefined ? undefined : act(ids[0])
    throw await failure('usage', { reason: `${ids.length} running deliveries are called ${given}: give one of ${ids.join(', ')}.` })
  })
}

/** A content by its id or the beginning of it, else the one of that name that was used last. Errors: content-not-found. */
export async function findContent({ api }: Context, given: string): Promise<ContentInfo> {
  return orElse(
    api.json('GET /v1/contents/{id}', { path: { id: given } }),
    'content-not-found',
    async () => (await contentsNamed(api, given))[0],
  )
}

/** The only matching content, for actions that cannot be undone. Errors: content-not-found, usage. */
export function findOnlyContent({ api }: Context, given: string): Promise<ContentInfo> {
  return orElse(api.json('GET /v1/contents/{id}', { path: { id: given } }), 'content-not-found', async () => {
    const same = await contentsNamed(api, given)
    if (same.length <= 1) return same[0]
    const ids = same.map((content) => shortId(content.id)).join(', ')
    throw await failure('usage', { reason: `${same.length} contents are called ${given}: give one of ${ids}.` })
  })
}

/** The one that was used last comes first. */
async function contentsNamed(api: Context['api'], given: string): Promise<ContentInfo[]> {
  const { contents } = await api.json('GET /v1/contents')
  return contents.filter(({ name }) => name === given).toSorted((a, b) => b.usedAt - a.usedAt)
}

async function named(context: Context, name: string | undefined, scope: 'node' | 'cluster'): Promise<readonly DeliveryInfo[]> {
  const { deliveries } = await listOf(context, scope)
  return name === undefined ? deliveries : deliveries.filter((delivery) => delivery.name === name)
}

/** Resolves with `asked`, or falls back to `find` if the agent answers with this code. */
async function orElse<T>(asked: Promise<T>, code: ErrorCode, find: () => Promise<T | undefined>): Promise<T> {
  try {
    return await asked
  } catch (error) {
    const other = hasCode(error, code) ? await find() : undefined
    if (other === undefined) throw error
    return other
  }
}
