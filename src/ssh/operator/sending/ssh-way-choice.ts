/**
 * Chooses between the direct and the relayed way (docs/specs/23-ssh.md §9). Every host begins directly, so the rates are measured on bytes
 * that have to travel anyway. After each batch, the rest of the direct way is compared with all of the relayed one.
 *
 * Two rates are needed. If this machine's link is the limit, one host alone gets as much as all together, and relaying pays. If each host's
 * own link is the limit, it does not. So the first host of a large delivery sends alone for a moment.
 *
 * One delivery rarely pays for the program. So the hosts add up the time that it would have saved, and get it once that reaches its price.
 */
import { QUICK_BYTES_PER_SEC } from '../../../agent/deliveries/contents/updates/paces-file.ts'
import type { HostNeed } from '../direct/direct-delivery.ts'
import { COMPARING, type SentBatch } from '../direct/direct-transfer.ts'
import type { ProgramLack } from '../program/program-supply.ts'

/** Until a rate is measured, the link counts as 10 Gbit/s. All rates here are in bytes per millisecond. */
const FASTEST_RATE = 1_250_000
/** The level of gzip below each rate. Above the last one, gzip takes more time than it saves. */
const GZIP_LEVELS = [
  { level: 6, maxRate: 4000 },
  { level: 4, maxRate: 20_000 },
  { level: 1, maxRate: 40_000 },
]
/** The start of the agents. The first hosts cost more each, because their starts overlap little. */
const START_MS = { fixed: 1500, firstHost: 400, firstHosts: 10, laterHost: 30 }
/** The price of the program, by what a host lacks. It leaves this machine once, and is packed, passed on and unpacked. */
const PROGRAM = { nothing: { bytes: 0, ms: 0 }, app: { bytes: 3_000_000, ms: 2000 }, runtime: { bytes: 42_000_000, ms: 8000 } }
/** Its holders then double in rounds. The hosts' links may be as slow as this machine's or far quicker, so a round counts as this share. */
const ROUND_SHARE = 0.5
/** The time of a relayed delivery, in copies of its bytes. */
const RELAYED_COPIES = 1.15
/** An agent reuses the unchanged chunks of an older file. Nothing tells how many there are, so half of them are assumed. */
const REUSED_SHARE = 0.5
/** The direct way's blocks are smaller than chunks, and it unpacks gzip. So this share of a compared file is assumed to travel. */
const CHANGED_BLOCKS_SHARE = 0.25
/** A difference is assumed to have this share of the changed files, and to be made at this rate. */
const DIFFERENCE = { share: 0.1, rate: 20_000 }
/** A version that was kept to save bytes has no rate, and its link counts as 1 Mbit/s. */
const METERED_RATE = 125
/**
 * The share of the direct way's time that the relayed way may take. A short delivery has to gain clearly, since the figures are rough. A
 * long one may lose a little, because the program travels only once in a host's life.
 */
const ALLOWED_SHARE = { short: 0.7, long: 1.2, longFromMs: 15_000 }
/** Once one host is relayed, so are those that lack at least this share of its bytes. */
const JOINING_SHARE = 0.1

interface Need {
  /** The bytes that the relayed way would send. */
  relayedBytes: number
  /** The time in which it would make a difference. */
  readonly makingMs: number
  readonly forgoneMs: number
  leftBytes: number
  comparableBytes: number
  /** Of its last telling batch beside other hosts. */
  rate: number | undefined
  wireRate: number
}

export class WayChoice {
  readonly #maxRate: number
  readonly #leftMs: () => number
  readonly #needs = new Map<string, Need>()
  /** The hosts that have neither a plan nor a way yet. */
  readonly #unplanned: Set<string>
  #loneRate: number | undefined
  /** The rate at which a kept version has left this machine, for all hosts together. */
  #keptRate: number | undefined
  #wireShare = 1
  #program = PROGRAM.nothing
  /** The most time that relaying would have saved in this delivery, had the hosts had the program. */
  #forgoneMs = 0
  /** The highest rate of all hosts together. It shows the link's limit once a batch has been telling. */
  #bestWireRate = 0
  #isMeasured = false
  /** The bytes that the first host lacked when it changed its way. */
  #relayedBytes = 0

  /** `rateBytesPerSec` is the limit of `--rate`, and `leftMs` gives the rest of `--timeout`. Each is 0 without a limit. */
  constructor(hosts: readonly string[], rateBytesPerSec: number, leftMs: () => number = () => 0) {
    this.#leftMs = leftMs
    this.#unplanned = new Set(hosts)
    this.#maxRate = rateBytesPerSec / 1000 || FASTEST_RATE
  }

  /** The level that saves most time; 0 for no compression. */
  get gzipLevel(): number {
    const rate = this.#wireRate
    return GZIP_LEVELS.find(({ maxRate }) => rate < maxRate)?.level ?? 0
  }

  /** Bytes per second, if the link has proved so slow that the next version should be a difference. */
  get slowRate(): number | undefined {
    const bytesPerSec = Math.ceil(1000 * this.#bestWireRate)
    return this.#isMeasured && bytesPerSec < QUICK_BYTES_PER_SEC ? bytesPerSec : undefined
  }

  get #wireRate(): number {
    return this.#needs.values().reduce((sum, { wireRate }) => sum + wireRate, 0)
  }

  /** The time that the program would have saved a host, with this delivery. */
  forgoneMsOf(host: string): number {
    return this.#forgoneMs > 0 ? this.#forgoneMs + (this.#needs.get(host)?.forgoneMs ?? 0) : 0
  }

  /** `keptBytesPerSec` is set if this machine has kept the host's version. It is the rate at which that version went there, or 0. */
  planned(host: string, { bytes, similarBytes, ...need }: HostNeed, keptBytesPerSec?: number): void {
    const isKept = keptBytesPerSec !== undefined
    // Measuring the link anew would cost more bytes than the difference has.
    if (isKept) this.#loneRate ??= this.#keptRate = keptBytesPerSec / 1000 || METERED_RATE
    const relayedBytes = isKept ? DIFFERENCE.share * bytes : bytes - REUSED_SHARE * similarBytes
    this.#unplanned.delete(host)
    this.#needs.set(host, { ...need, relayedBytes, makingMs: isKept ? bytes / DIFFERENCE.rate : 0, rate: undefined, wireRate: 0 })
  }

  /** `isAlone` says that no other host was sent anything meanwhile. */
  sent(
    host: string,
    { bytes, wireBytes, ms, isTelling, comparableBytes, comparedAtRate, unlikeBytes = 0 }: SentBatch,
    isAlone: boolean,
  ): void {
    const need = this.#needs.get(host)
    if (need === undefined) return
    need.leftBytes -= bytes
    need.comparableBytes = comparableBytes ?? need.comparableBytes
    need.relayedBytes += REUSED_SHARE * unlikeBytes
    need.wireRate = wireBytes / ms
    this.#bestWireRate = Math.max(this.#bestWireRate, this.#wireRate)
    // A comparison ends the lone start, so its rough rate has to do.
    if (isAlone && comparedAtRate !== undefined && comparedAtRate > 0) this.#loneRate ??= comparedAtRate
    if (!isTelling || bytes === 0) return
    this.#isMeasured = true
    this.#wireShare = Math.min(1, wireBytes / bytes)
    if (isAlone) this.#loneRate = bytes / ms
    else need.rate = bytes / ms
  }

  /** A host has no part in the choice any more: it has ended, or has only one way. */
  forget(host: string): void {
    this.#unplanned.delete(host)
    this.#needs.delete(host)
  }

  noteLack(lack: ProgramLack): void {
    if (PROGRAM[lack].bytes > this.#program.bytes) this.#program = PROGRAM[lack]
  }

  /** Once a host has changed its way, the start of the relayed way is paid for. */
  noteRelaying(host: string): void {
    this.#relayedBytes ||= this.#needs.get(host)?.leftBytes ?? 0
  }

  /** Whether a host with bytes left should take the relayed way. If only the price of the program speaks against it, the loss is noted. */
  isRelayBetter(host: string): boolean {
    const open = [...this.#needs.values()].filter(({ leftBytes }) => leftBytes > 0)
    const own = this.#needs.get(host)
    if (own === undefined || own.leftBytes === 0) return false
    // A host that lacks far less than the relayed ones is done before their agents have started.
    if (this.#relayedBytes > 0) return own.leftBytes > JOINING_SHARE * this.#relayedBytes
    const rates = open.flatMap(({ rate }) => rate ?? [])
    const hostRate = rates.length > 0 ? mean(rates) : (this.#loneRate ?? Infinity)
    const sharedRate = (rates.length === 0 ? this.#keptRate : undefined) ?? hostRate * open.length
    const totalRate = Math.min(this.#maxRate, Math.max(this.#loneRate ?? 0, sharedRate))
    const copyRate = this.#loneRate === undefined ? totalRate : Math.min(totalRate, Math.max(this.#loneRate, hostRate))
    const hosts = open.length + this.#unplanned.size
    const directMs = mean(open.map((need) => directMsOf(need, totalRate / hosts)))
    const copyBytes = Math.max(...open.map(({ relayedBytes }) => relayedBytes))
    const makingMs = Math.max(...open.map((need) => need.makingMs))
    const programBytes = this.#program.bytes * (1 + ROUND_SHARE * Math.log2(hosts))
    const programMs = this.#program.ms + programBytes / (copyRate * this.#wireShare)
    // The program's journey does not resume, so a job that repeats its command would never get past it.
    if (startMsOf(hosts) + programMs > (this.#leftMs() || Infinity)) return false
    const relayedMs = startMsOf(hosts) + makingMs + (RELAYED_COPIES * copyBytes) / copyRate
    const allowedMs = directMs * (directMs < ALLOWED_SHARE.longFromMs ? ALLOWED_SHARE.short : ALLOWED_SHARE.long)
    if (relayedMs > allowedMs) return false
    if (programMs > 0) this.#forgoneMs = Math.max(this.#forgoneMs, directMs - relayedMs)
    const earlierMs = mean(open.map(({ forgoneMs }) => forgoneMs))
    return relayedMs + programMs <= Math.max(allowedMs, earlierMs > 0 ? directMs + earlierMs : 0)
  }
}

/** The time of a host's remaining bytes at its share of the rate, with changed blocks if they are quicker. */
function directMsOf({ leftBytes, comparableBytes }: Need, rate: number): number {
  const compared = Math.min(leftBytes, comparableBytes)
  const comparingMs = COMPARING.ms + compared / COMPARING.rate + (CHANGED_BLOCKS_SHARE * compared) / rate
  return (leftBytes - compared) / rate + Math.min(compared / rate, comparingMs)
}

function startMsOf(hosts: number): number {
  const first = Math.min(hosts, START_MS.firstHosts)
  return START_MS.fixed + START_MS.firstHost * first + START_MS.laterHost * (hosts - first)
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0) / numbers.length
}
