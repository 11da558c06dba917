/** Keeps the trails of short positions on the disk, and looks up a bookmark at the node that has made it. */
import { hash, randomBytes } from 'node:crypto'
import { Position } from '../../../core/live/position.ts'
import { ShortPosition, Trails } from '../../../core/live/trails.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import type { ChainHost } from '../chains/chain.ts'
import { TOPIC_BOOKMARK } from './topic-calls.ts'
import { saveLater, type Table } from './topic-tables.ts'

/** The name of a trail begins with this many digits of the hash of its node's name. */
const NODE_DIGITS = 8
const CALL_TIMEOUT_MS = 3000

export class Bookmarks {
  readonly trails: Trails
  readonly #host: ChainHost
  readonly #newTrail = (): string => digitsOf(this.#host.calls.selfName) + randomBytes(8).toString('hex')

  constructor(host: ChainHost, table: Table<string>) {
    this.#host = host
    this.trails = new Trails(table.values, (bookmark, text) => saveLater(table.set(bookmark, text)))
  }

  shorten(whole: Position): ShortPosition {
    return new ShortPosition(whole, this.trails, this.#newTrail)
  }

  /** A client's position without its bookmark. If it is not exact, it lies earlier. Errors: bad-request. */
  async expand(given: string): Promise<{ text: string; isExact: boolean }> {
    const { bookmark } = parsePosition(given)
    if (bookmark === undefined) return { text: given, isExact: true }
    const { text, isExact } = await this.#resolve(bookmark)
    const position = new Position()
    position.add(text)
    position.add(given)
    position.bookmark = undefined
    return { text: position.text(), isExact }
  }

  async #resolve(bookmark: string): Promise<{ text: string; isExact: boolean }> {
    const { calls, log } = this.#host
    const isMaker = (name: string): boolean => bookmark.startsWith(digitsOf(name))
    const maker = isMaker(calls.selfName) ? undefined : calls.live().find(({ name }) => isMaker(name))
    try {
      if (maker !== undefined) return await calls.call({ name: maker.name }, TOPIC_BOOKMARK, { bookmark }, { timeoutMs: CALL_TIMEOUT_MS })
    } catch (error) {
      log.debug({ member: maker?.name, reason: asPolycastError(error).message }, 'a member did not answer about a bookmark')
    }
    return this.trails.resolve(bookmark)
  }
}

/** Errors: bad-request. */
export function parsePosition(text: string): Position {
  const position = new Position()
  if (position.add(text)) return position
  throw fail('bad-request', { reason: 'its position is not EPOCH:SEQ, or several of these with commas between them' })
}

function digitsOf(node: string): string {
  return hash('sha256', node).slice(0, NODE_DIGITS)
}
