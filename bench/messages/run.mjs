/** Measures small messages beside Cyclone DDS, nats-server and bare `ws`; a JSON line for each (README.md). */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { addressesOfHosts, cpuOf, machineCpu, machineShare, memoryOf, onBed, onHost, round, startAgents, stop } from '../bed.mjs'
import { remote } from '../remote.mjs'
import { SUBJECT_OPTIONS } from '../subject.mjs'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { ...SUBJECT_OPTIONS, nodes: { type: 'string', default: '64' }, set: { type: 'string', multiple: true, default: [] } },
})
const CLIENTS = new URL('clients.mjs', import.meta.url)
const FLAGS = ['play-bind 0.0.0.0:7950', 'play-topics T', ...values.set]
/** Each with the number of agents beside the publisher's. */
const PARTS = {
  disk: [toDisk, 0],
  nodes: [toNodes, 3],
  local: [toLocalClients, 0],
  sockets: [toWebSockets, 0],
  delay: [toTheLast, Number(values.nodes) - 1],
}

for (const part of positionals.length > 0 ? positionals : Object.keys(PARTS)) {
  const [measure, n] = PARTS[part]
  await onBed([String(Math.max(1, n)), '--rate', 'none'], part === 'disk' ? '/var/tmp' : '/dev/shm', async ({ directory, processes }) => {
    const addresses = addressesOfHosts()
    await startAgents({ n, addresses, directory, flags: FLAGS, agents: processes })
    const start = (k, ...argv) => processes[processes.push({ child: onHost(k, argv) }) - 1]
    const place = { agents: [...processes], addresses, start, client: (k) => remote(k, CLIENTS, processes) }
    for await (const figures of measure(place)) process.stdout.write(`${JSON.stringify({ part, ...figures })}\n`)
  })
}

/** The seconds that some work takes, and the µs of CPU that each group of processes uses meanwhile. */
async function cost(groups, work) {
  const used = () => groups.map((group) => group.reduce((sum, { child }) => sum + cpuOf(child.pid) * 1e6, 0))
  const [before, machine, begunAt] = [used(), machineCpu(), performance.now()]
  const result = await work()
  const seconds = (performance.now() - begunAt) / 1000
  return { result, seconds, cpu: used().map((after, at) => after - before[at]), machine: machineShare(machine, machineCpu()) }
}

function perDelivery({ seconds, cpu: [servers, clients], machine }, messages, subscribers) {
  const each = (us) => round(us / messages / subscribers, 3)
  return { million_per_s: round(messages / seconds / 1e6), cpu_us: each(servers + clients), servers_cpu_us: each(servers), machine }
}

function delays(times) {
  return { median_ms: round(times[Math.floor(times.length / 2)], 1), p95_ms: round(times[Math.floor(times.length * 0.95)], 1) }
}

async function* toNodes({ agents, client, start }) {
  const clients = [0, 1, 2, 3].map(client)
  await Promise.all(clients.map((one, k) => one.call('polycast', k === 0 ? 0 : 1)))
  const flood = (messages) => Promise.all(clients.map((one, k) => one.call(k === 0 ? 'flood' : 'receive', messages)))
  await flood(2e6)
  const ours = await cost([agents, clients, [agents[0], clients[0]]], () => flood(2e7))
  yield { tool: 'polycast', ...perDelivery(ours, 2e7, 3), publisher_cpu_us: round(ours.cpu[2] / 2e7, 3) }
  await Promise.all([...clients, ...agents].map(stop))

  const readers = [1, 2, 3].map((k) => start(k, 'ddsperf', '-k', 'all', 'sub'))
  const writer = start(0, 'ddsperf', '-k', 'all', 'pub', 'size', '24')
  // A reader prints its total once a second.
  const totals = []
  readers[0].child.stdout.on('data', (text) => totals.push(...(/ total (\d+)/.exec(text)?.slice(1) ?? [])))
  const total = async (at) => {
    for (let tries = 0; totals.length <= at && tries < 3000; tries++) await sleep(10)
    return Number(totals[at])
  }
  const before = await total(1)
  const used = await cost([[], [writer, ...readers]], () => total(6))
  yield { tool: 'ddsperf', ...perDelivery(used, used.result - before, 3) }
}

async function* toDisk({ client }) {
  const publisher = client(0)
  await publisher.call('polycast', 0)
  const works = [
    ['bursts', 1e7, (messages) => publisher.call('flood', messages)],
    ['one publisher', 1000, (messages) => publisher.call('eachAwaited', messages, 1)],
    ['64 publishers', 6400, (messages) => publisher.call('eachAwaited', messages, 64)],
  ]
  for (const [work, messages, run] of works) {
    await run(messages / 10)
    const { seconds, machine } = await cost([], () => run(messages))
    yield { work, per_s: Math.round(messages / seconds), machine }
  }
}

async function startNats(start) {
  const server = start(0, 'nats-server', '--addr', '127.0.0.1')
  await sleep(1000)
  return server
}

async function* toLocalClients({ agents, client, start }) {
  for (const [tool, server] of Object.entries({ polycast: agents[0], nats: await startNats(start) })) {
    const clients = client(0)
    await clients.call(tool, 16)
    await clients.call('floodAndReceive', 4e5, 16)
    yield { tool, ...perDelivery(await cost([[server], [clients]], () => clients.call('floodAndReceive', 2e6, 16)), 2e6, 16) }
  }
}

async function* toWebSockets({ agents, client }) {
  const bare = client(0)
  const tools = [
    { tool: 'polycast', server: agents[0], address: '127.0.0.1:7948', clients: client(0) },
    { tool: 'ws', server: bare, address: await bare.call('bareServer'), clients: client(0) },
  ]
  const open = ({ clients, address }, count, isReading) => clients.call('webSockets', Array(count).fill(address), isReading)
  for (const one of tools) {
    await one.clients.call('polycast', 0, one.address)
    await open(one, 1000, true)
    await one.clients.call('oneByOne', 50, 1000, 10)
  }
  for (const stuck of [0, 10]) {
    for (const one of tools) await open(one, stuck, false)
    for (const figures of await inTurns(tools)) yield { stuck, ...figures }
  }
  for (const one of tools) {
    // The heap grows in steps, which more clients even out.
    const before = memoryOf(one.server.child.pid).anon
    await open(one, 3000, true)
    yield { tool: one.tool, kib_each: round((memoryOf(one.server.child.pid).anon - before) / 3000 / 1024, 1) }
  }
}

/** Sends 100 messages to the 1,000 WebSockets of each tool, 10 at a turn: the machine's speed drifts by more than the tools differ. */
async function inTurns(tools) {
  const runs = tools.map(() => [])
  for (let turn = 0; turn < 10; turn++)
    for (const [at, { server, clients }] of tools.entries())
      runs[at].push(await cost([[server]], () => clients.call('oneByOne', 10, 1000, 10)))
  return tools.map(({ tool }, at) => ({
    tool,
    ...delays(runs[at].flatMap(({ result }) => result).toSorted((a, b) => a - b)),
    servers_cpu_us: round(runs[at].reduce((sum, { cpu }) => sum + cpu[0], 0) / 100 / 1000),
  }))
}

async function* toTheLast({ agents, addresses, client, start }) {
  const nodes = agents.length
  const [ours, theirs] = [client(0), client(0)]
  await ours.call('polycast', 0)
  await ours.call(
    'webSockets',
    agents.map((_, k) => `${addresses.get(`h${k}`)}:7950`),
  )
  await ours.call('oneByOne', 20, nodes, 250)
  const { result, cpu } = await cost([agents], () => ours.call('oneByOne', 40, nodes, 100))
  yield { tool: 'polycast', nodes, ...delays(result), servers_cpu_us: round(cpu[0] / 40 / nodes) }
  await startNats(start)
  await theirs.call('nats', nodes)
  yield { tool: 'nats', nodes, ...delays(await theirs.call('oneByOne', 40, nodes, 100)) }
}
