/**
 * The sources of streams at this node, and the rules for which of them has a name (docs/specs/16-chains.md §9).
 *
 * A source is live while it sends pictures or sound, and only a live source has its name. So a frozen encoder stands in nobody's way.
 */
import type { CutPiece } from '../../../core/live/ts-cutter.ts'
import { hasTracks } from '../../../core/live/ts-packets.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { onAbort, unlessAborted } from '../../../system/waiting.ts'
import type { Chains } from '../chains/chains.ts'
import type { OwnChain } from '../chains/own-chain.ts'
import { SOURCE_MS } from './source-change.ts'
import { feed } from './stream-source.ts'
import { StreamWriter } from './stream-writer.ts'

export interface SourceOptions {
  readonly keepMs: number
  /** It is read only as fast as it plays. */
  readonly isPaced: boolean
  /** The number of the one programme to keep. */
  readonly program?: number
  /** It is not refused while another source is live. Its pieces are dropped until the name is free. */
  readonly isStandby: boolean
  /** The end of its bytes may be a crash, as that of a pipe. The stream then ends only if no other source comes in time. */
  readonly mayResume: boolean
  /** Stops it at once. */
  readonly signal?: AbortSignal
}

interface Source {
  readonly name: string
  readonly options: SourceOptions
  readonly chain: OwnChain
  readonly ending: AbortController
  isLive: boolean
  hasBeenLive: boolean
  /** Some of its pieces were dropped, or another source has written since. So it can go on only at a key frame. */
  hasGap: boolean
  /** The last piece without pictures and sound that came while it was not live. It may have the tables for the next one. */
  lead: CutPiece | undefined
  silentMs: number
  isSilenceLogged: boolean
  /** For how long it has had to give way to another source. */
  outrankedMs: number
}

/** A stream whose viewers wait for its next source. */
interface Wait {
  /** The pieces that end the stream if no source comes; undefined if its source has broken off, or another one has come. */
  end: readonly CutPiece[] | undefined
  readonly cancel: () => void
}

/** A source without pictures or sound for this long is not live. */
export const SILENCE_MS = 10_000
/** A source gives way after this time. A node that has just restarted may be listed as live for a moment. */
export const RIVAL_MS = 5000
/** Times are counted in checks, so a node that has stalled does not blame its sources. */
const CHECK_MS = 1000

export class Sources {
  readonly #chains: Chains
  /** By the name of their stream. */
  readonly #sources: Map<string, Set<Source>> = new Map()
  readonly #waits: Map<string, Wait> = new Map()
  readonly #writers: WeakMap<OwnChain, StreamWriter> = new WeakMap()
  #cancelCheck: (() => void) | undefined
  #isClosed = false

  constructor(chains: Chains) {
    this.#chains = chains
    chains.host.directory.heads.add(({ head, isGone }) => {
      const wait = head.kind === 'stream' && head.isLive && !isGone ? this.#waits.get(head.name) : undefined
      // The wait itself goes on, or a third node might hear of its end before it hears of the new source.
      if (wait !== undefined) wait.end = undefined
    })
  }

  /**
   * Publishes a source until it ends, and returns the number of its bytes.
   * Errors: stream-taken, stream-unreadable, too-many-topics, no-space, quota-exceeded, shutting-down, and those of the source.
   */
  async send(name: string, bytes: AsyncIterable<Uint8Array>, options: SourceOptions): Promise<number> {
    const source = await this.#join(name, options)
    const { signal } = source.ending
    const unlisten = onAbort(options.signal, () => source.ending.abort(fail('cancelled', { reason: 'its sender has gone' })))
    const sink = {
      name,
      signal,
      write: (pieces: readonly CutPiece[]) => this.#write(source, pieces),
      expect: (delayMs: number) => void (source.silentMs = Math.min(source.silentMs, -delayMs)),
    }
    let end: Wait['end']
    try {
      const fed = await unlessAborted(feed(sink, bytes, options), signal)
      if (source.isLive && !options.mayResume) await this.#writerOf(source.chain).append(fed.end)
      else if (source.hasBeenLive && !source.hasGap && this.#rivalOf(source) === undefined) end = fed.end
      return fed.bytes
    } catch (error) {
      const { code, message: reason } = asPolycastError(error)
      if (source.isLive && code !== 'shutting-down') this.#chains.host.log.info({ stream: name, reason }, 'a source has broken off')
      throw error
    } finally {
      unlisten()
      source.ending.abort()
      await this.#leave(source, end)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#cancelCheck?.()
    for (const { cancel } of this.#waits.values()) cancel()
    for (const source of this.#all()) source.ending.abort(fail('shutting-down', {}))
  }

  async #join(name: string, options: SourceOptions): Promise<Source> {
    const rival = this.#rivalOf({ name })
    if (rival !== undefined && !options.isStandby) throw fail('stream-taken', { name, publisher: rival })
    const chain = await this.#chains.own({ kind: 'stream', name }, options.keepMs)
    const state = { isLive: false, hasBeenLive: false, hasGap: false, lead: undefined, silentMs: 0, isSilenceLogged: false, outrankedMs: 0 }
    const source: Source = { name, options, chain, ending: new AbortController(), ...state }
    this.#sources.set(name, (this.#sources.get(name) ?? new Set<Source>()).add(source))
    this.#announce(source)
    this.#checkSoon()
    return source
  }

  async #leave(source: Source, end: Wait['end']): Promise<void> {
    const writer = this.#writerOf(source.chain)
    if (source.isLive) await writer.pause()
    if (end !== undefined || (source.isLive && !writer.hasEnded)) this.#beginWait(source, end)
    const sources = this.#sources.get(source.name)!
    sources.delete(source)
    if (sources.size === 0) this.#sources.delete(source.name)
    source.isLive = false
    this.#announce(source)
    if (![...sources].some(({ isLive }) => isLive)) await source.chain.rest()
  }

  async #write(source: Source, pieces: readonly CutPiece[]): Promise<void> {
    source.ending.signal.throwIfAborted()
    // A multiplexer whose input has frozen goes on with tables and stuffing.
    const isHeard = pieces.some(({ packets }) => hasTracks(packets))
    if (isHeard) source.silentMs = 0
    if (source.isLive) return this.#writerOf(source.chain).append(pieces)
    if (!isHeard) return void (source.lead = pieces.at(-1))
    const all = source.lead === undefined ? pieces : [source.lead, ...pieces]
    source.lead = undefined
    source.isSilenceLogged = false
    const rival = this.#rivalOf(source)
    if (rival !== undefined && !source.options.isStandby) throw fail('stream-taken', { name: source.name, publisher: rival })
    const first = rival !== undefined ? -1 : source.hasGap ? all.findIndex(({ isStart }) => isStart) : 0
    if (first < 0) {
      source.hasGap = true
      return this.#announce(source)
    }
    const writer = this.#writerOf(source.chain)
    const numbering = await writer.handover()
    // The source may have ended meanwhile, or another one may have been quicker.
    if (source.ending.signal.aborted || this.#rivalOf(source) !== undefined) return this.#write(source, all)
    if (numbering !== undefined) writer.takeOver(numbering)
    const isBreak = numbering !== undefined || source.hasGap || all[first]!.isBreak
    this.#waits.get(source.name)?.cancel()
    for (const other of this.#sources.get(source.name)!) other.hasGap ||= other.hasBeenLive
    Object.assign(source, { isLive: true, hasBeenLive: true, hasGap: false, outrankedMs: 0 })
    this.#announce(source)
    this.#chains.host.log.info({ stream: source.name }, 'a source is live')
    await writer.append([{ ...all[first]!, isBreak }, ...all.slice(first + 1)])
  }

  /** The node of another live source of the name. Of several it is the first by name, which viewers follow. */
  #rivalOf({ name, isLive = false }: { readonly name: string; readonly isLive?: boolean }): string | undefined {
    const { directory, calls } = this.#chains.host
    const live = directory.find('stream', name).filter(({ publisher, head }) => head.isLive && directory.isUp(publisher))
    return live
      .map(({ publisher }) => publisher)
      .filter((publisher) => !isLive || publisher !== calls.selfName)
      .toSorted()[0]
  }

  /** Tells all nodes what the sources of a name at this node do. */
  #announce({ name, chain }: Source): void {
    const sources = [...(this.#sources.get(name) ?? [])]
    const live = sources.find(({ isLive }) => isLive)
    const isReady = sources.some((one) => one.options.isStandby && one.hasGap && one.silentMs < SILENCE_MS)
    const waiting = live !== undefined || sources.length === 0 ? undefined : isReady ? 'standby' : 'silent'
    const isAwaited = this.#waits.has(name) || undefined
    const { head } = chain
    if (head.isLive === (live !== undefined) && head.waiting === waiting && head.isAwaited === isAwaited) return
    chain.announce({ isLive: live !== undefined, waiting, isAwaited, keepMs: live?.options.keepMs ?? head.keepMs })
  }

  /** The caller announces it. */
  #beginWait(source: Source, end: Wait['end']): void {
    const { name, chain } = source
    if (this.#isClosed) return
    this.#waits.get(name)?.cancel()
    const cancelTimer = this.#chains.host.clock.schedule(SOURCE_MS, () => {
      this.#waits.delete(name)
      this.#announce(source)
      if (wait.end === undefined) return
      const ended = this.#writerOf(chain)
        .append(wait.end)
        .then(() => chain.rest())
      chain.note(ended, 'chain-not-written', 'the end of a stream was not written')
    })
    const cancel = (): void => {
      cancelTimer()
      this.#waits.delete(name)
    }
    const wait: Wait = { end, cancel }
    this.#waits.set(name, wait)
  }

  #writerOf(chain: OwnChain): StreamWriter {
    const writer = this.#writers.get(chain) ?? new StreamWriter(chain, this.#chains.host)
    this.#writers.set(chain, writer)
    return writer
  }

  #all(): Source[] {
    return [...this.#sources.values()].flatMap((sources) => [...sources])
  }

  #checkSoon(): void {
    this.#cancelCheck ??= this.#chains.host.clock.schedule(CHECK_MS, () => {
      this.#cancelCheck = undefined
      for (const source of this.#all()) {
        this.#checkSilence(source)
        this.#checkRival(source)
      }
      if (this.#sources.size > 0) this.#checkSoon()
    })
  }

  #checkSilence(source: Source): void {
    source.silentMs += CHECK_MS
    if (source.silentMs < SILENCE_MS || source.isSilenceLogged) return
    source.isSilenceLogged = true
    if (source.isLive) {
      void this.#writerOf(source.chain).pause()
      this.#beginWait(source, undefined)
    }
    source.isLive = false
    this.#announce(source)
    this.#chains.host.log.warn({ logCode: 'stream-source-silent', stream: source.name }, 'a source sends no pictures and no sound')
  }

  #checkRival(source: Source): void {
    const { name, isLive, options } = source
    if (options.isStandby && !isLive) return
    const rival = this.#rivalOf(source)
    const isOutranked = rival !== undefined && (!isLive || rival < this.#chains.host.calls.selfName)
    source.outrankedMs = isOutranked ? source.outrankedMs + CHECK_MS : 0
    if (rival === undefined || source.outrankedMs < RIVAL_MS) return
    if (!options.isStandby) return source.ending.abort(fail('stream-taken', { name, publisher: rival }))
    Object.assign(source, { isLive: false, hasGap: true })
    this.#announce(source)
  }
}
