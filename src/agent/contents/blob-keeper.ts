/**
 * This node as the keeper of blobs: it tells those who ask where they get one, and makes one of them its reader (docs/specs/03-deliveries.md §10).
 *
 * A reader is followed by a call that it holds back: when its process ends, the call ends with it, and the next one that waits reads on. So nobody
 * has to tell that he lives, and a lease has no clock of its own.
 */
import type { Clock } from '../clock.ts'
import type { Caller } from '../data-plane/data-plane.ts'
import { deserialiseError, fail, serialiseError } from '../errors.ts'
import type { PolycastError } from '../errors.ts'
import type { Bells } from './bells.ts'
import type { BlobCalls } from './blob-calls.ts'
import { ASK_WAIT_MS, askParams, beginParams, STANDING_WAIT_MS } from './blob-messages.ts'
import type { AskParams, AskResult, BeginParams, BeginResult, BlobTicket, BlobWhereabouts, Standing } from './blob-messages.ts'
import type { BlobRegister } from './blob-register.ts'
import type { Calls, ServiceLog } from './calls.ts'
import { isRefusal } from './url-readings.ts'
import type { WholeBlobs } from './whole-blobs.ts'

/** One who reads a blob from its registry, or is to. */
interface Reader {
  readonly name: string
  /** It knows of it; until then it was chosen here, and its answer is on the way. */
  hasBegun: boolean
  /** There once others can fetch what it has read. */
  ticket?: BlobTicket
  totalBytes?: number | undefined
}

/** A blob that somebody has asked for lately. */
interface Asked {
  reader: Reader | undefined
  /** The reader that was written down has been looked for after a restart of this node. */
  resumed: Promise<void> | undefined
  /** How many ask at the moment, and how many of them could read it. */
  asking: number
  mayRead: number
  /** Members whose readings failed one after the other, when the last one did, and why. */
  readonly failed: Set<string>
  failedAt: number
  error: PolycastError | undefined
  /** A content that had the bytes, and that nobody has any more. */
  gone: string | undefined
}

/** One who asks. */
interface Asking extends AskParams {
  readonly from: string
  readonly begunAt: number
  /** All members were asked for it. */
  hasSearched: boolean
}

export interface KeeperParts {
  readonly calls: Calls
  readonly blobCalls: BlobCalls
  readonly register: BlobRegister
  readonly bells: Bells
  readonly clock: Clock
  readonly log: ServiceLog
  readonly whole: WholeBlobs
  readonly closing: AbortSignal
}

/** A node that has lost sight of a reader is sent to it again after this time, where the reader is still there, ms. */
const DOUBT_MS = 2_000
/** A node that was chosen has to have heard of it within this time, ms. */
const CHOSEN_MS = 4_000
/** So many members may fail to read a registry, one after the other, before the others are told that it fails. */
const MAX_FAILED = 3
/** For how long they are told so, ms; then the next one tries. */
const FAILED_MS = 5_000
/** Blobs that are known to be asked for; idle ones go first. */
const MAX_ASKED = 10_000

/** Answers for the blobs whose keeper this node is. */
export class BlobKeeper {
  readonly #parts: KeeperParts
  readonly #asked = new Map<string, Asked>()

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /** Declares its calls. */
  serve(): void {
    const { calls } = this.#parts
    calls.handle('blob.ask', askParams, (params, from) => this.#ask(params, from))
    calls.handle('blob.begin', beginParams, (params, from) => this.#begin(params, from))
  }

  async #ask(params: AskParams, { name }: Caller): Promise<AskResult> {
    const { digest, mayRead, lost, failed, instead } = params
    const { clock, closing, bells, whole } = this.#parts
    const asked = this.#of(digest)
    // A node that asks does not read.
    if (asked.reader?.name === name) this.#over(digest, asked)
    if (failed !== undefined) this.#failed(asked, name, deserialiseError(failed))
    if (instead !== undefined) this.#learn(digest, asked, instead)
    if (lost !== undefined) await whole.doubt(digest, lost.giver)
    const asking: Asking = { ...params, from: name, begunAt: clock.now(), hasSearched: false }
    asked.asking++
    if (mayRead) asked.mayRead++
    try {
      for (;;) {
        if (closing.aborted) throw fail('shutting-down', {})
        // From here on a change is heard, whatever the looking takes.
        const bell = bells.listen(digest, DOUBT_MS)
        try {
          const answer = await this.#answer(asked, asking)
          if (answer !== undefined) return answer
          await bell.heard
        } finally {
          bell.end()
        }
        if (clock.now() - asking.begunAt >= ASK_WAIT_MS) return { state: 'wait' }
      }
    } finally {
      asked.asking--
      if (mayRead) asked.mayRead--
    }
  }

  /** The answer as far as it is known now; undefined where the caller has to wait. */
  async #answer(asked: Asked, asking: Asking): Promise<AskResult | undefined> {
    const { digest, mayRead, lost, from } = asking
    const { register, whole, clock, bells } = this.#parts
    const known = register.whole(digest)
    if (known !== undefined) {
      const found = await whole.find(digest, known)
      if (found !== undefined) {
        register.noteHolder(digest, known, from)
        return { state: 'come', ...found }
      }
      asked.gone = known.contentId
    }
    await this.#resume(digest, asked)
    const { reader } = asked
    if (reader !== undefined) {
      const { ticket, name, totalBytes } = reader
      if (ticket === undefined || (lost?.swarmId === ticket.swarmId && clock.now() - asking.begunAt < DOUBT_MS)) return undefined
      return { state: 'come', ticket, giver: name, ...(totalBytes === undefined ? {} : { totalBytes }) }
    }
    // Nothing is awaited from here to the choice: of all that ask, one alone finds no reader.
    if (clock.now() - asked.failedAt >= FAILED_MS) forgetFailures(asked)
    const isWorthTrying = asked.failed.size < MAX_FAILED && asked.error?.code !== 'digest-mismatch'
    if (isWorthTrying && mayRead) {
      this.#begun(digest, asked, { name: from, hasBegun: false })
      return { state: 'read', ...(asked.gone === undefined ? {} : { gone: asked.gone }) }
    }
    // Somebody who waits, too, is about to read it.
    if (isWorthTrying && asked.mayRead > 0) return undefined
    if (!asking.hasSearched) {
      asking.hasSearched = true
      const found = await whole.search(digest)
      if (found !== undefined) this.#learn(digest, asked, found)
      bells.ring(digest)
      return undefined
    }
    return { state: 'none', ...(asked.error === undefined ? {} : { error: serialiseError(asked.error) }) }
  }

  /** Somebody whom another keeper has chosen is about to read. */
  async #begin({ digest, gone }: BeginParams, from: Caller): Promise<BeginResult> {
    const { register, whole, blobCalls, closing } = this.#parts
    const asked = this.#of(digest)
    const known = register.whole(digest)
    if (known !== undefined && known.contentId !== gone) {
      const found = await whole.find(digest, known)
      if (found !== undefined) {
        const { contentId, totalBytes, giver: holder } = found
        return { instead: { at: 'whole', contentId, totalBytes, holder } }
      }
    }
    if (known?.contentId === gone) register.noteGone(digest)
    await this.#resume(digest, asked)
    const other = asked.reader
    if (other !== undefined && other.name !== from.name) {
      const standing = await blobCalls.standing(other.name, { digest, known: 'none', waitMs: 0 }, closing)
      // Two that were chosen in the same moment, by keepers that don't see each other: all keepers prefer the same one.
      const isChosen = standing?.state === 'chosen' || (standing?.state === 'wanted' && !other.hasBegun)
      const isFirst = isChosen ? other.name < from.name : standing !== undefined && isReading(standing)
      if (isFirst) return { instead: { at: 'reader', reader: other.name } }
    }
    if (asked.reader?.name !== from.name) this.#begun(digest, asked, { name: from.name, hasBegun: true })
    return {}
  }

  #of(digest: string): Asked {
    const known = this.#asked.get(digest)
    if (known !== undefined) return known
    const asked: Asked = {
      reader: undefined,
      resumed: undefined,
      asking: 0,
      mayRead: 0,
      failed: new Set(),
      failedAt: -Infinity,
      error: undefined,
      gone: undefined,
    }
    this.#asked.set(digest, asked)
    if (this.#asked.size > MAX_ASKED)
      for (const [old, { asking, reader }] of this.#asked) {
        if (asking > 0 || reader !== undefined || old === digest) continue
        this.#asked.delete(old)
        break
      }
    return asked
  }

  /** Takes up again who was reading when this node was ended. */
  async #resume(digest: string, asked: Asked): Promise<void> {
    const { register, blobCalls, closing } = this.#parts
    asked.resumed ??= (async () => {
      const name = register.reader(digest)
      if (name === undefined || asked.reader !== undefined) return
      const standing = await blobCalls.standing(name, { digest, known: 'none', waitMs: 0 }, closing)
      if (asked.reader !== undefined) return
      if (standing !== undefined && isReading(standing)) this.#begun(digest, asked, { name, hasBegun: true, ...whatIsRead(standing) })
      else register.noteReader(digest, undefined)
    })()
    return asked.resumed
  }

  #learn(digest: string, asked: Asked, known: BlobWhereabouts): void {
    const { register } = this.#parts
    if (known.at === 'whole') register.replaceHolders(digest, known, known.holder)
    else if (asked.reader === undefined) this.#begun(digest, asked, { name: known.reader, hasBegun: true })
  }

  /** Somebody is the reader now. */
  #begun(digest: string, asked: Asked, reader: Reader): void {
    asked.reader = reader
    this.#parts.register.noteReader(digest, reader.name)
    this.#follow(digest, asked, reader).catch((error: unknown) => {
      this.#parts.log.error({ err: error, digest }, 'the reader of a blob is not followed any more')
      if (asked.reader === reader) this.#over(digest, asked)
    })
  }

  /** Follows a reader to its end. */
  async #follow(digest: string, asked: Asked, reader: Reader): Promise<void> {
    const { blobCalls, closing, bells, register, log } = this.#parts
    let known: Standing['state'] = reader.hasBegun ? 'chosen' : 'wanted'
    while (!closing.aborted) {
      // One that goes on waiting itself was never told that it is the reader.
      const waitMs = known === 'wanted' ? CHOSEN_MS : STANDING_WAIT_MS
      const standing = await blobCalls.standing(reader.name, { digest, known, waitMs }, closing)
      if (asked.reader !== reader || closing.aborted) return
      if (standing?.state === 'whole') {
        asked.reader = undefined
        forgetFailures(asked)
        register.noteHolder(digest, standing, reader.name)
        register.noteReader(digest, undefined)
        bells.ring(digest)
        return
      }
      if (standing === undefined || !(isReading(standing) || standing.state === 'chosen')) {
        log.debug({ member: reader.name, digest, state: standing?.state ?? 'silent' }, 'a blob has lost its reader')
        if (standing?.state === 'failed') this.#failed(asked, reader.name, deserialiseError(standing.error))
        this.#over(digest, asked)
        return
      }
      known = standing.state
      reader.hasBegun = true
      Object.assign(reader, whatIsRead(standing))
      bells.ring(digest)
    }
  }

  /** There is no reader any more; the next one that asks may be it. */
  #over(digest: string, asked: Asked): void {
    asked.reader = undefined
    this.#parts.register.noteReader(digest, undefined)
    this.#parts.bells.ring(digest)
  }

  /** A reading failed. A refusal is about who was refused, and a full disk about its machine; the rest is about the registry. */
  #failed(asked: Asked, name: string, error: PolycastError): void {
    if (error.code !== 'digest-mismatch' && (!error.code.startsWith('source-') || isRefusal(error))) return
    asked.failed.add(name)
    asked.failedAt = this.#parts.clock.now()
    asked.error = error
  }
}

function forgetFailures(asked: Asked): void {
  asked.failed.clear()
  asked.error = undefined
}

/** Whether a node reads a blob, or has it. */
function isReading({ state }: Standing): boolean {
  return state === 'opening' || state === 'reading' || state === 'whole'
}

/** The ticket by which others can fetch from a reader, once there is one. */
function whatIsRead(standing: Standing): Pick<Reader, 'ticket' | 'totalBytes'> {
  return standing.state === 'reading' ? { ticket: standing.ticket, totalBytes: standing.totalBytes } : {}
}
