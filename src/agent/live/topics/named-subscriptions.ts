/** The positions that a node remembers by name, and the one worker that holds each name. The rules are in core/live/workers.ts. */
import { randomBytes } from 'node:crypto'
import { isAtEnd, lossesAtEnd } from '../../../core/live/losses.ts'
import { chainOf, Position, positionText, UNKNOWN_EPOCH, type Mark } from '../../../core/live/position.ts'
import { covers } from '../../../core/live/topic-names.ts'
import { acknowledged, leavesRival, mayAcknowledge, mayResume, replaced, type Name } from '../../../core/live/workers.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import type { ChainHost } from '../chains/chain.ts'
import { Endings } from './endings.ts'
import { saveLater, type Sighting, type TopicTables } from './topic-tables.ts'
import type { TopicList } from './topic-schemas.ts'

/** A subscriber that asks for a name. */
export interface Claim {
  readonly patterns: readonly string[]
  /** It has held the name, and has lost its connection. It gets the name only if nobody has taken it since. */
  readonly isReturning: boolean
  readonly worker: string | undefined
  /** It shows its token with each acknowledgement. */
  readonly isStrict: boolean
}

interface Connection {
  end(error: PolycastError): void
}

const MAX_NAMES = 4096

export class NamedSubscriptions {
  readonly endings: Endings
  readonly #tables: TopicTables
  readonly #positions: Map<string, Position> = new Map()
  readonly #connected: Map<string, Connection> = new Map()

  constructor(host: ChainHost, tables: TopicTables) {
    this.#tables = tables
    for (const name of tables.subscriptions.values.keys()) this.#positions.set(name, new Position())
    for (const [key, text] of tables.closed.values) this.#positions.get(key.slice(0, key.lastIndexOf(' ')))?.add(text)
    for (const [name, text] of tables.subscriptions.values) this.#positions.get(name)!.add(text)
    this.endings = new Endings(host, tables, (topic) =>
      tables.workers.values.values().some(({ patterns }) => patterns.some((pattern) => covers(pattern, topic))),
    )
    this.endings.observers.add({ changed: ({ epoch }) => this.#closeAtEnd(epoch), dropped: (ending) => this.#dropped(ending) })
    for (const { epoch } of this.endings.all()) this.#closeAtEnd(epoch)
  }

  /**
   * Gives a name to a subscriber, and ends the one that had it, because that one may hang. From this call on, the earlier holder cannot
   * acknowledge. Errors: subscription-taken, subscription-not-found, overloaded.
   */
  claim(name: string, claim: Claim): { worker: string; position: string } {
    const { patterns, isReturning, isStrict } = claim
    const before = this.#positions.has(name) || (isReturning && claim.worker !== undefined) ? this.#find(name) : undefined
    if (isReturning && before !== undefined && !mayResume(before, claim.worker)) throw fail('subscription-taken', { name })
    if (before === undefined && this.#positions.size >= MAX_NAMES)
      throw fail('overloaded', { reason: `it remembers ${MAX_NAMES} subscriptions already` })
    this.#connected.get(name)?.end(fail('subscription-taken', { name }))
    const worker = (isReturning ? claim.worker : undefined) ?? randomBytes(8).toString('hex')
    const hasRival = before !== undefined && (before.holder?.worker === worker ? before.holder.hasRival : leavesRival(before))
    // The token is in memory at once. `begin` writes it.
    this.#tables.workers.values.set(name, { worker, patterns, isStrict, hasRival })
    if (before === undefined) this.#positions.set(name, new Position())
    this.endings.watchListed()
    return { worker, position: this.#positions.get(name)!.text() }
  }

  /** Notes the connection of a name's holder, until the returned function is called. */
  connect(name: string, connection: Connection): () => void {
    this.#connected.set(name, connection)
    return () => void (this.#connected.get(name) === connection && this.#connected.delete(name))
  }

  /**
   * Saves the holder, and its places in the chains that are new to the name. So a subscriber that dies before its first message loses
   * nothing. They are synced: a power cut may set a position back, but must not lose the name. Errors: no-space.
   */
  async begin(name: string, worker: string, since: number, places: readonly Mark[]): Promise<void> {
    const holder = this.#tables.workers.values.get(name)
    if (holder?.worker !== worker) return
    const position = this.#positions.get(name)!
    position.since ??= since
    // The marks are copied, because a position moves its last mark in place.
    const fresh = places.filter(({ epoch }) => position.of(epoch) === undefined).map((mark) => ({ ...mark }))
    await Promise.all([this.#tables.workers.set(name, holder, true), this.#move(name, fresh, { isDurable: true })])
  }

  /** With a token the position only moves forward; without one it is set. Errors: subscription-not-found, subscription-taken, no-space. */
  async acknowledge(name: string, worker: string | undefined, given: Position): Promise<void> {
    if (!mayAcknowledge(this.#find(name), worker)) throw fail('subscription-taken', { name })
    if (worker === undefined && given.since !== undefined) this.#positions.get(name)!.since = given.since
    await this.#move(name, given.marks(), { mayGoBack: worker === undefined })
  }

  /** Errors: subscription-not-found. */
  async forget(name: string): Promise<void> {
    const position = this.#positions.get(name)
    if (position === undefined) throw fail('subscription-not-found', { name })
    this.#connected.get(name)?.end(fail('subscription-not-found', { name }))
    this.#positions.delete(name)
    const { subscriptions, workers, closed } = this.#tables
    const keys = position.marks().flatMap(({ epoch, isClosed }) => (isClosed ? [keyOf(name, epoch)] : []))
    await Promise.all([subscriptions.set(name, undefined), workers.set(name, undefined), ...keys.map((key) => closed.set(key, undefined))])
  }

  list(): TopicList['subscriptions'] {
    return [...this.#tables.subscriptions.values].map(([name, position]) => ({ name, position, isConnected: this.#connected.has(name) }))
  }

  /** Errors: subscription-not-found. */
  #find(name: string): Name {
    if (!this.#positions.has(name)) throw fail('subscription-not-found', { name })
    return { holder: this.#tables.workers.values.get(name), isConnected: this.#connected.has(name) }
  }

  /** Moves marks at once, and resolves when they are written. */
  async #move(name: string, marks: readonly Mark[], { mayGoBack = false, isDurable = false } = {}): Promise<void> {
    const { subscriptions, closed } = this.#tables
    const position = this.#positions.get(name)!
    const writes: Promise<void>[] = []
    for (const given of marks) {
      const saved = position.of(given.epoch)
      const moved = mayGoBack ? replaced(saved, given) : acknowledged(saved, given, this.endings.listed(given.epoch)?.epoch)
      const mark: Mark = isAtEnd(moved, this.endings.of(moved.epoch)) ? { ...moved, isClosed: true } : moved
      position.put(mark)
      if (mark.isClosed || saved?.isClosed) writes.push(closed.set(keyOf(name, mark.epoch), mark.isClosed && positionText({}, [mark])))
    }
    const open = position.marks().filter(({ isClosed }) => !isClosed)
    await Promise.all([...writes, subscriptions.set(name, positionText(position, open), isDurable)])
  }

  #closeAtEnd(epoch: string): void {
    for (const [name, position] of this.#positions) {
      const mark = position.of(epoch)
      if (mark !== undefined && !mark.isClosed && isAtEnd(mark, this.endings.of(epoch))) saveLater(this.#move(name, [mark]))
    }
  }

  /** Lets go of the closed marks of an ending. A worker that is away and has not heard of it gets an open mark that stands for it. */
  #dropped(ending: Sighting): void {
    const { epoch, topic } = ending
    for (const [name, position] of this.#positions) {
      const mark = position.of(epoch)
      if (mark !== undefined && !mark.isClosed) continue
      const isWanted = topic === '' || this.#tables.workers.values.get(name)?.patterns.some((pattern) => covers(pattern, topic))
      const isAway = !this.#connected.has(name)
      const isNoted = position.of(UNKNOWN_EPOCH) !== undefined && !position.of(UNKNOWN_EPOCH)!.isClosed
      if (isWanted && isAway && !isNoted && lossesAtEnd({ mark, ending, since: position.since ?? Infinity }).length > 0)
        saveLater(this.#move(name, [{ epoch: UNKNOWN_EPOCH, seq: 0 }], { mayGoBack: true }))
      if (mark === undefined) continue
      position.delete(epoch)
      saveLater(this.#tables.closed.set(keyOf(name, epoch), undefined))
    }
  }
}

function keyOf(name: string, epoch: string): string {
  return `${name} ${chainOf(epoch)}`
}
