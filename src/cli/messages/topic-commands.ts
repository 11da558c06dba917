/** `polycast topic ls|clear|rm|forget`. */
import { covers } from '../../core/live/topic-names.ts'
import { chainTable, someNodes } from './chain-table.ts'
import type { Context } from '../client/context.ts'
import { formatLines } from '../terminal/formatting.ts'
import { topicPath } from '../topics/topic-path.ts'
import type { TopicList } from '../../agent/live/topics/topic-schemas.ts'

export async function listTopics(context: Context, pattern = '**'): Promise<void> {
  const list = await context.api.json('GET /v1/topics', { query: { pattern } })
  context.report(list, () => describe(list, pattern))
}

export async function clearTopic(context: Context, topic: string, { key }: { readonly key?: string }): Promise<void> {
  const cleared = await context.api.json('DELETE /v1/retained/{topic}', { path: await topicPath(topic), query: { key } })
  const pending = cleared.publishers.flatMap(({ publisher, isPending }) => (isPending ? [publisher] : []))
  context.report(cleared, () =>
    pending.length === 0 ? '' : `cleared; other nodes keep the clear until ${someNodes(pending)} can take it\n`,
  )
}

export async function removeTopic(context: Context, topic: string): Promise<void> {
  context.report(await context.api.json('DELETE /v1/topics/{topic}', { path: await topicPath(topic) }), () => '')
}

export async function forgetSubscription(context: Context, name: string): Promise<void> {
  context.report(await context.api.json('DELETE /v1/subscriptions/{name}', { path: { name } }), () => '')
}

/** Patterns that match no topic are listed, because they are often typing errors. */
function describe({ topics, listeners, subscriptions }: TopicList, asked: string): string {
  const unmatched = [...new Set(listeners.flatMap(({ patterns }) => patterns))]
    .filter((pattern) => covers(asked, pattern) && !topics.some(({ name }) => covers(pattern, name)))
    .map((pattern) => {
      const nodes = listeners.flatMap(({ node, patterns }) => (patterns.includes(pattern) ? [node] : []))
      return `nobody publishes ${pattern}; waiting for it: ${someNodes(nodes)}`
    })
  const named = subscriptions.map(({ name, isConnected }) => `subscription ${name} of this node is ${isConnected ? 'connected' : 'away'}`)

  return (topics.length === 0 ? 'no topics\n' : chainTable('topic', topics)) + formatLines([...unmatched, ...named])
}
