/** Clears the retained values of a topic at all its publishers. */
import { keyText } from '../../../core/live/last-values.ts'
import { MAX_KEY_BYTES } from '../../../core/live/message-records.ts'
import { fail } from '../../../system/errors.ts'
import type { Chains } from '../chains/chains.ts'
import type { Cleared } from './topic-api.ts'

/** Without a key, all values are cleared. Errors: bad-request, topic-unknown, too-many-clears, no-space. */
export async function clearTopic(chains: Chains, topic: string, key: string | undefined): Promise<Cleared> {
  const bytes = key === undefined ? undefined : Buffer.from(key)
  if (bytes !== undefined && (bytes.length === 0 || bytes.length > MAX_KEY_BYTES))
    throw fail('bad-request', { reason: `a key has 1 to ${MAX_KEY_BYTES} bytes` })
  const listed = chains.host.directory.find('topic', topic).toSorted((a, b) => a.publisher.localeCompare(b.publisher))
  if (listed.length === 0) throw fail('topic-unknown', { topic })
  const clearing = listed.map(async (one) => ({
    publisher: one.publisher,
    isPending: !(await chains.retained.clear(chains.copyOf(one), bytes && keyText(bytes))),
  }))
  return { topic, publishers: await Promise.all(clearing) }
}
