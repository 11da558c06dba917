/** Loads the keeping of last answers at its first use. A member keeps them for others even if it has no cache of its own. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { AnswerReplicas, ReplicasParts } from './answer-replicas.ts'

/** The names of the calls in answer-replicas.ts. */
const CALL_NAMES = ['cache.tell', 'cache.last', 'cache.body']

/**
 * Registers the calls in `CALL_NAMES`, and sweeps the answers of earlier runs if there are any. The returned function loads the code for
 * both, once.
 */
export function startReplicas(parts: ReplicasParts): () => Promise<AnswerReplicas> {
  let loading: Promise<AnswerReplicas> | undefined
  const load = (): Promise<AnswerReplicas> =>
    (loading ??= import('./answer-replicas.ts').then(({ AnswerReplicas }) => new AnswerReplicas(parts)))
  parts.calls.handleOnceLoaded(CALL_NAMES, load)
  // Most agents have no such folder. Any other failure comes again when answers are used, and is reported then.
  readdir(join(parts.dataDirectory, 'answers'))
    .then(async (names) => (names.length > 0 ? (await load()).store.sweep() : undefined))
    .catch(() => undefined)
  return load
}
