/** Measures a live stream to many nodes beside SRT, and many players at one agent; a JSON line for each (README.md). */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { makeVideo } from '../../dist/test/testing/video.js'
import { addressesOfHosts, counters, cpuOf, machineCpu, machineShare, onBed, onHost, round, startAgents } from '../bed.mjs'
import { remote } from '../remote.mjs'
import { credentials, SUBJECT_OPTIONS } from '../subject.mjs'
import { now } from './ends.mjs'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    ...SUBJECT_OPTIONS,
    nodes: { type: 'string', default: '16' },
    mtu: { type: 'string', default: '1500' },
    set: { type: 'string', multiple: true, default: [] },
  },
})
const ENDS = new URL('ends.mjs', import.meta.url)
const FLAGS = ['play-bind 0.0.0.0:7950', 'play-streams *', ...values.set]
/** Times of the stream: measuring begins and ends, and a relay is killed, ms. */
const [FROM_MS, TO_MS, KILL_MS, END_MS] = [10_000, 20_000, 22_000, 30_000]
/** Each with the hosts beside the source's, and the stream's Mbit/s. */
const PARTS = { nodes: [toNodes, Number(values.nodes) + 1, 4], srt: [bySrt, 3, 4], players: [toPlayers, 2, 20] }

for (const part of positionals.length > 0 ? positionals : Object.keys(PARTS)) {
  const [measure, hosts, mbit] = PARTS[part]
  // Without segments the counters would have one header for up to 64 KiB of TCP, and one for each datagram.
  // Players are about CPU, and a network card would do that work for them.
  const link = part === 'players' ? [] : ['--segments', '--mtu', values.mtu]
  const figures = await onBed([String(hosts), '--rate', 'none', ...link], '/dev/shm', ({ directory, processes }) => {
    const [source, viewers] = [0, hosts].map((k) => remote(k, ENDS, processes))
    const video = makeVideo(directory, END_MS / 1000 + 2, `${mbit}M`)
    return measure({ directory, processes, source, viewers, video, n: hosts - 1, bytesPerMs: mbit * 125, addresses: addressesOfHosts() })
  })
  process.stdout.write(`${JSON.stringify({ part, mbit, set: values.set, ...figures })}\n`)
}

/** Starts agents, the stream, and so many viewers at each agent but the source's. */
async function begin({ directory, processes, source, viewers, video, n, bytesPerMs, addresses }, viewersEach) {
  await startAgents({ n, addresses, directory, flags: FLAGS, agents: processes })
  const agents = processes.slice(-n)
  const begunAt = await source.call('send', video, bytesPerMs, { headers: credentials() })
  await viewers.call(
    'view',
    agents.flatMap((_, at) => Array(viewersEach).fill(`${addresses.get(`h${at + 1}`)}:7950`)),
  )
  return { agents, begunAt }
}

/** The figures of the steady stream; the CPU is the mean of `relays`. */
async function steady({ viewers, bytesPerMs }, begunAt, relays) {
  const look = async (ms) => {
    await sleep(begunAt + ms - now())
    const sent = counters().h0.tx
    return { at: now(), sent, machine: machineCpu(), cpu: relays.reduce((sum, { child }) => sum + cpuOf(child.pid), 0) / relays.length }
  }
  const [before, after] = [await look(FROM_MS), await look(TO_MS)]
  await sleep(begunAt + KILL_MS - now())
  const delays = await viewers.call('delays', begunAt, bytesPerMs, FROM_MS, TO_MS)
  return {
    source_copies: round((after.sent - before.sent) / (after.at - before.at) / bytesPerMs, 3),
    last_p95_ms: round(Math.max(...delays.map(({ p95 }) => p95)), 0),
    core_percent: round((100_000 * (after.cpu - before.cpu)) / (after.at - before.at), 1),
    machine: machineShare(before.machine, after.machine),
  }
}

async function toNodes(place) {
  const { agents, begunAt } = await begin(place, 1)
  const figures = await steady(place, begunAt, agents)
  const hosts = counters()
  const sent = agents.map((_, at) => hosts[`h${at + 1}`].tx)
  const busiest = sent.indexOf(Math.max(...sent))
  agents[busiest].child.kill('SIGKILL')
  await sleep(begunAt + END_MS - now())
  const others = (await place.viewers.call('delays', begunAt, place.bytesPerMs, TO_MS, END_MS - 2000)).toSpliced(busiest, 1)
  return { nodes: agents.length, ...figures, stall_after_kill_ms: round(Math.max(...others.map(({ stall }) => stall)), 0) }
}

async function toPlayers(place) {
  const { agents, begunAt } = await begin(place, 64)
  return steady(place, begunAt, agents)
}

/** Three hops to one viewer, each with the latency that SRT has by default. */
async function bySrt(place) {
  const { processes, source, viewers, video, bytesPerMs, addresses } = place
  await viewers.call('viewUdp', 5000)
  for (const k of [3, 2, 1, 0]) {
    const from = k === 0 ? 'udp://127.0.0.1:5000' : 'srt://:9000'
    const to = k === 3 ? 'udp://127.0.0.1:5000' : `srt://${addresses.get(`h${k + 1}`)}:9000`
    processes.push({ child: onHost(k, ['srt-live-transmit', '-q', from, to]) })
    await sleep(700)
  }
  return steady(place, await source.call('send', video, bytesPerMs, { port: 5000 }), processes.slice(-3, -1))
}
