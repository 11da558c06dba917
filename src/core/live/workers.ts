/**
 * The rules of a named subscription: who holds the name, and how an acknowledgement moves its position (docs/specs/16-chains.md §7).
 * Each new subscriber gets a fencing token, its `worker`. It shows that token when it acknowledges and when it connects again.
 */
import type { Mark } from './position.ts'

/** The subscriber that has taken a name last. */
export interface Holder {
  readonly worker: string
  /** It is known to show its token. */
  readonly isStrict: boolean
  /** It has replaced a client without a token, which may still be at work. */
  readonly hasRival: boolean
}

/** A name at one moment. It has no holder if an early release has saved it, or if a disk has lost the holders. */
export interface Name {
  readonly holder: Holder | undefined
  readonly isConnected: boolean
}

/** Whether a client without a token may still be at work after a new subscriber has taken a name. */
export function leavesRival({ holder, isConnected }: Name): boolean {
  return holder?.isStrict !== true || (holder.hasRival && isConnected)
}

/** Whether a client may resume. It passes only if it can be the holder. */
export function mayResume({ holder, isConnected }: Name, worker: string | undefined): boolean {
  return worker === undefined ? !(isConnected && holder?.isStrict) : worker === (holder?.worker ?? worker)
}

/** Whether a client may acknowledge. Without a token it is an operator who sets the position, unless it can be a replaced worker. */
export function mayAcknowledge(name: Name, worker: string | undefined): boolean {
  return mayResume(name, worker) || (worker === undefined && !name.holder?.hasRival)
}

/**
 * The mark of a chain after its holder's acknowledgement. It never moves back: neither to an earlier message, nor from the listed epoch
 * to another. Returns `saved` itself if nothing changes.
 */
export function acknowledged(saved: Mark | undefined, given: Mark, listedEpoch: string | undefined): Mark {
  if (saved === undefined) return given
  if (saved.epoch !== given.epoch) return saved.epoch === listedEpoch ? saved : given
  if (given.seq > saved.seq) return given
  return given.isClosed && !saved.isClosed ? { ...saved, isClosed: true } : saved
}

/** The mark of a chain after a client without a token has set it. It may move back, which is how an operator has messages done again. */
export function replaced(saved: Mark | undefined, given: Mark): Mark {
  const isOnlyClosing = given.isClosed && given.seq === 0 && saved?.epoch === given.epoch
  return isOnlyClosing ? { ...saved, isClosed: true } : given
}
