/** The files in which a node remembers its subscribers. Each is made with its first value. */
import { join } from 'node:path'
import type { ChainHost } from '../chains/chain.ts'
import { KeptTable } from '../chains/kept-table.ts'
import type { Ending } from '../../../core/live/losses.ts'
import type { Holder } from '../../../core/live/workers.ts'
import { RetriedTable } from './retried-table.ts'
import type { Source } from './topic-api.ts'

export type Table<Value> = Pick<RetriedTable<Value>, 'values' | 'set' | 'close'>

/**
 * An epoch that this node has seen. One that is `unlisted` may come back, because its publisher may be restarting. One that is `over` was
 * removed or lost by its publisher, or the publisher was forgotten. One without a topic stands for removals that nobody remembers.
 */
export interface Sighting extends Readonly<Source>, Ending {
  readonly state: 'listed' | 'unlisted' | 'over'
  /** When this node has last learned something about its end, ms since 1970. */
  readonly notedAt?: number
}

export interface TopicTables {
  /** The open marks of each named subscription, as a position. */
  readonly subscriptions: Table<string>
  /** The closed marks, by name and chain. They rarely change, so an acknowledgement does not write them again. */
  readonly closed: Table<string>
  /** The holder of each name. */
  readonly workers: Table<Holder & { readonly patterns: readonly string[] }>
  /** By epoch. */
  readonly sightings: Table<Sighting>
  /** Of the sightings that were dropped: the newest `notedAt` as `noted`, and the newest `at` of this node's own as `own`. */
  readonly drops: Table<number>
  /** The steps of trails, by bookmark. */
  readonly bookmarks: Table<string>
}

/** Errors: data-dir-unusable. */
export async function openTopicTables(host: Pick<ChainHost, 'clock' | 'time' | 'log'>, dataDirectory: string): Promise<TopicTables> {
  const open = async <Value>(name: string): Promise<Table<Value>> =>
    new RetriedTable(host, await KeptTable.open<Value>(join(dataDirectory, 'chains', name)))
  return {
    subscriptions: await open('subscriptions'),
    closed: await open('closed'),
    workers: await open('workers'),
    sightings: await open('sightings'),
    drops: await open('drops'),
    bookmarks: await open('bookmarks'),
  }
}

/** Lets a write go on in the background. */
export function saveLater(writing: Promise<unknown>): void {
  writing.catch(() => undefined) // The table logs the failure, and tries again.
}
