/**
 * The part that all other tools share when a bench measures them beside Polycast. A tool brings one file from h0 to h1..hN in three steps:
 *
 * - `prepare` starts the programs that wait on the hosts. Each tool has its own.
 * - `deliver` is the measured step. It calls the tool's `send`, and resolves when every receiver has hashed its copy or the time is over.
 *   If `send` gives a program, the end of that program ends the run too.
 * - `end` ends all processes, by their ids.
 */
import { existsSync, mkdirSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { before, cpuOf, memoryOf, onHost } from '../bed.mjs'

const POLL_MS = 10
const KILL_AFTER_MS = 3000

/** The programs of a tool that are not installed. A name without a slash is looked for on the PATH. */
export function missingPrograms({ needs }) {
  const folders = (process.env.PATH ?? '').split(':')
  return needs.filter((name) => !folders.some((folder) => existsSync(resolve(folder, name))))
}

/**
 * One run of a tool. `run` has `n`, the names of the `receivers`, `addresses` by host, a `directory`, the `source` file, `bitsPerSec`,
 * `mtu`, `limitMs`, and the `hashCommand` with which a receiver hashes its copy. BitTorrent takes pieces of 2^`piecePower` bytes, if given.
 * With `awaited`, the run waits only for these receivers.
 */
export class Peer {
  children = []

  constructor(run) {
    this.run = run
    this.results = join(run.directory, 'results')
    mkdirSync(this.results, { recursive: true })
    this.script = join(run.directory, 'verify.sh')
    // Renamed when it is whole, so that a reader sees all or nothing.
    const line = `${run.hashCommand} "$1" >"$2.new" && mv "$2.new" "$2"`
    writeFileSync(this.script, `#!/bin/sh\n${line}\n`, { mode: 0o755 })
  }

  /** Starts a program in a process group of its own, with its CPU written to a file when it ends by itself. */
  start(k, role, argv, env = {}) {
    const file = join(this.results, `h${k}.${role}`)
    const timed = `TIMEFORMAT='%U %S'; { time "$@" >"$0.log" 2>&1; } 2>"$0.cpu"`
    const child = onHost(k, ['bash', '-c', timed, file, ...argv], { stdio: 'ignore', detached: true, env: { ...process.env, ...env } })
    const one = { k, role, child, file, cpuBefore: 0, ended: new Promise((done) => child.once('exit', done)) }
    this.children.push(one)
    return one
  }

  /** The file whose time of change says when a receiver was done. */
  done(host) {
    return join(this.results, `${host}.done`)
  }

  copy(host) {
    return join(this.run.directory, host, 'payload.bin')
  }

  place(host) {
    mkdirSync(join(this.run.directory, host), { recursive: true })
    return join(this.run.directory, host)
  }

  /** Gives the seconds of each awaited receiver that has the file, and an error for each of the others. */
  async deliver() {
    const { receivers, awaited = receivers } = this.run
    for (const one of this.children) one.cpuBefore = cpuOfProgram(one)
    const begunAtMs = Date.now()
    const sender = this.send()
    let senderEndedAtMs
    sender?.ended.then(() => (senderEndedAtMs = Date.now()))
    const missing = () => awaited.filter((host) => !existsSync(this.done(host)))
    for (;;) {
      const overdueMs = Date.now() - begunAtMs - this.run.limitMs
      // A sender that has ended has given up on the receivers that are left. The others may still be hashing.
      const isOver = senderEndedAtMs !== undefined && Date.now() - senderEndedAtMs > KILL_AFTER_MS
      if (missing().length === 0 || overdueMs > 0 || isOver) break
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
    const late = missing()
    const there = awaited.filter((host) => !late.includes(host))
    if (there.length === receivers.length) await before(KILL_AFTER_MS, sender?.ended)
    return {
      times: new Map(there.map((host) => [host, (statSync(this.done(host)).ctimeMs - begunAtMs) / 1000])),
      errors: late.map(() => (senderEndedAtMs === undefined ? 'timeout' : 'given up by the sender')),
    }
  }

  /** Seconds of CPU of the sender and of each receiver. */
  cpu() {
    const used = this.children.map((one) => ({ ...one, seconds: cpuOfProgram(one) - one.cpuBefore }))
    return {
      sender: used.find(({ role }) => role === 'sender')?.seconds ?? Number.NaN,
      receivers: used.filter(({ role }) => role === 'receiver').map(({ seconds }) => seconds),
    }
  }

  /** The highest peak of resident memory of a receiver's program that still runs, and its anonymous part, in bytes. */
  memory() {
    const pids = this.children.filter(({ role }) => role === 'receiver').flatMap(({ child }) => processesOfGroup(child.pid))
    const peaks = pids.map((pid) => memoryOf(pid))
    return { rss: Math.max(0, ...peaks.map(({ rss }) => rss)), anon: Math.max(0, ...peaks.map(({ anon }) => anon)) }
  }

  /** Sends a signal to the tool's programs on a host. */
  signal(host, signal) {
    for (const { k, child } of this.children) if (`h${k}` === host) signalGroup(child, signal)
  }

  async end() {
    for (const { child } of this.children) signalGroup(child, 'SIGTERM')
    await before(KILL_AFTER_MS, Promise.all(this.children.map(({ ended }) => ended)))
    for (const { child } of this.children) signalGroup(child, 'SIGKILL')
  }
}

function cpuOfProgram({ file, child }) {
  return cpuOfEnded(file) ?? processesOfGroup(child.pid).reduce((sum, pid) => sum + (cpuOf(pid) ?? 0), 0)
}

function cpuOfEnded(file) {
  if (!existsSync(`${file}.cpu`)) return undefined
  const [user, system] = readFileSync(`${file}.cpu`, 'utf8').trim().split(/\s+/).map(Number)
  return system === undefined ? undefined : user + system
}

function processesOfGroup(pgid) {
  const groupOf = (pid) => {
    try {
      return Number(readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ')[2])
    } catch {
      // The process has just ended.
      return undefined
    }
  }
  return readdirSync('/proc').filter((name) => /^\d+$/.test(name) && groupOf(name) === pgid)
}

function signalGroup(child, signal) {
  if (child.pid === undefined) return
  try {
    process.kill(-child.pid, signal)
  } catch {
    // The whole group has ended.
  }
}
