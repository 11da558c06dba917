/**
 * Writes a repeated request only once (docs/specs/16-chains.md §10). A writer numbers its requests, and repeats one that got no answer.
 *
 * The place of a request is saved before its messages are written. After a kill, the chain's tip shows how many of them were.
 */
import type { Draft } from '../../../core/live/batch.ts'
import { fail } from '../../../system/errors.ts'
import { Queues } from '../../../system/queues.ts'
import type { Head, Place } from '../chains/chain-messages.ts'
import type { KeptTable } from '../chains/kept-table.ts'
import type { OwnChain } from '../chains/own-chain.ts'

export interface Writer {
  readonly id: string
  readonly request: number
}

/** The last request of a writer. Its first `before` messages were written by earlier tries, and `count` more from `place` on. */
export interface LastRequest {
  readonly topic: string
  readonly epoch: string
  readonly request: number
  readonly before: number
  readonly place: Place
  readonly count: number
}

type Table = Pick<KeptTable<LastRequest>, 'values' | 'set' | 'close'>

/** Beyond this, the writer that has been quiet for longest is forgotten. */
const MAX_WRITERS = 4096

export class Writers {
  readonly #table: Table
  readonly #queues = new Queues()

  private constructor(table: Table) {
    this.#table = table
  }

  /** Cuts the saved requests down to the messages that the chains have. Call it before anything is published. */
  static open(table: Table, headOf: (topic: string) => Pick<Head, 'epoch' | 'before' | 'tip'> | undefined): Writers {
    for (const [key, last] of [...table.values]) {
      const head = headOf(last.topic)
      const isKnown = head !== undefined && [head.epoch, head.before?.epoch].includes(last.epoch)
      const count = isKnown ? Math.max(0, Math.min(last.count, head.tip.seq - last.place.seq)) : 0
      // An agent has to start on a full disk, too. The value in memory is right either way.
      if (count < last.count) table.set(key, isKnown ? { ...last, count } : undefined).catch(() => undefined)
    }
    return new Writers(table)
  }

  /**
   * Appends the messages that earlier tries have not written. `draftsAfter` gives the request without so many first messages.
   * Errors: bad-request, and those of `OwnChain.append`.
   */
  append(
    chain: Pick<OwnChain, 'head' | 'append'>,
    { id, request }: Writer,
    draftsAfter: (count: number) => readonly Draft[],
  ): Promise<Place> {
    const { name: topic, epoch } = chain.head
    const key = `${id} ${topic}`
    return this.#queues.run(key, async () => {
      const last = this.#table.values.get(key)
      if (last !== undefined && last.request > request)
        throw fail('bad-request', { reason: `its writer has sent request ${last.request} already` })
      const tried = last?.request === request && last.before + last.count > 0 ? last : undefined
      const before = tried === undefined ? 0 : tried.before + tried.count
      const drafts = draftsAfter(before)
      const count = drafts.reduce((sum, draft) => sum + draft.count, 0)
      if (tried !== undefined && count === 0) return tried.place
      try {
        return await chain.append(drafts, (place) => this.#save(key, { topic, epoch, request, before, place, count }))
      } catch (error) {
        // Other messages get that place. The caller is told of the first error.
        await this.#table.set(key, last).catch(() => undefined)
        throw error
      }
    })
  }

  close(): Promise<void> {
    return this.#table.close()
  }

  async #save(key: string, last: LastRequest): Promise<void> {
    const { values } = this.#table
    const isNew = !values.delete(key)
    if (isNew && values.size >= MAX_WRITERS) await this.#table.set(values.keys().next().value!, undefined)
    await this.#table.set(key, last)
  }
}
