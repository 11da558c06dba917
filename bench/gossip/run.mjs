/**
 * Measures how soon all members know of events, of a killed member and of a silent one, and the idle traffic and memory.
 * Agents of Polycast and of Serf are asked in the same way, by Serf's RPC, in a network namespace of their own. Prints one JSON line per
 * tool. See README.md.
 *
 *   node bench/gossip/run.mjs [--tool polycast|serf|both] [--nodes N] [--events E] [--kills K] [--idle SECONDS]
 *     [--silences S] [--stop SECONDS] [--loss PCT]
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { RpcClient } from '../../dist/agent/cluster/serf-rpc/testing/rpc-client.js'
import { memoryOf } from '../bed.mjs'
import { isSecured, polycast, secure, SUBJECT_OPTIONS } from '../subject.mjs'

const self = fileURLToPath(import.meta.url)
const SERF_KEY = randomBytes(32).toString('base64')
const PATIENCE_MS = 180_000

const { values } = parseArgs({
  options: {
    ...SUBJECT_OPTIONS,
    tool: { type: 'string', default: 'both' },
    nodes: { type: 'string', default: '64' },
    events: { type: 'string', default: '20' },
    kills: { type: 'string', default: '3' },
    silences: { type: 'string', default: '3' },
    idle: { type: 'string', default: '60' },
    stop: { type: 'string', default: '8' },
    loss: { type: 'string', default: '0' },
    inside: { type: 'boolean', default: false },
  },
})
if (!values.inside) {
  const script = 'ip link set lo up && exec "$0" "$@" --inside'
  const { status } = spawnSync('unshare', ['--net', 'sh', '-c', script, process.execPath, self, ...process.argv.slice(2)], {
    stdio: 'inherit',
  })
  process.exit(status ?? 1)
}

/** Times by name, which can be waited for. Polling for them would take a share of the processors from the agents. */
class Times extends Map {
  #waiting = new Map()

  set(name, at) {
    this.#waiting.get(name)?.(at)
    return super.set(name, at)
  }

  /** The time of a name, once it has one; undefined when it gets none in time. */
  async of(name, mostMs) {
    if (this.has(name)) return this.get(name)
    let timer
    const at = await new Promise((resolve) => {
      this.#waiting.set(name, resolve)
      timer = setTimeout(resolve, mostMs)
    })
    clearTimeout(timer)
    this.#waiting.delete(name)
    return at
  }
}

class Node {
  failures = new Times()
  heardAt = new Times()
  isDead = false
  isStopped = false

  constructor(tool, name, address, child) {
    Object.assign(this, { tool, name, address, child })
  }

  async open() {
    this.client = await this.#client()
  }

  async #client() {
    for (const endsAt = performance.now() + PATIENCE_MS; performance.now() < endsAt; await delay(100)) {
      const socket = connect(7373, this.address)
      const isOpen = await new Promise((resolve) => socket.once('connect', () => resolve(true)).once('error', () => resolve(false)))
      if (!isOpen) continue
      const client = new RpcClient(socket)
      await client.ask('handshake', { Version: 1 })
      if (this.tool === 'polycast' && isSecured) await client.ask('auth', { AuthKey: process.env.POLYCAST_TOKEN })
      return client
    }
    throw new Error(`${this.name} never answered`)
  }

  async alive() {
    const { reply } = await this.client.fetch('members-filtered', { Tags: {}, Status: 'alive', Name: '' })
    return reply.Members.length
  }

  send(name, payload) {
    return this.client.ask('event', { Name: name, Payload: payload, Coalesce: false })
  }

  /** Records events and failures as they are reported. Serf's failures come from its log, because its stream waits to batch them. */
  async listen() {
    const streams = await this.#client()
    void this.#events(streams, streams.send('stream', { Type: this.tool === 'serf' ? 'user' : 'user,member-failed' }))
    if (this.tool !== 'serf') return
    const monitor = await this.#client()
    void this.#lines(monitor, monitor.send('monitor', { LogLevel: 'INFO' }))
  }

  async #events(client, seq) {
    await client.next()
    for (;;) {
      const record = await client.record(seq).catch(() => 'closed')
      if (record === 'closed') return
      if (record.Event === 'user') this.heardAt.set(record.Name, performance.now())
      else for (const { Name } of record.Members) this.failures.set(Name, performance.now())
    }
  }

  async #lines(client, seq) {
    await client.next()
    for (;;) {
      const record = await client.record(seq).catch(() => 'closed')
      if (record === 'closed') return
      const name = /EventMemberFailed: (\S+)/.exec(record.Log)?.[1]
      if (name !== undefined) this.failures.set(name, performance.now())
    }
  }

  heard(name, mostMs) {
    return this.heardAt.of(name, mostMs)
  }

  failed(name, mostMs) {
    return this.failures.of(name, mostMs)
  }

  wronglyFailed(nodes) {
    return [...this.failures.keys()].filter((name) => nodes.some((node) => node.name === name && !node.isDead)).length
  }
}

const count = Number(values.nodes)
const lossShare = Number(values.loss) / 100
for (const tool of values.tool === 'both' ? ['serf', 'polycast'] : [values.tool]) {
  const directory = mkdtempSync('/dev/shm/polycast-bench-')
  const nodes = []
  try {
    console.log(JSON.stringify({ tool, nodes: count, loss: Number(values.loss), ...(await measure(tool, nodes, directory)) }))
  } finally {
    // The next tool's agents have the same addresses: nobody may answer there any more.
    await Promise.all(nodes.map(({ child }) => ended(child)))
    rmSync(directory, { recursive: true, force: true })
    if (lossShare > 0) spawnSync('nft', ['flush', 'ruleset'])
  }
}

async function measure(tool, nodes, directory) {
  if (tool === 'polycast') await secure(Array.from({ length: count }, (_, index) => memberOf(index, directory)))
  for (let index = 0; index < count; index++) {
    nodes.push(await start(tool, index, directory))
    // One after the other: the machine has fewer cores than nodes.
    if (index % 8 === 7) await delay(500)
  }
  const joinMs = await timed(() => everybody(nodes, (node) => node.alive().then((alive) => alive === count)))
  await delay(5000)
  const result = { join_s: seconds(joinMs) }
  const before = trafficBytes()
  const cpuBefore = cpuSeconds(nodes)
  await delay(Number(values.idle) * 1000)
  result.idle_bytes_per_node_s = Math.round((trafficBytes() - before) / count / Number(values.idle))
  result.idle_cpu_share_per_node = (cpuSeconds(nodes) - cpuBefore) / count / Number(values.idle)
  result.rss_mb = median(nodes.map(({ child }) => memoryOf(child.pid).now / 1e6))
  result.anon_mb = median(nodes.map(({ child }) => memoryOf(child.pid).anon / 1e6))
  for (const node of nodes) await node.listen()
  if (lossShare > 0) dropPackets(lossShare)
  result.event_ms = await events(nodes, Number(values.events))
  if (Number(values.stop) > 0) result.stopped = await stopped(nodes, Number(values.stop))
  result.kill_s = await losses(nodes, Number(values.kills), 'SIGKILL')
  result.silence_s = await losses(nodes, Number(values.silences), 'SIGSTOP')
  result.false_failures = nodes.filter(({ isDead }) => !isDead).reduce((sum, node) => sum + node.wronglyFailed(nodes), 0)
  return result
}

/** The time from the order at one node until the last node reports the event, ms. Events are sent one at a time. */
async function events(nodes, times) {
  const last = []
  let missing = 0
  for (let time = 0; time < times; time++) {
    const name = `e${time}`
    const heard = nodes.map((node) => node.heard(name, 30_000))
    const startedAt = performance.now()
    await nodes[(time * 7) % nodes.length].send(name, 'x'.repeat(100 - name.length))
    const at = await Promise.all(heard)
    missing += at.filter((one) => one === undefined).length
    last.push(Math.max(...at.map((one) => one ?? 0)) - startedAt)
    await delay(500)
  }
  return { median: Math.round(median(last)), worst: Math.round(Math.max(...last)), missing }
}

/**
 * The seconds from a signal to one agent until all others say that it has failed.
 * After SIGKILL its ports refuse connections. After SIGSTOP it answers nothing, like a machine without power.
 */
async function losses(nodes, times, signal) {
  const last = []
  for (let time = 0; time < times; time++) {
    const victim = nodes.findLast(({ isDead }) => !isDead)
    const startedAt = performance.now()
    victim.isDead = true
    victim.child.kill(signal)
    const others = nodes.filter(({ isDead }) => !isDead)
    const at = await Promise.all(others.map((node) => node.failed(victim.name, 60_000)))
    last.push(at.includes(undefined) ? 'not by all' : seconds(Math.max(...at) - startedAt))
    await delay(2000)
  }
  return last
}

/** How many others say that a member which stands still for a while has failed; it goes on afterwards. */
async function stopped(nodes, forSeconds) {
  const victim = nodes[Math.floor(nodes.length / 2)]
  victim.isStopped = true
  victim.child.kill('SIGSTOP')
  await delay(forSeconds * 1000)
  victim.child.kill('SIGCONT')
  await delay(10_000)
  const observers = nodes.filter((node) => node !== victim && node.failures.has(victim.name)).length
  await everybody(nodes, (node) => node.alive().then((alive) => alive === count))
  for (const node of nodes) node.failures.delete(victim.name)
  victim.isStopped = false
  return { seconds: forSeconds, observers }
}

// ---- one node ----

function memberOf(index, directory) {
  return { name: `n${index}`, address: `127.30.${Math.floor(index / 200)}.${1 + (index % 200)}`, folder: join(directory, `n${index}`) }
}

async function start(tool, index, directory) {
  const { name, address, folder } = memberOf(index, directory)
  const seed = memberOf(0, directory).address
  const rpc = `${address}:7373`
  const joining = index === 0 ? [] : tool === 'serf' ? [`-retry-join=${seed}`, '-retry-interval=1s'] : ['--join', seed]
  const [command, ...args] =
    tool === 'serf'
      ? ['serf', 'agent', `-node=${name}`, `-bind=${address}`, `-rpc-addr=${rpc}`, ...(isSecured ? [`-encrypt=${SERF_KEY}`] : [])]
      : [...polycast, 'agent', '--name', name, '--bind', address, '--data', folder, '--serf-rpc', rpc, '--log-level', 'warn']
  // Every agent sends events, which only seeds may by default.
  if (tool === 'polycast' && isSecured) args.push('--events-from', 'members')
  const child = spawn(command, [...args, ...joining], { stdio: 'ignore' })
  const node = new Node(tool, name, address, child)
  try {
    await node.open()
  } catch (error) {
    await ended(child)
    throw error
  }
  return node
}

async function ended(child) {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = new Promise((resolve) => child.once('exit', resolve))
  child.kill('SIGKILL')
  await exit
}

// ---- small things ----

async function everybody(nodes, condition) {
  const endsAt = performance.now() + PATIENCE_MS
  for (const node of nodes) {
    while (!(await condition(node))) {
      if (performance.now() > endsAt) throw new Error(`${node.name} does not see everybody`)
      await delay(200)
    }
  }
}

/** All that went over the namespace's only interface, with the headers. */
function trafficBytes() {
  const line = readFileSync('/proc/net/dev', 'utf8')
    .split('\n')
    .find((one) => one.trim().startsWith('lo:'))
  return Number(line.trim().split(/[\s:]+/)[1])
}

function cpuSeconds(nodes) {
  return nodes.reduce((sum, { child }) => {
    const fields = readFileSync(`/proc/${child.pid}/stat`, 'utf8')
      .replace(/^.*\) /, '')
      .split(' ')
    return sum + (Number(fields[11]) + Number(fields[12])) / 100
  }, 0)
}

/** Datagrams get lost, streams don't. */
function dropPackets(share) {
  const rule = [
    'table inet bench {',
    'chain in {',
    'type filter hook input priority 0',
    `meta l4proto udp numgen random mod 1000 < ${Math.round(share * 1000)} drop`,
    '}',
    '}',
  ].join('\n')
  const { status, stderr } = spawnSync('nft', ['-f', '-'], { input: rule, encoding: 'utf8' })
  if (status !== 0) throw new Error(`nft: ${stderr}`)
}

async function timed(work) {
  const startedAt = performance.now()
  await work()
  return performance.now() - startedAt
}

function median(list) {
  const sorted = [...list].sort((a, b) => a - b)
  return Math.round(10 * sorted[Math.floor(sorted.length / 2)]) / 10
}

function seconds(ms) {
  return Math.round(ms / 10) / 100
}

function delay(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
