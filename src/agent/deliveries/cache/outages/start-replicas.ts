/** Loads the keeping of last answers at its first use. A member keeps them for others even if it has no cache of its own. */
import type { AnswerReplicas, ReplicasParts } from './answer-replicas.ts'

/** The names of the calls in answer-replicas.ts. */
const CALL_NAMES = ['cache.tell', 'cache.last', 'cache.body']

/** Registers the calls in `CALL_NAMES`. The returned function loads the code that answers them, once. */
export function startReplicas(parts: ReplicasParts): () => Promise<AnswerReplicas> {
  let loading: Promise<AnswerReplicas> | undefined
  const load = (): Promise<AnswerReplicas> =>
    (loading ??= import('./answer-replicas.ts').then(({ AnswerReplicas }) => new AnswerReplicas(parts)))
  parts.calls.handleOnceLoaded(CALL_NAMES, load)
  return load
}
