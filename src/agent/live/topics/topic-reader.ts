/** Reads one chain for one subscriber. It turns batches into whole messages, each once and in order, and reports every missed range. */
import { concatBytes } from '../../../core/lib/bytes.ts'
import { MAX_BATCH_BODY_BYTES, type Batch, type Tip } from '../../../core/live/batch.ts'
import { NewestByKey, SLOW_MS } from '../../../core/live/newest-by-key.ts'
import { isExpired, MAX_RECORD_BYTES, splitRecords, type Records } from '../../../core/live/message-records.ts'
import type { Chain } from '../chains/chain.ts'
import type { Place } from '../chains/chain-messages.ts'
import { Cursor, type CursorReader } from '../chains/cursor.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { Missed, SlowPolicy, Source } from './topic-api.ts'

/** The subscription that a reader belongs to. */
export interface ReaderOwner {
  readonly slow: SlowPolicy
  readonly patienceMs: number | undefined
  /** After it returns false, the owner calls the reader's `resume` when there is room. */
  hasRoom(reader: TopicReader): boolean
  /** The first message that is wanted has this number. */
  placed(source: Source, seq: number): void
  /** `now` is the publisher's steady time. */
  records(source: Source, records: Records, now: number, hasMore: boolean): void
  missed(missed: Missed): void
  waiting(source: Source, error: PolycastError): void
  end(error: PolycastError): void
}

const MAX_FRAGMENTS = Math.ceil(MAX_RECORD_BYTES / MAX_BATCH_BODY_BYTES)
/** Long messages by their last batch, so that all readers share one copy while any of them uses it. */
const joined: WeakMap<Batch, WeakRef<Records>> = new WeakMap()

export class TopicReader implements CursorReader {
  readonly cursor: Cursor
  readonly source: Source
  readonly patienceMs: number | undefined
  readonly #chain: Chain
  readonly #owner: ReaderOwner
  /** The next message that the subscriber has heard nothing of. */
  #seq = 0
  /** Messages from `#seq` up to before `to` are left out, and the subscriber is still to be told. */
  #gap: { readonly to: number; readonly reason: Missed['reason'] } | undefined
  /** The batches so far of a long message. */
  #fragments: Batch[] = []
  /** Since when the subscriber has been behind the chain. `#takenTime` is the time of the last batch that it got. */
  #behindSince = Infinity
  #takenTime = 0
  /** Set while it catches up by keys: the newest message of each key so far, and the batch at which catching up ends. */
  #catchingUp: { readonly newest: NewestByKey; readonly until: number } | undefined
  /** Hands out the values that the subscriber begins with, while there is room. */
  #handValues: (() => void) | undefined

  constructor(chain: Chain, owner: ReaderOwner) {
    this.patienceMs = owner.patienceMs
    this.#chain = chain
    this.#owner = owner
    this.source = { topic: chain.head.name, publisher: chain.publisher, epoch: chain.head.epoch }
    this.cursor = new Cursor(chain, this)
  }

  hasRoom(): boolean {
    if (this.#owner.hasRoom(this)) return true
    if (this.#behindSince === Infinity) this.#behindSince = this.#chain.now()
    return false
  }

  /**
   * Hands out the values of keys before the cursor has a place. `now` gives the publisher's steady time.
   * `then` is called once the subscriber has had room for all of them.
   */
  beginWith(values: readonly Records[], now: () => number, then: () => void): void {
    let next = 0
    this.#handValues = () => {
      while (next < values.length && this.#owner.hasRoom(this))
        this.#owner.records(this.source, values[next++]!, now(), next < values.length)
      if (next < values.length) return
      this.#handValues = undefined
      then()
    }
    this.#handValues()
  }

  /** The subscriber has room again. */
  resume(): void {
    if (this.#handValues !== undefined) return this.#handValues()
    const { tip } = this.#chain
    const isSlow = this.#seq > 0 && this.#chain.now() - Math.max(this.#behindSince, this.#takenTime) > SLOW_MS
    if (isSlow && this.#owner.slow === 'keys') this.#catchingUp ??= { newest: new NewestByKey(), until: tip.number }
    if (isSlow && this.#owner.slow === 'newest') {
      this.#leaveOut(tip.seq - 1, 'slow')
      this.cursor.number = Math.max(this.cursor.number, tip.start)
    }
    this.cursor.pump()
  }

  placed({ seq }: Place): void {
    this.#seq = Math.max(1, seq)
    this.#owner.placed(this.source, this.#seq)
  }

  take(batch: Batch): void {
    this.#takenTime = batch.time
    const records = this.#whole(batch)
    if (records === undefined) return
    const hasExpired = isExpired(batch, this.#chain.now())
    if (this.#catchingUp !== undefined) {
      if (!hasExpired) this.#catchingUp.newest.add(records)
      if (this.#catchingUp.newest.isFull || batch.number + 1 >= this.#catchingUp.until) this.#caughtUp()
    } else if (hasExpired) {
      this.#leaveOut(records.firstSeq, 'gone')
      this.#leaveOut(records.firstSeq + records.count, 'expired')
    } else this.#hand(records, 'gone')
  }

  reached({ seq }: Tip): void {
    this.#behindSince = Infinity
    if (this.#catchingUp !== undefined) this.#caughtUp()
    this.#leaveOut(seq, 'gone')
    this.#tellGap()
  }

  troubled(error: PolycastError): void {
    this.#owner.waiting(this.source, error)
  }

  failed(error: PolycastError): void {
    this.#owner.end(error)
  }

  /** The messages that end in a batch; undefined where none does, or the beginning of a long one is lost. */
  #whole(batch: Batch): Records | undefined {
    if (batch.isStart && batch.count > 0) return batch
    const isNext = this.#fragments.at(-1)?.number === batch.number - 1 && this.#fragments.length < MAX_FRAGMENTS
    this.#fragments = batch.isStart ? [batch] : isNext ? [...this.#fragments, batch] : []
    if (batch.count === 0 || this.#fragments.length === 0) return undefined
    const bodies = this.#fragments.splice(0).map(({ body }) => body)
    const records = joined.get(batch)?.deref() ?? { ...batch, body: concatBytes(bodies) }
    joined.set(batch, new WeakRef(records))
    return records
  }

  #caughtUp(): void {
    const { newest } = this.#catchingUp!
    this.#catchingUp = undefined
    for (const message of newest.messages()) this.#hand(message, 'slow')
  }

  /** Hands out records. `reason` explains any messages before them that were not handed out. */
  #hand(records: Records, reason: Missed['reason']): void {
    this.#leaveOut(records.firstSeq, reason)
    this.#tellGap()
    const known = this.#seq - records.firstSeq
    if (known >= records.count) return
    this.#seq = records.firstSeq + records.count
    const unknown = known > 0 ? splitRecords(records, known)[1] : records
    this.#owner.records(this.source, unknown, this.#chain.now(), this.#seq < this.#chain.tip.seq)
  }

  #leaveOut(to: number, reason: Missed['reason']): void {
    if (to <= (this.#gap?.to ?? this.#seq)) return
    if (this.#gap?.reason !== reason) this.#tellGap()
    this.#gap = { to, reason }
  }

  #tellGap(): void {
    if (this.#gap === undefined) return
    const { to, reason } = this.#gap
    const from = this.#seq
    this.#gap = undefined
    this.#seq = to
    this.#chain.skipped += to - from
    this.#owner.missed({ type: 'missed', ...this.source, from, to: to - 1, reason })
  }
}
