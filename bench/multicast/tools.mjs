/**
 * The tools that bring one file from h0 to h1..hN. Each has the steps of `Peer` (bench/peers/peer.mjs). Polycast's `deliver` also gives
 * the bytes that each receiver got by multicast, how often the sender expelled a receiver, by reason, and its choices of the way.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { before, cpuOf, readyOrder, round, startAgents, stop, warmUp } from '../bed.mjs'
import { SHARE, Udpcast, Uftp, UftpTfmcc } from '../peers/multicast-peers.mjs'
import { Peer } from '../peers/peer.mjs'
import { Libtorrent } from '../peers/tcp-peers.mjs'

/** Real agents, and a delivery ordered over the API of the one at h0. A receipt is the receiver's word for a verified file at its place. */
class Polycast {
  static needs = []
  agents = []
  expelled = {}
  choices = []

  constructor(run) {
    this.run = run
  }

  async prepare() {
    const { n, addresses, directory, source, mode, flags, isWarm } = this.run
    const wanted = mode === undefined ? flags : [...flags, `multicast-mode ${mode}`, 'multicast-use always']
    await startAgents({ n, addresses, directory, flags: wanted, agents: this.agents, onOriginLog: (line) => this.count(line) })
    this.order = await readyOrder(source)
    if (isWarm) warmUp(directory)
    this.used = this.agents.map(({ child }) => cpuOf(child.pid))
  }

  count(line) {
    if (line.includes('this node chose'))
      this.choices.push(`${round((performance.now() - this.begunAt) / 1000)} s: ${JSON.parse(line).msg}`)
    if (!line.includes('a receiver was expelled')) return
    const { reason } = JSON.parse(line)
    this.expelled[reason] = (this.expelled[reason] ?? 0) + 1
  }

  async deliver() {
    this.expelled = {}
    this.choices = []
    this.begunAt = performance.now()
    const result = await before(this.run.limitMs, this.order.go())
    const done = (result?.receipts ?? []).filter(({ status }) => status === 'done')
    const failed = (result?.receipts ?? []).filter(({ status }) => status !== 'done')
    return {
      times: new Map(done.map(({ member, seconds }) => [member, seconds])),
      usedBytes: new Map(done.map(({ member, multicastBytes = 0 }) => [member, multicastBytes])),
      expelled: { ...this.expelled },
      choices: [...this.choices],
      errors: result === undefined ? ['timeout'] : failed.map(({ error, status }) => error?.code ?? status),
    }
  }

  /** Seconds of CPU: of the sender, and of each receiver that still runs. */
  cpu() {
    const [sender, ...receivers] = this.agents.map(({ child }, k) => (cpuOf(child.pid) ?? Number.NaN) - this.used[k])
    return { sender, receivers }
  }

  copy(host) {
    return join(this.run.directory, host, 'files/payload.bin')
  }

  async end() {
    await Promise.all([...this.agents, ...(this.order === undefined ? [] : [this.order])].map((one) => stop(one)))
  }
}

/** The exported library, with the driver of library.mjs and no agent. Like uftp, it is told the rate and does not encrypt. */
class Library extends Peer {
  static needs = []
  static #driver = [process.execPath, join(import.meta.dirname, 'library.mjs')]

  async prepare() {
    const { receivers, addresses } = this.run
    for (const [i, host] of receivers.entries()) {
      this.place(host)
      const files = [this.copy(host), this.script, this.done(host)]
      this.start(i + 1, 'receiver', [...Library.#driver, 'receive', addresses.get(host), addresses.get('h0'), host, ...files])
    }
    await sleep(1000)
  }

  send() {
    const { receivers, addresses, source, bitsPerSec } = this.run
    const bytesPerSec = String(((bitsPerSec || 2e9) * SHARE) / 8)
    return this.start(0, 'sender', [...Library.#driver, 'send', addresses.get('h0'), source, bytesPerSec, ...receivers])
  }
}

export const TOOLS = { polycast: Polycast, library: Library, uftp: Uftp, 'uftp-tfmcc': UftpTfmcc, udpcast: Udpcast, libtorrent: Libtorrent }
