/** Brings parts into one root of one host's cache, from other hosts or through ssh. */
import { isIP } from 'node:net'
import { systemClock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import { formatBytes } from '../../../core/lib/quantities.ts'
import { lastWords } from '../../shared/login-failure.ts'
import type { ScriptResult } from '../../shared/remote-shell.ts'
import type { PortPlace } from '../../host/peer-port.ts'
import { EXIT, type CacheScripts } from './cache-scripts.ts'
import type { Part } from './program-parts.ts'
import type { ProgramSources, Seeker, Turn } from './program-sources.ts'
import type { SendingPace } from '../../shared/sending-pace.ts'
import type { TimedShell } from './timed-shell.ts'

/** A host whose process runs from its cache. */
export interface Peer {
  readonly serve: () => Promise<PortPlace>
  /** The address at which the last download has reached it. */
  reachedAt?: string
}

export interface TransferMeans {
  readonly sources: ProgramSources<Peer>
  readonly pace: SendingPace
  /** Called whenever bytes are about to travel. */
  readonly onSending: () => void
  /** Called once the host has all parts, before its source is freed for the next host. */
  readonly onWhole: () => void
}

/** The usual size of a runtime after gzip, as a share of its own. */
const COMPRESSED_SHARE = 0.38
/** Room for the unpacked app and its compiled code. */
const SPARE_BYTES = 24 * 1024 * 1024
/** How long to wait for another host to start serving the program. It may be busy starting its agent. */
const SERVE_MS = 15_000
/** If a host accepts no data through ssh for this long, its turn ends, so that the operator can serve other hosts. */
const YIELD_MS = 10_000
/**
 * A transfer through ssh fails after this long without progress. ssh buffers 2 MiB, which can take minutes to drain over a slow link that
 * several hosts share.
 */
const STALL_MS = 300_000
/** A download has the time of a stall, plus that of its unpacked bytes at this speed, or at half of `--rate` if that is lower. */
const MIN_DOWNLOAD_BYTES_PER_SEC = 50_000
/** The speed of ssh is judged after this time. */
const MEASURING_MS = 1000

export class PartTransfer {
  /** The files that this transfer has written. */
  readonly written: string[] = []
  readonly #shell: TimedShell
  readonly #scripts: CacheScripts
  readonly #means: TransferMeans
  readonly #seeker: Seeker<Peer>
  #missing: Part[] = []
  #hasLeftSsh = false

  constructor(shell: TimedShell, scripts: CacheScripts, address: string, means: TransferMeans) {
    this.#shell = shell
    this.#scripts = scripts
    this.#means = means
    this.#seeker = { address, canDownload: scripts.canDownload, files: [], failedAt: new Set() }
  }

  /** Resolves with a reason if the root cannot take the parts. Errors: host-unfit, ssh-lost. */
  async bring(parts: readonly Part[]): Promise<string | undefined> {
    const prepared = await this.#shell.run(`writing to ${this.#scripts.root}`, this.#scripts.prepare())
    if (prepared.code !== 0) return reasonOf(prepared)
    await this.#look(parts)
    // A file system without a size shows 0 blocks.
    const freeBytes = Number(/ [1-9]\d* +\d+ +(\d+) +\d+% /.exec(prepared.output)?.[1] ?? Infinity) * 1024
    const bytes = this.#missing.reduce((sum, { content }) => sum + content.length * (1 + COMPRESSED_SHARE), SPARE_BYTES)
    if (this.#missing.length > 0 && freeBytes < bytes) return `${formatBytes(freeBytes)} are free, and ${formatBytes(bytes)} are needed`
    while (this.#missing.length > 0) {
      this.#seeker.files = this.#missing.map((part) => this.#scripts.fileOf(part))
      const turn = await this.#means.sources.turnOf(this.#seeker)
      const stopTimer = this.#shell.clock.schedule(turn.slowMs, turn.noteSlow)
      const reason = await this.#use(turn).finally(() => (stopTimer(), turn.end('unused')))
      if (reason !== undefined) return reason
    }
    return undefined
  }

  async #look(parts: readonly Part[]): Promise<void> {
    const { output } = await this.#shell.run(`reading ${this.#scripts.root}`, this.#scripts.look(parts))
    this.#missing = parts.filter(({ name }) => !output.split('\n').includes(name))
    if (this.#missing.length === 0) this.#means.onWhole()
  }

  async #use(turn: Turn<Peer>): Promise<string | undefined> {
    // While this host waited for its turn, another host that shares its home directory may have fetched the parts.
    await this.#look(this.#missing)
    if (this.#missing.length === 0) return undefined
    this.#means.onSending()
    const [begunAt, bytes] = [performance.now(), this.#missingBytes()]
    for (const part of this.#missing) {
      const result = await (turn.holder === undefined ? this.#send(part, turn) : this.#download(part, turn.holder.peer))
      if (result === undefined) break
      if (result.code !== 0) return reasonOf(result)
      this.written.push(part.name, this.#scripts.fileOf(part))
      this.#missing = this.#missing.slice(1)
    }
    const isWhole = this.#missing.length === 0
    if (isWhole) this.#means.onWhole()
    const ms = performance.now() - begunAt
    turn.end(isWhole ? 'done' : 'failed', bytes / ms, ms)
    return undefined
  }

  /**
   * Downloads a part from another host, and returns undefined if that fails. If the fault lies with this host, the later transfer through
   * ssh will report it.
   */
  async #download(part: Part, peer: Peer): Promise<ScriptResult | undefined> {
    // If the serving host has failed, its own receipt reports the error.
    const place = await within(systemClock, SERVE_MS, peer.serve()).catch(() => undefined)
    if (place === undefined) return undefined
    const bytesPerSec = Math.min(MIN_DOWNLOAD_BYTES_PER_SEC, this.#means.pace.bytesPerSec / 2)
    const limitMs = STALL_MS + (1000 * part.content.length) / bytesPerSec
    for (const address of new Set([peer.reachedAt ?? '', ...place.addresses].filter((one) => isIP(one) !== 0))) {
      const result = await this.#shell.runWhileHeard('the download of the program', this.#scripts.download(part, address, place), limitMs)
      if (result.code === EXIT.noBytes) continue
      peer.reachedAt = address
      return result.code === 0 ? result : undefined
    }
    return undefined
  }

  /** Sends a part through ssh. Returns undefined if the transfer was abandoned for a faster source, which happens at most once. */
  async #send(part: Part, turn: Turn<Peer>): Promise<ScriptResult | undefined> {
    const hadLeft = this.#hasLeftSsh
    let timers: (() => void)[] = []
    const stopTimers = (): void => timers.forEach((cancel) => cancel())
    const restartTimers = (): void => {
      stopTimers()
      timers = [this.#shell.limit('the transfer of the program', STALL_MS), this.#shell.clock.schedule(YIELD_MS, () => turn.end('unused'))]
    }
    restartTimers()
    const result = await this.#shell.untimed.run(this.#scripts.receive(part), this.#input(part, restartTimers)).finally(stopTimers)
    return this.#hasLeftSsh === hadLeft ? result : undefined
  }

  async *#input(part: Part, onProgress: () => void): AsyncIterable<Buffer> {
    const { pace, sources } = this.#means
    const [begunAt, bytes] = [performance.now(), this.#missingBytes()]
    let sentBytes = 0
    for await (const piece of pace.pieces(this.#scripts.fileOf(part) === part.name ? [part.content] : part.compressed!())) {
      const spentMs = performance.now() - begunAt
      const mayLeave = !this.#hasLeftSsh && spentMs > MEASURING_MS
      if (mayLeave && (this.#hasLeftSsh = sources.hasFaster(this.#seeker, bytes, spentMs * (bytes / sentBytes - 1)))) break
      yield Buffer.concat([Buffer.from(`${piece.length}\n`), piece])
      sentBytes += piece.length
      onProgress()
    }
    yield Buffer.from('0\n')
  }

  /** An estimate of the bytes that have to travel. */
  #missingBytes(): number {
    return this.#missing.reduce(
      (sum, part) => sum + part.content.length * (this.#scripts.fileOf(part) === part.name ? 1 : COMPRESSED_SHARE),
      0,
    )
  }
}

/** The cause of a script's failure, without the tool's name and the path. */
function reasonOf({ code, output }: ScriptResult): string {
  if (code === EXIT.wrongHash) return 'the program has arrived with a wrong SHA-256'
  return lastWords(output).replace(/^.*: (?!.*not found)/, '') || 'it cannot be written'
}
