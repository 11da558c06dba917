/**
 * Chooses between the direct and the relayed way (docs/specs/23-ssh.md §9). Every host begins directly, so the rates are measured on bytes
 * that have to travel anyway. After each batch, the rest of the direct way is compared with all of the relayed one.
 *
 * Two rates are needed. If this machine's link is the limit, one host alone gets as much as all together, and relaying pays. If each host's
 * own link is the limit, it does not. So the first host of a large delivery sends alone for a moment.
 */
import type { HostNeed } from '../direct/direct-delivery.ts'
import type { SentBatch } from '../direct/direct-transfer.ts'

/** Until a rate is measured, the link counts as 10 Gbit/s. All rates here are in bytes per millisecond. */
const FASTEST_RATE = 1_250_000
/** Above this rate, gzip takes more time than it saves. */
const MAX_COMPRESSED_RATE = 40_000
/** The start of the agents. The first hosts cost more each, because their starts overlap little. */
const START_MS = { fixed: 1500, firstHost: 400, firstHosts: 10, laterHost: 30 }
/** The program leaves this machine about twice, and has to be packed and unpacked. */
const PROGRAM = { bytes: 80_000_000, ms: 8000 }
/** The time of a relayed delivery, in copies of its bytes. */
const RELAYED_COPIES = 1.15
/** An agent reuses the unchanged chunks of an older file. Nothing tells how many there are, so half of them are assumed. */
const REUSED_SHARE = 0.5
/** A difference is assumed to have this share of the changed files, and to be made at this rate. */
const DIFFERENCE = { share: 0.1, rate: 20_000 }
/** A version that was kept to save bytes has no rate, and its link counts as 1 Mbit/s. */
const METERED_RATE = 125
/**
 * The share of the direct way's time that the relayed way may take. A short delivery has to gain clearly, since the figures are rough. A
 * long one may lose a little: it then resumes after any break, and the program travels only once in a host's life.
 */
const ALLOWED_SHARE = { short: 0.7, long: 1.2, longFromMs: 15_000 }
/** Once one host is relayed, so are those that lack at least this share of its bytes. */
const JOINING_SHARE = 0.1

interface Need {
  /** The bytes that the relayed way would send. */
  readonly relayedBytes: number
  /** The time in which it would make a difference. */
  readonly makingMs: number
  leftBytes: number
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
  #wireShare = 1
  #lacksProgram = false
  /** The bytes that the first host lacked when it changed its way. */
  #relayedBytes = 0

  /** `rateBytesPerSec` is the limit of `--rate`, and `leftMs` gives the rest of `--timeout`. Each is 0 without a limit. */
  constructor(hosts: readonly string[], rateBytesPerSec: number, leftMs: () => number = () => 0) {
    this.#leftMs = leftMs
    this.#unplanned = new Set(hosts)
    this.#maxRate = rateBytesPerSec / 1000 || FASTEST_RATE
  }

  /** Whether compression would save time. */
  get mayCompress(): boolean {
    return [...this.#needs.values()].reduce((sum, { wireRate }) => sum + wireRate, 0) < MAX_COMPRESSED_RATE
  }

  /** `keptBytesPerSec` is set if this machine has kept the host's version. It is the rate at which that version went there, or 0. */
  planned(host: string, { bytes, similarBytes, leftBytes }: HostNeed, keptBytesPerSec?: number): void {
    const isKept = keptBytesPerSec !== undefined
    // Measuring the link anew would cost more bytes than the difference has.
    if (isKept) this.#loneRate ??= keptBytesPerSec / 1000 || METERED_RATE
    const relayedBytes = isKept ? DIFFERENCE.share * bytes : bytes - REUSED_SHARE * similarBytes
    this.#unplanned.delete(host)
    this.#needs.set(host, { relayedBytes, makingMs: isKept ? bytes / DIFFERENCE.rate : 0, leftBytes, rate: undefined, wireRate: 0 })
  }

  /** `isAlone` says that no other host was sent anything meanwhile. */
  sent(host: string, { bytes, wireBytes, ms, isTelling }: SentBatch, isAlone: boolean): void {
    const need = this.#needs.get(host)
    if (need === undefined) return
    need.leftBytes -= bytes
    need.wireRate = wireBytes / ms
    if (!isTelling || bytes === 0) return
    this.#wireShare = Math.min(1, wireBytes / bytes)
    if (isAlone) this.#loneRate = bytes / ms
    else need.rate = bytes / ms
  }

  /** A host has no part in the choice any more: it has ended, or has only one way. */
  forget(host: string): void {
    this.#unplanned.delete(host)
    this.#needs.delete(host)
  }

  noteLackOfProgram(): void {
    this.#lacksProgram = true
  }

  /** Once a host has changed its way, the start of the relayed way is paid for. */
  noteRelaying(host: string): void {
    this.#relayedBytes ||= this.#needs.get(host)?.leftBytes ?? 0
  }

  /** Whether a host with bytes left should take the relayed way. */
  isRelayBetter(host: string): boolean {
    const open = [...this.#needs.values()].filter(({ leftBytes }) => leftBytes > 0)
    const own = this.#needs.get(host)
    if (own === undefined || own.leftBytes === 0) return false
    // A host that lacks far less than the relayed ones is done before their agents have started.
    if (this.#relayedBytes > 0) return own.leftBytes > JOINING_SHARE * this.#relayedBytes
    const rates = open.flatMap(({ rate }) => rate ?? [])
    const hostRate = rates.length > 0 ? mean(rates) : (this.#loneRate ?? Infinity)
    const totalRate = Math.min(this.#maxRate, Math.max(this.#loneRate ?? 0, hostRate * open.length))
    const copyRate = this.#loneRate === undefined ? totalRate : Math.min(totalRate, Math.max(this.#loneRate, hostRate))
    const hosts = open.length + this.#unplanned.size
    const directMs = (hosts * mean(open.map(({ leftBytes }) => leftBytes))) / totalRate
    const copyBytes = Math.max(...open.map(({ relayedBytes }) => relayedBytes))
    const makingMs = Math.max(...open.map((need) => need.makingMs))
    const programMs = this.#lacksProgram ? PROGRAM.ms + PROGRAM.bytes / (copyRate * this.#wireShare) : 0
    // The program's journey does not resume, so a job that repeats its command would never get past it.
    if (startMsOf(hosts) + programMs > (this.#leftMs() || Infinity)) return false
    const relayedMs = startMsOf(hosts) + programMs + makingMs + (RELAYED_COPIES * copyBytes) / copyRate
    return relayedMs <= directMs * (directMs < ALLOWED_SHARE.longFromMs ? ALLOWED_SHARE.short : ALLOWED_SHARE.long)
  }
}

function startMsOf(hosts: number): number {
  const first = Math.min(hosts, START_MS.firstHosts)
  return START_MS.fixed + START_MS.firstHost * first + START_MS.laterHost * (hosts - first)
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0) / numbers.length
}
