/**
 * Remembers how fast chunks have come from each sender. An update has to choose its way before a byte moves, so it goes by earlier ones.
 *
 * A transfer shows only the least that a link can do, since its source or a disk may have been the limit. So its best interval counts.
 * Any transfer can raise a pace, but only one that has mostly come over the link can lower it.
 */
import { readFile } from 'node:fs/promises'
import { z } from 'zod'
import { writeAside } from '../../../../system/files/write-aside.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { TransferProgress } from '../../../transfer/data-plane/data-plane.ts'
import { threadTimes } from '../../../transfer/data-plane/meters/cpu-times.ts'
import type { ThreadTimes } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import { formatPaces, QUICK_BYTES_PER_SEC } from './paces-file.ts'

const MAX_SENDERS = 64
/** An interval ends after this time if it has had these bytes, and otherwise after `maxMs`. Shorter ones would measure buffers and runs. */
const INTERVAL = { minMs: 300, minBytes: 2 * 1024 * 1024, maxMs: 4000 }
/** Bytes must have come for this long to show a link's limit. */
const MIN_TELLING_MS = 600
/** A machine that is short of CPU may hold a transfer down to this rate. Differences would make that worse. */
const STARVED_BYTES_PER_SEC = 4_000_000

const pacesFile = z.array(z.tuple([z.string(), z.number().positive()]))

type Counts = Pick<TransferProgress, 'receivedBytes' | 'savedBytes' | 'reusedBytes'>

interface Point {
  readonly at: number
  readonly bytes: number
}

/** Measures one transfer by its reports of progress. */
export class PaceMeter {
  /** The highest rate on the wire so far: of an interval, or of the whole transfer. */
  bytesPerSec = 0
  /** Whether the transfer has kept the link busy for long enough to show its limit. */
  isTelling = false
  readonly #start: Point
  #first: Point | undefined
  #interval: Point
  #bestBytesPerSec = 0
  #bytes = 0
  readonly #cpu: () => ThreadTimes
  readonly #cpuAtStart: ThreadTimes

  constructor(now: number, cpu: () => ThreadTimes = () => threadTimes('/proc/thread-self', performance)) {
    this.#cpu = cpu
    this.#cpuAtStart = cpu()
    this.#start = this.#interval = { at: now, bytes: 0 }
  }

  note({ receivedBytes, savedBytes, reusedBytes }: Counts, at: number): void {
    const bytes = receivedBytes - savedBytes
    if (bytes <= this.#bytes) return
    this.#bytes = bytes
    const first = (this.#first ??= { at, bytes })
    const rateSince = (point: Point): number => (1000 * (bytes - point.bytes)) / Math.max(at - point.at, INTERVAL.minMs)
    const ms = at - this.#interval.at
    if (ms >= (bytes - this.#interval.bytes >= INTERVAL.minBytes ? INTERVAL.minMs : INTERVAL.maxMs)) {
      this.#bestBytesPerSec = Math.max(this.#bestBytesPerSec, rateSince(this.#interval))
      this.#interval = { at, bytes }
    }
    this.bytesPerSec = Math.max(this.#bestBytesPerSec, rateSince(first), rateSince(this.#start))
    this.isTelling = at - first.at >= MIN_TELLING_MS && receivedBytes >= reusedBytes && !this.#isStarved()
  }

  /** Whether the rate may be that of the CPU, because this thread has waited for a core longer than it has run. */
  #isStarved(): boolean {
    if (this.bytesPerSec < STARVED_BYTES_PER_SEC) return false
    const { runMs, queuedMs } = this.#cpu()
    return queuedMs - this.#cpuAtStart.queuedMs > runMs - this.#cpuAtStart.runMs
  }
}

export class LinkPaces {
  readonly #path: string
  /** By sender, the last measured one last. */
  #paces: Promise<Map<string, number>> | undefined
  #saving: Promise<unknown> = Promise.resolve()

  constructor(path: string) {
    this.#path = path
  }

  /** Bytes per second from a sender, or else from the last one that was measured. Infinity if there is none. */
  async of(sender: string): Promise<number> {
    const paces = await this.#load()
    return paces.get(sender) ?? [...paces.values()].at(-1) ?? Infinity
  }

  /** Never rejects: a pace that is not saved is measured again. */
  async note(sender: string, { bytesPerSec, isTelling }: Pick<PaceMeter, 'bytesPerSec' | 'isTelling'>): Promise<void> {
    const [paces, before] = [await this.#load(), await this.of(sender)]
    if ((!isTelling && bytesPerSec <= before) || Math.min(before, bytesPerSec) >= QUICK_BYTES_PER_SEC) return
    remember(paces, sender, bytesPerSec, MAX_SENDERS)
    const save = (): Promise<void> => writeAside(this.#path, (file) => file.writeFile(formatPaces(paces)), { isDurable: false })
    await (this.#saving = this.#saving.then(save).catch(() => undefined))
  }

  /** Resolves when all paces are saved. */
  async close(): Promise<void> {
    await this.#saving
  }

  /** A missing or damaged file has no paces. */
  #load(): Promise<Map<string, number>> {
    const parse = (text: string): Map<string, number> => new Map(pacesFile.parse(JSON.parse(text)))
    return (this.#paces ??= readFile(this.#path, 'utf8')
      .then(parse)
      .catch(() => new Map()))
  }
}
