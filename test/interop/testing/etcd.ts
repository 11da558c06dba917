/**
 * A real etcd (Debian's package etcd-server) on a loopback address of its own. It ends with the test, and its data is removed.
 *
 * Where `etcd` is not installed, tests that need it are skipped by `etcdMissing`; its tier installs it on Debian as root.
 */
import assert from 'node:assert/strict'
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { formatAddress } from '#src/system/network/addresses.js'
import { nextAddress, until } from '../../testing/cluster.ts'

const isInstalled = (process.env['PATH'] ?? '').split(':').some((folder) => existsSync(path.join(folder, 'etcd')))
/** Why these tests do not run, or false. */
export const etcdMissing: string | false = isInstalled
  ? false
  : 'NOT RUN: the command etcd is missing (Debian package etcd-server; its tier installs it as root in containers)'

export interface EtcdStart {
  /** Further flags of `etcd`. */
  readonly flags?: readonly string[]
  /** By default one that nobody else has. */
  readonly host?: string
  /** Clients speak TLS; the flags name the certificate. */
  readonly isTls?: boolean
}

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** One etcd, over all its starts: a restarted one has the same data and ports. */
export class Etcd {
  readonly host: string
  readonly port: number
  /** The value for `--catalog`. */
  readonly url: string
  readonly #args: readonly string[]
  #process: ChildProcess | undefined
  #ended: Promise<unknown> = Promise.resolve()

  private constructor(directory: string, host: string, [port = 0, peerPort]: number[], { flags = [], isTls = false }: EtcdStart) {
    const [client, peer] = [`${isTls ? 'https' : 'http'}://${host}:${port}`, `http://${host}:${peerPort}`]
    this.host = host
    this.port = port
    this.url = `${isTls ? 'etcds' : 'etcd'}://${formatAddress(host, port)}`
    this.#args = [
      ...['--data-dir', directory, '--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', `default=${peer}`],
      // It elects itself sooner, and checks passwords faster.
      ...['--heartbeat-interval', '20', '--election-timeout', '100', '--bcrypt-cost', '4'],
      ...flags,
    ]
  }

  /** Starts one and waits until it serves. */
  static async open(t: TestContext, options: EtcdStart = {}): Promise<Etcd> {
    const { host = nextAddress() } = options
    const directory = await mkdtemp(path.join(tmpdir(), 'polycast-etcd-'))
    const etcd = new Etcd(directory, host, await freePorts(host, 2), options)
    t.after(async () => {
      await etcd.kill()
      await rm(directory, { recursive: true, force: true })
    })
    await etcd.start()
    return etcd
  }

  /** Starts it again after `kill`. */
  async start(): Promise<void> {
    const child = spawn('etcd', this.#args, { stdio: ['ignore', 'ignore', 'pipe'] })
    let log = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => (log = (log + text).slice(-20_000)))
    running.add(child)
    this.#process = child
    this.#ended = once(child, 'close').finally(() => running.delete(child))
    await until('etcd serves', () => {
      assert.equal(child.exitCode, null, log)
      return /serving (insecure )?client (requests|traffic)/.test(log)
    })
  }

  /** kill -9. */
  async kill(): Promise<void> {
    this.#process?.kill('SIGKILL')
    await this.#ended
  }

  /** A request to its gateway below /v3, without TLS. It must succeed. */
  async post<T>(route: string, body: object, token?: string): Promise<T> {
    const headers = token === undefined ? {} : { authorization: token }
    const response = await fetch(`http://${this.host}:${this.port}/v3/${route}`, { method: 'POST', headers, body: JSON.stringify(body) })
    const text = await response.text()
    assert.equal(response.status, 200, text)
    return JSON.parse(text) as T
  }
}

async function freePorts(host: string, count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, host))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}
