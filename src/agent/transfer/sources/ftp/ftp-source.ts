/**
 * A source behind `ftp:` or `ftps:`. It is read over one data connection, because servers limit the logins of an address.
 *
 * The version of a file is its size with the time of its last change (SIZE and MDTM). FTP has no conditional transfer, so the version is
 * asked for before each transfer and after the last one. A fetch never mixes two versions:
 *
 * - After a fault, the same version is resumed by REST. The transfer begins a little earlier, and those bytes are compared. That exposes a
 *   server that accepts REST and ignores it.
 * - Without a version or without REST, the file is read again from its beginning. The part that was passed on is compared by its hash.
 * - MDTM counts whole seconds, so it misses a second change within the same second. A young file is therefore read only after its version
 *   has stayed the same for a second. Unlike a comparison with the time of day, that holds whatever the server's clock says.
 */
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { Blake3Hasher } from '../../../../system/native/blake-hash.ts'
import { fail, type PolycastError } from '../../../../system/errors.ts'
import { awakeClock, type Clock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import { throwIfCancelled } from '../cancel.ts'
import { isFixedDate } from '../fixed-dates.ts'
import { withDefaults, type HttpSettings, type HttpSourceOptions } from '../http-source.ts'
import { DEFAULT_MEDIA_TYPE } from '../location.ts'
import { TransientError } from '../network-failure.ts'
import { Retrying } from '../retry-pause.ts'
import type { OpenOptions, SourceStream, Validator, VersionedSource } from '../source.ts'
import { parseFtpLocation, type FtpLocation } from './ftp-location.ts'
import { FtpSession, RestartError, type FileFacts, type Transfer } from './ftp-session.ts'

/** For the flag see `withDateBelieved`. */
type HeldFacts = FileFacts & { readonly isDateBelieved?: true }
type Timers = Pick<Clock, 'schedule'>

/** A resumed transfer repeats at most this much, for the comparison. */
const OVERLAP_BYTES = 1024
/** A file is young up to this age by the agent's clock, ms. Many servers give their local time, which may be 12 hours behind UTC. */
const YOUNG_MS = 24 * 3_600_000
/** A young file's version has to stay the same for this long, ms. */
const SETTLE_MS = 1100
/** A file that changes during each of these waits fails the fetch. */
const MAX_SETTLE_WAITS = 3

/** Makes the source for a URL without credentials. Nothing is opened yet. Errors: source-unsupported. */
export function createFtpSource(url: URL, options: HttpSourceOptions = {}, clock: Timers = awakeClock): VersionedSource {
  const settings = withDefaults(options)
  const location = parseFtpLocation(url, settings.headers)
  return {
    location: location.shown,
    open: async (options) => (await new FtpFetch(location, settings, clock, options).start(options.validator))!,
    openIfChanged: (held, { signal }) => new FtpFetch(location, settings, clock, { signal }).start(undefined, held),
  }
}

/** One fetch of one file, over as many sessions as it takes. */
class FtpFetch {
  readonly #location: FtpLocation
  readonly #settings: HttpSettings
  readonly #clock: Timers
  readonly #signal: AbortSignal
  readonly #retrying: Retrying
  /** Hash of the bytes passed on. Undefined if the fetch has begun at an offset. */
  readonly #passedOn: Blake3Hasher | undefined
  #session: FtpSession | undefined
  #facts: FileFacts = { totalBytes: undefined, modified: undefined }
  /** The next byte to pass on. */
  #position: number
  /** The bytes just before the position. */
  #lastBytes: Buffer
  #mayRestart = true
  /** The server has confirmed the end of a transfer. Only the version remains to be checked. */
  #isConfirmed = false

  constructor(location: FtpLocation, settings: HttpSettings, clock: Timers, options: OpenOptions) {
    const { signal, offset = 0, lastBytes = NO_BYTES } = options
    this.#location = location
    this.#settings = settings
    this.#clock = clock
    this.#signal = signal
    this.#retrying = new Retrying(settings, {
      signal,
      clock,
      state: () => ({ url: location.shown, position: this.#position, totalBytes: this.#facts.totalBytes }),
      onFailure: (error) => {
        this.#session?.close()
        if (error instanceof RestartError) this.#mayRestart = false
      },
    })
    this.#position = offset
    this.#lastBytes = lastBytesOf(NO_BYTES, lastBytes)
    this.#passedOn = offset === 0 ? new Blake3Hasher() : undefined
  }

  /** Opens the version `wanted`, or else the present one. Undefined if that is the version `held`. */
  async start(wanted: Validator | undefined, held?: Validator): Promise<SourceStream | undefined> {
    const given = wanted === undefined ? undefined : factsOf(wanted)
    if (given === undefined && (wanted !== undefined || this.#position > 0))
      throw fail('source-range-unsupported', { url: this.#location.shown, offset: this.#position })
    const first = await this.#retrying.result(async () => {
      const session = await this.#logIn()
      const found = await session.facts()
      if (held !== undefined && isHeld(found, factsOf(held))) return undefined
      this.#facts = given ?? (await this.#settled(session, found))
      if (given !== undefined) this.#requireSame(found)
      return this.#retrieve(session)
    })
    if (first === undefined) {
      this.#session?.close()
      return undefined
    }
    const { totalBytes } = this.#facts
    const { name } = this.#location
    return { totalBytes, name, mediaType: DEFAULT_MEDIA_TYPE, validator: versionOf(this.#facts), chunks: this.#chunks(first) }
  }

  async *#chunks(first: Transfer): AsyncGenerator<Uint8Array, void> {
    try {
      yield* this.#retrying.stream((isFirst) => this.#rest(isFirst ? first : undefined))
    } finally {
      this.#session?.close()
    }
  }

  /** One try to read from the position to the end. Any but the first needs a new session. */
  async *#rest(first: Transfer | undefined): AsyncGenerator<Uint8Array, void> {
    const session = first === undefined ? await this.#logIn() : this.#session!
    if (first === undefined) this.#requireSame(await session.facts())
    if (this.#isConfirmed) return
    yield* this.#newBytes(first ?? (await this.#retrieve(session)))
    this.#isConfirmed = true
    this.#requireSame(await session.facts())
  }

  /** The bytes of a transfer that have not been passed on yet. */
  async *#newBytes({ offset, chunks }: Transfer): AsyncGenerator<Uint8Array, void> {
    const { totalBytes } = this.#facts
    const repeatedHash = offset === 0 && this.#passedOn !== undefined ? new Blake3Hasher() : undefined
    let repeated = NO_BYTES
    let toRepeat = this.#position - offset
    for await (const chunk of chunks) {
      const old = chunk.subarray(0, toRepeat)
      if (old.length > 0) {
        toRepeat -= old.length
        repeatedHash?.update(old)
        repeated = lastBytesOf(repeated, old)
        if (toRepeat === 0) this.#requireRepeated(offset, repeated, repeatedHash)
      }
      const fresh = chunk.subarray(old.length)
      if (fresh.length === 0) continue
      if (totalBytes !== undefined && this.#position + fresh.length > totalBytes)
        throw fail('source-short', { url: this.#location.shown, expected: totalBytes, received: 'more' })
      this.#position += fresh.length
      this.#passedOn?.update(fresh)
      this.#lastBytes = lastBytesOf(this.#lastBytes, fresh)
      yield fresh
    }
    if (totalBytes === undefined && toRepeat > 0) throw this.#changed(`it ended before byte ${this.#position}, which it had sent before`)
    if (totalBytes !== undefined && this.#position - toRepeat < totalBytes)
      throw new TransientError('it ended before the length that it had announced', { isShort: true })
  }

  #retrieve(session: FtpSession): Promise<Transfer> {
    const canRestart = this.#mayRestart && versionOf(this.#facts) !== undefined
    // At least one byte is repeated, because some servers refuse a transfer that begins at the end.
    return session.retrieve(canRestart ? Math.max(0, this.#position - Math.max(1, this.#lastBytes.length)) : 0)
  }

  /** Waits until any further change of the file would give it another version. */
  async #settled(session: FtpSession, first: FileFacts): Promise<FileFacts> {
    let facts = first
    for (let waits = 0; versionOf(facts) !== undefined && isYoung(facts); waits++) {
      if (waits === MAX_SETTLE_WAITS) throw this.#changed('it is still being written')
      await pause(this.#clock, SETTLE_MS, this.#signal)
      const before = facts
      facts = await session.facts()
      if (versionOf(facts) === versionOf(before)) break
    }
    return facts
  }

  async #logIn(): Promise<FtpSession> {
    throwIfCancelled(this.#signal)
    this.#session = new FtpSession(this.#location, this.#settings, this.#signal)
    await this.#session.logIn()
    return this.#session
  }

  /**
   * Compares the facts that were known at the start. A server that stops telling one may have lost the file. That does not matter once it
   * has confirmed a transfer of the announced length: some servers hand a file out once, and then remove it.
   */
  #requireSame(found: FileFacts): void {
    const { totalBytes, modified } = this.#facts
    if (this.#isConfirmed && totalBytes !== undefined && found.totalBytes === undefined && found.modified === undefined) return
    if (totalBytes !== undefined && found.totalBytes !== totalBytes)
      throw this.#changed(`it had ${totalBytes} bytes and has ${found.totalBytes ?? 'no known size'} now`)
    if (modified !== undefined && found.modified !== modified)
      throw this.#changed(`it was last modified at ${modified} and is now at ${found.modified ?? 'no known time'}`)
  }

  #requireRepeated(offset: number, repeated: Buffer, hash: Blake3Hasher | undefined): void {
    const hasSameEnd = repeated.subarray(repeated.length - this.#lastBytes.length).equals(this.#lastBytes)
    if (hasSameEnd && (hash === undefined || hash.digest() === this.#passedOn?.digest())) return
    if (offset > 0) throw new RestartError(`it sent other bytes than before from byte ${offset}`)
    throw this.#changed(`its first ${this.#position} bytes are not the same at the second reading`)
  }

  #changed(reason: string): PolycastError {
    return fail('source-changed', { url: this.#location.shown, reason })
  }
}

const NO_BYTES: Buffer = Buffer.alloc(0)

/** A copy of the end of two successive pieces. */
function lastBytesOf(first: Uint8Array, second: Uint8Array): Buffer {
  return Buffer.concat([first, second.subarray(-OVERLAP_BYTES)]).subarray(-OVERLAP_BYTES)
}

/** A time alone is no version, because copies and builds often keep or fix it. */
function versionOf({ totalBytes, modified }: FileFacts): Validator | undefined {
  return totalBytes === undefined || modified === undefined ? undefined : JSON.stringify({ kind: 'ftp', totalBytes, modified })
}

/** Undefined for a validator of another kind of source. */
function factsOf(validator: Validator): HeldFacts | undefined {
  const value = parseJson(validator) as (FileFacts & { kind?: unknown }) | null | undefined
  return value?.kind === 'ftp' ? value : undefined
}

/** Whether the file is known to be the held version. A fixed date does not show that. */
function isHeld(found: FileFacts, held: HeldFacts | undefined): boolean {
  return held !== undefined && versionOf(found) === versionOf(held) && (held.isDateBelieved === true || !isFixedDate(timeOf(found)))
}

/** A time in the future, or one that cannot be read, counts as young. */
function isYoung(facts: FileFacts): boolean {
  const at = timeOf(facts)
  return Number.isNaN(at) || Date.now() - at < YOUNG_MS
}

function timeOf({ modified = '' }: FileFacts): number {
  return Date.parse(modified.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(?:\.\d+)?$/, '$1-$2-$3T$4:$5:$6Z'))
}
