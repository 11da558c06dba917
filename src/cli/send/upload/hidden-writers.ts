/**
 * Looks for the writers of a source in place of this machine's agent. The kernel tells a service that is not root nothing about the files
 * of other users, such as root's dump of a database. The command's user can see that user's own programs.
 */
import { stat } from 'node:fs/promises'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { Context } from '../../client/context.ts'
import { asFailure } from '../../client/failure.ts'

const ANSWER_MS = 2000

/** The source is listed, with its rules, only if /proc shows a writer below it. Errors: source-open. */
export async function refuseHiddenWriters(context: Context, order: SendOrder): Promise<void> {
  if (!(await isAgentOtherUser(context))) return
  const [{ hasWriterBelow }, { pathsOf }, { openLocal }] = await Promise.all([
    import('../../../system/files/open-files.ts'),
    import('../../../outputs/source-choice.ts'),
    import('./local-source.ts'),
  ])
  if (!hasWriterBelow(pathsOf(order.source, order))) return
  const refusal = await openLocal(context, order).then(() => undefined, asFailure)
  // The agent judges everything else, with its own rights.
  if (refusal?.body.code === 'source-open') throw refusal
}

/** Whether the agent's user is neither root nor the command's. */
async function isAgentOtherUser({ api, interrupted }: Context): Promise<boolean> {
  try {
    const { dataDirectory } = await api.json('GET /v1/agent', { signal: AbortSignal.any([interrupted, AbortSignal.timeout(ANSWER_MS)]) })
    return ![0, process.geteuid?.()].includes((await stat(dataDirectory)).uid)
  } catch {
    return false // The order reports an agent that does not answer.
  }
}
