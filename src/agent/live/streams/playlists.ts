/** The playlists of a node. All players of a stream share one, which exists while they ask for it. */
import { fail } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { Playlist } from './playlist.ts'
import type { Recorder } from './recorder.ts'

export interface PlaylistsHost {
  readonly clock: Clock
  readonly time: Pick<Clock, 'now'>
  /** Begins to fill a playlist from the past. */
  record(name: string, playlist: Playlist, backMs: number): Pick<Recorder, 'behindMs' | 'end'>
}

interface Entry {
  readonly playlist: Playlist
  readonly recorder: ReturnType<PlaylistsHost['record']>
  readonly backMs: number
  /** It looks back far enough, and is not replaced by one that looks further. */
  isDeepEnough: boolean
  askedAt: number
}

/** A new playlist looks this far back. While that gives no whole list, it looks twice as far, up to `MAX_BACK_MS`. */
const FIRST_BACK_MS = 14_000
const MAX_BACK_MS = 56_000
/** How long a player waits for the three segments of a stream that has just begun. */
const READY_MS = 28_000
/** How long a player waits for the next segment, if it asks for that one or again for the same list. */
const HELD_MS = 8000
/** Another node's list may be ahead of this node's by so many segments. */
const MAX_AHEAD = 3
/** A playlist is dropped after this time without a request, or when it has fallen this far behind its stream. */
const IDLE_MS = 30_000

export class Playlists {
  readonly #host: PlaylistsHost
  readonly #entries: Map<string, Entry> = new Map()

  constructor(host: PlaylistsHost) {
    this.#host = host
  }

  get size(): number {
    return this.#entries.size
  }

  has(name: string): boolean {
    return this.#entries.has(name)
  }

  /** The text of a list. `player` is any stable name of the player. Errors: stream-not-ready, member-unreachable. */
  async text(name: string, isOn: boolean, player: string): Promise<string> {
    const { time } = this.#host
    const playlist = await this.#open(name, isOn)
    await this.#until(playlist, READY_MS, () => playlist.isReady)
    if (playlist.isAskedTooSoon(player, time.now())) {
      const { newest } = playlist
      await this.#until(playlist, HELD_MS, () => playlist.newest !== newest)
    }
    if (playlist.length === 0) throw playlist.error ?? fail('stream-not-ready', { name, lack: 'whole segment' })
    playlist.noteGiven(player, time.now())
    return playlist.text()
  }

  /** The bytes of a segment, which another node may have listed. Errors: stream-not-found, member-unreachable. */
  async segment(name: string, isOn: boolean, number: number): Promise<readonly Uint8Array[]> {
    const playlist = await this.#open(name, isOn)
    const isDue = (): boolean => number > (playlist.newest ?? -1) && number <= (playlist.newest ?? number) + MAX_AHEAD
    await this.#until(playlist, HELD_MS, () => !isDue())
    const parts = playlist.segment(number)
    if (parts === undefined) throw playlist.error ?? fail('stream-not-found', { name: `${name} with a segment ${number}` })
    return parts
  }

  /** Called periodically. */
  sweep(): void {
    for (const [name, { playlist, recorder, askedAt }] of this.#entries) {
      const isBehind = playlist.hasCaughtUp && !playlist.isEnded && recorder.behindMs >= IDLE_MS
      if (this.#host.time.now() - askedAt < IDLE_MS && !isBehind) continue
      this.#entries.delete(name)
      // A player that is held gets the list as it is: the stream has not ended.
      playlist.abandon()
      recorder.end()
    }
  }

  /** The playlist of a stream, once it has the segments that are kept. With `isOn` a playlist that has ended is replaced. */
  async #open(name: string, isOn: boolean): Promise<Playlist> {
    const known = this.#entries.get(name)
    let entry = known === undefined || (known.playlist.isEnded && isOn) ? this.#begin(name, FIRST_BACK_MS) : known
    for (;;) {
      const { playlist } = entry
      entry.askedAt = this.#host.time.now()
      if (entry.isDeepEnough) return playlist
      await this.#until(playlist, READY_MS, () => playlist.hasCaughtUp)
      const newer = this.#entries.get(name) ?? entry
      if (newer !== entry) entry = newer
      else if (!playlist.hasCaughtUp || playlist.isWhole || entry.backMs >= MAX_BACK_MS) entry.isDeepEnough = true
      else if (!entry.isDeepEnough) entry = this.#begin(name, 2 * entry.backMs)
    }
  }

  #begin(name: string, backMs: number): Entry {
    const before = this.#entries.get(name)
    const playlist = new Playlist(name)
    const entry = { playlist, recorder: this.#host.record(name, playlist, backMs), backMs, isDeepEnough: false, askedAt: 0 }
    this.#entries.set(name, entry)
    before?.recorder.end()
    return entry
  }

  /** Waits until a condition holds or the playlist has ended, for at most `ms`. */
  async #until(playlist: Playlist, ms: number, isMet: () => boolean): Promise<void> {
    if (playlist.isEnded || isMet()) return
    const met = new AbortController()
    const unwatch = playlist.watch(() => (playlist.isEnded || isMet() ? met.abort() : undefined))
    await pause(this.#host.clock, ms, met.signal).finally(unwatch)
  }
}
