/**
 * The hosts that the rows share. h0 is the seed and has the sources, h1 to h3 receive, and h4 has no agent. All run sshd, and all files are
 * in memory.
 */
import { once } from 'node:events'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { SshHosts } from '../../dist/test/testbed/testing/ssh-hosts.js'
import { addressesOfHosts, listening, onHost, prefix, startAgents, stop, within } from '../bed.mjs'
import { REGISTRY_PORT } from '../images/registry.mjs'
import { remote } from '../remote.mjs'
import { executable, polycast } from '../subject.mjs'
import { touchMemory } from '../touched-memory.mjs'
import { nginxCommand, PORT } from '../wire/servers.mjs'
import { secondsOf } from './results.mjs'

export const RECEIVERS = [1, 2, 3]
export const MEMBERS = [0, ...RECEIVERS]
export const OUTSIDER = 4
export const CACHE = '127.0.0.1:7951'
export const PLAY_PORT = 7950
const SCRIPT_LIMIT_MS = 30_000
/** Copies below this size together are too small for untouched memory to matter. */
const MIN_TOUCHED_BYTES = 30e6

export class Fleet {
  /** The processes of the current row. */
  processes = []

  /** The hosts go down when this process ends. */
  static async up() {
    const fleet = new Fleet()
    try {
      await fleet.#start()
    } catch (error) {
      fleet.down()
      throw error
    }
    return fleet
  }

  #takeDown

  down() {
    this.#takeDown?.()
    this.#takeDown = undefined
  }

  async #start() {
    process.env.TMPDIR = '/dev/shm'
    process.once('exit', () => this.down())
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(130))
    const hosts = [...RECEIVERS, OUTSIDER].map(() => ({ sshdOptions: ['Subsystem sftp internal-sftp'] }))
    this.hosts = await SshHosts.up({ after: (end) => (this.#takeDown = end) }, { prefix, executable, hosts })
    this.directory = this.hosts.directory
    // The rsync daemon serves a folder of this name.
    this.sources = join(this.directory, 'tree')
    for (const folder of [this.sources, ...MEMBERS.map((k) => this.home(k))]) mkdirSync(folder)
    this.clients = MEMBERS.map((k) => remote(k, new URL('on-host.mjs', import.meta.url), []))
    this.packageIndex = await this.clients[0].call('startPackageIndex')
    // Serf and Polycast share this handler. It notes an event's payload in the member's home, and answers a query with its payload.
    this.handler = join(this.directory, 'handler')
    const heard = `${this.directory}/home-\${SERF_SELF_NAME:-$POLYCAST_SELF_NAME}/heard`
    writeFileSync(this.handler, `#!/bin/sh\nread -r line; echo "$line" >>"${heard}"; echo "$line"\n`, { mode: 0o755 })
    this.registry = `${this.address(0)}:${REGISTRY_PORT}`
    const flags = [
      ...[`mirror-registry ${this.registry}`, `mirror-insecure ${this.registry}`, `cache-bind ${CACHE}`],
      ...[`cache files=http://${this.address(0)}:${PORT}`, `cache pypi=${this.packageIndex}`],
      ...[`play-bind 0.0.0.0:${PLAY_PORT}`, 'play-streams *', `event-handler user,query=${this.handler}`],
    ]
    const place = { n: RECEIVERS.length, addresses: addressesOfHosts(), directory: this.directory }
    await startAgents({ ...place, agents: [], flags, httpBind: '0.0.0.0' })
    for (const client of this.clients) await client.call('useToken', process.env.POLYCAST_TOKEN)
  }

  address(k) {
    return this.hosts.lan.address(k)
  }

  /** The working folder of a host's scripts. The peers write their copies there. */
  home(k) {
    return join(this.directory, `home-h${k}`)
  }

  /** The folder into which a host's agent delivers. */
  files(k) {
    return join(this.directory, `h${k}`, 'files')
  }

  /** Starts a program that ends with the row. */
  start(k, argv, options = { stdio: 'ignore' }) {
    const child = onHost(k, argv, options)
    this.processes.push({ child })
    return child
  }

  /** Runs a script on a host, and gives its output. It can call `polycast`, and must succeed. */
  async run(k, script, env = process.env) {
    const command = `polycast() { ${polycast.map((word) => `'${word}'`).join(' ')} "$@"; }\n${script}`
    const cwd = k === OUTSIDER ? this.sources : this.home(k)
    const child = this.start(k, ['sh', '-ec', command], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
    const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    const [output, complaints, [code]] = await within(SCRIPT_LIMIT_MS, `${script} did not end`, ended)
    if (code !== 0) throw new Error(`${script} ended with ${code} on h${k}: ${complaints}${output}`)
    return output
  }

  /** Runs a script on all receivers at once. */
  runOnReceivers(script) {
    return Promise.all(RECEIVERS.map((k) => this.run(k, script)))
  }

  /** Serves a file by nginx until the result is disposed. */
  async serve(k, source) {
    const address = `${this.address(k)}:${PORT}`
    const child = this.start(k, nginxCommand(source, this.directory, address))
    await listening(child, PORT)
    return { url: `http://${address}/${basename(source)}`, [Symbol.asyncDispose]: () => stop({ child }) }
  }

  /** The seconds of some work that writes `bytes` on each receiver. */
  time(bytes, work) {
    if (RECEIVERS.length * bytes >= MIN_TOUCHED_BYTES) touchMemory(this.directory, RECEIVERS.length * bytes)
    return secondsOf(work)
  }

  /**
   * Gives one side of a comparison. It times `work`, and then throws unless the source, a file or a directory, equals the copy of each
   * host. `copyAt` gives that copy's path.
   */
  copying({ source, bytes, hosts = RECEIVERS }, copyAt, work) {
    return async () => {
      const seconds = await this.time(bytes, work)
      await Promise.all(hosts.map((k) => this.run(k, `diff -rq ${source} ${copyAt(k)}`)))
      return seconds
    }
  }

  /** Frees the memory of the sources, the copies and the agents' contents. */
  async clear() {
    await Promise.all(this.clients.map((client) => client.call('removeContents')))
    const folders = [
      this.sources,
      ...MEMBERS.flatMap((k) => [this.home(k), this.files(k)]),
      ...RECEIVERS.map((k) => this.hosts.at(k, '/srv')),
    ]
    for (const folder of folders) {
      mkdirSync(folder, { recursive: true })
      for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true })
    }
  }

  /** Ends the processes of a row, and removes its files. */
  async tidy() {
    await Promise.all(this.processes.splice(0).map(stop))
    await this.clear()
  }
}
