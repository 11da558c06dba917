/** Tracks the two tables that describe a transport stream: the PAT and the first programme's PMT (ISO/IEC 13818-1 §2.4.4). */
import { concatBytes, copyBytes } from '../lib/bytes.ts'
import { isUnitStart, isVideo, payloadOf, pidAt } from './ts-packets.ts'

const PAT_PID = 0
const PMT_TABLE = 2
const CRC_BYTES = 4
/** A section has at most 1,024 bytes. */
const MAX_SECTION_PACKETS = 8

/** One of a programme's elementary streams. */
export interface Track {
  readonly pid: number
  readonly streamType: number
}

export class TsTables {
  /** The track whose frames decide the cuts: the first video track, else the first track. */
  lead: Track | undefined
  #pmtPid = -1
  /** For PAT and PMT: the packets of the last complete table, and those of the table being received. */
  readonly #whole: [Uint8Array[], Uint8Array[]] = [[], []]
  readonly #begun: [Uint8Array[], Uint8Array[]] = [[], []]

  has(pid: number): boolean {
    return pid === PAT_PID || pid === this.#pmtPid
  }

  /** The packets of the latest complete PAT and PMT. */
  packets(): Uint8Array {
    return concatBytes(this.#whole.flat())
  }

  /** Takes a packet of the PAT or the PMT. */
  add(packet: Uint8Array): void {
    const table = pidAt(packet, 1) === PAT_PID ? 0 : 1
    if (isUnitStart(packet, 0)) this.#begun[table] = []
    else if (this.#begun[table].length === 0 || this.#begun[table].length >= MAX_SECTION_PACKETS) return
    this.#begun[table].push(copyBytes(packet))
    const payload = concatBytes(this.#begun[table].map(payloadOf))
    const section = payload.subarray(1 + (payload[0] ?? 0))
    const end = 3 + lengthAt(section, 1)
    if (section.length < end || end < 12 || (table === 1 && section[0] !== PMT_TABLE)) return
    this.#whole[table] = this.#begun[table].splice(0)
    if (table === 0) this.#readPat(section.subarray(0, end - CRC_BYTES))
    else this.#readPmt(section.subarray(0, end - CRC_BYTES))
  }

  #readPat(section: Uint8Array): void {
    for (let at = 8; at + 4 <= section.length; at += 4) {
      // Programme 0 names the network's table.
      if (section[at] === 0 && section[at + 1] === 0) continue
      this.#pmtPid = pidAt(section, at + 2)
      return
    }
  }

  #readPmt(section: Uint8Array): void {
    const tracks: Track[] = []
    for (let at = 12 + lengthAt(section, 10); at + 5 <= section.length; at += 5 + lengthAt(section, at + 3))
      tracks.push({ streamType: section[at]!, pid: pidAt(section, at + 1) })
    this.lead = tracks.find(({ streamType }) => isVideo(streamType)) ?? tracks[0]
  }
}

function lengthAt(section: Uint8Array, at: number): number {
  return (((section[at] ?? 0) & 15) << 8) | (section[at + 1] ?? 0)
}
