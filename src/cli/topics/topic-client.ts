/** A program's connection to the topics of an agent. */
import type { Cleared, Published } from '../../agent/live/topics/topic-api.ts'
import { ApiClient, DEFAULT_API } from '../client/api-client.ts'
import { Publisher, type PublishOptions } from './publisher.ts'
import { Subscriber, type SubscribeOptions } from './subscriber.ts'
import { topicPath } from './topic-path.ts'

export interface ConnectOptions {
  /** The agent's HTTP API: by default POLYCAST_API, else that of this machine. */
  readonly api?: string
  /** By default POLYCAST_TOKEN, else the token in the data directory of this machine's agent. */
  readonly token?: string
}

/** Errors have a `body` with the `code`, `message` and `advice` of docs/reference/errors.md. */
export interface TopicClient {
  /**
   * Resolves once the agent has written the message. Messages that are published without waiting keep their order on each topic, go out
   * together, and share one result.
   */
  publish(topic: string, payload: string | Uint8Array, options?: PublishOptions): Promise<Published>
  /** Resolves once the subscription is ready. Every later message is either delivered or reported as missed. */
  subscribe(topics: string | readonly string[], options?: SubscribeOptions): Promise<Subscriber>
  /** Clears the retained values of a topic, or the value of one key, whichever nodes have published them. */
  clear(topic: string, options?: { readonly key?: string }): Promise<Cleared>
}

/** It needs no closing: only open subscriptions keep the process alive. */
export async function connect(options: ConnectOptions = {}): Promise<TopicClient> {
  const api = await ApiClient.at(options.api ?? process.env['POLYCAST_API'] ?? DEFAULT_API, options.token ?? process.env['POLYCAST_TOKEN'])
  const publisher = new Publisher(api)
  return {
    publish: (topic, payload, how) => publisher.publish(topic, payload, how),
    subscribe: (topics, how = {}) => Subscriber.open(api, [topics].flat(), how),
    clear: async (topic, { key } = {}) => api.json('DELETE /v1/retained/{topic}', { path: await topicPath(topic), query: { key } }),
  }
}
