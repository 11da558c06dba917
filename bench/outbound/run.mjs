/**
 * Measures one real seed that admits outbound members and holds their idle standing links, on loopback. This process plays all members.
 * Prints one JSON line. See README.md.
 *
 *   node bench/outbound/run.mjs [--links N] [--idle SECONDS] [--profile DIRECTORY]
 */
import { spawn } from 'node:child_process'
import { createPublicKey, randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { issue, makeKey } from '../../dist/agent/credentials/certificates/certificates.js'
import { ClusterTrust } from '../../dist/agent/transfer/data-plane/testing/cluster-trust.js'
import { LOOK_EVERY_MS } from '../../dist/core/swarm/links/link-silence.js'
import { memoryOf, round, stop } from '../bed.mjs'
import { bundle } from '../subject.mjs'
import { LightMember } from './light-member.mjs'

const DIALS_AT_ONCE = 32
const MEMBERS_PER_SITE = 5
/** How long after the last update the links count as idle. */
const SETTLE_MS = 20_000

const { values } = parseArgs({
  options: { links: { type: 'string', default: '2000' }, idle: { type: 'string', default: '60' }, profile: { type: 'string' } },
})
const [links, idleSeconds] = [Number(values.links), Number(values.idle)]
const trust = new ClusterTrust()
// The members share one key. That speeds up this process, and does not change the work of the seed.
const memberKey = makeKey()
const publicKey = createPublicKey(memberKey)
const members = Array.from({ length: links + 1 }, (_, index) => {
  const site = String(Math.floor(index / MEMBERS_PER_SITE))
  const name = `shop-${site}-till-${index % MEMBERS_PER_SITE}`
  const certificate = issue(trust.authority, { publicKey, owner: { name, role: 'node' }, now: Date.now() })
  return new LightMember(name, site, { authorities: [trust.authority.certificate], certificate, key: memberKey, revoked: [] })
})
const directory = mkdtempSync(join(tmpdir(), 'polycast-bench-'))
const child = spawnSeed()
const looking = setInterval(() => members.forEach((member) => member.look(performance.now())), LOOK_EVERY_MS)
try {
  console.log(JSON.stringify(await measure(await swarmAddress())))
} finally {
  clearInterval(looking)
  await stop({ child })
  for (const member of members) member.close()
  rmSync(directory, { recursive: true, force: true })
}

/** One link is opened first, so that the cost of waking the data plane is not attributed to the other links. */
async function measure(seed) {
  const [first, ...waiting] = members
  await first.link(seed)
  const alone = await during(() => sleep(SETTLE_MS))
  const dial = async () => {
    while (waiting.length > 0) await waiting.shift().link(seed)
  }
  const admitting = await during(() => Promise.all(Array.from({ length: DIALS_AT_ONCE }, dial)))
  const settling = await during(() => sleep(SETTLE_MS))
  const idle = await during(() => sleep(idleSeconds * 1000))
  const problems = members.flatMap(({ problem }) => problem ?? [])
  if (problems.length > 0) process.exitCode = 1
  const idleMsPerSec = idle.cpuMs / idle.seconds
  return {
    links,
    ended: problems.length,
    first_problem: problems[0],
    load: round(loadavg()[0], 1),
    admit_s: round(admitting.seconds, 1),
    admit_cpu_ms_per_link: round((admitting.cpuMs + settling.cpuMs) / links),
    admit_main_cpu_ms_per_link: round((admitting.mainMs + settling.mainMs) / links),
    received_kb_per_link: round(members.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0) / links / 1000, 0),
    calls: members.reduce((sum, { calls }) => sum + calls, 0),
    idle_cpu_ms_per_s: round(idleMsPerSec, 1),
    idle_main_cpu_ms_per_s: round(idle.mainMs / idle.seconds, 1),
    idle_cpu_us_per_link_s: round((1000 * idleMsPerSec) / links, 1),
    anon_mb: { alone: round(alone.anon / 1e6, 0), admitted: round(admitting.anon / 1e6, 0), idle: round(idle.anon / 1e6, 0) },
    peak_rss_mb: round(idle.rss / 1e6, 0),
    anon_kb_per_link: round((idle.anon - alone.anon) / links / 1000, 0),
  }
}

/** The seed's CPU time during some work, and its memory afterwards. */
async function during(work) {
  const [before, begun] = [threadsMs(), performance.now()]
  await work()
  const used = new Map([...threadsMs()].map(([id, ms]) => [id, ms - (before.get(id) ?? 0)]))
  const cpuMs = [...used.values()].reduce((sum, ms) => sum + ms, 0)
  return { seconds: (performance.now() - begun) / 1000, cpuMs, mainMs: used.get(String(child.pid)), ...memoryOf(child.pid) }
}

/** Each thread's time on a processor, which the scheduler counts exactly. */
function threadsMs() {
  const tasks = `/proc/${child.pid}/task`
  return new Map(readdirSync(tasks).map((id) => [id, parseInt(readFileSync(`${tasks}/${id}/schedstat`, 'utf8'), 10) / 1e6]))
}

function spawnSeed() {
  const { certificate, key } = trust.material('seed', { role: 'seed' })
  const files = {
    'authorities.pem': trust.authority.certificate,
    'authority.key': trust.authority.key,
    'node.pem': certificate,
    'node.key': key,
    'gossip-keys': randomBytes(32).toString('base64'),
  }
  mkdirSync(join(directory, 'trust'), { mode: 0o700 })
  for (const [file, text] of Object.entries(files)) writeFileSync(join(directory, 'trust', file), text, { mode: 0o600 })
  const profile = values.profile === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', values.profile]
  const ports = ['gossip', 'swarm', 'http'].flatMap((port) => [`--${port}-port`, '0'])
  const flags = ['--name', 'seed', '--data', directory, '--bind', '127.0.0.1', ...ports, '--log-level', 'error']
  return spawn(process.execPath, [...profile, bundle, 'agent', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] })
}

async function swarmAddress() {
  for await (const line of createInterface({ input: child.stdout })) {
    const port = /^ready .* swarm=\S+:(\d+) /.exec(line)?.[1]
    if (port !== undefined) return { host: '127.0.0.1', port: Number(port) }
  }
  throw new Error('the seed ended before it was ready')
}
