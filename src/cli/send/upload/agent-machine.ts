/** Tells this machine's agent from one that a tunnel or a container's published port makes appear at a loopback address. */
import type { Context } from '../../client/context.ts'

const ANSWER_MS = 5000

/**
 * Whether the agent has another root directory than the command, so that a path may mean another file to it. The root is compared, and not
 * the source, because the source's disk may hang. Only Linux identifies a file across machines, so one of the two must run it.
 */
export async function hasOtherRoot({ api, interrupted }: Context): Promise<boolean> {
  const { findPath } = await import('../../../agent/deliveries/orders/uploading/found-path.ts')
  const signal = AbortSignal.any([interrupted, AbortSignal.timeout(ANSWER_MS)])
  try {
    const [{ found }, own] = await Promise.all([api.json('POST /v1/path-facts', { body: { path: '/' }, signal }), findPath('/')])
    return found !== undefined && found.fileId !== own?.fileId
  } catch {
    return false // The order reports an agent that does not answer.
  }
}
